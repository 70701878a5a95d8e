//! The `--listen` flag. The listener is bound before a run starts, so that a busy port fails early.

use std::str::FromStr;

use tachometer::config::{Config, ListenerConfig};
use tachometer::serve::ListenerBuilder;
use tachometer::{Error, Monitor, StartError};

/// The address to listen on, or `off`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Listen {
    Off,
    /// An address, in the same syntax as the configuration's `[listener] address`.
    At(String),
}

impl FromStr for Listen {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        if text == "off" {
            return Ok(Self::Off);
        }
        let mut config = Config::default();
        text.clone_into(&mut config.listener.address);
        config.check().map_err(|error| format!("{}; or `off` to serve nothing", error.reason))?;
        Ok(Self::At(text.to_owned()))
    }
}

impl std::fmt::Display for Listen {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        match self {
            Self::Off => f.write_str("off"),
            Self::At(address) => address.fmt(f),
        }
    }
}

/// Returns `configured`, overridden by `listen` if that flag was given.
pub fn settings(listen: Option<Listen>, configured: &ListenerConfig) -> ListenerConfig {
    let mut settings = configured.clone();
    match listen {
        None => {}
        Some(Listen::Off) => settings.enabled = false,
        Some(Listen::At(address)) => {
            settings.enabled = true;
            settings.address = address;
        }
    }
    settings
}

/// Starts the listener of `monitor`, if the listener is enabled. `add_endpoints` can add further
/// endpoints to it.
pub fn serve(
    monitor: &mut Monitor,
    add_endpoints: impl FnOnce(ListenerBuilder) -> ListenerBuilder,
) -> anyhow::Result<()> {
    monitor.listen(add_endpoints).map_err(|error| match error {
        StartError::Component { error, .. } => {
            explain(error, &monitor.config().listener, ", or --listen off")
        }
        other => other.into(),
    })
}

/// Explains an error from binding a listener. For an I/O error, the message suggests another
/// address, and ends with `alternative`, a second remedy such as `", or --listen off"`.
pub fn explain(error: Error, settings: &ListenerConfig, alternative: &str) -> anyhow::Error {
    if !matches!(error, Error::Io { .. }) {
        return error.into();
    }
    anyhow::Error::new(error).context(format!(
        "metrics cannot be served at {}; choose another address with --listen ADDRESS:PORT{alternative}",
        settings.address
    ))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn parses_an_address_or_off() {
        assert_eq!("off".parse(), Ok(Listen::Off));
        for address in ["127.0.0.1:80", "localhost:80", "[::1]:0", "unix:/run/tacho.sock"] {
            assert_eq!(address.parse(), Ok(Listen::At(address.to_owned())));
        }
        let error = "9464".parse::<Listen>().unwrap_err();
        assert!(error.contains("127.0.0.1:9464"), "{error}");
    }

    #[test]
    fn busy_port_error_suggests_a_fix() {
        let occupied = std::net::TcpListener::bind("127.0.0.1:0").unwrap();
        let registry = tachometer::Registry::new();
        let builder = Monitor::builder().registry(&registry).listen(occupied.local_addr().unwrap());
        let error =
            serve(&mut builder.start_without_listener().unwrap(), |builder| builder).unwrap_err();
        assert!(error.to_string().contains("--listen off"), "{error}");
    }
}
