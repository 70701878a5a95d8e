//! A call to the query API or a custom endpoint, and the group of threads ([`Lane`]) that handles
//! it.

#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Endpoint {
    Query,
    QueryRange,
    Series,
    Labels,
    LabelValues(String),
    Metadata,
    Exemplars,
    Slowest,
    FormatQuery,
    ParseQuery,
    /// One of the [`STATUS_ENDPOINTS`].
    Status(&'static str),
    Aggregated,
    /// A custom endpoint, identified by its path.
    Custom(String),
    Rules,
    Alerts,
    Bundles,
    Heatmap,
    Live,
}

/// The endpoints below `/api/v1/status/`.
const STATUS_ENDPOINTS: [&str; 5] = ["buildinfo", "config", "flags", "runtimeinfo", "tsdb"];

impl Endpoint {
    pub(crate) fn from_path(path: &str) -> Option<Endpoint> {
        if path == "/metrics/aggregated" {
            return Some(Endpoint::Aggregated);
        }
        Some(match path.strip_prefix("/api/v1/")? {
            "query" => Endpoint::Query,
            "query_range" => Endpoint::QueryRange,
            "series" => Endpoint::Series,
            "labels" => Endpoint::Labels,
            "metadata" => Endpoint::Metadata,
            "query_exemplars" => Endpoint::Exemplars,
            "slowest" => Endpoint::Slowest,
            "format_query" => Endpoint::FormatQuery,
            "parse_query" => Endpoint::ParseQuery,
            "rules" => Endpoint::Rules,
            "alerts" => Endpoint::Alerts,
            "bundles" => Endpoint::Bundles,
            "heatmap" => Endpoint::Heatmap,
            "live" => Endpoint::Live,
            rest => match rest.strip_prefix("status/") {
                Some(status) => {
                    Endpoint::Status(STATUS_ENDPOINTS.into_iter().find(|name| *name == status)?)
                }
                None => {
                    let name = rest.strip_prefix("label/")?.strip_suffix("/values")?;
                    Endpoint::LabelValues(name.to_owned())
                }
            },
        })
    }

    /// Whether the endpoint accepts a form by `POST`.
    pub(crate) fn accepts_post(&self) -> bool {
        use Endpoint::{
            Exemplars, FormatQuery, Heatmap, Labels, Live, ParseQuery, Query, QueryRange, Series,
        };
        let takes_query = matches!(self, Query | QueryRange | Exemplars | FormatQuery | ParseQuery);
        takes_query || matches!(self, Series | Labels | Heatmap | Live | Endpoint::Slowest)
    }
}

/// A group of threads that handles calls. A call never waits for calls in another lane.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Lane {
    /// Calls whose cost the client controls: queries and custom endpoints.
    Queries,
    /// Cheap reads of existing state: alerts, rules and process information.
    Status,
    /// Dashboard updates (*ticks*).
    Live,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Call {
    pub(crate) endpoint: Endpoint,
    /// The query string.
    pub(crate) query: String,
    /// Whether the body is a form. Other bodies are ignored.
    pub(crate) has_form: bool,
    pub(crate) body: Vec<u8>,
    /// Whether this is a dashboard update whose previous evaluation was slow. The update then runs
    /// on the query threads, so that it does not delay other viewers.
    pub(crate) is_slow: bool,
}

impl Call {
    pub(crate) fn lane(&self) -> Lane {
        match self.endpoint {
            Endpoint::Live if !self.is_slow => Lane::Live,
            // Counting series can be as expensive as a query.
            Endpoint::Status("tsdb") => Lane::Queries,
            Endpoint::Alerts | Endpoint::Rules | Endpoint::Status(_) | Endpoint::Bundles => {
                Lane::Status
            }
            _ => Lane::Queries,
        }
    }

    /// Whether the call is repeated for each event of a stream.
    pub(crate) fn is_repeated(&self) -> bool {
        self.endpoint == Endpoint::Live
    }
}
