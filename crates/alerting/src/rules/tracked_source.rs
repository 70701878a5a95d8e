//! Tracks whether a rule's selectors found any data. A rule without data has no alerts, but that
//! does not mean that the system is healthy.

use super::presence::is_present;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use tachometer_query::{
    Ends, InstantSample, Labels, Matcher, QueryError, Series, Source, forward_source,
};

/// Wraps a source to track whether one rule's reads find data.
pub(crate) struct TrackedSource<'a> {
    source: &'a dyn Source,
    // The flags are atomic only because a `Source` must be `Sync`. One thread uses them, so relaxed
    // ordering is enough.
    has_read: AtomicBool,
    has_data: AtomicBool,
}

impl<'a> TrackedSource<'a> {
    pub(crate) fn new(source: &'a dyn Source) -> TrackedSource<'a> {
        TrackedSource { source, has_read: AtomicBool::new(false), has_data: AtomicBool::new(false) }
    }

    /// Whether at least one selector was read, and every selector found either no series or only
    /// series that have ended.
    pub(crate) fn found_no_data(&self) -> bool {
        self.has_read.load(Ordering::Relaxed) && !self.has_data.load(Ordering::Relaxed)
    }

    /// Records that a selector was read, and whether it found data. `has_data` is not called if an
    /// earlier read has already found data.
    pub(crate) fn record_read(&self, has_data: impl FnOnce() -> bool) {
        self.has_read.store(true, Ordering::Relaxed);
        if !self.has_data.load(Ordering::Relaxed) && has_data() {
            self.has_data.store(true, Ordering::Relaxed);
        }
    }
}

impl Source for TrackedSource<'_> {
    fn select(
        &self,
        matchers: &[Matcher],
        from_ms: i64,
        to_ms: i64,
    ) -> Result<Vec<Arc<dyn Series>>, QueryError> {
        let selected = self.source.select(matchers, from_ms, to_ms)?;
        self.record_read(|| selected.iter().any(|series| is_present(&**series, from_ms, to_ms)));
        Ok(selected)
    }

    fn latest(
        &self,
        matchers: &[Matcher],
        from_ms: i64,
        to_ms: i64,
    ) -> Result<Option<Vec<InstantSample>>, QueryError> {
        let selected = self.source.latest(matchers, from_ms, to_ms)?;
        Ok(selected.inspect(|selected| self.record_read(|| !selected.is_empty())))
    }

    fn ends(
        &self,
        matchers: &[Matcher],
        from_ms: i64,
        to_ms: i64,
    ) -> Result<Option<Vec<(Labels, Ends)>>, QueryError> {
        let selected = self.source.ends(matchers, from_ms, to_ms)?;
        Ok(selected.inspect(|selected| self.record_read(|| !selected.is_empty())))
    }

    forward_source!(self => self.source; evaluate, evaluates);
}
