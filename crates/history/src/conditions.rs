//! Reports lost data to the engine, which logs it and shows it in health reports.

use crate::log;
use crate::store::Store;
use std::sync::{Mutex, PoisonError};
use tachometer_engine::diagnostics::{Condition, Level, Part};
use tachometer_engine::runtime::EngineHandle;
use tachometer_limits::HISTORY_BLOCK_ROWS;

#[derive(Debug)]
pub(crate) struct Conditions {
    refused: Condition,
    memory: Condition,
    disk: Condition,
    unwritten: Condition,
    last: Mutex<Last>,
}

#[derive(Debug, Default)]
struct Last {
    memory: Displacement,
    disk: Displacement,
    unwritten_rows: u64,
}

/// Follows a count of data that was dropped before its tier's span was over.
#[derive(Debug, Default)]
struct Displacement {
    count: u64,
    /// When the count last rose.
    at: Option<i64>,
}

impl Displacement {
    /// Whether the count has risen within the last `quiet` milliseconds.
    fn is_recent(&mut self, count: u64, now: i64, quiet: i64) -> bool {
        if std::mem::replace(&mut self.count, count) < count {
            self.at = Some(now);
        }
        self.at.is_some_and(|at| now - at < quiet)
    }
}

/// What the store says after a generation. It is reported once the store is unlocked, because logging can block.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Status {
    refused: usize,
    refuses_rule_inputs: bool,
    displaced: u64,
    max_bytes: usize,
    now: i64,
    /// A full history drops data about once per block of its coarsest tier.
    quiet: i64,
}

impl Status {
    pub(crate) fn of(store: &Store) -> Status {
        let quiet = store
            .tiers
            .last()
            .map(|tier| tier.step.saturating_mul(2 * HISTORY_BLOCK_ROWS as i64).min(tier.span));
        Status {
            refused: store.refused(),
            refuses_rule_inputs: store.admission.refuses_rule_inputs,
            displaced: store.counts.displaced,
            max_bytes: store.max_bytes,
            now: store.axis.last().unwrap_or_default(),
            quiet: quiet.unwrap_or_default(),
        }
    }
}

impl Conditions {
    pub(crate) fn new(engine: &EngineHandle) -> Conditions {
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
            last: Mutex::default(),
        }
    }

    pub(crate) fn report(&self, status: Status, log: Option<&log::Counts>) {
        let Status { refused, max_bytes, now, quiet, .. } = status;
        let mut last = self.last.lock().unwrap_or_else(PoisonError::into_inner);
        let advice = "raise the history's max_bytes or the memory budget";
        set(&self.refused, refused > 0, || {
            let effect = match status.refuses_rule_inputs {
                true => "queries do not see them, and alerts that depend on them cannot fire",
                false => "queries do not see them, but series that rules read have priority",
            };
            format!(
                "the history cannot fit {refused} series into its {max_bytes} bytes: {effect}; {advice}"
            )
        });
        set(&self.memory, last.memory.is_recent(status.displaced, now, quiet), || {
            format!(
                "the history has reached its limit of {max_bytes} bytes, so its retention is shorter than configured; \
                 {advice}, or shorten its tiers"
            )
        });
        let Some(log) = log else { return };
        set(&self.disk, last.disk.is_recent(log.displaced_segments, now, quiet), || {
            "the history's directory has reached its size limit, so its retention on disk is shorter than configured; \
             raise disk_bytes, or shorten its tiers"
                .to_owned()
        });
        let is_behind =
            std::mem::replace(&mut last.unwritten_rows, log.dropped_waiting) < log.dropped_waiting;
        set(&self.unwritten, log.failing.is_some() || is_behind, || {
            let reason = log.failing.as_deref().unwrap_or("the disk is too slow");
            format!("{reason}: new rows of the history are only in memory")
        });
    }

    /// Reports that the directory could not be opened at startup.
    pub(crate) fn unopened(&self, reason: &str) {
        let effect =
            "the history continues in memory, and is written to disk again as soon as possible";
        self.unwritten.raise(Level::Warn, format_args!("{reason}: {effect}"));
    }
}

fn set(condition: &Condition, holds: bool, describe: impl FnOnce() -> String) {
    if holds { condition.raise(Level::Warn, describe()) } else { condition.clear() }
}
