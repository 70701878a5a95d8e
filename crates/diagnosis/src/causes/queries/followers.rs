//! Reads what leaders report about their followers.

use super::{error_share, rate};
use crate::Run;
use crate::causes::evidence::{Evidence, Follower, Replica, SILENCE, label};
use tachometer_catalogue::thresholds::ERROR_SHARE;
use tachometer_query::{Labels, QueryError};

/// The quantile that stands for the fastest round trips since a node started.
const FASTEST: f64 = 0.001;
/// Links have always been slow if those took this share of the limit.
const ALWAYS_SLOW_SHARE: f64 = 0.5;

impl Evidence {
    pub(super) fn read_followers(&mut self, run: Run<'_>) -> Result<(), QueryError> {
        let add = |leader: &mut Replica, labels: &Labels, silence| {
            let follower = Follower { silence, ..Follower::default() };
            leader.followers.insert(label(labels, "follower"), follower);
        };
        let heartbeat = "raft_follower_last_heartbeat_timestamp_seconds";
        let by_clock = format!(
            "timestamp({heartbeat}) - ({heartbeat} > 0) unless raft_follower_silence_seconds"
        );
        self.of_replica(run, &by_clock, add)?;
        // A leader that serves has just had a response. If it seems not to, its clock is off.
        for leader in self.replicas.iter_mut().filter(|it| it.is_serving && it.voters > 1.0) {
            let least = leader.followers.values().map(|follower| follower.silence).reduce(f64::min);
            if let Some(skew) = least.filter(|least| least.abs() > SILENCE) {
                leader.followers.values_mut().for_each(|follower| follower.silence -= skew);
            }
        }
        self.of_replica(run, &format!("raft_follower_silence_seconds and {heartbeat} > 0"), add)?;

        let limits = self.limits;
        let mut read = |query: &str, set: fn(&mut Follower, f64)| {
            self.of_replica(run, query, |leader, labels, value| {
                let id = labels.get("follower").or(labels.get("peer")).unwrap_or_default();
                if let Some(follower) = leader.followers.get_mut(id) {
                    set(follower, value);
                }
            })
        };
        read(&format!("raft_follower_lag_seconds > {}", limits.lag), |follower, value| {
            follower.lag = value
        })?;
        read("raft_follower_round_trip_seconds > 0", |follower, value| {
            follower.round_trip = value
        })?;
        read("min_over_time(raft_follower_round_trip_seconds[30s])", |follower, value| {
            follower.steady_round_trip = value
        })?;
        let earlier = "max_over_time(raft_follower_round_trip_seconds[20s] offset 12s)";
        read(&format!("{earlier} > {}", limits.round_trip), |follower, _| {
            follower.was_slow = true
        })?;
        read(
            "raft_follower_matched_index < ignoring (follower) group_left () raft_purged_index",
            |follower, _| follower.needs_snapshot = true,
        )?;
        // A snapshot can fail for many reasons besides the network.
        let share = |rate, window| error_share("!=\"install_snapshot\"", rate, window);
        // A lossy link can go without errors from one sample to the next.
        let (latest, recent) = (share("irate", "2m"), share("rate", "5s"));
        read(&format!("{latest} > {ERROR_SHARE} or {recent}"), |follower, value| {
            follower.error_share = value
        })?;
        read(&rate("raft_quorum_wait_seconds_total"), |follower, value| {
            follower.quorum_wait = value
        })?;

        let fastest = |suffix: &str| {
            format!(
                "histogram_quantile({FASTEST}, raft_rpc_duration_seconds{suffix}{{rpc=\"append_entries\"}})"
            )
        };
        let always_slow = format!(
            "({} or {}) > {}",
            fastest(""),
            fastest("_bucket"),
            ALWAYS_SLOW_SHARE * limits.round_trip
        );
        self.of_replica(run, &always_slow, |leader, _, _| leader.has_only_slow_links = true)
    }
}
