//! The connection keys that push targets, sources, notifiers and the query backend share.

use super::Secret;
use super::check::Inputs;
use super::error::KeyError;
use std::collections::BTreeMap;
use std::path::PathBuf;
use tachometer_net::secret;
use tachometer_net::settings::{HasSettings, Scheme, Settings};

/// The values of one table's connection keys.
pub(super) struct ConnectionKeys {
    pub(super) headers: BTreeMap<String, Secret>,
    pub(super) user: Option<String>,
    pub(super) password: Option<Secret>,
    pub(super) bearer_token: Option<Secret>,
    /// An InfluxDB 2 token, which only push targets have.
    pub(super) token: Option<Secret>,
    pub(super) ca_file: Option<PathBuf>,
    pub(super) client_certificate: Option<PathBuf>,
    pub(super) client_key: Option<PathBuf>,
    pub(super) proxy: Option<Secret>,
}

impl ConnectionKeys {
    /// Returns these keys, without the certificate files if `inputs` is [`Inputs::Skip`]. Some
    /// components read those files as soon as they are built, but `Skip` must not read any file.
    pub(super) fn without_files_if_skipped(self, inputs: Inputs) -> ConnectionKeys {
        match inputs {
            Inputs::Read => self,
            Inputs::Skip => ConnectionKeys { ca_file: None, client_certificate: None, ..self },
        }
    }

    /// Checks that the table at `path` has at most one kind of credentials, and that paired keys
    /// are set together.
    pub(super) fn check(&self, path: &[&str]) -> Result<(), KeyError> {
        let key = |name| key_in(path, name);
        let is_identity_complete = self.client_certificate.is_some() == self.client_key.is_some();
        for (first, second, is_complete) in [
            (key("user"), key("password"), self.user.is_some() == self.password.is_some()),
            (key("client_certificate"), key("client_key"), is_identity_complete),
        ] {
            if !is_complete {
                let reason = format!("expected both `{first}` and `{second}`, or neither");
                return Err(KeyError::in_table(path, &first, reason));
            }
        }

        let has_header = self.headers.keys().any(|name| name.eq_ignore_ascii_case("authorization"));
        let mut auth_methods = vec![
            ("bearer_token", self.bearer_token.is_some()),
            ("token", self.token.is_some()),
            ("user", self.user.is_some()),
            ("headers", has_header),
        ];
        auth_methods.retain(|(_, is_set)| *is_set);
        if let [(first, _), _, ..] = auth_methods[..] {
            let [user, password, bearer] = ["user", "password", "bearer_token"].map(key);
            let token = if path[0] == "targets" { " `token`," } else { "" };
            let reason = format!(
                "the credentials conflict; expected one of `{user}` with `{password}`, \
                 `{bearer}`,{token} or an Authorization header"
            );
            return Err(KeyError::in_table(path, &key(first), reason));
        }
        Ok(())
    }

    /// Applies these keys to `builder`. `path` is the path of their table, for error messages.
    pub(super) fn apply<B: HasSettings>(
        self,
        mut builder: B,
        inputs: Inputs,
        path: &[&str],
    ) -> Result<B, KeyError> {
        self.apply_to(builder.http_mut(), inputs, path)?;
        Ok(builder)
    }

    fn apply_to(self, http: &mut Settings, inputs: Inputs, path: &[&str]) -> Result<(), KeyError> {
        let invalid = |key, reason| KeyError::in_table(path, &key_in(path, key), reason);
        let credential =
            |key, secret: &Secret| secret.credential(inputs).map_err(|reason| invalid(key, reason));
        for (name, value) in &self.headers {
            http.header(name, credential("headers", value)?);
        }

        if let (Some(user), Some(password)) = (self.user, &self.password) {
            http.authorize(Scheme::Basic(user), credential("password", password)?);
        }
        if let Some(token) = &self.bearer_token {
            http.authorize(Scheme::Token("Bearer"), credential("bearer_token", token)?);
        }
        if let Some(token) = &self.token {
            http.authorize(Scheme::Token("Token"), credential("token", token)?);
        }

        // An OTLP target may already have certificate files from the environment. Keep them unless
        // the table sets its own.
        http.ca_file = self.ca_file.or(http.ca_file.take());
        http.identity = self.client_certificate.zip(self.client_key).or(http.identity.take());
        if let (Some(proxy), Inputs::Read) = (self.proxy, inputs) {
            // An empty `proxy` selects a direct connection. Handle it here, because `reveal`
            // rejects empty secrets.
            let url = if proxy == Secret::text("") { Ok(String::new()) } else { proxy.reveal() };
            http.proxy = Some(secret::Secret::new(url.map_err(|reason| invalid("proxy", reason))?));
        }
        Ok(())
    }
}

/// Returns the name that a connection key has in the table at `path`. For example, `user` is
/// `backend_user` in `[history]`.
fn key_in(path: &[&str], name: &str) -> String {
    match (path, name) {
        (["history"], "bearer_token") => "backend_token".to_owned(),
        (["history"], _) => format!("backend_{name}"),
        _ => name.to_owned(),
    }
}
