//! Metrics for replicated deployments: replicas, requests, errors and latency. The metric names
//! are those of the fog-compute project, except that its `deployment_latency`, in milliseconds, is
//! `deployment_latency_seconds`. `deployment_error_rate` is a fraction of the requests, where
//! fog-compute has errors per second.
//!
//! The application only counts requests and errors. Recording rules derive their rates.
//!
//! ```
//! use tachometer::Registry;
//! use tachometer::catalogue::deployment::DeploymentMetrics;
//! let deployments = DeploymentMetrics::register(&Registry::new())?;
//! let api = deployments.deployment("api");
//! api.replicas.set(3.0);
//! api.requests.inc();
//! api.latency.record(4_200_000);
//! # Ok::<(), tachometer::Error>(())
//! ```

use crate::meaning::{Meaning, Role};
use std::time::Duration;
use tachometer_engine::declare::{Alert, Bound, PanelUnit, Severity};
use tachometer_engine::{Buckets, Counter, FamilyOf, Gauge, Histogram, Unit, bundle};

// After `=>`, methods of `declare::Series` set up each metric's dashboard panel and alerts.
bundle! {
    /// Replica and request metrics for deployments.
    #[non_exhaustive]
    pub struct DeploymentMetrics("deployment_", "Deployments") {
        /// Running replicas.
        pub replica_count: FamilyOf<Gauge, [String; 1]> = "replica_count", keys(["deployment_id"])
            => asks("How many replicas are running?"), titled("Replicas"),
               alert(Alert::when_beyond("DeploymentDown", "deployment_replica_count", Bound::Below(1.0))
                   .hold(Duration::from_secs(30))
                   .severity(Severity::Critical)
                   .component("deployment")
                   .summary("No replica of {{ $labels.deployment_id }} is running")
                   .description("The deployment has had no replica for 30 s.")
                   .action("Check why its replicas exit, and whether a node has capacity for them."));
        /// Requests to the deployment.
        pub requests: FamilyOf<Counter, [String; 1]> = "requests_total", keys(["deployment_id"])
            => asks("How many requests does each deployment receive?"), titled("Requests");
        /// Failed requests.
        pub errors: FamilyOf<Counter, [String; 1]> = "errors_total", keys(["deployment_id"])
            => asks("Which deployment is failing?"), titled("Failed requests");
        /// Time from a request to its response.
        pub latency: FamilyOf<Histogram, [String; 1]> =
            "latency_seconds", unit(Unit::Nanoseconds), keys(["deployment_id"]),
            buckets(Buckets::Compact)
            => asks("How long do requests take?"), titled("Request latency"), headline();
    }
    derived {
        /// Requests per second over the last minute.
        "request_rate" = "rate(deployment_requests_total[1m])", keys(["deployment_id"])
            => asks("What is the request rate?"), titled("Request rate"), headline(), shown_in(PanelUnit::PerSecond);
        /// Fraction of the requests in the last minute that failed.
        "error_rate" =
            // `or 0 * …` gives a deployment that has no error series a ratio of 0.
            "(rate(deployment_errors_total[1m]) or 0 * rate(deployment_requests_total[1m])) \
             / (rate(deployment_requests_total[1m]) > 0)",
            keys(["deployment_id"])
            => asks("How many requests fail?"), titled("Error rate"), headline(), shown_in(PanelUnit::Ratio),
               alert(Alert::when_beyond("DeploymentErrors", "deployment_error_rate", Bound::Above(0.05))
                   .hold(Duration::from_secs(60))
                   .severity(Severity::Critical)
                   .component("deployment")
                   .summary("Requests to {{ $labels.deployment_id }} are failing")
                   .description("{{ $value | humanizePercentage }} of requests failed in the last minute.")
                   .action("Check the logs of its replicas and the most recent deployment."));
    }
}

/// The handles for one deployment. Created by [`DeploymentMetrics::deployment`].
#[derive(Clone, Debug)]
#[non_exhaustive]
pub struct DeploymentHandles {
    /// The number of running replicas.
    pub replicas: Gauge,
    /// The number of requests.
    pub requests: Counter,
    /// The number of failed requests.
    pub errors: Counter,
    /// The time from a request to its response, in nanoseconds.
    pub latency: Histogram,
}

impl DeploymentMetrics {
    /// Returns the handles for a deployment. The deployment's series exist for as long as the
    /// handles do, so keep the handles while the deployment exists.
    #[inline]
    pub fn deployment(&self, deployment: &str) -> DeploymentHandles {
        DeploymentHandles {
            replicas: self.replica_count.member([deployment]),
            requests: self.requests.member([deployment]),
            errors: self.errors.member([deployment]),
            latency: self.latency.member([deployment]),
        }
    }
}

pub(crate) const MEANINGS: &[Meaning] = &[
    Meaning::new("DeploymentDown", Role::Separate),
    Meaning::new("DeploymentErrors", Role::Separate),
];
