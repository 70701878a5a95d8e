//! Basic and bearer authentication (RFC 7617, RFC 6750). Credentials are compared in constant time:
//! see [`Secret`].

use crate::metrics::Code;
use crate::reply::Reply;
use std::sync::Arc;
use tachometer_net::reload::Reloading;
use tachometer_net::secret::Secret;

/// The accepted credentials. If there are none, authentication is disabled.
#[derive(Clone, Debug, Default)]
pub(super) struct Auth {
    /// `user:password` in base64, as clients send it.
    pub(super) basic: Vec<Arc<Reloading<Secret>>>,
    /// The bearer tokens.
    pub(super) bearer: Vec<Arc<Reloading<Secret>>>,
    /// Whether the health endpoints also require credentials.
    pub(super) protect_health: bool,
}

impl Auth {
    pub(super) fn is_enabled(&self) -> bool {
        !self.basic.is_empty() || !self.bearer.is_empty()
    }

    /// Whether this `Authorization` header has one of the accepted credentials.
    pub(super) fn allows(&self, authorization: Option<&[u8]>) -> bool {
        let Some(header) = authorization.map(<[u8]>::trim_ascii) else { return false };
        let Some(space) = header.iter().position(|&byte| byte == b' ') else { return false };
        let (scheme, credentials) = (&header[..space], header[space..].trim_ascii());
        let secrets = match scheme {
            _ if scheme.eq_ignore_ascii_case(b"basic") => &self.basic,
            _ if scheme.eq_ignore_ascii_case(b"bearer") => &self.bearer,
            _ => return false,
        };
        // Compare with every secret, so that timing does not reveal which one matched.
        secrets
            .iter()
            .fold(false, |matched, secret| matched | secret.get().constant_time_eq(credentials))
    }

    /// Returns the response to a request without valid credentials.
    pub(super) fn challenge(&self) -> Reply {
        let accepted = match (self.basic.is_empty(), self.bearer.is_empty()) {
            (false, false) => "a user name and password, or a bearer token",
            (false, true) => "a user name and password",
            (true, _) => "a bearer token",
        };
        let reason = format!("authentication required: send {accepted}");
        let mut reply = Reply::error(Code::Unauthorized, &reason);
        if !self.basic.is_empty() {
            reply = reply
                .with_header("WWW-Authenticate", r#"Basic realm="tachometer", charset="UTF-8""#);
        }
        if !self.bearer.is_empty() {
            reply = reply.with_header("WWW-Authenticate", r#"Bearer realm="tachometer""#);
        }
        reply
    }
}
