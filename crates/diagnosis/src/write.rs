//! Explains a Raft write that spent most of its time in replication: which follower the quorum
//! waited for, and whether that follower's disk was slow then.
//!
//! The evidence is how counters grew from the last sample before the write to the first one after
//! it. That period includes other writes, so a cause is named only if it is large enough to explain
//! the wait, and no other cause is likely.

use crate::finding::fault::duration;
use crate::roster::{id_of, is_identity};
use tachometer_catalogue::thresholds::PEER_RATIO;
use tachometer_engine::SlowOperation;
use tachometer_query::{Labels, METRIC_NAME, MatchOp, Matcher, QueryError, Source, is_stale};

/// On the leader: the time that commits waited, by the follower that completed their quorum.
const QUORUM_WAIT: &str = "raft_quorum_wait_seconds_total";
/// On each node: its Raft ID, in the label `node`.
const NODE_INFO: &str = "raft_node_info";
/// On each node: the total time and the number of its log writes.
const BUSY: &str = "raft_log_append_duration_seconds_sum";
const COMPLETED: &str = "raft_log_append_duration_seconds_count";

/// How far before and after a write its samples are looked for.
const SEARCH_MS: i64 = 2 * 60 * 1_000;
/// The fraction of a duration that a cause must account for in order to explain it.
const EXPLAINED_SHARE: f64 = 0.5;
/// If several followers could explain the wait, the share of all waits that one of them must have.
const DOMINANT_SHARE: f64 = 0.8;

/// Returns a note on what delayed `operation`, or `None` if it is not a Raft write that spent most
/// of its time in replication.
pub fn explain_write(
    source: &dyn Source,
    operation: &SlowOperation,
) -> Result<Option<String>, QueryError> {
    let replication = operation.stages().find(|(name, _)| *name == "replication");
    let wait = replication.map_or(0.0, |(_, time)| time.as_secs_f64());
    if operation.metric() != "raft_write_duration_seconds"
        || wait <= EXPLAINED_SHARE * operation.duration().as_secs_f64()
    {
        return Ok(None);
    }
    let start_ms = operation.start().as_millis() as i64;
    let end_ms = (operation.start() + operation.duration()).as_millis() as i64;
    let write = Write { source, leader: Labels::new(operation.labels()), start_ms, end_ms, wait };
    let Some(id) = write.awaited_follower()? else {
        return Ok(Some("The data does not show which follower the quorum waited for.".to_owned()));
    };
    let follower = write.labels_of_node(&id)?;
    let place =
        follower.as_ref().and_then(|labels| labels.get("instance").or(labels.get("replica")));
    let place = place.filter(|place| *place != id).map(|place| format!(" ({place})"));
    let disk = follower.map(|labels| write.describe_disk(&labels)).transpose()?.flatten();
    let disk = disk.as_deref().unwrap_or("The data does not show whether its disk was slow then.");
    Ok(Some(format!("The quorum waited for node {id}{}. {disk}", place.unwrap_or_default())))
}

/// A write, and the series around it.
struct Write<'a> {
    source: &'a dyn Source,
    leader: Labels,
    start_ms: i64,
    end_ms: i64,
    /// The seconds that the write spent in replication.
    wait: f64,
}

/// The values of a series in its last sample before a write, and in its first sample after it.
struct Reading {
    labels: Labels,
    before: Option<f64>,
    after: Option<f64>,
}

impl Reading {
    /// Returns how much a counter grew, unless a sample is missing or the counter was reset.
    fn increase(&self) -> Option<f64> {
        Some(self.after? - self.before?).filter(|increase| *increase >= 0.0)
    }
}

impl Write<'_> {
    /// Reads the series of the metric `name` that have `labels` and a sample near the write.
    fn read<'l>(
        &self,
        name: &'l str,
        labels: impl IntoIterator<Item = (&'l str, &'l str)>,
    ) -> Result<Vec<Reading>, QueryError> {
        let matchers = labels.into_iter().chain([(METRIC_NAME, name)]);
        let matchers = matchers.map(|(name, value)| Matcher::new(name, MatchOp::Equal, value));
        let matchers: Vec<_> = matchers.collect::<Result<_, _>>()?;
        let (from_ms, to_ms) = (self.start_ms - SEARCH_MS, self.end_ms + SEARCH_MS);
        let mut readings = Vec::new();
        for series in self.source.select(&matchers, from_ms, to_ms)? {
            let mut samples = Vec::new();
            series.floats(from_ms, to_ms, &mut samples);
            samples.retain(|(_, value)| !is_stale(*value));
            let before = samples.iter().rfind(|(time_ms, _)| *time_ms <= self.start_ms);
            let after = samples.iter().find(|(time_ms, _)| *time_ms >= self.end_ms);
            let [before, after] = [before, after].map(|sample| sample.map(|(_, value)| *value));
            if !samples.is_empty() {
                readings.push(Reading { labels: series.labels().without_name(), before, after });
            }
        }
        Ok(readings)
    }

    /// Returns the ID of the follower that completed the write's quorum.
    fn awaited_follower(&self) -> Result<Option<String>, QueryError> {
        // If the leader was sampled before the write, a counter that had no sample then is new, and
        // started from 0.
        let own_labels = self.leader.iter().filter(|(name, _)| *name != "node");
        let was_sampled =
            self.read(NODE_INFO, own_labels)?.iter().any(|info| info.before.is_some());
        let mut waits = Vec::new();
        for mut reading in self.read(QUORUM_WAIT, self.leader.iter())? {
            reading.before = reading.before.or(was_sampled.then_some(0.0));
            waits.extend(reading.increase().zip(reading.labels.get("follower").map(str::to_owned)));
        }
        let total: f64 = waits.iter().map(|(wait, _)| wait).sum();
        waits.retain(|(wait, _)| *wait >= EXPLAINED_SHARE * self.wait);
        if waits.len() > 1 {
            waits.retain(|(wait, _)| *wait >= DOMINANT_SHARE * total);
        }
        Ok(waits.pop().map(|(_, follower)| follower))
    }

    /// Returns the labels of the node with this `id` in the leader's group. Several clusters may
    /// use the same IDs, so it picks the node that shares the most labels with the leader, or none
    /// in a tie.
    fn labels_of_node(&self, id: &str) -> Result<Option<Labels>, QueryError> {
        let group = self.leader.get("group").unwrap_or_default();
        let mut nodes = self.read(NODE_INFO, [("group", group)])?;
        nodes.retain(|node| id_of(&node.labels) == id);
        let shared = |node: &Reading| {
            node.labels.iter().filter(|(name, value)| self.leader.get(name) == Some(value)).count()
        };
        let most = nodes.iter().map(shared).max();
        nodes.retain(|node| Some(shared(node)) == most);
        Ok(nodes.pop().filter(|_| nodes.is_empty()).map(|node| node.labels))
    }

    /// Compares the log writes of `follower` with its earlier ones.
    fn describe_disk(&self, follower: &Labels) -> Result<Option<String>, QueryError> {
        let read = |name| {
            // Do not match on `node`: these series have that label only if the application's scope
            // adds it.
            let labels = follower.iter().filter(|(name, _)| !is_identity(name));
            let mut all = self.read(name, labels)?;
            all.retain(|one| {
                one.labels.get("node").is_none_or(|id| follower.get("node") == Some(id))
            });
            let only = all.pop().filter(|_| all.is_empty());
            Ok::<_, QueryError>(only.and_then(|one| one.before.zip(one.increase())))
        };
        let (Some((busy_before, busy)), Some((count_before, count))) =
            (read(BUSY)?, read(COMPLETED)?)
        else {
            return Ok(None);
        };
        if count == 0.0 || count_before == 0.0 {
            return Ok(None);
        }
        let usual = count * busy_before / count_before;
        Ok(if busy - usual >= EXPLAINED_SHARE * self.wait {
            (busy >= PEER_RATIO * usual).then(|| slow_disk(busy / count))
        } else if busy / count >= EXPLAINED_SHARE * self.wait {
            // The disk is no slower than usual, but its usual writes are slow enough to explain the
            // wait.
            Some(slow_disk(busy / count))
        } else {
            Some("Its disk was no slower than usual then.".to_owned())
        })
    }
}

fn slow_disk(mean_seconds: f64) -> String {
    format!("Its disk was slow then: a log write took {} on average.", duration(mean_seconds))
}
