//! Starts the configured canaries.

use super::CanaryConfig;
use crate::check::Inputs;
use crate::error::KeyError;
use crate::schema::set_if_some;
use crate::{Config, Span};
use std::time::Duration;
use tachometer_adapters::canary::{Canary, CanaryBuilder};
use tachometer_engine::{Error, Registry};
use tachometer_net::client::{Failover, Method};
use tachometer_net::settings::Settings;
use tachometer_net::url::Url;
#[cfg(feature = "source")]
use tachometer_source::KillSwitch;

const MIN_DEFAULT_TIMEOUT: Duration = Duration::from_secs(1);

type Attempt = Box<dyn FnMut() -> Result<(), String> + Send>;

/// The configured canaries. Dropping this stops them. It is not part of the public API.
#[derive(Debug, Default)]
pub struct Canaries {
    running: Vec<Canary>,
    #[cfg(feature = "source")]
    kill_switch: KillSwitch,
}

impl Canaries {
    /// Stops the canaries and kills their commands. This does not wait for an HTTP request.
    pub fn stop(&mut self) {
        // This comes first, so that a killed command is not reported as a failure.
        self.running.clear();
        #[cfg(feature = "source")]
        KillSwitch::trip([&self.kill_switch]);
    }
}

impl Drop for Canaries {
    fn drop(&mut self) {
        self.stop();
    }
}

impl Config {
    /// Starts a canary for each `[canary.NAME]`. This is for the monitor, and is not part of the public API.
    #[doc(hidden)]
    pub fn start_canaries(&self, registry: &Registry) -> Result<Canaries, Error> {
        let mut canaries = Canaries::default();
        for (name, section) in &self.canary {
            let (builder, attempt) = section
                .instantiate(name, self.rules.expected_latency, Inputs::Read)
                .map_err(|error| error.into_setting_error("canary"))?;
            #[cfg(feature = "source")]
            let attempt = {
                let (kill_switch, mut attempt) = (canaries.kill_switch.clone(), attempt);
                move || kill_switch.control(&mut attempt)
            };
            canaries.running.push(builder.start(&registry.scope(&section.labels)?, attempt)?);
        }
        Ok(canaries)
    }
}

impl CanaryConfig {
    /// Makes no request. With [`Inputs::Skip`], this reads no secrets or certificate files either.
    pub(super) fn instantiate(
        &self,
        name: &str,
        expected_latency: Option<Span>,
        inputs: Inputs,
    ) -> Result<(CanaryBuilder, Attempt), KeyError> {
        let path = ["canary", name];
        let latency = self.latency.or(expected_latency).map(|span| span.0);
        let mut builder = Canary::builder(name);
        set_if_some!(builder: interval(self.interval.map(|span| span.0)), latency(latency));
        builder.check().map_err(|error| KeyError::for_setting(&path, error, &[]))?;

        let default_timeout = MIN_DEFAULT_TIMEOUT.max(2 * latency.unwrap_or_default());
        let timeout = self.timeout.map_or(default_timeout, |span| span.0);
        let attempt = match self.command.split_first() {
            Some((program, arguments)) => {
                command(program, arguments, timeout, self.expected_text.clone())
                    .map_err(|error| KeyError::for_setting(&path, error, &[]))?
            }
            None => self.request(&path, timeout, inputs)?,
        };
        Ok((builder, attempt))
    }

    fn request(
        &self,
        path: &[&str],
        timeout: Duration,
        inputs: Inputs,
    ) -> Result<Attempt, KeyError> {
        let mut urls = Vec::new();
        for (index, url) in self.urls.iter().enumerate() {
            let invalid = |reason| KeyError::in_table(path, "urls", reason).in_item(index);
            urls.push(Url::parse(&url.text).map_err(invalid)?);
        }
        let connection = self.connection().without_files_if_skipped(inputs);
        let settings = connection.apply(Settings::default(), inputs, path)?;
        let key_aliases = [("header", "headers"), ("url", "urls")];
        let mut client = Failover::new(&urls, &settings, self.expected_text.clone())
            .map_err(|error| KeyError::for_setting(path, error, &key_aliases))?;
        let method = Method::try_from(self.method())
            .map_err(|error| KeyError::in_table(path, "method", error.to_string()))?;
        let body = self.body.clone().unwrap_or_default();
        Ok(Box::new(move || client.send(&method, body.as_bytes(), timeout)))
    }
}

#[cfg(feature = "source")]
fn command(
    program: &str,
    arguments: &[String],
    timeout: Duration,
    expected_text: Option<String>,
) -> Result<Attempt, Error> {
    use tachometer_source::{CommandSource, SourceError, run_command};
    let mut command = CommandSource::new("canary", program, arguments)?;
    let describe = |error| match error {
        SourceError::TimedOut { limit } => format!("the command was killed after {limit:?}"),
        other => other.to_string(),
    };
    Ok(Box::new(move || {
        run_command(&mut command, timeout, expected_text.as_deref()).map_err(describe)
    }))
}

#[cfg(not(feature = "source"))]
fn command(_: &str, _: &[String], _: Duration, _: Option<String>) -> Result<Attempt, Error> {
    let reason = "build the program with the `source` or `full` feature of tachometer".to_owned();
    Err(Error::InvalidSetting { setting: "command", reason })
}
