//! Progress of a long step, on standard error.

use crate::terminal;

/// Progress is rounded down to a multiple of this percentage.
const INCREMENT_PERCENT: u64 = 20;

/// Prints a line when a step begins and after each fifth of it.
#[derive(Debug)]
pub(super) struct Progress {
    title: String,
    /// The percentage at which the next line is printed.
    next_percent: u64,
}

impl Progress {
    pub(super) fn new(title: impl Into<String>) -> Progress {
        Progress { title: title.into(), next_percent: 0 }
    }

    pub(super) fn show(&mut self, done: u64, total: u64) {
        if let Some(line) = self.next_line(done, total) {
            terminal::log_line(line);
        }
    }

    /// Returns the line to print, or `None` if this increment was already shown or `total` is zero.
    fn next_line(&mut self, done: u64, total: u64) -> Option<String> {
        let percent =
            done.saturating_mul(100).checked_div(total)? / INCREMENT_PERCENT * INCREMENT_PERCENT;
        if percent < self.next_percent {
            return None;
        }
        self.next_percent = percent + INCREMENT_PERCENT;
        Some(format!("{}: {percent} %", self.title))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_increment_is_shown_once() {
        let mut progress = Progress::new("reading");
        let steps = [1, 2, 45, 46, 100, 100];
        let lines: Vec<_> =
            steps.into_iter().filter_map(|done| progress.next_line(done, 100)).collect();
        assert_eq!(lines, ["reading: 0 %", "reading: 40 %", "reading: 100 %"]);
        assert_eq!(Progress::new("nothing").next_line(0, 0), None);
    }
}
