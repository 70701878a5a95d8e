//! The connection settings that all of tachometer's HTTP clients share.

use crate::secret::{Credential, Secret};
use std::path::PathBuf;
use tachometer_engine::Error;

/// Credentials, TLS files and the proxy of an HTTP client.
#[derive(Clone, Debug, Default)]
pub struct Settings {
    /// The headers to send with each request. If a name appears twice, the last one is sent.
    pub headers: Vec<Header>,
    /// A PEM file with the certificate authorities to trust instead of the system's.
    pub ca_file: Option<PathBuf>,
    /// The PEM files of the client certificate and its key.
    pub identity: Option<(PathBuf, PathBuf)>,
    /// The URL of a proxy, or an empty string for a direct connection. With `None`, environment
    /// variables such as `HTTP_PROXY` select the proxy.
    pub proxy: Option<Secret>,
}

/// A header whose value is a secret.
#[derive(Clone, Debug)]
pub struct Header {
    /// The header's name.
    pub name: String,
    /// How the value is built from the secret.
    pub scheme: Scheme,
    /// The secret.
    pub secret: Credential,
}

/// How the value of a header is built from its secret.
#[derive(Clone, Debug)]
pub enum Scheme {
    /// The secret is the value.
    Plain,
    /// The secret follows a word such as `Bearer`.
    Token(&'static str),
    /// The secret is the password of this user.
    Basic(String),
}

/// A builder that has HTTP [`Settings`].
pub trait HasSettings {
    /// Returns the settings.
    fn http_mut(&mut self) -> &mut Settings;
}

impl HasSettings for Settings {
    fn http_mut(&mut self) -> &mut Settings {
        self
    }
}

impl Settings {
    /// Adds a header.
    pub fn header(&mut self, name: impl Into<String>, secret: Credential) {
        self.headers.push(Header { name: name.into(), scheme: Scheme::Plain, secret });
    }

    /// Adds an `Authorization` header.
    pub fn authorize(&mut self, scheme: Scheme, secret: Credential) {
        self.headers.push(Header { name: "Authorization".to_owned(), scheme, secret });
    }

    /// Returns the name of the first TLS setting that has a value, for use in an error message.
    pub fn tls_setting(&self) -> Option<&'static str> {
        match (&self.ca_file, &self.identity) {
            (Some(_), _) => Some("ca_file"),
            (None, Some(_)) => Some("client_certificate"),
            (None, None) => None,
        }
    }
}

/// Prefixes the message of `error` with the `kind` and `name` of the endpoint that it is about.
pub fn with_endpoint_name(mut error: Error, kind: &str, name: &str) -> Error {
    if let Error::InvalidSetting { reason: text, .. } | Error::Io { attempt: text, .. } = &mut error
    {
        text.insert_str(0, &format!("{kind} {name:?}: "));
    }
    error
}

/// Checks that each of `endpoints` has a unique, non-empty name. `kind` is the word for an endpoint
/// in the error message, such as "target".
pub fn check_names<T>(kind: &str, endpoints: &[(String, T)]) -> Result<(), String> {
    for (index, (name, _)) in endpoints.iter().enumerate() {
        if name.is_empty() || endpoints[..index].iter().any(|(other, _)| other == name) {
            return Err(format!("{name:?} is empty or used twice; give each {kind} a unique name"));
        }
    }
    Ok(())
}

/// Adds the setters of [`Settings`] to a type that has them in a field named `http`.
#[macro_export]
macro_rules! http_settings {
    ($builder:ident) => {
        impl $crate::settings::HasSettings for $builder {
            fn http_mut(&mut self) -> &mut $crate::settings::Settings {
                &mut self.http
            }
        }

        /// Connection settings.
        ///
        /// Files are read again when they change. While a file is missing or invalid, its previous
        /// contents stay in use and a warning is logged. Secrets never appear in messages, metrics
        /// or `Debug` output.
        impl $builder {
            /// Sends a username and password with each request, using HTTP basic authentication.
            #[must_use]
            pub fn basic_auth(mut self, user: &str, password: &str) -> Self {
                let scheme = $crate::settings::Scheme::Basic(user.to_owned());
                self.http.authorize(scheme, $crate::secret::Credential::text(password));
                self
            }

            /// Like [`basic_auth`](Self::basic_auth), but reads the password from a file.
            #[must_use]
            pub fn basic_auth_file(
                mut self,
                user: &str,
                path: impl Into<std::path::PathBuf>,
            ) -> Self {
                let scheme = $crate::settings::Scheme::Basic(user.to_owned());
                self.http.authorize(scheme, $crate::secret::Credential::File(path.into()));
                self
            }

            /// Sends `token` with each request, in an `Authorization: Bearer` header.
            #[must_use]
            pub fn bearer_token(mut self, token: &str) -> Self {
                let scheme = $crate::settings::Scheme::Token("Bearer");
                self.http.authorize(scheme, $crate::secret::Credential::text(token));
                self
            }

            /// Like [`bearer_token`](Self::bearer_token), but reads the token from a file.
            #[must_use]
            pub fn bearer_token_file(mut self, path: impl Into<std::path::PathBuf>) -> Self {
                let scheme = $crate::settings::Scheme::Token("Bearer");
                self.http.authorize(scheme, $crate::secret::Credential::File(path.into()));
                self
            }

            /// Sends a header, such as a token or tenant ID, with each request. It replaces any
            /// other header of the same name.
            #[must_use]
            pub fn header(mut self, name: impl Into<String>, value: impl Into<String>) -> Self {
                self.http.header(name, $crate::secret::Credential::text(value));
                self
            }

            /// Like [`header`](Self::header), but reads the value from a file.
            #[must_use]
            pub fn header_file(
                mut self,
                name: impl Into<String>,
                path: impl Into<std::path::PathBuf>,
            ) -> Self {
                self.http.header(name, $crate::secret::Credential::File(path.into()));
                self
            }

            /// Trusts only the certificates in the given PEM file, instead of the system's
            /// certificate authorities. Applies to `https://` URLs and requires the `tls` feature.
            ///
            /// The file may contain the server's own self-signed certificate. The hostname and the
            /// validity period are always verified.
            #[must_use]
            pub fn ca_file(mut self, path: impl Into<std::path::PathBuf>) -> Self {
                self.http.ca_file = Some(path.into());
                self
            }

            /// Sets the client certificate to present when the server requests one (mutual TLS).
            ///
            /// Both arguments are paths to PEM files. `certificate` contains the client certificate
            /// followed by its chain, and `key` contains the private key.
            #[must_use]
            pub fn client_certificate(
                mut self,
                certificate: impl Into<std::path::PathBuf>,
                key: impl Into<std::path::PathBuf>,
            ) -> Self {
                self.http.identity = Some((certificate.into(), key.into()));
                self
            }

            /// Connects through the proxy at `url`, which has the form
            /// `http://[user:password@]host:port`. An empty string selects a direct connection.
            ///
            /// By default, the proxy in `HTTP_PROXY` or `HTTPS_PROXY` is used, except for loopback
            /// addresses and the hosts, domains and networks in `NO_PROXY`.
            #[must_use]
            pub fn proxy(mut self, url: impl Into<String>) -> Self {
                self.http.proxy = Some($crate::secret::Secret::new(url));
                self
            }
        }
    };
}
