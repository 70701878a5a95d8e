//! Parameters of a call: from the body of a POST and from behind the `?`, the body's first, as Go's `http.Request` has them.

use crate::query::pairs;
use tachometer_limits::MAX_HTTP_PARAMETERS;

/// Names and values, percent-decoded.
#[derive(Debug)]
pub(crate) struct Form(Vec<(String, String)>);

impl Form {
    /// Fails with what is wrong, for the client to read.
    pub(crate) fn read(body: &[u8], query: &str) -> Result<Form, String> {
        let body = std::str::from_utf8(body)
            .map_err(|_| "the request body is not valid UTF-8".to_owned())?;
        let mut all = Vec::new();
        for pair in pairs(body).chain(pairs(query)) {
            if all.len() == MAX_HTTP_PARAMETERS {
                return Err(format!("more than {MAX_HTTP_PARAMETERS} parameters"));
            }
            all.push(pair?);
        }
        Ok(Form(all))
    }

    /// The first value of a parameter; nothing if there is none, or an empty one.
    pub(crate) fn first(&self, name: &str) -> Option<&str> {
        self.all(name).next().filter(|value| !value.is_empty())
    }

    /// Whether a value has this text in it.
    pub(crate) fn mentions(&self, text: &str) -> bool {
        self.0.iter().any(|pair| pair.1.contains(text))
    }

    /// The same with other values.
    pub(crate) fn map(&self, value: impl Fn(&str, &str) -> String) -> Form {
        Form(self.0.iter().map(|(name, old)| (name.clone(), value(name, old))).collect())
    }

    pub(crate) fn all(&self, name: &str) -> impl Iterator<Item = &str> {
        self.0.iter().filter(move |pair| pair.0 == name).map(|pair| &*pair.1)
    }
}
