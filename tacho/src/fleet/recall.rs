//! Reads what the previous run of a fleet knew about its targets from the history's directory. A target
//! that has died meanwhile cannot say it again.
//!
//! The fleet recalls which targets were stale and which are event stores, from up to a day ago.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::sync::mpsc::{Receiver, channel};
use std::thread;

use anyhow::Context as _;
use tachometer::query::{Answer, Query, Settings, Source};

use crate::terminal;

/// How far back to look. A long range reads a coarse tier, which lacks the latest values, so the
/// short one overrides it.
const RANGES: [&str; 2] = ["1d", "5m"];

/// The names of targets, by what was known about them.
#[derive(Debug, Default)]
pub(super) struct Recalled {
    pub(super) stale: BTreeSet<String>,
    pub(super) event_stores: BTreeSet<String>,
}

/// Reads the state before `start_ms` on a new thread, because the history may take long to load.
/// The event stores' series start with `prefix`.
pub(super) fn start(
    history: Arc<dyn Source>,
    prefix: &str,
    start_ms: i64,
) -> anyhow::Result<Receiver<Recalled>> {
    let (sender, receiver) = channel();
    let prefix = prefix.to_owned();
    let run = move || match read(&*history, &prefix, start_ms) {
        // The fleet may have stopped.
        Ok(recalled) => _ = sender.send(recalled),
        Err(error) => terminal::log_line(format_args!(
            "the targets' earlier state cannot be read, so dead ones count as never seen: {error}"
        )),
    };
    let thread = thread::Builder::new().name("tacho-recall".to_owned()).spawn(run);
    thread.context("cannot start a thread to read the history")?;
    Ok(receiver)
}

fn read(history: &dyn Source, prefix: &str, time_ms: i64) -> anyhow::Result<Recalled> {
    let mut stale = last_values(history, "fleet_target_stale", "instance", time_ms)?;
    stale.retain(|_, value| *value > 0.0);
    let health = format!("{prefix}control_plane_core_health_status");
    let event_stores = last_values(history, &health, "node_id", time_ms)?;
    Ok(Recalled {
        stale: stale.into_keys().collect(),
        event_stores: event_stores.into_keys().collect(),
    })
}

/// Returns the last value of `metric` before `time_ms`, for each value of `label`.
fn last_values(
    history: &dyn Source,
    metric: &str,
    label: &str,
    time_ms: i64,
) -> anyhow::Result<BTreeMap<String, f64>> {
    let mut values = BTreeMap::new();
    for range in RANGES {
        let query = Query::parse(&format!("last_over_time({metric}[{range}])"))?;
        let answer = query.instant(history, time_ms, &Settings::default())?;
        let Answer::Vector(samples) = answer else { continue };
        for sample in &samples {
            if let Some((name, value)) = sample.labels.get(label).zip(sample.value.as_float()) {
                values.insert(name.to_owned(), value);
            }
        }
    }
    Ok(values)
}
