//! The connection keys that push targets, sources, notifiers and the query backend share.

use super::Secret;
use super::error::Problem;
use super::url::Connection;
use std::collections::BTreeMap;
#[cfg(any(feature = "backend", feature = "notify", feature = "push", feature = "source"))]
use {
    super::secret::Secrets,
    tachometer_net::secret,
    tachometer_net::settings::{HasSettings, Scheme},
};

#[derive(Clone, Debug)]
pub(super) struct Requests<'a> {
    pub(super) headers: &'a BTreeMap<String, Secret>,
    pub(super) user: &'a Option<String>,
    pub(super) password: &'a Option<Secret>,
    pub(super) bearer_token: &'a Option<Secret>,
    pub(super) connection: Connection,
}

impl Requests<'_> {
    /// Checks that the table at `path` has at most one kind of credentials, and no half of a pair.
    /// `token` is whether the key `token` is set, if the table has such a key.
    pub(super) fn check(&self, token: Option<bool>, path: &[&str]) -> Result<(), Problem> {
        let at = |key: &str, reason: &str| Problem::at(&[path, &[key]].concat(), reason);
        if self.user.is_some() != self.password.is_some() {
            return Err(at("user", "expected both `user` and `password`, or neither"));
        }
        self.check_certificate(path, "")?;
        let authorized =
            self.headers.keys().any(|header| header.eq_ignore_ascii_case("authorization"));
        let ways =
            [self.user.is_some(), self.bearer_token.is_some(), token == Some(true), authorized];
        if ways.iter().filter(|way| **way).count() > 1 {
            let token = if token.is_some() { " `token`," } else { "" };
            let reason = format!(
                "expected one of `user` with `password`, `bearer_token`,{token} and the header Authorization"
            );
            return Err(at("bearer_token", &reason));
        }
        Ok(())
    }

    /// Checks that a client certificate comes with its key. The table's keys start with `prefix`.
    pub(super) fn check_certificate(&self, path: &[&str], prefix: &str) -> Result<(), Problem> {
        if self.connection.client_certificate.is_some() == self.connection.client_key.is_some() {
            return Ok(());
        }
        let key = format!("{prefix}client_certificate");
        let reason = format!("expected both `{key}` and `{prefix}client_key`, or neither");
        Err(Problem::at(&[path, &[&key]].concat(), reason))
    }

    /// Applies these keys of the table at `path` to `builder`.
    #[cfg(any(feature = "backend", feature = "notify", feature = "push", feature = "source"))]
    pub(super) fn apply<B: HasSettings>(
        &self,
        mut builder: B,
        secrets: Secrets,
        path: &[&str],
    ) -> Result<B, Problem> {
        let (http, is_backend) = (builder.http_mut(), path == ["history"]);
        let [headers, token, proxy] = match is_backend {
            true => ["backend_headers", "backend_token", "backend_proxy"],
            false => ["headers", "bearer_token", "proxy"],
        };
        let get = |key, secret| secrets.credential(secret, &[path, &[key]].concat());
        for (name, value) in self.headers {
            http.header(name, get(headers, value)?);
        }
        if let (Some(user), Some(password)) = (self.user, self.password) {
            http.authorize(Scheme::Basic(user.clone()), get("password", password)?);
        }
        if let Some(secret) = self.bearer_token {
            http.authorize(Scheme::Token("Bearer"), get(token, secret)?);
        }
        let Connection { ca_file, client_certificate, client_key, proxy: url } =
            self.connection.clone();
        http.ca = ca_file.or(http.ca.take());
        http.identity = client_certificate.zip(client_key).or(http.identity.take());
        if let Some(url) = url.filter(|_| matches!(secrets, Secrets::LookedUp)) {
            let url = match url == Secret::text("") {
                true => String::new(),
                false => {
                    url.reveal().map_err(|why| Problem::at(&[path, &[proxy]].concat(), why))?
                }
            };
            http.proxy = Some(secret::Secret::new(url));
        }
        Ok(builder)
    }
}
