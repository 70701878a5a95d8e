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
        self.check_pairs(path, "")?;
        let ways = [
            self.user.is_some(),
            self.bearer_token.is_some(),
            token == Some(true),
            self.has_authorization(),
        ];
        if ways.iter().filter(|way| **way).count() > 1 {
            let token = if token.is_some() { " `token`," } else { "" };
            let reason = format!(
                "expected one of `user` with `password`, `bearer_token`,{token} and the header Authorization"
            );
            return Err(at("bearer_token", &reason));
        }
        Ok(())
    }

    pub(super) fn has_authorization(&self) -> bool {
        self.headers.keys().any(|header| header.eq_ignore_ascii_case("authorization"))
    }

    /// Checks that a user comes with a password, and a client certificate with its key. The table's
    /// keys start with `prefix`.
    pub(super) fn check_pairs(&self, path: &[&str], prefix: &str) -> Result<(), Problem> {
        let Connection { client_certificate, client_key, .. } = &self.connection;
        for (first, second, is_whole) in [
            ("user", "password", self.user.is_some() == self.password.is_some()),
            (
                "client_certificate",
                "client_key",
                client_certificate.is_some() == client_key.is_some(),
            ),
        ] {
            if !is_whole {
                let key = format!("{prefix}{first}");
                let reason = format!("expected both `{key}` and `{prefix}{second}`, or neither");
                return Err(Problem::at(&[path, &[&key]].concat(), reason));
            }
        }
        Ok(())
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
        let [headers, token, password_key, proxy] = match is_backend {
            true => ["backend_headers", "backend_token", "backend_password", "backend_proxy"],
            false => ["headers", "bearer_token", "password", "proxy"],
        };
        let get = |key, secret| secrets.credential(secret, &[path, &[key]].concat());
        for (name, value) in self.headers {
            http.header(name, get(headers, value)?);
        }
        if let (Some(user), Some(password)) = (self.user, self.password) {
            http.authorize(Scheme::Basic(user.clone()), get(password_key, password)?);
        }
        if let Some(secret) = self.bearer_token {
            http.authorize(Scheme::Token("Bearer"), get(token, secret)?);
        }
        let Connection { ca_file, client_certificate, client_key, proxy: url, .. } =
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
