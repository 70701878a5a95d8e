//! Lets a command line name the query backend, together with the `backend` keys of `[history]`.

use super::{HistoryConfig, Secret, TargetUrl};
use std::path::PathBuf;

/// Values that take the place of the keys with their names. This is only for the `tacho` command.
#[doc(hidden)]
#[derive(Clone, Debug, Default)]
#[non_exhaustive]
pub struct BackendFlags {
    pub url: Option<String>,
    /// The URL if neither a flag nor a key gives one.
    pub default_url: Option<String>,
    pub token: Option<Secret>,
    /// The token if there are no other credentials.
    pub default_token: Option<Secret>,
    pub user: Option<String>,
    pub password: Option<Secret>,
    pub headers: Vec<(String, Secret)>,
    pub ca_file: Option<PathBuf>,
    pub client_certificate: Option<PathBuf>,
    pub client_key: Option<PathBuf>,
}

impl BackendFlags {
    /// Does nothing unless there is a backend.
    pub(super) fn apply(self, history: &mut HistoryConfig) {
        let url = self.url.map(TargetUrl::new).or(history.backend.take());
        history.backend = url.or(self.default_url.map(TargetUrl::new));
        if history.backend.is_none() {
            return;
        }
        // A flag also replaces the keys of the other ways to authenticate.
        let is_credential = |name: &String| name.eq_ignore_ascii_case("authorization");
        let is_complete =
            self.token.is_some() || self.headers.iter().any(|(name, _)| is_credential(name));
        if is_complete {
            (history.backend_user, history.backend_password) = (None, None);
        }
        if is_complete || self.user.is_some() {
            history.backend_token = None;
            history.backend_headers.retain(|name, _| !is_credential(name));
        }
        history.backend_token = self.token.or(history.backend_token.take());
        history.backend_user = self.user.or(history.backend_user.take());
        history.backend_password = self.password.or(history.backend_password.take());
        history.backend_ca_file = self.ca_file.or(history.backend_ca_file.take());
        history.backend_client_certificate =
            self.client_certificate.or(history.backend_client_certificate.take());
        history.backend_client_key = self.client_key.or(history.backend_client_key.take());
        for (name, value) in self.headers {
            history.backend_headers.retain(|other, _| !other.eq_ignore_ascii_case(&name));
            history.backend_headers.insert(name, value);
        }
        let has_header = history.backend_headers.keys().any(is_credential);
        if history.backend_user.is_none() && !has_header {
            history.backend_token = history.backend_token.take().or(self.default_token);
        }
    }

    /// Returns the URL of the server behind `text`, which may lack a scheme or come from a browser.
    pub fn base_url(text: &str) -> Result<String, String> {
        let text = text.trim();
        if text.starts_with("unix:") {
            return Ok(text.to_owned());
        }
        if text.parse::<u64>().is_ok() {
            return Err("a number is not a URL; for a local port, write 127.0.0.1:PORT".to_owned());
        }
        // A bare word is more likely a mistake than a host name.
        if text.bytes().all(|byte| byte.is_ascii_alphabetic()) {
            return Err("it has no scheme; write it as http://host:port/path".to_owned());
        }
        let address = text.split(['?', '#']).next().unwrap_or_default();
        let (scheme, rest) = address.split_once("://").unwrap_or(("http", address));
        let (host, path) = rest.split_once('/').unwrap_or((rest, ""));
        if host.contains('@') {
            return Err("remove the user and password from the URL; give them with --user and \
                        --password-file, or as backend_user and backend_password under [history]"
                .to_owned());
        }
        let path = format!("/{}/", path.trim_end_matches('/'));
        // A proxy's prefix can contain `/api/v1` too, as that of Kubernetes does.
        let pages = [
            "/classic/graph/",
            "/classic/alerts/",
            "/classic/rules/",
            "/classic/targets/",
            "/service-discovery/",
            "/tsdb-status/",
            "/graph/",
            "/vmui/",
            "/api/v1/",
            "/api/v1/query/",
            "/api/v1/query_range/",
        ];
        let prefix = pages.iter().find_map(|page| path.strip_suffix(page)).unwrap_or(&path);
        let prefix = prefix.trim_end_matches('/');
        // A VictoriaMetrics cluster has its API beside its user interface.
        let is_tenant = path.ends_with("/vmui/") && prefix.rsplit('/').nth(1) == Some("select");
        Ok(format!("{scheme}://{host}{prefix}{}", if is_tenant { "/prometheus" } else { "" }))
    }
}
