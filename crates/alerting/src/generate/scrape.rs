//! A Prometheus configuration that scrapes engines and evaluates their rules.

use std::fmt;
use std::time::Duration;
use tachometer_query::duration;

/// What a job needs for native histograms. The settings are comments, because they differ between
/// versions, and Prometheus refuses a setting that it does not know.
const NATIVE_HISTOGRAMS: &str = "  \
  # Native histograms give more exact quantiles. A histogram with chosen buckets has one only if
  # its process sets `native_beside_buckets = true` under [formats]. To scrape them, start
  # Prometheus 2.40 to 3.7 with --enable-feature=native-histograms. From 3.8 on, set instead:
  # scrape_native_histograms: true
  # They replace the _bucket, _sum and _count series. To keep those too, set in Prometheus 3:
  # always_scrape_classic_histograms: true
  # or in Prometheus 2, from 2.45 on:
  # scrape_classic_histograms: true
";

/// A Prometheus configuration: targets to scrape and rule files to evaluate. Comments in it say what
/// each version of Prometheus needs to scrape native histograms.
///
/// ```
/// use tachometer::generate::Scrape;
/// let yaml = Scrape::new(["127.0.0.1:9464"]).rule_file("rules/raft.yml").to_yaml()?;
/// assert!(yaml.contains("  - targets: ['127.0.0.1:9464']\n"), "{yaml}");
/// assert!(Scrape::new(["http://host/metrics"]).to_yaml().is_err());
/// # Ok::<(), tachometer::generate::ScrapeError>(())
/// ```
#[derive(Clone, Debug, PartialEq, Eq)]
#[must_use = "nothing is written until `to_yaml`"]
pub struct Scrape {
    job: String,
    targets: Vec<String>,
    interval: Duration,
    honor_labels: bool,
    rule_files: Vec<String>,
    alertmanagers: Vec<String>,
}

/// The error returned when a scrape configuration is invalid.
#[derive(Clone, PartialEq, Eq)]
pub struct ScrapeError(String);

impl fmt::Display for ScrapeError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}", self.0)
    }
}

tachometer_engine::debug! { ScrapeError as text }

impl std::error::Error for ScrapeError {}

impl Scrape {
    /// Creates a configuration that scrapes `targets`, each given as `host:port`.
    ///
    /// The default interval is 5 seconds. Adapt the rule files to the interval with
    /// [`RuleFile::sampled_every`](crate::rules::RuleFile::sampled_every).
    pub fn new<T: Into<String>>(targets: impl IntoIterator<Item = T>) -> Scrape {
        Scrape {
            job: "tachometer".to_owned(),
            targets: targets.into_iter().map(Into::into).collect(),
            interval: Duration::from_secs(5),
            honor_labels: false,
            rule_files: Vec::new(),
            alertmanagers: Vec::new(),
        }
    }

    tachometer_engine::setters! {
        /// Sets the value of the `job` label. Defaults to `tachometer`.
        job(job: impl Into<String>) => job;
        /// Sets the scrape interval and the rule evaluation interval.
        interval(interval: Duration) => interval;
        /// Sets whether scraped series keep their own `job` and `instance` labels. By default,
        /// Prometheus replaces them.
        ///
        /// Enable this when scraping `tacho fleet`, which serves the series of other processes.
        honor_labels(enabled: bool) => honor_labels;
    }

    /// Adds a rule file, by its path relative to the configuration.
    pub fn rule_file(mut self, path: impl Into<String>) -> Self {
        self.rule_files.push(path.into());
        self
    }

    /// Adds an Alertmanager that gets the alerts, as `host:port`.
    #[doc(hidden)]
    pub fn alertmanager(mut self, address: impl Into<String>) -> Self {
        self.alertmanagers.push(address.into());
        self
    }

    /// Returns the configuration as YAML, for `prometheus --config.file`.
    ///
    /// # Errors
    ///
    /// Returns an error if a target is not of the form `host:port`, or if the interval is shorter
    /// than a millisecond. It is also an error if the job, a target or the path of a rule file is
    /// empty or contains a control character, such as a line break.
    pub fn to_yaml(&self) -> Result<String, ScrapeError> {
        let interval = match self.interval.as_millis() {
            0 => Err("must be at least 1ms".to_owned()),
            _ => duration::format(self.interval),
        };
        let interval = interval.map_err(|reason| ScrapeError(format!("interval: {reason}")))?;
        let targets = quote_addresses("target", &self.targets)?;
        let mut yaml =
            format!("global:\n  scrape_interval: {interval}\n  evaluation_interval: {interval}\n");
        if !self.rule_files.is_empty() {
            yaml += "rule_files:\n";
            for path in &self.rule_files {
                yaml += &format!("- {}\n", quoted("rule file", path)?);
            }
        }
        if !self.alertmanagers.is_empty() {
            yaml += &format!(
                "alerting:\n  alertmanagers:\n  - static_configs:\n    - targets: [{}]\n",
                quote_addresses("alertmanager", &self.alertmanagers)?
            );
        }

        let honor = if self.honor_labels { "  honor_labels: true\n" } else { "" };
        yaml += &format!(
            "scrape_configs:\n- job_name: {}\n{honor}  static_configs:\n  - targets: [{targets}]\n",
            quoted("job", &self.job)?
        );
        Ok(yaml + NATIVE_HISTOGRAMS)
    }
}

/// Checks that the `addresses` have the form `host:port`, and lists them as YAML strings. `field` names them
/// in errors.
fn quote_addresses(field: &str, addresses: &[String]) -> Result<String, ScrapeError> {
    let mut texts = Vec::new();
    for address in addresses {
        let is_valid = address.rsplit_once(':').is_some_and(|(host, port)| {
            !host.is_empty() && !host.contains(['/', ' ', '@', ',']) && port.parse::<u16>().is_ok()
        });
        if !is_valid {
            return Err(ScrapeError(format!(
                "{field} {address:?} must have the form host:port, such as 127.0.0.1:9464"
            )));
        }
        texts.push(quoted(field, address)?);
    }
    Ok(texts.join(", "))
}

/// Formats `text` as a single-quoted YAML string. `field` names it in errors.
fn quoted(field: &str, text: &str) -> Result<String, ScrapeError> {
    if text.is_empty() || text.chars().any(char::is_control) {
        let message = format!("{field}: {text:?} is empty or contains a control character");
        return Err(ScrapeError(message));
    }
    Ok(format!("'{}'", text.replace('\'', "''")))
}
