//! A target whose settings have been validated.

use super::otlp::environment::Environment;
use super::protocol::Protocol;
use super::sender::Transport;
use super::target::{Method, Settings, Target};
use std::sync::Arc;
use tachometer_engine::Error;
use tachometer_engine::naming::Labels;
use tachometer_net::client::Lookup;
use tachometer_net::identity::add_instance;
use tachometer_net::settings;
use tachometer_net::url::{Authority, Url};

pub(super) struct CheckedTarget {
    pub(super) name: String,
    pub(super) destination: Destination,
    pub(super) protocol: Box<dyn Protocol>,
    pub(super) settings: Settings,
}

impl CheckedTarget {
    /// Returns the target's labels, which are added to every series. `engine_labels` are the labels
    /// that the engine already adds.
    pub(super) fn labels(&self, engine_labels: &Labels) -> Labels {
        let mut labels = self.settings.labels.clone();
        if self.settings.adds_instance {
            add_instance(&mut labels, engine_labels);
        }
        labels.retain(|label| !label.1.is_empty());
        labels.sort_unstable();
        labels.into()
    }

    /// Creates the target's client and reads its files.
    pub(super) fn transport(&self, lookup: Option<Arc<Lookup>>) -> Result<Transport, Error> {
        Transport::new(&self.destination, lookup).map_err(|error| {
            with_target_name(self.destination.environment.attribute(error), &self.name)
        })
    }
}

/// Returns an error if a setting of the target called `name` is invalid, without connecting to it.
/// With `read_files`, its certificates and credentials are read too.
pub fn check_target(target: Target, name: &str, read_files: bool) -> Result<(), Error> {
    if target.environment.disabled_by.is_some() {
        return Ok(());
    }
    let target = target.validate(name)?;
    if read_files { target.transport(None).map(drop) } else { Ok(()) }
}

/// Adds the target's name to an error.
pub(super) fn with_target_name(mut error: Error, name: &str) -> Error {
    if let Error::InvalidSetting { reason: text, .. } | Error::Io { attempt: text, .. } = &mut error
    {
        text.insert_str(0, &format!("push target {name:?}: "));
    }
    error
}

/// Where a target's payloads go, and the settings for connecting there.
pub(super) struct Destination {
    pub(super) route: Route,
    pub(super) http: settings::Settings,
    /// The query of the URL as configured. Its values may be tokens, so they are redacted from the
    /// server's responses.
    pub(super) secret_query: String,
    pub(super) environment: Environment,
}

/// A target's transport protocol and parsed address.
pub(super) enum Route {
    Http(Method, Url),
    #[cfg(feature = "grpc")]
    Grpc(Url),
    Lines(Authority),
    /// The address and the maximum datagram size.
    Datagrams(Authority, usize),
}
