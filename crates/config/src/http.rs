//! The connection keys that push targets, sources, notifiers and the query backend share.

use super::Secret;
use super::error::KeyError;
use super::url::ConnectionSettings;
use std::collections::BTreeMap;
#[cfg(any(feature = "backend", feature = "notify", feature = "push", feature = "source"))]
use {
    super::secret::SecretMode,
    tachometer_net::secret,
    tachometer_net::settings::{HasSettings, Scheme},
};

/// The values of one table's connection keys.
#[derive(Clone, Debug)]
pub(super) struct ConnectionKeys<'a> {
    /// The prefix of these keys in their table.
    pub(super) prefix: &'static str,
    pub(super) headers: &'a BTreeMap<String, Secret>,
    pub(super) user: &'a Option<String>,
    pub(super) password: &'a Option<Secret>,
    pub(super) bearer_token: &'a Option<Secret>,
    pub(super) connection: ConnectionSettings,
}

/// The kind of table that contains the connection keys. It determines which credentials conflict.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum TableKind {
    /// A push target, which also has the key `token`.
    Target {
        has_token: bool,
    },
    /// The history's backend. It may have both an `Authorization` header and a token, because an
    /// earlier release accepted that.
    Backend,
    Other,
}

impl ConnectionKeys<'_> {
    /// Returns a key's name with this table's prefix. With the prefix `backend_`, `bearer_token`
    /// becomes `backend_token`.
    fn key(&self, name: &str) -> String {
        match self.prefix {
            "" => name.to_owned(),
            prefix => format!("{prefix}{}", name.trim_start_matches("bearer_")),
        }
    }

    /// Checks that the table at `path` has at most one kind of credentials, and that paired keys
    /// are set together.
    pub(super) fn check(&self, table: TableKind, path: &[&str]) -> Result<(), KeyError> {
        let invalid = |key: &str, reason| Err(KeyError::at(&[path, &[key]].concat(), reason));
        let ConnectionSettings { client_certificate, client_key, .. } = &self.connection;
        for (pair, is_complete) in [
            (["user", "password"], self.user.is_some() == self.password.is_some()),
            (
                ["client_certificate", "client_key"],
                client_certificate.is_some() == client_key.is_some(),
            ),
        ] {
            if !is_complete {
                let [first, second] = pair.map(|name| self.key(name));
                return invalid(
                    &first,
                    format!("expected both `{first}` and `{second}`, or neither"),
                );
            }
        }
        let has_header = self.headers.keys().any(|name| name.eq_ignore_ascii_case("authorization"));
        let header_conflicts = has_header && (table != TableKind::Backend || self.user.is_some());
        let methods = [
            ("bearer_token", self.bearer_token.is_some()),
            ("token", table == TableKind::Target { has_token: true }),
            ("user", self.user.is_some()),
            ("headers", header_conflicts),
        ];
        let mut methods = methods.into_iter().filter(|(_, is_set)| *is_set);
        if let (Some((first, _)), Some(_)) = (methods.next(), methods.next()) {
            let [user, password, bearer] =
                ["user", "password", "bearer_token"].map(|name| self.key(name));
            let token = if matches!(table, TableKind::Target { .. }) { " `token`," } else { "" };
            let reason = format!(
                "the credentials conflict; expected one of `{user}` with `{password}`, `{bearer}`,{token} or an \
                 Authorization header"
            );
            return invalid(&self.key(first), reason);
        }
        Ok(())
    }

    /// Applies these keys to `builder`. `path` is the path of their table, for error messages.
    #[cfg(any(feature = "backend", feature = "notify", feature = "push", feature = "source"))]
    pub(super) fn apply<B: HasSettings>(
        &self,
        mut builder: B,
        secrets: SecretMode,
        path: &[&str],
    ) -> Result<B, KeyError> {
        let http = builder.http_mut();
        let keys = ["headers", "bearer_token", "password", "proxy"].map(|name| self.key(name));
        let [headers_key, token_key, password_key, proxy_key] = keys.each_ref().map(String::as_str);
        let credential_at = |key, secret| secrets.credential(secret, &[path, &[key]].concat());
        for (name, value) in self.headers {
            http.header(name, credential_at(headers_key, value)?);
        }
        if let (Some(user), Some(password)) = (self.user, self.password) {
            http.authorize(Scheme::Basic(user.clone()), credential_at(password_key, password)?);
        }
        if let Some(secret) = self.bearer_token {
            http.authorize(Scheme::Token("Bearer"), credential_at(token_key, secret)?);
        }
        let ConnectionSettings { ca_file, client_certificate, client_key, proxy: url, .. } =
            self.connection.clone();
        http.ca = ca_file.or(http.ca.take());
        http.identity = client_certificate.zip(client_key).or(http.identity.take());
        if let Some(url) = url.filter(|_| matches!(secrets, SecretMode::Resolved)) {
            // An empty `proxy` means a direct connection, but `reveal` rejects empty secrets.
            let url = if url == Secret::text("") {
                String::new()
            } else {
                url.reveal().map_err(|why| KeyError::at(&[path, &[proxy_key]].concat(), why))?
            };
            http.proxy = Some(secret::Secret::new(url));
        }
        Ok(builder)
    }
}
