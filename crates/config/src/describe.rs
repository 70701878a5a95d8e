//! Describes a configuration in one line per component, without secrets.

use super::{
    Config, Figures, ListenerConfig, QueriesConfig, TargetConfig, WorstConfig, service_variables,
};
use std::fmt::Write as _;

impl Config {
    /// Describes what an application with this configuration does, with one line per component. The
    /// description contains no secrets.
    ///
    /// ```
    /// use tachometer::config::Config;
    /// let config = Config::parse("[engine]\ninterval = \"2s\"")?;
    /// assert!(config.description().starts_with("engine: a snapshot every 2s"));
    /// # Ok::<(), tachometer::config::ConfigError>(())
    /// ```
    pub fn description(&self) -> String {
        self.describe(&[])
    }

    /// Like [`Config::description`], but also lists `variables`, the names of the environment
    /// variables that overrode a key.
    pub(super) fn describe(&self, variables: &[String]) -> String {
        let mut lines = vec![self.engine_line(), self.recording_line()];
        if !self.enabled {
            let line =
                "disabled: nothing below is started, and its secrets and files were not checked";
            lines.insert(0, line.to_owned());
        }
        if cfg!(feature = "history") {
            lines.push(self.history.summary());
        }
        lines.push(self.listener.summary());
        lines.extend(self.rules.summary(self.rule_state_file()));
        lines.extend(self.alerts_line());
        if self.has_rules() {
            let fate = if self.rules.keep_built_in || self.rules.files.is_empty() {
                "evaluated too"
            } else {
                "replaced by the rule files, because of `rules.keep_built_in = false`"
            };
            lines.push(format!("built-in alerts: {fate}"));
        }
        lines.extend(self.notify.iter().map(|(name, handler)| handler.summary(name)));
        lines.extend(self.sources.iter().map(|(name, source)| source.summary(name)));
        lines.extend(self.canary.iter().map(|(name, canary)| canary.summary(name)));
        if !self.targets.is_empty() {
            lines.push(format!("push: the last flush takes at most {}", self.push.flush_within));
        }
        lines.extend(self.targets.iter().map(|(name, target)| target.summary(name)));
        lines.extend(self.process_line());
        lines.extend(self.optional_lines());
        if !variables.is_empty() {
            lines.push(format!("overridden by the environment: {}", variables.join(", ")));
        }

        let services = service_variables();
        if !services.is_empty() {
            let names = services.join(", ");
            lines.push(format!("ignored as Kubernetes service variables: {names}"));
        }
        lines.join("\n") + "\n"
    }

    fn engine_line(&self) -> String {
        let mut line = format!("engine: a snapshot every {}", self.engine.interval);
        for (name, value) in &self.engine.labels {
            let _ = write!(line, ", {name}={value:?}");
        }
        if !self.engine.own_metrics {
            line += ", without its own metrics";
        }
        line
    }

    fn recording_line(&self) -> String {
        let recording = &self.recording;
        let figures = |figures: Figures| figures.0.figures();
        let mut line =
            format!("recording: {} significant figures", figures(recording.default_precision));
        for (name, precision) in &recording.precision {
            let _ = write!(line, ", {} for {name}", figures(*precision));
        }
        let limit = recording.family_limit;
        let every = recording.sample_every;
        format!("{line}; {limit} series per family; sampled metrics record one event in {every}")
    }

    fn alerts_line(&self) -> Option<String> {
        let count = self.alerts.thresholds().count();
        let kind = self.alerts.consensus.name();
        let thresholds = if count == 1 { "threshold" } else { "thresholds" };
        (count > 0).then(|| format!("alerts: {count} {thresholds}, for {kind} consensus"))
    }

    fn process_line(&self) -> Option<String> {
        let process = &self.process;
        let shards = process.max_shards.map(|shards| format!("at most {shards} shards"));
        let bytes =
            process.arena_bytes.map(|bytes| format!("{bytes} bytes of address space per shard"));
        let barrier = process.barrier.map(|barrier| format!("barrier {barrier:?}").to_lowercase());
        let parts: Vec<_> = [shards, bytes, barrier].into_iter().flatten().collect();
        (!parts.is_empty()).then(|| format!("process: {}", parts.join(", ")))
    }
}

impl ListenerConfig {
    fn summary(&self) -> String {
        if !self.enabled {
            return "listener: none".to_owned();
        }

        let scheme = if self.is_encrypted() { "https" } else { "http" };
        let prefix = self.prefix.trim_end_matches('/');
        let mut line = match self.socket_path() {
            Some(path) => format!(
                "listener: {scheme} on the socket {path} (mode {:o}), at {prefix}/metrics",
                self.socket_mode
            ),
            None => format!("listener: {scheme}://{}{prefix}/metrics", self.address),
        };

        for (user, password) in &self.users {
            let location = password.location();
            let _ = write!(line, "; accepts the user {user}, whose password is {location}");
        }
        for token in &self.bearer_tokens {
            let _ = write!(line, "; accepts a token that is {}", token.location());
        }
        if !self.asks_for_credentials() {
            line += "; no authentication";
        }

        if !self.allow.is_empty() {
            let _ = write!(line, "; from {}", self.allow.join(", "));
        }
        line
    }
}

impl TargetConfig {
    fn summary(&self, name: &str) -> String {
        let kind = self.kind.map_or("none", |kind| kind.name());
        let url = self.url.as_ref().map(ToString::to_string);
        let destination = url.or_else(|| self.address.clone()).unwrap_or_default();
        let mut line = format!("target {name}: {kind} at {destination}, every {}", self.interval);
        if let Some(user) = &self.user {
            let _ = write!(line, ", as {user}");
        }
        let passwords = self.password.iter().map(|password| ("password", password));
        let tokens = self.bearer_token.iter().chain(&self.token).map(|token| ("token", token));
        let headers = self.headers.iter().map(|(header, value)| (header.as_str(), value));
        for (key, secret) in passwords.chain(tokens).chain(headers) {
            let _ = write!(line, ", {key} {}", secret.location());
        }
        if let Some(file) = &self.spool_file {
            let _ = write!(line, ", spool in {}", file.display());
        }
        for phrase in self.filter().phrases() {
            let _ = write!(line, "; {phrase}");
        }
        line
    }
}

impl Config {
    /// Describes the settings that are mentioned only if they differ from their defaults.
    fn optional_lines(&self) -> Vec<String> {
        let Config { queries, budget, formats, scrape, worst, peaks, rules, groups, .. } = self;
        let mut lines = Vec::new();
        lines.extend(budget.memory.map(|bytes| format!("budget: at most {bytes} bytes of memory")));
        lines.extend(budget.processor.map(|share| format!("budget: at most {share} of one CPU")));
        if *queries != QueriesConfig::default() {
            let QueriesConfig { max_bytes, max_samples, time_limit, .. } = queries;
            let version = if queries.prometheus_2 { 2 } else { 3 };
            let experimental_note =
                if queries.experimental { " with experimental features" } else { "" };
            lines.push(format!(
                "queries: at most {max_bytes} bytes, {max_samples} samples and {time_limit} each, \
                 as in Prometheus {version}{experimental_note}"
            ));
        }

        if formats.created {
            lines.push("formats: OpenMetrics with `_created` lines".to_owned());
        }
        if let Some(latency) = rules.expected_latency {
            lines.push(format!("rules: Raft clients expect a response within {latency}"));
        }
        for (name, role) in &rules.label_roles {
            lines.push(format!("rules: the label {name} separates {role}s"));
        }
        for (name, value) in &rules.external_labels {
            lines.push(format!("rules: alerts get the label {name}={value:?}"));
        }
        lines.extend(scrape.filter().phrases().iter().map(|phrase| format!("scrape: {phrase}")));
        for (label, metrics) in &scrape.sum_over {
            lines.push(format!("scrape: {} summed over {label}", metrics.join(", ")));
        }
        if !groups.pinned.is_empty() {
            lines.push(format!("groups: pins {:?}", groups.pinned));
        }
        if let WorstConfig { label: Some(label), count, .. } = worst {
            lines.push(format!("worst: exports the worst {count} by {label}, and a remainder"));
        }

        let window = peaks.window.map_or(String::new(), |window| format!(" over {window}"));
        if !peaks.histograms.is_empty() {
            lines.push(format!("peaks: the maximum of {}{window}", peaks.histograms.join(", ")));
        } else if peaks.window.is_some() {
            lines.push(format!("peaks: the extremes{window}"));
        }
        lines
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{PeaksConfig, Span};
    use std::time::Duration;

    #[test]
    fn a_peak_window_is_described_without_histograms() {
        let window = Span(Duration::from_secs(30));
        let peaks = PeaksConfig { window: Some(window), ..PeaksConfig::default() };
        let config = Config { peaks, ..Config::default() };
        assert_eq!(config.optional_lines(), [format!("peaks: the extremes over {window}")]);
    }
}
