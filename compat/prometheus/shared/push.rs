//! Sends metrics to a Pushgateway (<https://github.com/prometheus/pushgateway#api>).

use crate::core::Collector;
use crate::proto::MetricFamily;
use crate::{Encoder, Error, PROTOBUF_FORMAT, ProtobufEncoder, Registry, Result};
use std::collections::{BTreeMap, HashMap};
use std::hash::BuildHasher;
use std::time::Duration;
use tachometer_net::client::{Client, Method, Options};
use tachometer_net::secret::Credential;
use tachometer_net::settings::{Scheme, Settings};
use tachometer_net::url::{Url, percent_encode};

const TIMEOUT: Duration = Duration::from_secs(10);

/// Credentials for HTTP basic authentication.
pub struct BasicAuthentication {
    /// The user's name.
    pub username: String,
    /// The password, which may be empty.
    pub password: String,
}

impl std::fmt::Debug for BasicAuthentication {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("BasicAuthentication")
            .field("username", &self.username)
            .finish_non_exhaustive()
    }
}

/// Defines two functions that push with the HTTP method `$method`: `$metrics` takes metric
/// families, and `$collectors` takes collectors.
macro_rules! push_functions {
    ($(#[$doc:meta])* $metrics:ident, $collectors:ident, $method:ident) => {
        $(#[$doc])*
        ///
        /// `job` and the labels in `grouping` identify the group. `url` is the gateway's address,
        /// whose scheme defaults to `http://`.
        ///
        /// Returns an error if the request fails, if `job` or a value of `grouping` contains a `/`,
        /// or if a series already has the label `job` or a label that is in `grouping`.
        pub fn $metrics<S: BuildHasher>(
            job: &str,
            grouping: HashMap<String, String, S>,
            url: &str,
            mfs: Vec<MetricFamily>,
            basic_auth: Option<BasicAuthentication>,
        ) -> Result<()> {
            send(Method::$method, job, grouping.into_iter().collect(), url, &mfs, basic_auth)
        }

        #[doc = concat!("Like [`", stringify!($metrics), "`], with the current metrics of `collectors`.")]
        pub fn $collectors<S: BuildHasher>(
            job: &str,
            grouping: HashMap<String, String, S>,
            url: &str,
            collectors: Vec<Box<dyn Collector>>,
            basic_auth: Option<BasicAuthentication>,
        ) -> Result<()> {
            let registry = Registry::new();
            for collector in collectors {
                registry.register(collector)?;
            }
            $metrics(job, grouping, url, registry.gather(), basic_auth)
        }
    };
}

push_functions! {
    /// Replaces all metrics of a group on a Pushgateway.
    push_metrics, push_collector, PUT
}

push_functions! {
    /// Replaces those metrics of a group on a Pushgateway that have the same names as `mfs`.
    push_add_metrics, push_add_collector, POST
}

fn send(
    method: Method,
    job: &str,
    grouping: BTreeMap<String, String>,
    gateway: &str,
    families: &[MetricFamily],
    credentials: Option<BasicAuthentication>,
) -> Result<()> {
    let url = group_url(gateway, job, &grouping)?;
    for family in families {
        let mut labels = family.get_metric().iter().flat_map(|metric| metric.get_label());
        if let Some(label) =
            labels.find(|label| label.name() == "job" || grouping.contains_key(label.name()))
        {
            let (name, label) = (family.name(), label.name());
            return Err(Error::Msg(format!("{name:?} has the label {label:?} of its push group")));
        }
    }
    let mut body = Vec::new();
    for family in families.iter().filter(|family| !family.get_metric().is_empty()) {
        ProtobufEncoder.encode(std::slice::from_ref(family), &mut body)?;
    }

    let push_error =
        |reason: &dyn std::fmt::Display| Error::Msg(format!("the push failed: {reason}"));
    let mut settings = Settings::default();
    if let Some(BasicAuthentication { username, password }) = credentials {
        settings.authorize(Scheme::Basic(username), Credential::text(password));
    }
    let url = Url::parse(&url).map_err(|error| push_error(&error))?;
    let client =
        Client::new(&url, &settings, Options::default()).map_err(|error| push_error(&error))?;
    let response = client.send(method, "", &[("content-type", PROTOBUF_FORMAT)], &body, TIMEOUT);
    match response.map_err(|error| push_error(&error))?.status() {
        200..=299 => Ok(()),
        status => Err(push_error(&format_args!("the server responded with {status}"))),
    }
}

/// Returns the URL of a group, such as `http://gateway/metrics/job/batch/instance/a`.
fn group_url(gateway: &str, job: &str, grouping: &BTreeMap<String, String>) -> Result<String> {
    let scheme = if gateway.contains("://") { "" } else { "http://" };
    let mut url = format!("{scheme}{}/metrics", gateway.trim_end_matches('/'));
    let labels = grouping.iter().map(|(name, value)| (name.as_str(), value.as_str()));
    for (name, value) in [("job", job)].into_iter().chain(labels) {
        if value.contains('/') {
            return Err(Error::Msg(format!("the value {value:?} of {name:?} contains a '/'")));
        }
        for part in [name, value] {
            url.push('/');
            percent_encode(part, &mut url);
        }
    }
    Ok(url)
}

/// Returns a grouping with the label `instance`, whose value is the machine's name, or `unknown`.
pub fn hostname_grouping_key() -> HashMap<String, String> {
    HashMap::from([("instance".to_owned(), hostname().unwrap_or_else(|| "unknown".to_owned()))])
}

#[cfg(unix)]
fn hostname() -> Option<String> {
    let mut name = [0u8; 256];
    // SAFETY: the buffer has the given length.
    let status = unsafe { libc::gethostname(name.as_mut_ptr().cast(), name.len()) };
    if status != 0 {
        return None;
    }
    Some(std::ffi::CStr::from_bytes_until_nul(&name).ok()?.to_string_lossy().into_owned())
}

#[cfg(not(unix))]
fn hostname() -> Option<String> {
    std::env::var("COMPUTERNAME").ok()
}
