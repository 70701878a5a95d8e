//! Reads whether each process can be scraped, and whether it gets to run.

use super::{lately_above, rate};
use crate::causes::evidence::{Evidence, Process, SILENCE, ScrapeFailure, label};
use crate::roster::values;
use crate::{Run, Samples};
use tachometer_query::{Labels, QueryError};

/// A scrape that fails within this many seconds was refused, and has not timed out.
const AT_ONCE: f64 = 0.9;

impl Evidence {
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

    /// Like [`Self::of_process`], for the series of a fleet, which have the fleet's own cluster labels.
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

    /// Reads what has become of the processes of the `absent` replicas, according to a fleet or to Prometheus.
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
            // While a scrape hangs, all series of its target can expire before it has failed.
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
        // A process with series of its own has better labels.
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

    pub fn read_processes(&mut self, run: Run<'_>) -> Result<(), QueryError> {
        self.of_target(run, "fleet_target_age_seconds", |process, value| process.age = value)?;
        self.of_target(run, "time() - timestamp(fleet_target_age_seconds)", |process, value| {
            process.sample_age = value
        })?;
        let failed = lately_above("fleet_target_failed_scrapes", 1.0);
        self.of_target(run, &failed, |process, _| process.was_lost = true)?;
        let mut read = |query: &str, set: fn(&mut Process, f64)| self.of_process(run, query, set);
        read("count_over_time(up[50s]) - sum_over_time(up[50s]) > 1", |process, _| {
            process.was_lost = true
        })?;
        // A process that has kept its start time was not down, whatever became of its scrapes. Nor was one
        // that was first scraped after a pause.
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
        // A long pause leaves a gap in the samples, over which there is no rate.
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
}
