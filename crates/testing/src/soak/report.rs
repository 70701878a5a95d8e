//! The result of a soak test.

use super::window::SoakWindow;
use std::fmt;

/// The result of a [`Soak`](crate::Soak). It is displayed as its verdict and its
/// [figures](SoakReport::figures).
#[derive(Clone, Debug)]
#[must_use = "a failed soak test only panics in `assert_passed`"]
pub struct SoakReport {
    pub(super) failures: Vec<String>,
    pub(super) unchecked: Vec<String>,
    pub(super) figures: Vec<(&'static str, String)>,
    pub(super) memory_growth_bytes: Option<u64>,
    pub(super) windows: Vec<SoakWindow>,
}

impl SoakReport {
    /// Returns a message for each limit that was exceeded, about the first time that it was.
    pub fn failures(&self) -> &[String] {
        &self.failures
    }

    /// Returns a message for each limit that could not be checked, with one of these reasons:
    ///
    /// - Its metric has no series with the selected labels, or updates went to an overflow series
    ///   without those labels.
    /// - Neither the histogram's `Unit` nor the end of its name, such as `_ms`, is a unit of time,
    ///   or its buckets cannot show whether the limit held.
    /// - A series ended between two calls of `Soak::observe`, and without `Soak::follow` its final
    ///   value may have been missed.
    /// - Memory has fewer than 16 readings after the warm-up, or none for a quarter of that time.
    pub fn unchecked(&self) -> &[String] {
        &self.unchecked
    }

    /// Returns the name and the formatted value of each limit, and of what was measured against it.
    pub fn figures(&self) -> &[(&'static str, String)] {
        &self.figures
    }

    /// Returns the lasting growth of memory after the warm-up, if there were enough readings.
    pub fn memory_growth_bytes(&self) -> Option<u64> {
        self.memory_growth_bytes
    }

    /// Returns the windows in chronological order. The last one may be shorter than the others.
    pub fn windows(&self) -> &[SoakWindow] {
        &self.windows
    }

    /// Asserts that every limit was checked and held.
    ///
    /// # Panics
    /// Panics with the messages of [`SoakReport::failures`] and [`SoakReport::unchecked`], if there
    /// are any.
    #[track_caller]
    pub fn assert_passed(&self) {
        let problems = [self.failures(), self.unchecked()].concat();
        assert!(problems.is_empty(), "the soak test did not pass:\n  {}", problems.join("\n  "));
    }
}

impl fmt::Display for SoakReport {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let problems = [self.failures(), self.unchecked()].concat();
        let verdict = if problems.is_empty() { "passed" } else { "did not pass" };
        write!(f, "the soak test {verdict}")?;
        for problem in problems {
            write!(f, "\n  {problem}")?;
        }
        for (name, value) in &self.figures {
            write!(f, "\n  {name:<22}{value:>12}")?;
        }
        Ok(())
    }
}
