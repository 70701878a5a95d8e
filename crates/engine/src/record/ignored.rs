//! Warnings about setters that were called on a handle that is already registered.
//!
//! Setters are `const fn` and cannot log. An ignored setter therefore stores its call in
//! [`IgnoredSetters`], and makes the handle's next use take the slow path, which logs the warning.

use crate::logging::{Level, log_message};
use std::panic::Location;
use std::sync::Mutex;
use tachometer_kernel::sync::reentrancy::lock;
use tachometer_support::map::{Map, new_map};

/// A setter of a handle.
#[derive(Clone, Copy, Debug)]
pub(crate) enum Setter {
    Unit,
    Precision,
    Buckets,
    Limit,
    ExpireAfter,
    Keys,
}

/// The method names of the setters, in the order of [`Setter`].
const NAMES: [&str; 6] = ["unit", "precision", "buckets", "limit", "expire_after", "keys"];

/// The setters that had no effect on a handle.
#[derive(Clone, Copy, Debug)]
pub(crate) struct IgnoredSetters {
    /// One bit for each [`Setter`].
    setters: u8,
    /// Where the most recent ignored setter was called.
    last_call: Option<&'static Location<'static>>,
}

impl IgnoredSetters {
    pub(crate) const NONE: IgnoredSetters = IgnoredSetters { setters: 0, last_call: None };

    pub(crate) fn new(setters: u8, last_call: &'static Location<'static>) -> IgnoredSetters {
        IgnoredSetters { setters, last_call: Some(last_call) }
    }

    pub(crate) const fn is_empty(&self) -> bool {
        self.setters == 0
    }

    #[track_caller]
    pub(crate) const fn add(&mut self, setter: Setter) {
        self.setters |= 1 << setter as u8;
        self.last_call = Some(Location::caller());
    }

    /// Logs a warning, once for each call site and metric.
    pub(crate) fn warn(self, metric: &str) {
        static LOGGED: Mutex<Map<(&Location<'_>, String), ()>> = Mutex::new(new_map());
        let Some(call) = self.last_call else { return };
        let is_new = lock(&LOGGED).insert((call, metric.to_owned()), ()).is_none();
        if is_new {
            let called = (0..).zip(NAMES).filter(|(bit, _)| self.setters >> bit & 1 == 1);
            let called: Vec<_> = called.map(|(_, name)| format!("`{name}`")).collect();
            let message = format!(
                "ignored {} at {call}: the metric {metric:?} is already registered; configure it \
                 on `Registry::metric`, or before the handle's first use",
                called.join(" and ")
            );
            log_message(Level::Warn, message);
        }
    }
}
