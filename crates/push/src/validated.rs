//! A target whose settings have been validated.

#[cfg(feature = "grpc")]
use super::grpc;
use super::otlp::environment::Environment;
use super::protocol::Protocol;
use super::route::Route;
use super::target::{Settings, Target};
use super::transport::Transport;
use super::unix_datagrams;
use std::sync::Arc;
use tachometer_engine::Error;
use tachometer_engine::columns::Filter;
use tachometer_engine::naming::Labels;
use tachometer_net::client::{Client, Dialer, Lookup, Options};
use tachometer_net::identity::add_instance;
use tachometer_net::settings::{self, with_endpoint_name};

/// A [`Target`] whose address has been parsed and whose protocol has been created.
pub(super) struct ValidatedTarget {
    pub(super) name: String,
    pub(super) route: Route,
    pub(super) http: settings::Settings,
    pub(super) environment: Environment,
    pub(super) protocol: Box<dyn Protocol>,
    pub(super) settings: Settings,
}

impl ValidatedTarget {
    /// Returns the target's labels, which are added to every series. `engine_labels` are the labels
    /// that the engine already adds.
    pub(super) fn labels(&self, engine_labels: &Labels) -> Labels {
        let mut labels = self.labels_before_filter(engine_labels);
        labels.retain(|(name, _)| !self.settings.drops_from_all(name));
        labels.into()
    }

    fn labels_before_filter(&self, engine_labels: &Labels) -> Vec<(String, String)> {
        let mut labels = self.settings.labels.clone();
        if self.settings.adds_instance {
            add_instance(&mut labels, engine_labels);
        }
        labels.retain(|(_, value)| !value.is_empty());
        labels.sort_unstable();
        labels
    }

    /// Returns the target's filter, if it has one. Its selectors also see the target's labels.
    pub(super) fn filter(&self, engine_labels: &Labels) -> Option<Filter> {
        let filter = Some(&self.settings.filter).filter(|filter| !filter.is_empty())?.clone();
        let export = format!("push target {:?}", self.name);
        Some(filter.for_export(export, self.labels_before_filter(engine_labels)))
    }

    /// Creates the target's client and reads its files. This does not connect.
    pub(super) fn create_transport(&self, lookup: Option<Arc<Lookup>>) -> Result<Transport, Error> {
        let add_context = |error| {
            with_endpoint_name(self.environment.add_variable_name(error), "push target", &self.name)
        };
        Ok(match &self.route {
            Route::Http { url, options } => {
                let options = Options { lookup, ..options.clone() };
                let client = Client::new(url, &self.http, options).map_err(add_context)?;
                let separator = if url.query.is_some() { '&' } else { '?' };
                Transport::Http { client, method: self.settings.method, separator }
            }
            #[cfg(feature = "grpc")]
            Route::Grpc(url) => {
                Transport::Grpc(grpc::Client::new(url, &self.http, lookup).map_err(add_context)?)
            }
            Route::Lines(address) => Transport::Lines(Dialer::direct(address.clone(), lookup)),
            Route::Datagrams { address, max_bytes } => {
                let dialer = Dialer::direct(address.clone(), lookup);
                Transport::Datagrams { dialer, max_bytes: *max_bytes }
            }
            Route::UnixDatagrams { path, max_bytes } => {
                Transport::UnixDatagrams(unix_datagrams::Client::new(path.clone(), *max_bytes))
            }
        })
    }
}

/// Returns an error if a setting of the target called `name` is invalid, without connecting to it.
/// With `read_files`, its certificates and credentials are read too.
pub fn check_target(target: Target, name: &str, read_files: bool) -> Result<(), Error> {
    // Skip a target that an environment variable, such as `OTEL_SDK_DISABLED`, turns off.
    if target.environment.disabled_by.is_some() {
        return Ok(());
    }
    let target = target.validate(name)?;
    if read_files { target.create_transport(None).map(drop) } else { Ok(()) }
}
