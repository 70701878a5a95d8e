//! Settings of targets whose URL is `https://`.

use super::stream::Tls;
use super::target::Target;
use std::path::PathBuf;
use tachometer_engine::Error;
use tachometer_net::url::Url;

/// The files of a target's TLS: trusted authorities, and our certificate with its key.
#[derive(Clone, Debug, Default)]
pub(super) struct Trust {
    ca: Option<PathBuf>,
    identity: Option<(PathBuf, PathBuf)>,
    /// Files are left unread: only the settings are looked at.
    #[cfg_attr(not(feature = "tls"), allow(dead_code, reason = "no file is read without TLS"))]
    pub(super) unread: bool,
}

/// TLS settings for `https://` URLs. Requires the `tls` feature; without it, starting a pusher with
/// such a URL fails.
///
/// The server's certificate is always verified against the hostname in the URL, the current time
/// and the trusted certificate authorities: the system's, or those in [`ca_file`](Target::ca_file).
/// Verification cannot be disabled. To push to a server with a self-signed certificate, use that
/// certificate as the authority.
///
/// Certificate and key files are read once, when the pusher starts. TLS 1.2 and 1.3 are supported.
/// The handshake counts toward the attempt's [timeout](Target::time_limit). A failed handshake is
/// retried like any other failure, and counted in `tachometer_push_failures_total{reason="tls"}`.
///
/// Each attempt performs a handshake on the pusher's thread. Sessions are resumed if the server
/// allows it, which avoids most of the CPU cost.
impl Target {
    /// Trusts only the certificate authorities in the given PEM file. By default, the system's
    /// authorities are trusted.
    ///
    /// ```
    /// use tachometer::{Engine, Pusher, Registry, Target};
    /// let engine = Engine::builder().registry(&Registry::new()).start()?;
    /// let target = Target::victoria_metrics("https://store.example.com:8428")
    ///     .ca_file("/no/such/ca.pem")
    ///     .client_certificate("/etc/app/client.crt", "/etc/app/client.key");
    /// // Files are read at once.
    /// let error = Pusher::builder(&engine).target("store", target).start().unwrap_err();
    /// # #[cfg(feature = "tls")]
    /// assert!(error.to_string().contains("/no/such/ca.pem"));
    /// # Ok::<(), tachometer::Error>(())
    /// ```
    pub fn ca_file(mut self, path: impl Into<PathBuf>) -> Target {
        self.trust.ca = Some(path.into());
        self
    }

    /// Sets the client certificate to present when the server requests one (mutual TLS).
    ///
    /// Both arguments are paths to PEM files. `certificate` contains the client certificate
    /// followed by its chain, and `key` contains the private key.
    pub fn client_certificate(
        mut self,
        certificate: impl Into<PathBuf>,
        key: impl Into<PathBuf>,
    ) -> Target {
        self.trust.identity = Some((certificate.into(), key.into()));
        self
    }
}

impl Trust {
    /// A setting that a target has which does not encrypt.
    pub(super) fn misused(&self) -> Option<&'static str> {
        let ca = self.ca.is_some().then_some("ca_file");
        ca.or_else(|| self.identity.is_some().then_some("client_certificate"))
    }

    /// What the target at `url` needs to begin a session, if it is to be one; inside, `protocol` is spoken.
    pub(super) fn plan(&self, url: &Url, protocol: &str) -> Result<Option<Tls>, Error> {
        if !url.encrypted {
            return match self.misused() {
                None => Ok(None),
                Some(setting) => {
                    let reason = "only https:// URLs have TLS, and this one is http://".to_owned();
                    Err(Error::InvalidSetting { setting, reason })
                }
            };
        }
        #[cfg(feature = "tls")]
        if self.unread {
            Ok(None)
        } else {
            let identity = self.identity.as_ref().map(|(cert, key)| (&**cert, &**key));
            Tls::load(&url.authority, self.ca.as_deref(), identity, protocol).map(Some)
        }
        #[cfg(not(feature = "tls"))]
        {
            let reason = format!(
                "{} inside TLS needs tachometer's feature `tls`; build with it, or send to a proxy \
                 on this machine that speaks TLS",
                protocol
            );
            Err(Error::InvalidSetting { setting: "url", reason })
        }
    }
}
