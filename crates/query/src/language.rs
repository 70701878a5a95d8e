//! [`Language`]: the PromQL dialect.

use std::sync::atomic::{AtomicBool, Ordering};

/// A PromQL dialect: which features queries can use, and which Prometheus version they follow where
/// versions differ. [`Language::apply`] sets the dialect for the whole process, and
/// [`Context::language`](crate::Context::language) sets it for a single request.
///
/// ```
/// use tachometer::query::{Language, Query};
/// assert!(Query::parse("info(up)").is_err());
/// Language { experimental: true, ..Language::default() }.apply();
/// assert!(Query::parse("info(up)").is_ok());
/// ```
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Language {
    /// Whether [`Settings::default`](super::Settings::default) selects the behavior of
    /// Prometheus 2. See [`Settings::left_open`](super::Settings::left_open).
    pub prometheus_2: bool,
    /// Whether queries can use features that Prometheus keeps behind feature flags, such as
    /// `info()`, `fill`, `anchored`, `smoothed`, `limit_ratio` and `start()`.
    pub experimental: bool,
}

// Both flags use relaxed ordering, because they are independent and publish no other data.
static PROMETHEUS_2: AtomicBool = AtomicBool::new(false);
static EXPERIMENTAL: AtomicBool = AtomicBool::new(false);

impl Language {
    /// Makes this the process-wide dialect. Queries that are already parsed and settings that
    /// already exist are not affected.
    pub fn apply(self) {
        PROMETHEUS_2.store(self.prometheus_2, Ordering::Relaxed);
        EXPERIMENTAL.store(self.experimental, Ordering::Relaxed);
    }

    /// Returns the current process-wide dialect.
    pub fn now() -> Language {
        Language {
            prometheus_2: PROMETHEUS_2.load(Ordering::Relaxed),
            experimental: EXPERIMENTAL.load(Ordering::Relaxed),
        }
    }
}
