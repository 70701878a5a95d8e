//! The parameters of a request to the query API or a custom endpoint. Parameters in a POST body
//! take precedence over the query string, as in Go's `http.Request`.

use crate::limits::MAX_HTTP_PARAMETERS;
use crate::query_string::pairs;

/// Names and values, percent-decoded.
#[derive(Debug)]
pub(crate) struct Form(Vec<(String, String)>);

impl Form {
    /// Parses a body and a query string. On failure, returns a message for the client.
    pub(crate) fn parse(body: &[u8], query: &str) -> Result<Form, String> {
        let body = std::str::from_utf8(body)
            .map_err(|_| "the request body is not valid UTF-8".to_owned())?;
        let mut parameters = Vec::new();
        for pair in pairs(body).chain(pairs(query)) {
            if parameters.len() == MAX_HTTP_PARAMETERS {
                return Err(format!("more than {MAX_HTTP_PARAMETERS} parameters"));
            }
            parameters.push(pair?);
        }
        Ok(Form(parameters))
    }

    /// Returns the first value of a parameter, or `None` if it is missing or empty.
    pub(crate) fn first(&self, name: &str) -> Option<&str> {
        self.all(name).next().filter(|value| !value.is_empty())
    }

    /// Returns the name and the value of every parameter.
    #[cfg(feature = "promql")]
    pub(crate) fn pairs(&self) -> impl Iterator<Item = (&str, &str)> {
        self.0.iter().map(|(name, value)| (name.as_str(), value.as_str()))
    }

    #[cfg(feature = "promql")]
    pub(crate) fn any_value_contains(&self, text: &str) -> bool {
        self.0.iter().any(|(_, value)| value.contains(text))
    }

    /// Returns a copy with each value replaced by `replace(name, old_value)`.
    #[cfg(feature = "promql")]
    pub(crate) fn map(&self, mut replace: impl FnMut(&str, &str) -> String) -> Form {
        Form(self.0.iter().map(|(name, old)| (name.clone(), replace(name, old))).collect())
    }

    /// Returns every value of a parameter, starting with the values from the body.
    pub(crate) fn all(&self, name: &str) -> impl Iterator<Item = &str> {
        self.0.iter().filter(move |(key, _)| key == name).map(|(_, value)| value.as_str())
    }
}
