//! Responses to the health probes: `/health`, `/health/ready` and `/health/live`.

use crate::json::{self, Value, list, object, omit_if_none};
use crate::metrics::Code;
use crate::reply::Reply;
use crate::request::Probe;
use crate::service::Service;
use std::fmt;
use std::sync::Arc;
use tachometer_engine::diagnostics::Degradation;
use tachometer_engine::runtime::{EngineHandle, EngineStatus};
use tachometer_engine::{Engine, Snapshot};

/// The health of the application's components. With the `health` feature, this trait is implemented
/// for `tachometer_alerting::health::Health`.
pub(crate) trait HealthProvider: fmt::Debug + Send + Sync {
    /// Whether this health monitor was started for `engine`.
    fn belongs_to(&self, engine: &Engine) -> bool;

    /// Returns whether `probe` succeeds, and its response as JSON.
    fn probe(&self, probe: Probe) -> (bool, String);
}

#[cfg(feature = "health")]
impl HealthProvider for tachometer_alerting::health::Health {
    fn belongs_to(&self, engine: &Engine) -> bool {
        tachometer_alerting::health::probe::belongs_to(self, engine)
    }

    fn probe(&self, probe: Probe) -> (bool, String) {
        let (report, json) =
            tachometer_alerting::health::probe::report_with_json(self, probe == Probe::Report);
        (if probe == Probe::Ready { report.ready } else { report.ok }, json)
    }
}

/// Responds to `probe`, with status 503 if the probe fails. The liveness probe considers only the
/// engine. The other probes use the listener's [`HealthProvider`], if it has one.
pub(crate) fn reply(service: &Service, probe: Probe) -> Reply {
    let (is_healthy, json) = match &service.config.health {
        Some(health) if probe != Probe::Live => health.probe(probe),
        _ => probe_engine(&service.engine, probe),
    };
    Reply::json(if is_healthy { Code::Ok } else { Code::Unavailable }, json + "\n")
}

/// Returns the latest snapshot, or `None` if the engine has taken none or was dropped.
pub(crate) fn latest_snapshot(engine: &EngineHandle) -> Option<Arc<Snapshot>> {
    // Generation 0 is a placeholder, which the engine returns until it has taken a snapshot.
    engine.if_alive().map(EngineHandle::latest).filter(|snapshot| snapshot.generation() > 0)
}

/// Like [`HealthProvider::probe`], but considers only the engine.
fn probe_engine(engine: &EngineHandle, probe: Probe) -> (bool, String) {
    let engine_status = engine.current_status();
    let latest = latest_snapshot(engine);
    let latest = latest.as_ref();
    let interval = engine.if_alive().map(EngineHandle::interval);
    let reason = engine_status.problem(interval.unwrap_or_default());

    // A deliberately stopped engine is not ready, but the process is still live.
    let (is_healthy, state, reason) = match engine_status {
        EngineStatus::Running if latest.is_none() => {
            let reason = "the first snapshot has not been taken yet".to_owned();
            (probe == Probe::Live, "starting", Some(reason))
        }
        EngineStatus::Running | EngineStatus::Manual => (true, engine_status.state(), None),
        EngineStatus::Late(_) | EngineStatus::Died => (false, engine_status.state(), reason),
        EngineStatus::Stopped => (probe == Probe::Live, engine_status.state(), reason),
    };

    // These problems degrade monitoring, but do not make the probe fail.
    let problems = if probe == Probe::Live { Vec::new() } else { engine.degradations() };
    let status = if !is_healthy {
        "failing"
    } else if problems.is_empty() {
        "ok"
    } else {
        "degraded"
    };

    // The descriptions of the problems contain paths and addresses, so they are included only in
    // the full report, which only an authorized client gets.
    let problems =
        (!problems.is_empty()).then(|| degradations_json(problems, probe == Probe::Report));
    let report = object! {
        "status": status,
        "state": state,
        "why": reason,
        "generation": latest.map(|snapshot| snapshot.generation()),
        "age_seconds": latest.map(|snapshot| engine.age(snapshot)),
        "interval_seconds": interval,
        "degraded": omit_if_none(problems),
    };
    (is_healthy, json::to_string(report))
}

/// Returns the problems that degrade monitoring, as a JSON list. Their descriptions are included
/// only if `with_text` is set.
pub(crate) fn degradations_json(problems: Vec<Degradation>, with_text: bool) -> impl Value {
    list(problems.into_iter().map(move |problem| {
        object! {
            "part": problem.part.as_str(),
            "what": omit_if_none(with_text.then(|| problem.what.to_string())),
            "since": problem.since.unix.as_millis() as f64 / 1_000.0,
        }
    }))
}
