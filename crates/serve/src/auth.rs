//! Basic and bearer authentication (RFC 7617, RFC 6750). Credentials are compared in constant time:
//! see [`Secret`].

use std::sync::Arc;
use tachometer_net::reload::Reloading;
use tachometer_net::secret::Secret;

/// The accepted credentials. If there are none, authentication is disabled.
#[derive(Clone, Debug, Default)]
pub(super) struct Auth {
    /// `user:password` in base64, as clients send it.
    pub(super) basic: Vec<Arc<Reloading<Secret>>>,
    pub(super) bearer: Vec<Arc<Reloading<Secret>>>,
    /// Whether the health endpoints also require credentials.
    pub(super) protect_health: bool,
}

impl Auth {
    pub(super) fn is_enabled(&self) -> bool {
        !self.basic.is_empty() || !self.bearer.is_empty()
    }

    /// Whether a request with this `Authorization` header is authorized.
    pub(super) fn allows(&self, authorization: Option<&[u8]>) -> bool {
        if !self.is_enabled() {
            return true;
        }
        let Some(header) = authorization.map(<[u8]>::trim_ascii) else { return false };
        let Some(space) = header.iter().position(|&byte| byte == b' ') else { return false };
        let (scheme, credentials) = (&header[..space], header[space..].trim_ascii());
        let secrets = match scheme {
            _ if scheme.eq_ignore_ascii_case(b"basic") => &self.basic,
            _ if scheme.eq_ignore_ascii_case(b"bearer") => &self.bearer,
            _ => return false,
        };
        // Compare with every secret, so that timing does not reveal which one matched.
        secrets.iter().fold(false, |matched, secret| matched | secret.get().is(credentials))
    }

    /// Describes the kinds of credentials that are accepted.
    pub(super) fn accepted(&self) -> &'static str {
        match (self.basic.is_empty(), self.bearer.is_empty()) {
            (false, false) => "a user name and password, or a bearer token",
            (false, true) => "a user name and password",
            (true, _) => "a bearer token",
        }
    }

    /// The values of `WWW-Authenticate`.
    pub(super) fn challenges(&self) -> impl Iterator<Item = &'static str> {
        let basic = "Basic realm=\"tachometer\", charset=\"UTF-8\"";
        let bearer = "Bearer realm=\"tachometer\"";
        let all = [(basic, !self.basic.is_empty()), (bearer, !self.bearer.is_empty())];
        all.into_iter().filter(|(_, is_enabled)| *is_enabled).map(|(challenge, _)| challenge)
    }
}
