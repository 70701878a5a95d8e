//! The error returned when startup fails.

use std::fmt;
use tachometer_config::ConfigError;
use tachometer_engine::Error;

/// An error from [`start`](crate::start) or
/// [`MonitorBuilder::start`](crate::MonitorBuilder::start).
#[derive(Clone)]
#[non_exhaustive]
pub enum StartError {
    /// The configuration is invalid. Nothing was started.
    Config(ConfigError),
    /// A component could not start. The components that had already started were stopped again.
    #[non_exhaustive]
    Component {
        /// The component's section in the configuration, such as `listener`.
        section: &'static str,
        /// The cause, which is also part of this error's message.
        error: Error,
    },
}

/// Returns a function that attributes an error to a configuration section.
pub(super) fn in_section(section: &'static str) -> impl Fn(Error) -> StartError {
    move |error| StartError::Component { section, error }
}

pub(super) fn invalid_setting(
    section: &'static str,
    setting: &'static str,
    reason: &str,
) -> StartError {
    in_section(section)(Error::InvalidSetting { setting, reason: reason.to_owned() })
}

impl From<ConfigError> for StartError {
    fn from(error: ConfigError) -> Self {
        StartError::Config(error)
    }
}

impl fmt::Display for StartError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            StartError::Config(error) => error.fmt(f),
            StartError::Component { section, error } => {
                write!(f, "[{section}] cannot be applied: {error}")
            }
        }
    }
}

tachometer_engine::debug! { StartError as text }

impl std::error::Error for StartError {
    fn source(&self) -> Option<&(dyn std::error::Error + 'static)> {
        match self {
            StartError::Config(error) => Some(error),
            StartError::Component { error, .. } => Some(error),
        }
    }
}
