//! The PromQL queries that fill in the [`Evidence`].

use super::{
    ChainStatus, Counts, Evidence, Follower, Operations, Process, Replica, Requests, SILENCE,
    ScrapeFailure, TIME_TO_SHOW, label,
};
use crate::latency::guarded_comparison;
use crate::roster::{id_of, values};
use crate::{Run, Samples};
use tachometer_catalogue::hotstuff2::{Conduct, limits};
use tachometer_catalogue::raft::NodeState;
use tachometer_catalogue::served::{PROMOTED_REPLICAS, unserved_groups};
use tachometer_catalogue::thresholds::ERROR_SHARE;
use tachometer_query::{Labels, QueryError};

/// The ranges over which rates are taken. The first one that holds two samples is used.
const WINDOWS: [&str; 3] = ["15s", "50s", "2m"];
/// A slow 99th percentile of appends or applies is taken for more than chance if those operations
/// fill over this share of the time.
pub(crate) const FREQUENT_SHARE: f64 = 0.1;

/// A scrape that fails within this many seconds is taken to have been refused, not to have timed
/// out.
const AT_ONCE: f64 = 0.9;

/// A loop's silence of up to this many seconds between two turns is negligible.
const USUAL_LOOP_SILENCE: f64 = 1.0;

/// The largest factor by which a bucket's upper bound exceeds a duration in that bucket.
const BUCKET_RATIO: f64 = 2.5;
/// The median of this many appends or applies is trusted, however long the window that holds them.
const MANY_OPERATIONS: u32 = 15;

/// The share of its storage beyond which a node is running out of it.
const FULL_SHARE: f64 = 0.85;
/// A round trip between validators is slow if it takes this many times the expected latency.
const SLOW_ROUND_TRIP_RATIO: f64 = 2.0;

/// The quantile that stands for the fastest round trips since a node started.
const FASTEST: f64 = 0.001;
/// A leader's links have always been slow if even its fastest round trips took this share of the
/// limit.
const ALWAYS_SLOW_SHARE: f64 = 0.5;

/// Returns a query that evaluates `expression` over the shortest of the [`WINDOWS`] for which it
/// has a result.
pub(crate) fn recent(expression: impl Fn(&str) -> String) -> String {
    format!("({})", WINDOWS.map(expression).join(" or "))
}

fn rate(counter: &str) -> String {
    recent(|window| format!("rate({counter}[{window}])"))
}

/// Returns a query for the series of `gauge` that exceeded `limit` in one of their last few
/// samples.
fn lately_above(gauge: &str, limit: f64) -> String {
    format!(
        "(max_over_time({gauge}[20s]) > {limit} \
         or max_over_time({gauge}[50s]) > {limit} unless count_over_time({gauge}[20s]) > 2)"
    )
}

/// Returns a query for the growth of a counter within `window`. Unlike `increase`, it does not
/// extrapolate.
fn growth(counter: &str, window: &str) -> String {
    format!("({counter} - min_over_time({counter}[{window}]))")
}

/// Returns a query for a quantile of a native or classic histogram in `range`, such as `[1m]`.
/// `histogram` may end with label matchers.
pub(crate) fn quantile_in(quantile: f64, histogram: &str, range: &str) -> String {
    let (name, matchers) = histogram.split_at(histogram.find('{').unwrap_or(histogram.len()));
    format!(
        "(histogram_quantile({quantile}, rate({histogram}{range})) \
         or histogram_quantile({quantile}, rate({name}_bucket{matchers}{range})))"
    )
}

/// Returns a query for the values of `quantile` that exceed `limit`. The comparison is made at a
/// bucket bound, so that interpolation cannot decide it.
pub(crate) fn beyond(quantile: &str, limit: f64) -> String {
    match guarded_comparison(quantile, limit) {
        Some(guarded) => format!("({guarded})"),
        None => format!("{quantile} > {limit}"),
    }
}

/// Returns a query for a recent quantile. With `is_earlier`, it is for the window before.
fn quantile_of(quantile: f64, histogram: &str, is_earlier: bool) -> String {
    recent(|window| {
        let offset = if is_earlier { format!(" offset {window}") } else { String::new() };
        quantile_in(quantile, histogram, &format!("[{window}]{offset}"))
    })
}

fn quantile(quantile: f64, histogram: &str) -> String {
    quantile_of(quantile, histogram, false)
}

/// Returns a query for the replicas whose slowest writes exceed `limit`, if those of some replica of
/// their group did so in the window before. `nodes` lists the labels that separate nodes.
pub(crate) fn lasting_slow_writes(limit: f64, nodes: &str) -> String {
    let [now, earlier] = [false, true].map(|is_earlier| {
        beyond(&quantile_of(0.99, "raft_write_duration_seconds", is_earlier), limit)
    });
    format!("{now} and ignoring ({nodes}) {earlier}")
}

/// Returns a query for the rate of a histogram's `sum` or `count`.
pub(crate) fn rate_in(part: &str, histogram: &str, window: &str) -> String {
    change_in("rate", part, histogram, window)
}

/// Returns a query that applies `function` to the `sum` or `count` of a native or classic
/// histogram.
fn change_in(function: &str, part: &str, histogram: &str, window: &str) -> String {
    format!(
        "(histogram_{part}({function}({histogram}[{window}])) or {function}({histogram}_{part}[{window}]))"
    )
}

fn rate_of(part: &str, histogram: &str) -> String {
    recent(|window| rate_in(part, histogram, window))
}

/// Returns a query for the share of errors, by peer, among the requests whose `rpc` passes `test`.
fn error_share(test: &str, rate: &str, window: &str) -> String {
    let sum = format!("sum without (rpc, result) ({rate}(raft_rpc_requests_total{{rpc{test}");
    format!("{sum}, result=\"error\"}}[{window}]) > 0) / {sum}}}[{window}]))")
}

impl Evidence {
    /// Calls `set` with each sample of a query and the replica that it comes from.
    pub fn of_replica(
        &mut self,
        run: Run<'_>,
        query: &str,
        set: impl Fn(&mut Replica, &Labels, f64),
    ) -> Result<(), QueryError> {
        for (labels, value) in run(query)? {
            if let Some(replica) = self.replica_mut(&labels) {
                set(replica, &labels, value);
            }
        }
        Ok(())
    }

    pub fn read_replicas(&mut self, run: Run<'_>) -> Result<(), QueryError> {
        self.read_raft_state(run)?;
        self.read_storage(run)?;
        self.read_chains(run)?;
        self.read_requests(run)?;
        self.discount_pauses();
        self.read_followers(run)?;
        self.read_counts(run)
    }

    /// Calls `set` with each sample of a query and the process that it is about.
    fn of_process(
        &mut self,
        run: Run<'_>,
        query: &str,
        set: impl Fn(&mut Process, f64),
    ) -> Result<(), QueryError> {
        self.set_processes(run(query)?, true, set);
        Ok(())
    }

    /// Calls `set` with each sample of a query and the process that it is about. Unlike
    /// [`Self::of_process`], it matches by `instance` alone. A fleet's series about its scrape
    /// targets have the cluster labels of the fleet, not those of the target.
    fn of_target(
        &mut self,
        run: Run<'_>,
        query: &str,
        set: impl Fn(&mut Process, f64),
    ) -> Result<(), QueryError> {
        self.set_processes(run(query)?, false, set);
        Ok(())
    }

    fn set_processes(
        &mut self,
        samples: Samples,
        by_cluster: bool,
        set: impl Fn(&mut Process, f64),
    ) {
        for (labels, value) in samples {
            let instance = self.relays.process(&labels).unwrap_or_default();
            for key in self.processes_at(instance, by_cluster.then_some(&labels)) {
                self.processes.entry(key).and_modify(|process| set(process, value));
            }
        }
    }

    /// Reads what has become of the processes of the `absent` replicas, according to a fleet or to
    /// Prometheus.
    pub fn read_targets(&mut self, absent: &[Labels], run: Run<'_>) -> Result<(), QueryError> {
        use ScrapeFailure::{NoResponse, Other, Refused};
        for labels in absent {
            let group = values(labels, &self.roster.group_labels);
            let process = self.add_process(labels);
            process.groups.insert(group);
            process.had_remainder |= labels.get("remainder").is_some();
        }
        if !absent.is_empty() {
            let bare = "up == 1 unless on (instance, job) raft_node_info";
            self.of_process(run, bare, |process, _| process.lacks_node = true)?;
            // Skip a target whose process series have vanished too. While a scrape hangs, all
            // series of its target can expire before the scrape has failed.
            let bare = "fleet_target_up == 1 and fleet_target_failure == 0 unless on (instance) raft_node_info \
                        unless on (instance) (last_over_time(process_start_time_seconds[1m]) unless process_start_time_seconds)";
            self.of_target(run, bare, |process, _| process.lacks_node = true)?;
        }
        if !run("up == 0")?.is_empty() {
            let lost = |window| {
                format!("last_over_time(raft_node_info[{window}]) and on (instance, job) up == 0")
            };
            for (recency, window) in (1..).zip(["1h", "15m", "4m", "2m"]) {
                for (labels, _) in run(&lost(window))? {
                    self.add_process(&labels).recency = recency;
                }
            }
            self.of_process(run, "up == 0", |process, _| process.failure = Some(Other))?;
            let at_once = format!(
                "up == 0 and scrape_duration_seconds < {AT_ONCE} unless scrape_samples_scraped > 0"
            );
            self.of_process(run, &at_once, |process, _| process.failure = Some(Refused))?;
        }
        // Add a fleet's target only if its process is not known yet. A process's own series have
        // better labels.
        let mut targets = run("fleet_target_node")?;
        targets
            .retain(|(labels, _)| self.processes_at(&label(labels, "instance"), None).is_empty());
        targets.iter().for_each(|(labels, _)| _ = self.add_process(labels));
        let failure = |value: f64| match value as u8 {
            1 => Refused,
            2 => NoResponse,
            _ => Other,
        };
        let failures = run("fleet_target_failure > 0")?;
        for (labels, value) in &failures {
            let instance = self.relays.process(labels).unwrap_or_default();
            if self.processes_at(instance, None).is_empty() {
                self.unidentified.insert(instance.to_owned(), failure(*value));
            }
        }
        self.set_processes(failures, false, |process, value| {
            process.failure = Some(failure(value))
        });
        Ok(())
    }

    /// Reads whether each process gets to run: its failed scrapes, restarts, pauses and CPU time.
    pub fn read_processes(&mut self, run: Run<'_>) -> Result<(), QueryError> {
        self.of_target(run, "fleet_target_age_seconds", |process, value| process.age = value)?;
        self.of_target(run, "time() - timestamp(fleet_target_age_seconds)", |process, value| {
            process.sample_age = value
        })?;
        let failed = lately_above("fleet_target_failed_scrapes", 1.0);
        self.of_target(run, &failed, |process, _| process.was_unscraped = true)?;
        let mut read = |query: &str, set: fn(&mut Process, f64)| self.of_process(run, query, set);
        read("count_over_time(up[50s]) - sum_over_time(up[50s]) > 1", |process, _| {
            process.was_unscraped = true
        })?;
        // A failed scrape does not count as downtime if the process has kept its start time, or was
        // first scraped after a pause.
        let start = "process_start_time_seconds";
        read(
            &format!(
                "(max_over_time(fleet_target_failure[15s]) == 1 or min_over_time(up[35s]) == 0) \
                 unless on (instance) ({start} == last_over_time({start}[10m] offset 35s) \
                 or process_paused_seconds_total > {SILENCE})"
            ),
            |process, _| process.was_down = true,
        )?;
        read(&format!("timestamp({start}) - {start}"), |process, value| {
            process.uptime = Some(value)
        })?;
        read(&format!("changes({start}[35s]) > 0"), |process, _| process.was_down = true)?;
        read("changes(process_start_time_seconds[2m])", |process, value| process.restarts = value)?;
        read(&rate("process_paused_seconds_total"), |process, value| process.paused = value)?;
        // A long pause leaves a gap in the samples, over which `rate` has no result. So compare
        // with the last sample before the minute.
        let paused = "process_paused_seconds_total";
        let since_gap = format!("({paused} - last_over_time({paused}[1h] offset 1m)) / 60");
        read(&format!("{since_gap} > 0 or rate({paused}[1m])"), |process, value| {
            process.paused_in_minute = value
        })?;
        read(&format!("60 * {since_gap} >= 0 or {paused}"), |process, value| {
            process.most_paused = value
        })?;
        read(&rate("process_cpu_seconds_total"), |process, value| process.cpu = value)?;
        read(&rate("process_cpu_wait_seconds_total"), |process, value| process.cpu_wait = value)?;
        read("rate(process_cpu_wait_seconds_total[1m])", |process, value| {
            process.cpu_wait_in_minute = value
        })?;
        read(&rate("process_cgroup_cpu_throttled_seconds_total"), |process, value| {
            process.throttled = value
        })
    }

    /// Reads whether each replica runs, and its place in its group.
    fn read_raft_state(&mut self, run: Run<'_>) -> Result<(), QueryError> {
        let mut read =
            |query: &str, set: fn(&mut Replica, &Labels, f64)| self.of_replica(run, query, set);
        read("time() - timestamp(raft_node_info)", |replica, _, value| replica.sample_age = value)?;
        read("raft_running == 0", |replica, _, _| replica.is_stopped = true)?;
        read("resets(raft_running[1m]) > 0", |replica, _, value| replica.stops = value)?;
        // Find the replicas whose series began in the last 10 s, in an older process. Exclude those
        // that were promoted from shared series to their own: such series begin when the replica's
        // trouble does, not when it starts.
        read(
            &format!(
                "raft_running == 1 unless raft_running offset 10s == 1 \
                 and on (instance, job) process_start_time_seconds offset 10s unless {PROMOTED_REPLICAS}"
            ),
            |replica, _, _| replica.has_started_late = true,
        )?;
        read("raft_member == 0", |replica, _, _| replica.is_non_member = true)?;
        read("raft_cluster_size", |replica, _, value| replica.voters = value)?;
        read("raft_failure_cause > 0", |replica, _, value| replica.failure = value as u8)?;
        read("raft_serving == 1", |replica, _, _| replica.is_serving = true)?;
        read("raft_quorum_absent_seconds > 0", |replica, _, value| replica.quorum_absent = value)?;
        read(
            "raft_node_state and ignoring (node, exported_node) raft_quorum_absent_seconds > 0",
            |replica, labels, _| {
                replica.members.insert(id_of(labels).to_owned());
            },
        )?;
        read(
            &format!("raft_node_state == {}", NodeState::Learner.value()),
            |replica, labels, _| replica.is_learner |= id_of(labels) == replica.id,
        )?;
        read("raft_current_leader >= 0", |replica, _, value| replica.leader = Some(value))?;
        let empty = "raft_current_term == 0 and raft_last_log_index == 0 and raft_running == 1";
        read(empty, |replica, _, _| replica.is_empty = true)?;
        read("raft_current_term", |replica, _, value| replica.term = value)?;
        read(
            "raft_running == 0 and raft_current_term unless raft_current_term > 0",
            |it, _, _| it.has_no_term = true,
        )?;
        read(&growth("raft_leader_changes_total", "1m"), |replica, _, value| {
            replica.leader_changes = value
        })?;
        read(&format!("{} > 0", rate("raft_leader_changes_total")), |replica, _, _| {
            replica.has_new_leader = true
        })?;
        read(&growth("raft_elections_total", "1m"), |replica, _, value| {
            replica.elections += value
        })?;
        let lost = format!("{} > {ERROR_SHARE}", error_share("=\"append_entries\"", "rate", "1m"));
        read(&lost, |replica, _, share| replica.lost_appends = replica.lost_appends.max(share))?;
        let votes = rate("raft_rpc_requests_total{rpc=\"vote\", result=\"ok\"}");
        read(&format!("{votes} > 0"), |replica, labels, _| {
            replica.reaches.insert(label(labels, "peer"));
        })?;
        read("irate(raft_append_entries_received_total[2m]) > 0", |replica, _, _| {
            replica.hears_leader = true
        })?;
        read("raft_loop_silence_seconds", |replica, _, value| replica.loop_silence = Some(value))?;
        let blocking = "raft_operations_oldest_age_seconds{operation=~\"ready|log_write|apply\"}";
        for gauge in ["raft_loop_stalled_seconds", blocking] {
            read(&lately_above(gauge, SILENCE), |replica, _, _| replica.was_stalled = true)?;
        }
        read(
            &lately_above("raft_loop_silence_seconds", USUAL_LOOP_SILENCE),
            |replica, _, value| replica.recent_silence = value,
        )?;
        read("raft_loop_stalled_seconds > 0", |replica, _, value| replica.loop_stalled = value)
    }

    /// Reads how long appends, applies and snapshots take.
    fn read_storage(&mut self, run: Run<'_>) -> Result<(), QueryError> {
        let limits = self.limits;
        let mut read = |query: &str, set: &dyn Fn(&mut Replica, &Labels, f64)| {
            self.of_replica(run, query, set)
        };
        read("raft_operations_in_progress{operation=\"ready\"}", &|replica, _, _| {
            replica.has_ready_loop = true
        })?;
        read("raft_append_or_apply_total", &|replica, _, _| replica.counts_slow_turns = true)?;
        let turn_time = rate("raft_append_or_apply_seconds_total");
        let turn =
            format!("{turn_time} / {} > {}", rate("raft_append_or_apply_total"), limits.append);
        read(&turn, &|replica, _, value| replica.slow_turn = value)?;
        read(&turn_time, &|replica, _, value| replica.slow_turn_share = value)?;
        read(&format!("raft_unflushed_age_seconds > {TIME_TO_SHOW}"), &|replica, _, value| {
            replica.stalled.insert("log_write".to_owned(), value);
        })?;
        read(
            &format!("raft_operations_oldest_age_seconds > {TIME_TO_SHOW}"),
            &|replica, labels, value| {
                replica.stalled.insert(label(labels, "operation"), value);
            },
        )?;
        let unflushed =
            format!("avg_over_time(raft_unflushed_age_seconds[15s]) > {}", limits.append);
        read(&unflushed, &|replica, _, value| replica.appends.slow = value)?;
        let failures = "raft_snapshot_transfers_total{direction=\"send\", result=\"error\"}";
        read(&growth(failures, "1m"), &|replica, _, value| replica.failed_snapshots = value)?;

        type Field = fn(&mut Replica) -> &mut Operations;
        let operations: [(&str, f64, Field); 2] = [
            ("raft_log_append_duration_seconds", limits.append, |replica| &mut replica.appends),
            ("raft_apply_duration_seconds", limits.apply, |replica| &mut replica.applies),
        ];
        for (histogram, limit, of) in operations {
            let (sum, count) = (rate_of("sum", histogram), rate_of("count", histogram));
            let median = quantile(0.5, histogram);
            read(&median, &|replica, _, value| of(replica).median = value)?;
            let (least, earlier) = (limits.noticeable, quantile_of(0.5, histogram, true));
            let number = recent(|window| change_in("increase", "count", histogram, window));
            let steady = format!("{number} >= {MANY_OPERATIONS} or {earlier} > {least}");
            read(&steady, &|replica, _, _| {
                let operations = of(replica);
                if operations.median > least {
                    operations.steady_median = operations.median;
                }
            })?;
            let has_work =
                format!("raft_last_log_index == 0 or {} > 0", rate("raft_entries_committed_total"));
            read(&format!("({has_work}) unless {count} > 0"), &|replica, _, _| {
                replica.has_unseen_work = true
            })?;
            let longest = beyond(&quantile(1.0, histogram), limits.request);
            read(&longest, &|replica, _, value| of(replica).longest = value)?;
            read(&sum, &|replica, _, value| of(replica).share = value)?;
            let slow = format!(
                "{} and ({sum} > {FREQUENT_SHARE} or {sum} / {count} > {limit})",
                beyond(&quantile(0.99, histogram), limit)
            );
            read(&slow, &|replica, _, value| of(replica).slow = value)?;
        }
        Ok(())
    }

    /// Keeps storage from being blamed for the rare long appends and applies that a pause of their
    /// process may have interrupted. Such an operation can end one sample after the pause was
    /// counted, so a query's window can still hold the operation when it no longer holds the pause.
    fn discount_pauses(&mut self) {
        for index in 0..self.replicas.len() {
            let Some(process) = self.process_of(&self.replicas[index]) else { continue };
            if process.most_paused <= TIME_TO_SHOW {
                continue;
            }
            let explained = BUCKET_RATIO * process.most_paused;
            let replica = &mut self.replicas[index];
            for (limit, operations) in [
                (self.limits.append, &mut replica.appends),
                (self.limits.apply, &mut replica.applies),
            ] {
                if operations.steady_median <= limit && operations.longest <= explained {
                    operations.slow = 0.0;
                    operations.is_interrupted = true;
                }
            }
        }
    }

    fn read_chains(&mut self, run: Run<'_>) -> Result<(), QueryError> {
        self.of_replica(run, "hotstuff_own_state", |replica, _, value| {
            replica.chain =
                Some(Box::new(ChainStatus { own: Conduct::of(value), ..ChainStatus::default() }));
        })?;
        // Skip the remaining queries if no replica is in a BFT chain. Run them if there are no
        // replicas at all: `evidence_queries` collects every query by running this code on empty
        // evidence.
        if !self.replicas.is_empty() && self.replicas.iter().all(|it| it.chain.is_none()) {
            return Ok(());
        }
        self.of_replica(run, "hotstuff_own_timeout_seconds > 0", |replica, _, timeout| {
            apply_view_limits(replica, timeout)
        })?;
        let slow = SLOW_ROUND_TRIP_RATIO * self.limits.request;
        let mut read = |query: &str, set: fn(&mut ChainStatus, &Labels, f64)| {
            self.of_replica(run, query, |replica, labels, value| {
                replica.chain.iter_mut().for_each(|status| set(status, labels, value));
            })
        };
        read("hotstuff_own_power_ratio == 0", |it, _, _| {
            it.has_lost_power = it.own == Conduct::DoesNotVote
        })?;
        read("hotstuff_stalled_seconds", |it, _, value| it.stalled = Some(value))?;
        let (height, window) = ("hotstuff_committed_height", limits::BEHIND_WINDOW);
        read(&format!("max_over_time({height}[{window}]) > 0"), |it, _, value| {
            it.height = Some(value)
        })?;
        read(&format!("{height} offset {window} <= {height}"), |it, _, value| {
            it.earlier_height = Some(value)
        })?;
        read("hotstuff_spare_power_ratio", |it, _, value| it.spare_power = Some(value))?;
        read("hotstuff_heard_power_ratio", |it, _, value| it.heard_power = Some(value))?;
        read("hotstuff_validator_power_ratio", |it, labels, value| {
            it.powers.insert(label(labels, "validator"), value);
        })?;
        let absent = format!("hotstuff_validator_state > {}", Conduct::Misbehaves.value());
        read(&absent, |it, labels, value| {
            it.absent.insert(label(labels, "validator"), Conduct::of(value));
        })?;
        let events = "hotstuff_byzantine_behaviors_total";
        read(&format!("{events} > 0 unless {events} == {events} offset 10m"), |it, labels, _| {
            it.misbehaviors.insert(label(labels, "validator"), kind(labels));
        })?;
        read("hotstuff_safety_violations_total > 0", |it, labels, _| {
            it.violation = Some(kind(labels))
        })?;
        let median = recent(|window| {
            quantile_in(0.5, "hotstuff_peer_latency_seconds", &format!("[{window}]"))
        });
        let slow = beyond(&median, slow);
        read(&format!("min without (peer) ({slow} or 0 * ({median} > 0)) > 0"), |it, _, value| {
            it.slow_round_trip = Some(value)
        })?;
        let used = "hotstuff_storage_size_bytes / (hotstuff_storage_capacity_bytes > 0)";
        read(&format!("{used} > {FULL_SHARE}"), |it, _, value| it.full_storage = Some(value))
    }

    /// Reads how the clients fare.
    fn read_requests(&mut self, run: Run<'_>) -> Result<(), QueryError> {
        let limit = self.limits.request;
        let mut read = |query: &str, set: &dyn Fn(&mut Replica, &Labels, f64)| {
            self.of_replica(run, query, set)
        };
        read(&rate("raft_entries_committed_total"), &|replica, _, value| {
            replica.commits_per_second = value
        })?;
        read(&quantile(0.5, "raft_commit_latency_seconds"), &|replica, _, value| {
            replica.median_commit = value
        })?;
        read(&quantile(0.5, "raft_write_duration_seconds"), &|replica, _, value| {
            replica.writes.median = value
        })?;
        let slow_stages = format!("{} > 0", rate("raft_slowest_write_stage_seconds_total"));
        read(&slow_stages, &|replica, labels, value| {
            replica.slow_stages.insert(label(labels, "stage"), value);
        })?;

        let failed = format!(
            "sum without (result) ({} > 0) / sum without (result) ({})",
            rate("raft_requests_total{result=\"error\"}"),
            rate("raft_requests_total{result=~\"ok|error\"}"),
        );
        read(&failed, &|replica, _, value| {
            replica.failed_requests = replica.failed_requests.max(value)
        })?;

        let late = format!(
            "{} or 0 * (raft_requests_overdue > 0) + {SILENCE}",
            beyond(&quantile(0.95, "raft_request_duration_seconds"), limit)
        );
        read(&late, &|replica, _, value| replica.late_requests = replica.late_requests.max(value))?;

        type Field = fn(&mut Replica) -> &mut Requests;
        let requests: [(&str, &str, &str, Field); 2] = [
            (
                "raft_write_duration_seconds",
                "raft_proposals_total",
                "raft_write_stage_seconds_total",
                |replica| &mut replica.writes,
            ),
            (
                "raft_read_duration_seconds{result=\"ok\"}",
                "raft_reads_total",
                "raft_read_stage_seconds_total",
                |replica| &mut replica.reads,
            ),
        ];
        for (histogram, results, stages, of) in requests {
            let slow = format!(
                "{} and ({} or {})",
                beyond(&quantile(0.99, histogram), limit),
                beyond(&quantile(0.75, histogram), limit),
                beyond(&quantile_of(0.99, histogram, true), limit),
            );
            read(&slow, &|replica, _, value| of(replica).slow = value)?;
            let errors = rate(&format!("{results}{{result=\"error\"}}"));
            let share = format!(
                "sum without (result) ({errors} > 0) / sum without (result) ({})",
                rate(results)
            );
            read(&share, &|replica, _, value| of(replica).error_share = value)?;
            read(&format!("{} > 0", rate(stages)), &|replica, labels, value| {
                of(replica).stages.insert(label(labels, "stage"), value);
            })?;
        }
        Ok(())
    }

    /// Reads what leaders report about their followers.
    fn read_followers(&mut self, run: Run<'_>) -> Result<(), QueryError> {
        let add = |leader: &mut Replica, labels: &Labels, silence| {
            let follower = Follower { silence, ..Follower::default() };
            leader.followers.insert(label(labels, "follower"), follower);
        };
        let heartbeat = "raft_follower_last_heartbeat_timestamp_seconds";
        let by_clock = format!(
            "timestamp({heartbeat}) - ({heartbeat} > 0) unless raft_follower_silence_seconds"
        );
        self.of_replica(run, &by_clock, add)?;
        // A serving leader has just had a response. If all of its followers seem silent, its clock
        // is off, so correct their silences by that skew.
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
        let median = "quantile_over_time(0.5, raft_follower_round_trip_seconds[30s])";
        read(median, |follower, value| follower.usual_round_trip = value)?;
        let earlier = "max_over_time(raft_follower_round_trip_seconds[20s] offset 12s)";
        read(&format!("{earlier} > {}", limits.round_trip), |follower, _| {
            follower.was_slow = true
        })?;
        read(
            "raft_follower_matched_index < ignoring (follower) group_left () raft_purged_index",
            |follower, _| follower.needs_snapshot = true,
        )?;
        // Ignore failed snapshots, which have many causes besides the network.
        let share = |rate, window| error_share("!=\"install_snapshot\"", rate, window);
        // Use the errors between the last two samples, or else those of the last 5 s. A lossy link
        // can go without errors from one sample to the next.
        let (latest, recent) = (share("irate", "2m"), share("rate", "5s"));
        read(&format!("{latest} > {ERROR_SHARE} or {recent}"), |follower, value| {
            follower.error_share = value
        })?;
        // This window has three samples at the common scrape interval of 15 s.
        read(&share("rate", "45s"), |follower, value| follower.usual_error_share = value)?;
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

    fn read_counts(&mut self, run: Run<'_>) -> Result<(), QueryError> {
        // Skip these queries if no groups share their series. Run them if there are no replicas at
        // all: `evidence_queries` collects every query by running this code on empty evidence.
        if !self.replicas.is_empty() && !self.roster.has_remainder() {
            return Ok(());
        }
        self.of_replica(run, PROMOTED_REPLICAS, |replica, labels, _| {
            replica.promoted = Some(label(labels, "group"))
        })?;
        self.of_replica(run, "raft_node_state{remainder!=\"\"}", |remainder, labels, _| {
            remainder.members.insert(id_of(labels).to_owned());
            // These series sum many groups, so do not call their applies slow. Telling a slow state
            // machine from large batches needs the series of a single group.
            remainder.applies.slow = 0.0;
        })?;
        let unserved = unserved_groups(&self.roster.roles.nodes());
        let mut read = |query: &str, set: fn(&mut Counts, &Labels, f64)| {
            self.of_replica(run, query, |remainder, labels, value| {
                set(remainder.counts.get_or_insert_default(), labels, value)
            })
        };
        read("raft_groups > 0", |counts, labels, value| {
            counts.by_condition.insert(label(labels, "condition"), value);
        })?;
        read("raft_groups_served > 0", |counts, labels, value| {
            counts.served.insert(label(labels, "member"), value);
        })?;
        read("raft_groups_awaiting > 0", |counts, labels, value| {
            counts.awaiting.insert(label(labels, "follower"), value);
        })?;
        read("raft_groups_shares", |counts, _, value| counts.shares = value)?;
        read(&unserved, |counts, _, value| counts.unserved = value)
    }
}

/// Judges a BFT validator's log writes and block executions by limits that follow from its view
/// `timeout`. It clears the signs of slowness that exceed only the limits for Raft.
fn apply_view_limits(replica: &mut Replica, timeout: f64) {
    for (name, operations, limit) in [
        ("log_write", &mut replica.appends, limits::write(timeout)),
        ("apply", &mut replica.applies, limits::execution(timeout)),
    ] {
        if operations.slow <= limit {
            operations.slow = 0.0;
        }
        if replica.stalled.get(name).is_some_and(|age| *age <= limit) {
            replica.stalled.remove(name);
        }
    }
}

fn kind(labels: &Labels) -> String {
    label(labels, "kind").replace('_', " ")
}
