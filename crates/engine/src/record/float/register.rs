//! Registers float metrics, alone and as fields of a bundle.

use super::counter::FloatCounter;
use super::handles::{FloatHistogram, IntHistogram};
use super::series::{FloatHandle, FloatSeries};
use crate::limits::MAX_BUCKETS;
use crate::record::builder::register_slot;
use crate::record::handle::RawHandle;
use crate::time::clock;
use crate::{Buckets, Error, Kind, MetricBuilder, Unit};
use tachometer_model::definition::{DefinitionExt as _, check_float_bounds};

impl MetricBuilder<'_> {
    /// Registers a counter of `f64` values.
    ///
    /// # Errors
    /// Returns the errors of [`MetricBuilder::counter`]. Float metrics take values in the exported
    /// unit, so it is also an error to set a scaled unit such as [`Unit::Nanoseconds`].
    pub fn float_counter(self) -> Result<FloatCounter, Error> {
        let registry = self.registry;
        let guard = register_slot(self.check_float_settings(&[])?, Kind::FloatCounter)?;
        Ok(FloatCounter { raw: RawHandle::owned(guard, registry) })
    }

    /// Registers a histogram of `f64` values with the given inclusive upper bounds. `+Inf` is
    /// implied.
    ///
    /// # Errors
    /// Returns the errors of [`MetricBuilder::float_counter`], or an error if the bounds are not
    /// finite and ascending.
    pub fn float_histogram(self, bounds: &[f64]) -> Result<FloatHistogram, Error> {
        let registry = self.registry;
        let guard = register_slot(self.with_bounds(bounds)?, Kind::FloatHistogram)?;
        Ok(FloatHistogram(FloatHandle::bound(FloatSeries::owned(guard, registry))))
    }

    /// Like [`MetricBuilder::float_histogram`], for a histogram that takes integers.
    ///
    /// # Errors
    /// See [`MetricBuilder::float_histogram`].
    #[inline]
    pub fn int_histogram(mut self, bounds: &[f64]) -> Result<IntHistogram, Error> {
        self.options.is_whole = true;
        Ok(IntHistogram(self.float_histogram(bounds)?.0))
    }

    /// Registers a float histogram that is a field of a bundle, with the bounds from its `buckets`
    /// setting.
    pub(crate) fn declared_float_histogram(mut self) -> Result<FloatHistogram, Error> {
        let bounds = self.take_bounds();
        self.float_histogram(bounds)
    }

    /// Like [`MetricBuilder::declared_float_histogram`], for a histogram that takes integers.
    #[inline]
    pub(crate) fn declared_int_histogram(mut self) -> Result<IntHistogram, Error> {
        self.options.is_whole = true;
        Ok(IntHistogram(self.declared_float_histogram()?.0))
    }

    /// Checks the settings of a float histogram, and sets its bounds.
    pub(crate) fn with_bounds(self, bounds: &[f64]) -> Result<Self, Error> {
        let metric = self.check_float_settings(bounds)?;
        // Calibrate the clock now, so that the first call to `FloatHistogram::time` is not delayed.
        clock::calibrate();
        Ok(metric.buckets(Buckets::computed(bounds)))
    }

    /// Checks the name, settings and `bounds` of a float metric. `bounds` is empty for a counter.
    pub(crate) fn check_float_settings(self, bounds: &[f64]) -> Result<Self, Error> {
        let options = &self.options;
        // Each rule is the name of a setting, whether the setting is valid, and the error text.
        let rules = [
            ("unit", options.unit.divisor() == 1, "takes values in the exported unit"),
            ("buckets", options.buckets == Buckets::Auto, "takes its bounds as an argument"),
            ("limit", options.limit != Some(0), "needs a limit of at least one series"),
        ];
        if let Some((setting, _, rule)) = rules.into_iter().find(|(_, is_met, _)| !is_met) {
            let reason = format!("the float metric {:?} {rule}", self.name);
            return Err(Error::InvalidSetting { setting, reason });
        }
        crate::Definition::new(&self.name, "", Kind::FloatCounter, options.unit).check()?;
        check_float_bounds(bounds, &self.name, MAX_BUCKETS)?;
        Ok(self)
    }

    /// Returns the bounds of a float histogram in a bundle. A bundle declares the bounds with the
    /// `buckets` setting. This method resets that setting, because `check_float_settings` accepts
    /// only `Buckets::Auto`.
    pub(crate) fn take_bounds(&mut self) -> &'static [f64] {
        let unit = match self.options.unit {
            Unit::Seconds => Unit::Nanoseconds,
            Unit::None | Unit::Ratio if !self.options.is_whole => Unit::Billionths,
            unit => unit,
        };
        std::mem::replace(&mut self.options.buckets, Buckets::Auto).bounds(unit)
    }
}
