//! A [`PeakGauge`] as a field of a derived struct.
//!
//! Registering a struct twice returns handles to the same series, whereas the callbacks of a peak
//! gauge can be registered only once. The gauge is therefore attached to its scope.

use super::PeakGauge;
use crate::derived::description::{Field, Handle, Handles, Leaf, MetricField, Shape};
use crate::registry::attached::{release_attached, shared};
use crate::registry::companions::peak_help;
use crate::{Definition, Error, Gauge, Kind, MetricBuilder, Unit};
use std::sync::Arc;
use tachometer_model::definition::DefinitionExt as _;
use tachometer_support::sync::ForkLock;

/// The gauge that a field of this name has registered in a scope.
#[derive(Default)]
struct Registered(ForkLock<Option<PeakGauge>>);

#[diagnostic::do_not_recommend]
impl MetricField for PeakGauge {
    const SHAPE: Shape = Shape::Metric(Leaf {
        has_peaks: true,
        check: Some(check),
        register,
        ..Leaf::of::<Gauge>()
    });

    #[inline]
    fn from_handles(handles: &mut Handles) -> Self {
        handles.take()
    }

    #[inline]
    fn unregister_all(field: &Self) {
        field.unregister();
    }
}

/// Checks the gauge and its two extremes, and returns whether the gauge exists.
#[inline]
fn check(metric: MetricBuilder<'_>, _: &Field) -> Result<bool, Error> {
    let scope = metric.registry.scope(metric.labels)?;
    for suffix in ["min", "max"] {
        let name = format!("{}_{suffix}", metric.name);
        let help = peak_help(&metric.name, suffix);
        scope.check_registration(
            &Definition::new(&name, &help, Kind::Gauge, Unit::None),
            &[],
            None,
        )?;
    }
    let definition = metric.options.definition(&scope, Kind::Gauge, metric.name, metric.help);
    scope.check_registration(&definition, &[], None)
}

#[inline]
fn register(mut metric: MetricBuilder<'_>, field: &Field) -> Result<Box<dyn Handle>, Error> {
    let scope = metric.registry.scope(std::mem::take(&mut metric.labels))?;
    let (registered, view) = shared(&scope, &metric.name, |_| Registered::default());
    let metric = MetricBuilder { registry: &view, ..metric };
    let field_of = |gauge: &PeakGauge| Box::new(PeakGauge(gauge.0.clone(), scope.holder()));
    let mut registered = registered.0.lock();
    if check(metric.clone(), field)?
        && let Some(gauge) = &*registered
    {
        return Ok(field_of(gauge));
    }
    Ok(field_of(registered.insert(metric.peak_gauge()?)))
}

impl Handle for PeakGauge {
    /// Does nothing if the gauge has ended, because another one may have its name.
    #[inline]
    fn unregister(&self) {
        let (scope, name) = &*self.0.origin;
        let Some(scope) = scope.upgrade() else { return };
        let Some(registered) = release_attached::<Registered>(&scope, name, self.1.as_deref())
        else {
            return;
        };
        let mut registered = registered.0.lock();
        if registered.take_if(|gauge| Arc::ptr_eq(&gauge.0, &self.0)).is_some() {
            for suffix in ["", "_min", "_max"] {
                scope.unregister_series(&format!("{name}{suffix}"), &[]);
            }
        }
    }
}
