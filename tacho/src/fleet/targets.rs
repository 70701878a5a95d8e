//! Collects scrape targets from the command line and the configuration, and keeps one running
//! source for each target.

use std::collections::BTreeMap;
use std::str::FromStr;
use std::time::Duration;

use anyhow::Context;
use tachometer::config::{Config, SourceConfig, SourceType, Span, TargetUrl};
use tachometer::limits::{DEFAULT_SOURCE_TIME_LIMIT, MAX_SOURCES};
use tachometer::source::{PageSource, Sources};

use super::environment::Environment;
use super::recorder::FleetRecorder;
use super::slowest::WithOperations;
use crate::access;

/// The label that identifies a series' target, as in Prometheus.
const INSTANCE: &str = "instance";

/// A scrape target given with `--target`: `NAME=URL`, `URL`, or `HOST:PORT`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Target {
    /// The value of the `instance` label on its series.
    pub name: String,
    pub url: String,
}

impl FromStr for Target {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        // An `=` after a `/`, `:` or `?` belongs to the URL, as in `http://a:1/x?b=c`.
        let (name, address) = match text.split_once('=') {
            Some((name, address)) if !name.contains(['/', ':', '?']) => (Some(name), address),
            _ => (None, text),
        };
        let url = access::with_scheme(address)?;
        if url.starts_with("unix:") {
            return Ok(Self { name: name.unwrap_or(address).to_owned(), url });
        }
        let (scheme, rest) = url.split_once("://").unwrap_or_default();
        let (authority, path) = rest.split_once('/').unwrap_or((rest, ""));
        let host = authority.rsplit('@').next().unwrap_or_default();
        let name = name.unwrap_or(host).to_owned();
        let default_url = format!("{scheme}://{authority}/metrics");
        let url = if path.is_empty() { default_url } else { url.clone() };
        if name.is_empty() {
            return Err("write it as http://HOST:PORT, HOST:PORT or NAME=URL".to_owned());
        }
        // Create a source only to validate the name and URL.
        PageSource::new(name.clone(), url.clone()).map_err(|error| error.to_string())?;
        Ok(Self { name, url })
    }
}

/// All targets, by name.
pub type TargetConfigs = BTreeMap<String, SourceConfig>;

/// Merges the targets of the command line and of `config`. `interval` is the default scrape
/// interval.
pub fn merge(
    targets: &[Target],
    config: &Config,
    interval: Duration,
) -> anyhow::Result<TargetConfigs> {
    let from_flags = targets.iter().map(|target| {
        let mut source = SourceConfig::default();
        source.kind = Some(SourceType::Page);
        source.url = Some(TargetUrl::new(target.url.clone()));
        (target.name.clone(), source)
    });
    let from_config = config.sources.iter().map(|(name, source)| (name.clone(), source.clone()));
    let mut configs = TargetConfigs::new();
    for (name, mut source) in from_flags.chain(from_config) {
        let poll_interval = source.interval.get_or_insert(Span(interval)).0;
        source.time_limit.get_or_insert(Span(poll_interval.min(DEFAULT_SOURCE_TIME_LIMIT)));
        source.source_label.get_or_insert(false);
        source.labels.entry(INSTANCE.to_owned()).or_insert_with(|| name.clone());
        anyhow::ensure!(
            configs.insert(name.clone(), source).is_none(),
            "two targets are named {name:?}; rename one with NAME=URL"
        );
    }
    anyhow::ensure!(
        configs.len() <= MAX_SOURCES,
        "there are {} targets, but the limit is {MAX_SOURCES}; for more, scrape them with \
         Prometheus and pass --backend URL",
        configs.len()
    );
    Ok(configs)
}

/// Updates `sources` to poll `configs`, without restarting unchanged targets. `active_configs`
/// holds the targets that are being polled, and is updated to match.
///
/// # Errors
///
/// If a source cannot be created, for example because its token file is missing, nothing is
/// changed. If a source cannot be started, all other changes are still applied, and the first such
/// error is returned.
pub(super) fn sync_sources(
    sources: &Sources,
    active_configs: &mut TargetConfigs,
    configs: &TargetConfigs,
    recorder: &FleetRecorder,
    environment: &Environment,
) -> anyhow::Result<()> {
    let failure = |name: &str| format!("cannot scrape target {name}");
    let mut new_sources = Vec::new();
    for (name, config) in configs {
        if active_configs.get(name) != Some(config) {
            let (mut source, settings) = config.source(name).with_context(|| failure(name))?;
            if let Some(scraper) = &environment.scraper {
                source = scraper.source(name, config).with_context(|| failure(name))?;
            }
            // A fleet on a manual clock has no targets that it could ask.
            if environment.clock.is_none() {
                let fetching = WithOperations::new(source, config, recorder.registry());
                source = Box::new(fetching.with_context(|| failure(name))?);
            }
            new_sources.push((name, source, settings));
        }
    }
    if let Some(scraper) = &environment.scraper {
        scraper.note_targets(configs);
    }

    active_configs.retain(|name, active_config| {
        let is_unchanged = configs.get(name) == Some(active_config);
        if !is_unchanged {
            sources.remove(name);
        }
        is_unchanged
    });

    let mut result = Ok(());
    for (name, source, settings) in new_sources {
        let source = recorder.with_type_check(source, environment);
        let add_result = sources.add(source, settings.up_metric(true));
        if add_result.is_ok() {
            active_configs.insert(name.clone(), configs[name].clone());
        }
        result = result.and(add_result.with_context(|| failure(name)));
    }
    result
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn targets_parse_in_every_supported_form() {
        let read = |text: &str| text.parse::<Target>().map(|target| (target.name, target.url));
        let expected = |name: &str, url: &str| Ok((name.to_owned(), url.to_owned()));
        assert_eq!(read("a:9464"), expected("a:9464", "http://a:9464/metrics"));
        assert_eq!(read("http://a:1/x?b=c"), expected("a:1", "http://a:1/x?b=c"));
        assert_eq!(read("n1=http://a:1"), expected("n1", "http://a:1/metrics"));
        assert_eq!(read("n1=a:1/"), expected("n1", "http://a:1/metrics"));
        assert_eq!(read("unix:/run/a.sock"), expected("unix:/run/a.sock", "unix:/run/a.sock"));
        assert!(read("21499").unwrap_err().contains("127.0.0.1:21499"));
        assert!(read("").is_err() && read("=a:1").is_err() && read("ftp://a").is_err());
    }

    #[test]
    fn duplicate_names_are_rejected() {
        let config = Config::parse("[sources.n1]\ntype = \"page\"\nurl = \"http://b:1/\"").unwrap();
        let targets = ["n1=a:1".parse().unwrap()];
        let error = merge(&targets, &config, Duration::from_secs(5)).unwrap_err();
        assert!(error.to_string().contains("\"n1\""), "{error}");
    }
}
