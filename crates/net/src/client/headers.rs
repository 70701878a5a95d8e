//! The configured headers of a client, with the current values of their secrets.

use crate::reload::Reloading;
use crate::secret::{Credential, Redactor, Secret, encode_basic_credentials, fits_in_header};
use crate::settings::{Header, Scheme};
use http::{HeaderMap, HeaderName, HeaderValue};
use tachometer_engine::Error;

/// Validated headers.
#[derive(Debug)]
pub struct Headers {
    values: Vec<(HeaderName, Reloading<ValueWithSecrets>)>,
    /// The secrets that do not come from headers.
    redactor: Redactor,
    /// Whether any secret comes from a file. The file can change, so a request whose credentials
    /// were rejected may succeed later.
    pub has_secrets_from_files: bool,
}

/// The value of a header, and the secrets in it that must be redacted from responses.
#[derive(Clone)]
struct ValueWithSecrets {
    header: HeaderValue,
    secrets: Vec<Secret>,
}

impl Headers {
    /// Validates `headers` and reads their files. `redactor` holds the request's secrets that are
    /// not in headers.
    ///
    /// # Errors
    /// Returns an error if a name or value is invalid, or a file cannot be read.
    pub fn new(headers: &[Header], redactor: Redactor) -> Result<Headers, Error> {
        let mut values = Vec::new();
        for Header { name: raw_name, scheme, secret } in headers {
            let name = HeaderName::try_from(raw_name.as_str()).map_err(|_| {
                let reason =
                    format!("{raw_name:?}: a name must consist of letters, digits and '-'");
                Error::InvalidSetting { setting: "header", reason }
            })?;
            let header_name = name.clone();
            let scheme = scheme.clone();
            let convert = move |text: &str| header_value(&header_name, &scheme, text);
            values.push((name, secret.reloading("header", convert)?));
        }
        let has_secrets_from_files =
            headers.iter().any(|header| matches!(header.secret, Credential::File(_)));
        Ok(Headers { values, redactor, has_secrets_from_files })
    }

    /// Inserts the headers into `request` with their current values. Returns a redactor that
    /// removes the request's secrets from the response.
    pub fn apply(&self, request: &mut HeaderMap) -> Redactor {
        let mut redactor = self.redactor.clone();
        for (name, value) in &self.values {
            let ValueWithSecrets { header, secrets } = value.get();
            request.insert(name, header);
            for secret in secrets.iter() {
                redactor.add(secret.reveal());
            }
        }
        redactor
    }
}

/// Builds the value of the header `name` from `secret`. The error is a message for the user.
fn header_value(
    name: &HeaderName,
    scheme: &Scheme,
    secret: &str,
) -> Result<ValueWithSecrets, String> {
    let mut secrets = vec![Secret::new(secret)];
    let text = match scheme {
        Scheme::Plain => secret.to_owned(),
        Scheme::Token(prefix) => format!("{prefix} {secret}"),
        Scheme::Basic(user) => format!("Basic {}", encode_basic_credentials(user, secret)),
    };
    // A server may echo the credentials without their scheme (such as `Bearer`), so redact that
    // form too.
    secrets.extend(text.split_once(' ').map(|(_, credentials)| Secret::new(credentials)));
    let mut header =
        HeaderValue::from_str(&text).ok().filter(|_| fits_in_header(&text)).ok_or_else(|| {
            format!("the value of {name} must be one line of visible ASCII characters")
        })?;
    header.set_sensitive(true);
    Ok(ValueWithSecrets { header, secrets })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_invisible_character_is_reported_with_its_file() {
        let path = std::env::temp_dir().join(format!("tachometer-header-{}", std::process::id()));
        for contents in ["hunter2\u{200b}\n", "\u{feff}\u{feff}hunter2\n"] {
            std::fs::write(&path, contents).unwrap();
            let headers = |scheme| {
                let secret = Credential::File(path.clone());
                Headers::new(&[Header { name: "a".into(), scheme, secret }], Redactor::default())
            };
            for scheme in [Scheme::Token("Bearer"), Scheme::Plain] {
                let error = headers(scheme).unwrap_err().to_string();
                assert!(error.contains(path.to_str().unwrap()), "{error}");
                assert!(error.contains("visible ASCII") && !error.contains("hunter2"), "{error}");
            }
            // A password is sent in base64, so it may contain any character.
            headers(Scheme::Basic("ann".to_owned())).unwrap();
        }
        std::fs::remove_file(path).unwrap();
    }
}
