//! Summaries as fields of a derived struct, without labels and with them.

use super::family::{SharedState, Summaries};
use super::{Summary, SummarySettings, check_summary};
use crate::declaration::Label;
use crate::derived::description::{
    DynamicLabels, Field, Handle, Handles, Leaf, MetricField, Shape,
};
use crate::external::LabelPairs;
use crate::logging::warn_once;
use crate::registry::attached::{detach, find_attached};
use crate::registry::checked_labels;
use crate::registry::configure::configured_family_limit;
use crate::{Definition, Error, Kind, Labels, MetricBuilder, Precision, Unit};
use foldhash::fast::RandomState;
use std::fmt;
use std::hash::BuildHasher as _;
use std::marker::PhantomData;
use std::panic::{RefUnwindSafe, UnwindSafe};
use std::sync::atomic::AtomicBool;
use std::sync::{Arc, Weak};
use tachometer_kernel::record::Access;
use tachometer_kernel::table::{Hashed, Table};
use tachometer_kernel::{Statistic, locks};
use tachometer_model::definition::DefinitionExt as _;
use tachometer_support::sort::insertion_sort;
use tachometer_support::sync::ForkLock;

/// A field with one [`Summary`] for each value of the [`Labels`] `L`.
///
/// A series appears when it is first used, and stays until the field is unregistered. Beyond the
/// family's limit, values go to the series `overflow="true"`.
///
/// ```
/// use std::time::Duration;
/// use tachometer::{Metrics as _, Registry, SummaryFamily};
///
/// #[derive(tachometer::Metrics)]
/// struct StoreMetrics {
///     /// Duration of a query.
///     #[metrics(labels = ["table"], quantiles = [0.5, 0.99])]
///     query_seconds: SummaryFamily<String>,
/// }
///
/// let store = StoreMetrics::register(Registry::global())?;
/// store.query_seconds.at("orders").record_duration(Duration::from_millis(5));
/// # Ok::<(), tachometer::Error>(())
/// ```
pub struct SummaryFamily<L: Labels> {
    members: Arc<Members>,
    labels: PhantomData<fn() -> L>,
}

/// The part of a [`SummaryFamily`] that does not depend on the type of its labels.
struct Members {
    /// The registry owns the metric, so that unregistering its scope ends it.
    summaries: Weak<Summaries>,
    label_names: Vec<String>,
    limit: Option<usize>,
    table: Table<Member>,
    hasher: RandomState,
    /// Held while a member is added to `table`.
    adding: ForkLock<()>,
    has_warned: AtomicBool,
}

// No application code runs while the family changes, so a panic cannot corrupt it.
impl UnwindSafe for Members {}
impl RefUnwindSafe for Members {}

struct Member {
    hash: u64,
    values: Vec<String>,
    summary: Summary,
}

impl Hashed for Member {
    fn hash(&self) -> u64 {
        self.hash
    }
}

impl<L: Labels> SummaryFamily<L> {
    /// Returns the series with `labels`. Finding an existing series takes no lock, but formats the
    /// labels, so keep the result for a hot loop.
    pub fn at(&self, labels: L::Values<'_>) -> Summary {
        self.members.get(L::texts(&labels))
    }
}

impl<L: Labels> Clone for SummaryFamily<L> {
    fn clone(&self) -> Self {
        SummaryFamily { members: self.members.clone(), labels: PhantomData }
    }
}

impl<L: Labels> fmt::Debug for SummaryFamily<L> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("SummaryFamily").field("labels", &self.members.label_names).finish()
    }
}

impl Members {
    #[inline]
    fn get(&self, values: Vec<String>) -> Summary {
        let hash = self.hasher.hash_one(&values);
        let found = self.table.get_arc(&Access::enter(), hash, |member| member.values == values);
        match found {
            Some(member) => member.summary.clone(),
            None => self.create(hash, values).unwrap_or_else(unexported),
        }
    }

    /// Returns the series of `values`, or else the overflow series. Returns `None` if the family
    /// has ended, or another metric has its name.
    #[inline]
    fn create(&self, hash: u64, values: Vec<String>) -> Option<Summary> {
        let summaries = self.summaries.upgrade()?;
        let limit = match self.limit {
            Some(limit) => limit,
            None => configured_family_limit(&summaries.registry.upgrade()?),
        };
        let mut labels: LabelPairs = self.label_names.iter().cloned().zip(values.clone()).collect();
        insertion_sort(&mut labels);
        if let Ok(Some((summary, _))) = summaries.series(labels, limit) {
            let _adding = self.adding.lock();
            if self.table.find(hash, |member| member.values == values).is_none() {
                self.table.insert(Arc::new(Member { hash, values, summary: summary.clone() }));
            }
            return Some(summary);
        }
        // The family is full, or a value is too long. The engine reports an overflow series.
        let overflow = vec![("overflow".to_owned(), "true".to_owned())];
        match summaries.series(overflow, usize::MAX) {
            Ok(overflow) => {
                tachometer_kernel::count(Statistic::OverflowSeries);
                overflow.map(|(summary, _)| summary)
            }
            Err(error) => {
                let message = format!("the summary {:?} is not exported: {error}", summaries.name);
                warn_once(&self.has_warned, message);
                None
            }
        }
    }
}

/// Returns a summary that belongs to no metric.
#[inline]
fn unexported() -> Summary {
    Summary(SharedState::new(Precision::One, Weak::new()))
}

#[inline]
fn settings_of(field: &Field) -> SummarySettings {
    let mut settings = SummarySettings::new();
    if let Some(quantiles) = field.quantiles {
        settings = settings.quantiles(quantiles);
    }
    if let Some(window) = field.window {
        settings = settings.window(window);
    }
    settings
}

/// Checks the names, labels and settings of a summary, and returns whether it exists.
#[inline]
fn check(metric: MetricBuilder<'_>, field: &Field) -> Result<bool, Error> {
    let settings = settings_of(field);
    check_summary(&settings)?;
    let scope = metric.registry.scope(metric.labels)?;
    let mut labels = scope.constant_labels().to_vec();
    for name in metric.keys.into_iter().chain(["quantile".to_owned()]) {
        labels.push((name, "1".to_owned()));
    }
    checked_labels(labels, Kind::Summary)?;
    for (suffix, kind) in [("", Kind::Summary), ("_sum", Kind::Gauge), ("_count", Kind::Counter)] {
        let name = format!("{}{suffix}", metric.name);
        let definition = Definition::new(&name, &metric.help, kind, Unit::None);
        scope.check_registration(&definition, &[], None)?;
    }
    let Some(existing) = find_attached::<Summaries>(&scope, &metric.name) else { return Ok(false) };
    let (like_exporter, expire_after) = (false, None);
    existing.check_same(settings, like_exporter, expire_after).map(|()| true)
}

#[inline]
fn register(metric: &MetricBuilder<'_>, field: &Field) -> Result<Arc<Summaries>, Error> {
    check(metric.clone(), field)?;
    let scope = metric.registry.scope(metric.labels.clone())?;
    let (like_exporter, expire_after) = (false, None);
    let settings = settings_of(field);
    Summaries::register(&scope, &metric.name, &metric.help, settings, like_exporter, expire_after)
}

/// Ends all series of a metric, as unregistering its scope does.
#[inline]
fn unregister(summaries: &Weak<Summaries>) {
    if let Some(summaries) = summaries.upgrade()
        && let Some(scope) = summaries.registry.upgrade()
    {
        detach(&scope, &(summaries as _));
    }
}

#[inline]
fn register_single(metric: MetricBuilder<'_>, field: &Field) -> Result<Box<dyn Handle>, Error> {
    let summaries = register(&metric, field)?;
    let (summary, _) = summaries.series(Vec::new(), usize::MAX)?.expect("there is no limit");
    Ok(Box::new(summary))
}

fn register_family<L: Labels + 'static>(
    metric: MetricBuilder<'_>,
    field: &Field,
) -> Result<Box<dyn Handle>, Error> {
    // A summary has no slots, but the engine learns of its overflow from a statistic.
    locks::setup().prepare_statistics();
    let members = Arc::new(Members {
        summaries: Arc::downgrade(&register(&metric, field)?),
        label_names: metric.keys,
        limit: metric.options.limit,
        table: Table::new(),
        hasher: RandomState::default(),
        adding: ForkLock::new(()),
        has_warned: AtomicBool::new(false),
    });
    Ok(Box::new(SummaryFamily::<L> { members, labels: PhantomData }))
}

const SINGLE: Leaf = Leaf {
    kind: Kind::Summary,
    is_timing: false,
    is_whole: false,
    has_peaks: false,
    dynamic_labels: None,
    labels: |keys| keys.iter().map(|key| Label { name: key.clone(), values: None }).collect(),
    check: Some(check),
    register: register_single,
};

impl Handle for Summary {
    #[inline]
    fn unregister(&self) {
        unregister(&self.0.family);
    }
}

impl<L: Labels + 'static> Handle for SummaryFamily<L> {
    fn unregister(&self) {
        unregister(&self.members.summaries);
    }
}

#[diagnostic::do_not_recommend]
impl MetricField for Summary {
    const SHAPE: Shape = Shape::Metric(SINGLE);

    #[inline]
    fn from_handles(handles: &mut Handles) -> Self {
        handles.take()
    }

    #[inline]
    fn unregister_all(field: &Self) {
        field.unregister();
    }
}

#[diagnostic::do_not_recommend]
impl<L: Labels + 'static> MetricField for SummaryFamily<L> {
    const SHAPE: Shape = Shape::Metric(Leaf {
        dynamic_labels: Some(DynamicLabels::of::<L>()),
        register: register_family::<L>,
        ..SINGLE
    });

    fn from_handles(handles: &mut Handles) -> Self {
        handles.take()
    }

    fn unregister_all(field: &Self) {
        field.unregister();
    }
}
