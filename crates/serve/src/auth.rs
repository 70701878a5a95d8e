//! Who may read: user and password, or a token (RFC 7617, RFC 6750), compared in a time that does not tell how much of a
//! guess was right: see [`Secret`].

use std::sync::Arc;
use tachometer_net::reload::Reloading;
use tachometer_net::secret::Secret;

/// The valid credentials. Without any, none are asked for.
#[derive(Clone, Debug, Default)]
pub(super) struct Auth {
    /// `user:password` in base64, as clients send it.
    pub(super) basic: Vec<Arc<Reloading<Secret>>>,
    pub(super) bearer: Vec<Arc<Reloading<Secret>>>,
    /// Whether the health endpoints ask for credentials too.
    pub(super) closed_health: bool,
}

impl Auth {
    pub(super) fn is_on(&self) -> bool {
        !self.basic.is_empty() || !self.bearer.is_empty()
    }

    /// Whether a request with this `Authorization` may read.
    pub(super) fn lets_in(&self, authorization: Option<&[u8]>) -> bool {
        if !self.is_on() {
            return true;
        }
        let Some(given) = authorization.map(<[u8]>::trim_ascii) else { return false };
        let Some(space) = given.iter().position(|&byte| byte == b' ') else { return false };
        let (scheme, given) = (&given[..space], given[space..].trim_ascii());
        let secrets = match scheme {
            _ if scheme.eq_ignore_ascii_case(b"basic") => &self.basic,
            _ if scheme.eq_ignore_ascii_case(b"bearer") => &self.bearer,
            _ => return false,
        };
        // All of them, so that the time does not tell which one was right either.
        secrets.iter().fold(false, |good, secret| good | secret.get().is(given))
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
        all.into_iter().filter(|(_, wanted)| *wanted).map(|(challenge, _)| challenge)
    }
}
