//! The result of a soak test.

use super::window::SoakWindow;

/// The result of a [`Soak`](crate::Soak).
#[derive(Clone, Debug)]
#[must_use = "a failed soak test only panics in `assert_passed`"]
pub struct SoakReport {
    pub(super) failures: Vec<String>,
    pub(super) unchecked: Vec<String>,
    pub(super) windows: Vec<SoakWindow>,
}

impl SoakReport {
    /// Returns a message for each limit that was exceeded, about the first time that it was.
    pub fn failures(&self) -> &[String] {
        &self.failures
    }

    /// Returns a message for each limit that could not be checked, with the reason.
    pub fn unchecked(&self) -> &[String] {
        &self.unchecked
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
