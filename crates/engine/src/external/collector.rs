//! Collectors that write their own series: [`Registry::collect`], the custom collectors of the
//! `prometheus` drop-in, and included registries.
//!
//! A call builds its result in private, so a snapshot never has a part of one.
//!
//! | Event | The collector's series |
//! |---|---|
//! | A call returns, in time or late | Are replaced by its result |
//! | A call panics or has no result | Are left out |
//! | No call has returned since the previous snapshot | Stay until the result is [`MAX_COLLECTED_AGE`] old, and are then left out |
//! | The collector or its scope is unregistered | End, and a call in progress has no effect |
//! | It is unregistered while its replacement is registered | Are [resumed](super::succession) by the replacement |
//!
//! A total that was left out resumes when it is written again, so nothing is counted twice.

use super::{CollectedFamily, CollectedValue, LabelPairs, Publisher};
use crate::limits::MAX_COLLECTED_AGE;
use crate::registry::CollectorOutput;
use crate::{Collector, Registry};
use std::collections::HashMap;
use std::panic::{AssertUnwindSafe, catch_unwind, resume_unwind};
use std::sync::Arc;

/// The series that one call of a [collector](Registry::collect) writes.
///
/// A metric's name is written in full, with its unit and `_total`. Labels may be in any order. A
/// series is refused if it is invalid, is written twice, conflicts with a registered one, or gives its
/// metric more series than the registry's limit for a family. Monitoring is then reported as
/// degraded. The other series are published.
#[derive(Debug)]
pub struct Collection {
    families: Vec<CollectedFamily>,
    /// The index of each of `families`, by name.
    indexes: HashMap<String, usize, foldhash::fast::RandomState>,
}

impl Collection {
    /// Writes the current total of a [float counter](crate::Kind::FloatCounter). A total that is
    /// lower than the previous one means that its source has restarted from zero. One that is
    /// negative or not finite is refused.
    #[inline]
    pub fn counter(&mut self, name: &str, help: &str, labels: &[(&str, &str)], total: f64) {
        self.write(name, help, labels, CollectedValue::Counter(total));
    }

    /// Writes the current value of a gauge.
    #[inline]
    pub fn gauge(&mut self, name: &str, help: &str, labels: &[(&str, &str)], value: f64) {
        self.write(name, help, labels, CollectedValue::Gauge(value));
    }

    #[inline]
    fn write(&mut self, name: &str, help: &str, labels: &[(&str, &str)], value: CollectedValue) {
        let mut labels: LabelPairs =
            labels.iter().map(|&(key, text)| (key.to_owned(), text.to_owned())).collect();
        // The labels are sorted because their order is part of a series' key in the table.
        labels.sort_unstable();
        let index = self.indexes.get(name).copied().unwrap_or_else(|| {
            let (name, help, index) = (name.to_owned(), help.to_owned(), self.families.len());
            self.indexes.insert(name.clone(), index);
            self.families.push(CollectedFamily { name, help, series: Vec::new() });
            index
        });
        self.families[index].series.push((labels, value));
    }
}

impl Registry {
    /// Calls `write` before each snapshot, and publishes the series that it wrote when it returns.
    /// Use it for values that are kept elsewhere, and whose labels come and go.
    ///
    /// A snapshot has all series of one call or none. A series that a call does not write ends. A
    /// counter stays the same series from call to call, so its increases are right. All series get
    /// the labels of this [scope](Registry::scope), and end when the scope or the returned
    /// [`Collector`] is unregistered. To replace a collector, register the new one first, through a
    /// scope with the same labels. It then continues the counters of the old one.
    ///
    /// A snapshot waits for `write` up to [`CALLBACK_TIMEOUT`](crate::limits::CALLBACK_TIMEOUT).
    /// After that, logs and health reports identify the collector as `name`, and the snapshot has
    /// the last complete result if that is [recent](crate::limits::MAX_COLLECTED_AGE). Otherwise,
    /// or if `write` panics, the series are left out until a call returns.
    ///
    /// Like a callback of [`Registry::before_snapshots`], `write` must not request a snapshot, and
    /// should not hold a strong reference to the registry.
    ///
    /// ```
    /// use std::time::Duration;
    /// use tachometer::{Engine, ManualClock, Registry};
    /// let registry = Registry::new();
    /// registry.collect("queues", |series| {
    ///     for (queue, length, sent) in [("mail", 3.0, 120.0)] {
    ///         let labels = [("queue", queue)];
    ///         series.gauge("queue_length", "Jobs waiting.", &labels, length);
    ///         series.counter("queue_sent_total", "Jobs sent.", &labels, sent);
    ///     }
    /// });
    /// let engine = Engine::builder().registry(&registry).manual(&ManualClock::at(Duration::ZERO)).start()?;
    /// assert_eq!(engine.refresh().gauge("queue_length")?, 3.0);
    /// # Ok::<(), tachometer::Error>(())
    /// ```
    pub fn collect(
        &self,
        name: &str,
        write: impl Fn(&mut Collection) + Send + Sync + 'static,
    ) -> Collector {
        add(self, name, Publisher::publish_limited, move || {
            let mut collection = Collection { families: Vec::new(), indexes: HashMap::default() };
            write(&mut collection);
            Some(collection.families)
        })
    }
}

/// Like [`Registry::collect`], for a callback that returns whole families, or `None` if it cannot
/// read them. The number of its series has no limit.
pub fn add_publishing_collector(
    registry: &Registry,
    name: &str,
    read: impl Fn() -> Option<Vec<CollectedFamily>> + Send + Sync + 'static,
) -> Collector {
    add(registry, name, |publisher, families| publisher.publish(families), read)
}

fn add(
    registry: &Registry,
    name: &str,
    publish: fn(&Publisher, &mut [CollectedFamily]),
    read: impl Fn() -> Option<Vec<CollectedFamily>> + Send + Sync + 'static,
) -> Collector {
    let publisher = Arc::new(Publisher::of_collector(registry));
    let output = Arc::new(Output(publisher.clone()));
    let call = move || match catch_unwind(AssertUnwindSafe(&read)) {
        Ok(Some(mut families)) => publish(&publisher, &mut families),
        Ok(None) => publisher.interrupt(),
        Err(panic) => {
            publisher.interrupt();
            // The panic continues, so that the engine counts it.
            resume_unwind(panic)
        }
    };
    registry.add_hook_with_output(Arc::new(call), Some(name.into()), None, Some(output))
}

/// Ends a collector's series when its hook is dropped. The publisher's own destructor cannot do
/// that, because a blocked call still holds the publisher.
struct Output(Arc<Publisher>);

impl CollectorOutput for Output {
    #[inline]
    fn leave_out_if_old(&self) {
        self.0.interrupt_if_older_than(MAX_COLLECTED_AGE);
    }

    #[inline]
    fn end(&self) {
        self.0.close();
    }
}

impl Drop for Output {
    #[inline]
    fn drop(&mut self) {
        self.end();
    }
}
