//! Reports lost data to the engine, which logs it and shows it in health reports.

use crate::limits::{
    DEFAULT_HISTORY_BYTES, DEFAULT_HISTORY_DISK_BYTES, DEFAULT_HISTORY_TIERS, HISTORY_BLOCK_ROWS,
};
use crate::log;
use crate::store::priority::Purpose;
use crate::store::timeline::millis;
use crate::store::{MIN_RETENTION_MS, Store};
use tachometer_engine::diagnostics::{Condition, Level, Part, log_message};
use tachometer_engine::limits::LARGE_FAMILY_SERIES;
use tachometer_engine::runtime::EngineHandle;
use tachometer_support::sync::Mutex;

/// The ways in which a history can lose data.
#[derive(Debug)]
pub(crate) struct Conditions {
    /// Some series do not fit in memory.
    refused: Condition,
    /// The memory limit shortens the retention.
    memory: Condition,
    /// The disk limit shortens the retention.
    disk: Condition,
    /// New rows are not being written to disk.
    unwritten: Condition,
    /// The size limit of the directory.
    disk_bytes: u64,
    last_report: Mutex<LastReport>,
}

/// The state at the previous [report](Conditions::report), against which new losses are detected.
#[derive(Debug, Default)]
struct LastReport {
    memory: Truncations,
    disk: Truncations,
    /// The number of rows dropped so far because the disk was too slow.
    dropped_rows: u64,
    /// Whether any series has ever been refused.
    has_refused: bool,
    /// Whether the one-time warning about reaching the default memory limit has been logged.
    has_logged_limit: bool,
    /// The same for the default disk limit.
    has_logged_disk_limit: bool,
}

/// Tracks how often data was dropped before it expired, to stay within a size limit.
#[derive(Debug, Default)]
struct Truncations {
    count: u64,
    /// The time at which the count last increased, in milliseconds.
    last_increase: Option<i64>,
}

impl Truncations {
    /// Records the current `count`, and returns whether the count has risen within the last
    /// `report_period_ms` milliseconds.
    fn record(&mut self, count: u64, now_ms: i64, report_period_ms: i64) -> bool {
        if std::mem::replace(&mut self.count, count) < count {
            self.last_increase = Some(now_ms);
        }
        self.last_increase.is_some_and(|last_increase| now_ms - last_increase < report_period_ms)
    }
}

/// The state of the store after a snapshot. It is copied out of the store and reported after the
/// store's lock is released, because logging can block.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Status {
    /// The number of series that do not fit in memory.
    refused: usize,
    /// The most important purpose of those series.
    refused_purpose: Purpose,
    /// The number of times that the memory limit has shortened the retention.
    truncations: u64,
    max_bytes: usize,
    /// Whether the tiers are the defaults. With a default limit, they mean "retain as much as fits".
    has_default_tiers: bool,
    /// The age of the oldest row, in milliseconds.
    retention_ms: i64,
    /// Whether large metrics have a shorter retention than that.
    has_shortened_metrics: bool,
    /// The time of the last snapshot, in milliseconds.
    now_ms: i64,
    /// How long a data loss continues to be reported, in milliseconds. A full history drops data
    /// about once per block of rows of its coarsest tier. The period is therefore the duration of
    /// two such blocks, but at most that tier's retention.
    report_period_ms: i64,
}

impl Status {
    pub(crate) fn of(store: &Store) -> Status {
        let coarsest = &store.tiers()[store.tiers().len() - 1];
        let two_blocks_ms = coarsest.step_ms.saturating_mul(2 * HISTORY_BLOCK_ROWS as i64);
        let tiers = store.tiers().iter().map(|tier| (tier.step_ms, tier.span_ms));
        let default_tiers = DEFAULT_HISTORY_TIERS.map(|(step, span)| (millis(step), millis(span)));
        Status {
            has_default_tiers: tiers.eq(default_tiers),
            retention_ms: store.retained_times().map_or(0, |(oldest, newest)| newest - oldest),
            has_shortened_metrics: store.has_shortened_metrics(),
            refused: store.refused_count(),
            refused_purpose: store.refused_purpose(),
            truncations: store.stats().truncations,
            max_bytes: store.max_bytes(),
            now_ms: store.timeline().last().unwrap_or_default(),
            report_period_ms: two_blocks_ms.min(coarsest.span_ms),
        }
    }
}

impl Conditions {
    pub(crate) fn new(engine: &EngineHandle, disk_bytes: u64) -> Conditions {
        let condition = |recovery: &str| engine.condition(Part::History, recovery);
        Conditions {
            refused: condition("the history stores all series again"),
            memory: condition(
                "the history no longer drops data early to stay within its memory limit",
            ),
            disk: condition(
                "the history no longer deletes files early to stay within its disk limit",
            ),
            unwritten: condition("the history is written to disk again"),
            disk_bytes,
            last_report: Mutex::default(),
        }
    }

    /// Raises or clears each condition. `log` is `None` if the history is not stored on disk.
    pub(crate) fn report(&self, status: Status, log: Option<&log::LogStats>) {
        let Status { refused, max_bytes, now_ms, report_period_ms, .. } = status;
        let mut last = self.last_report.lock();
        last.has_refused |= refused > 0;
        let advice = "raise the history's max_bytes or the memory budget";
        set_condition(&self.refused, refused > 0, || {
            let effect = match status.refused_purpose {
                Purpose::Queries => {
                    "queries do not see them, but series that rules read have priority"
                }
                Purpose::Explanations => {
                    "queries and the diagnosis do not see them, but series that rules read have priority"
                }
                Purpose::Rules => {
                    "queries do not see them, and alerts that depend on them cannot fire, but those of critical alerts have priority"
                }
                Purpose::Pages => {
                    "queries do not see them, and alerts that depend on them cannot fire"
                }
            };
            format!(
                "the history cannot fit {refused} series into its {max_bytes} bytes: {effect}; {advice}"
            )
        });

        let is_memory_full = last.memory.record(status.truncations, now_ms, report_period_ms);
        // With the default settings, reaching the limit is normal as long as the retention is not
        // too short. It is then logged once, and raises no condition.
        let is_expected = status.has_default_tiers
            && max_bytes == DEFAULT_HISTORY_BYTES
            && status.retention_ms >= MIN_RETENTION_MS;
        if is_memory_full && is_expected && !std::mem::replace(&mut last.has_logged_limit, true) {
            let seconds = status.retention_ms / 1_000;
            let exception = match status.has_shortened_metrics {
                true => {
                    format!(", but less of metrics with more than {LARGE_FAMILY_SERIES} series")
                }
                false => String::new(),
            };
            let message = format!(
                "the history has reached its default limit of {max_bytes} bytes, and retains about {seconds} s{exception}; \
                 to retain more, raise its max_bytes"
            );
            log_message(Level::Warn, message);
        }
        set_condition(&self.memory, is_memory_full && !is_expected, || {
            format!(
                "the history has reached its limit of {max_bytes} bytes, so its retention is shorter than configured; \
                 {advice}, or shorten its tiers"
            )
        });

        let Some(log) = log else { return };
        let truncations = log.evicted_segments + log.thinned_segments;
        let is_disk_full = last.disk.record(truncations, now_ms, report_period_ms);
        let is_expected = status.has_default_tiers && self.disk_bytes == DEFAULT_HISTORY_DISK_BYTES;
        if is_disk_full && is_expected && !std::mem::replace(&mut last.has_logged_disk_limit, true)
        {
            let message = format!(
                "the history's directory has reached its default limit of {} bytes, and its oldest samples are deleted; \
                 to retain more, raise its disk_bytes",
                self.disk_bytes
            );
            log_message(Level::Warn, message);
        }
        set_condition(&self.disk, is_disk_full && !is_expected, || {
            "the history's directory has reached its size limit, so its retention on disk is shorter than configured; \
             raise disk_bytes, or shorten its tiers"
                .to_owned()
        });

        let is_behind = log.dropped_queue_full > last.dropped_rows;
        last.dropped_rows = log.dropped_queue_full;
        set_condition(&self.unwritten, log.failing.is_some() || is_behind, || {
            let reason = log.failing.as_deref().unwrap_or("the disk is too slow");
            format!("{reason}: new rows of the history are only in memory")
        });
    }

    /// Whether a series has ever been left out because it did not fit in memory.
    pub(crate) fn has_refused_series(&self) -> bool {
        self.last_report.lock().has_refused
    }

    /// Reports that the directory could not be opened at startup.
    pub(crate) fn report_open_failure(&self, reason: &str) {
        let effect =
            "the history continues in memory, and is written to disk again as soon as possible";
        self.unwritten.raise(Level::Warn, format_args!("{reason}: {effect}"));
    }
}

/// Raises `condition` as a warning if `is_active` is set, and clears it otherwise.
fn set_condition(condition: &Condition, is_active: bool, describe: impl FnOnce() -> String) {
    if is_active { condition.raise(Level::Warn, describe()) } else { condition.clear() }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::store::loading::Loader;
    use std::time::Duration;
    use tachometer_engine::runtime::EngineExt as _;
    use tachometer_engine::{Engine, ManualClock, Registry};

    #[test]
    fn a_full_history_is_healthy_only_with_default_settings_and_a_minute_of_rows() {
        let defaults = DEFAULT_HISTORY_TIERS.map(|(step, span)| (millis(step), millis(span)));
        for (tiers, max_bytes, retention_ms, is_healthy) in [
            (&defaults[..], DEFAULT_HISTORY_BYTES, 60_000, true),
            (&defaults[..], DEFAULT_HISTORY_BYTES, 59_000, false),
            (&defaults[..], DEFAULT_HISTORY_BYTES / 2, 60_000, false),
            (&defaults[..1], DEFAULT_HISTORY_BYTES, 60_000, false),
        ] {
            let registry = Registry::new();
            let clock = ManualClock::at(Duration::ZERO);
            let engine = Engine::builder().registry(&registry).manual(&clock).start().unwrap();
            let conditions = Conditions::new(&engine.handle(), DEFAULT_HISTORY_DISK_BYTES);
            let mut store = Store::new(tiers, max_bytes);
            for time in [0, retention_ms] {
                Loader::new(&mut store).begin_row(0, time, None);
            }
            conditions.report(Status { truncations: 1, ..Status::of(&store) }, None);
            assert_eq!(engine.handle().degradations().is_empty(), is_healthy);
            assert_eq!(conditions.last_report.lock().has_logged_limit, is_healthy);
        }
    }

    #[test]
    fn a_full_directory_is_healthy_only_with_default_settings() {
        let defaults = DEFAULT_HISTORY_TIERS.map(|(step, span)| (millis(step), millis(span)));
        for (tiers, disk_bytes, is_healthy) in [
            (&defaults[..], DEFAULT_HISTORY_DISK_BYTES, true),
            (&defaults[..], DEFAULT_HISTORY_DISK_BYTES / 2, false),
            (&defaults[..1], DEFAULT_HISTORY_DISK_BYTES, false),
        ] {
            let engine = test_support::manual_engine(&Registry::new());
            let conditions = Conditions::new(&engine.handle(), disk_bytes);
            let log = log::LogStats { evicted_segments: 1, ..Default::default() };
            conditions.report(Status::of(&Store::new(tiers, DEFAULT_HISTORY_BYTES)), Some(&log));
            assert_eq!(engine.handle().degradations().is_empty(), is_healthy);
            assert_eq!(conditions.last_report.lock().has_logged_disk_limit, is_healthy);
        }
    }
}
