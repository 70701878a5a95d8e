//! Limits tachometer's use of process resources: the memory of all its components ([`memory`]), and
//! the CPU time of its threads ([`cpu`]). Neither limit covers recording.

pub(crate) mod allowance;
pub(crate) mod cgroup;
pub(crate) mod cpu;
pub(crate) mod memory;
mod plan;

use crate::Error;
use crate::limits::{MIN_BUDGET_MEMORY, MIN_BUDGET_PROCESSOR};

/// Limits on the memory and CPU time that tachometer uses in this process, across all engines and
/// their components. `/stats` reports the current usage.
///
/// ```
/// use tachometer::Budget;
/// Budget::new().memory(256 << 20).processor(0.05).apply()?;
/// # Ok::<(), tachometer::Error>(())
/// ```
#[derive(Clone, Copy, Debug, Default, PartialEq)]
#[must_use = "the budget has no effect until `apply` is called"]
pub struct Budget {
    memory: Option<usize>,
    processor: Option<f64>,
}

impl Budget {
    /// Creates a budget without limits. Histories, queues and requests still have their individual
    /// limits.
    pub fn new() -> Budget {
        Budget::default()
    }

    /// Sets the total memory, in bytes, for histories, queues (for push targets and the disk) and
    /// requests (queries and responses, including scrapes). The minimum is [`MIN_BUDGET_MEMORY`].
    ///
    /// Histories get their configured size, up to half of the budget in total. Queues get their
    /// configured size, up to a quarter. Requests get the rest. At its limit, a history drops its
    /// oldest rows, a queue drops its oldest entries, and a request fails. Cached scrape
    /// responses are dropped before any request fails.
    ///
    /// Rules and scrapes can each count on a quarter of the share for requests. Queries from
    /// clients may use at most half of that share. All queries and rules together may use three
    /// quarters, and so may scrapes and clients' queries together.
    ///
    /// A scrape counts its rendered names and labels, its compressor, its buffers, and the snapshot
    /// of a streamed response. The encoder of a format that the application adds is not counted,
    /// and its output counts only once it is complete. Sums over a label count as series, not as
    /// part of a scrape.
    ///
    /// The budget does not cover the series themselves, whose memory depends on what the
    /// application registers.
    pub fn memory(mut self, bytes: usize) -> Budget {
        self.memory = Some(bytes);
        self
    }

    /// Sets the CPU time that the engine's own threads may use, as a fraction of one CPU. For
    /// example, 0.05 is 50 ms per second, averaged over several seconds. The minimum is
    /// [`MIN_BUDGET_PROCESSOR`].
    ///
    /// When the budget is exceeded, HTTP queries are delayed first. If that is not enough, rules
    /// are evaluated less often, and then histories store fewer rows. Rules are still evaluated,
    /// and rows are still stored, at least once every
    /// [`LONGEST_STEP`](crate::limits::LONGEST_STEP). Snapshots, scrapes and pushes are not
    /// throttled. Throttling is reported as degraded monitoring, in the log and in the health
    /// report.
    pub fn processor(mut self, share: f64) -> Budget {
        self.processor = Some(share);
        self
    }

    /// Applies the budget to this process, replacing the previous one.
    ///
    /// # Errors
    /// Returns an error if a limit is below its minimum, or if the CPU fraction is not finite.
    pub fn apply(self) -> Result<(), Error> {
        self.check()?;
        memory::set_budget(self.memory);
        cpu::set_budget(self.processor);
        Ok(())
    }

    /// Validates the budget without applying it.
    ///
    /// # Errors
    /// Returns the errors of [`Budget::apply`].
    pub fn check(&self) -> Result<(), Error> {
        let invalid = |setting, reason: String| Err(Error::InvalidSetting { setting, reason });
        if let Some(bytes) = self.memory.filter(|bytes| *bytes < MIN_BUDGET_MEMORY) {
            let reason = format!("{bytes} bytes is below the minimum of {MIN_BUDGET_MEMORY}");
            return invalid("memory", reason);
        }
        let is_valid = |share: f64| share.is_finite() && share >= MIN_BUDGET_PROCESSOR;
        if let Some(share) = self.processor.filter(|share| !is_valid(*share)) {
            let reason = format!(
                "{share} is out of range; use a fraction of one CPU that is at least \
                 {MIN_BUDGET_PROCESSOR}, such as 0.05"
            );
            return invalid("processor", reason);
        }
        Ok(())
    }
}
