//! A call to the query API or a custom endpoint.

/// The endpoint that an [`ApiCall`] is for. [`Endpoint::from_path`] lists the built-in paths.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Endpoint {
    Query,
    QueryRange,
    Series,
    Labels,
    LabelValues,
    Metadata,
    Exemplars,
    Slowest,
    Groups,
    FormatQuery,
    ParseQuery,
    BuildInfo,
    Config,
    Flags,
    RuntimeInfo,
    Tsdb,
    Aggregated,
    Rules,
    Alerts,
    Bundles,
    Heatmap,
    Live,
    Roles,
    /// Any of the application's endpoints.
    Custom,
}

impl Endpoint {
    /// Returns the built-in endpoint at `path`.
    pub(crate) fn from_path(path: &str) -> Option<Endpoint> {
        Some(match path {
            "/api/v1/query" => Endpoint::Query,
            "/api/v1/query_range" => Endpoint::QueryRange,
            "/api/v1/series" => Endpoint::Series,
            "/api/v1/labels" => Endpoint::Labels,
            "/api/v1/metadata" => Endpoint::Metadata,
            "/api/v1/query_exemplars" => Endpoint::Exemplars,
            "/api/v1/slowest" => Endpoint::Slowest,
            "/api/v1/groups" => Endpoint::Groups,
            "/api/v1/format_query" => Endpoint::FormatQuery,
            "/api/v1/parse_query" => Endpoint::ParseQuery,
            "/api/v1/status/buildinfo" => Endpoint::BuildInfo,
            "/api/v1/status/config" => Endpoint::Config,
            "/api/v1/status/flags" => Endpoint::Flags,
            "/api/v1/status/runtimeinfo" => Endpoint::RuntimeInfo,
            "/api/v1/status/tsdb" => Endpoint::Tsdb,
            "/api/v1/rules" => Endpoint::Rules,
            "/api/v1/alerts" => Endpoint::Alerts,
            "/api/v1/bundles" => Endpoint::Bundles,
            "/api/v1/heatmap" => Endpoint::Heatmap,
            "/api/v1/live" => Endpoint::Live,
            "/page/roles" => Endpoint::Roles,
            "/metrics/aggregated" => Endpoint::Aggregated,
            _ => return label_in_path(path).map(|_| Endpoint::LabelValues),
        })
    }

    /// Whether the endpoint accepts a form by `POST`.
    pub(crate) fn accepts_post(self) -> bool {
        use Endpoint::*;
        let takes_query = matches!(self, Query | QueryRange | Exemplars | FormatQuery | ParseQuery);
        takes_query || matches!(self, Series | Labels | Heatmap | Live | Slowest)
    }
}

/// Returns `NAME`, still percent-encoded, if `path` is `/api/v1/label/NAME/values`.
pub(crate) fn label_in_path(path: &str) -> Option<&str> {
    path.strip_prefix("/api/v1/label/")?.strip_suffix("/values")
}

/// A job queue of the thread pool. Each queue has dedicated threads, so none can delay another.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Queue {
    /// Calls whose cost the client controls: queries and custom endpoints.
    Queries,
    /// Cheap reads of existing state: alerts, rules and process information.
    Status,
    /// Dashboard updates.
    Dashboard,
}

/// A request that may be slow to handle, and that therefore does not run on the listener thread.
pub(crate) struct ApiCall {
    pub(crate) endpoint: Endpoint,
    /// The path, without the listener's prefix.
    pub(crate) path: String,
    /// The query string.
    pub(crate) query: String,
    /// The body, if it is a form.
    pub(crate) form: Option<Vec<u8>>,
    /// Whether this is a dashboard update whose previous evaluation was slow. The update then runs
    /// on the query threads, so that it does not delay other viewers.
    pub(crate) is_slow: bool,
}

impl ApiCall {
    pub(crate) fn queue(&self) -> Queue {
        use Endpoint::*;
        match self.endpoint {
            Live if !self.is_slow => Queue::Dashboard,
            // `Tsdb` is left out, because counting series can be as expensive as a query.
            Alerts | Rules | Bundles | BuildInfo | Config | Flags | RuntimeInfo => Queue::Status,
            _ => Queue::Queries,
        }
    }

    /// Whether the call produces a dashboard update. An open dashboard repeats the same call for
    /// each update.
    pub(crate) fn is_dashboard_update(&self) -> bool {
        self.endpoint == Endpoint::Live
    }

    /// Whether the call asks for a stream of dashboard updates, rather than for a single one.
    pub(crate) fn asks_for_stream(&self) -> bool {
        self.is_dashboard_update() && !self.query.split('&').any(|pair| pair == "stream=false")
    }
}
