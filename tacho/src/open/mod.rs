//! `tacho open`: serves the history directory of a running, hung or dead process as if it were
//! live, with the dashboard, queries, alerts and `tacho top`.
//!
//! Directories are read once and never written. They are served by an engine whose manual clock is
//! stopped at the time of the last snapshot.
//!
//! `recorded` reads the stored alerts and health, `ended` finds processes that ended early, and
//! `bundles` chooses the panels. `packed` creates and unpacks archives, and `combined` combines
//! several directories.

mod bundles;
mod combined;
mod ended;
pub mod packed;
mod progress;
mod recorded;

use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::{Duration, SystemTime, UNIX_EPOCH};

use anyhow::{Context, ensure};
use clap::Args;
use serde_json::{Value, json};
use tachometer::config::ListenerConfig;
use tachometer::query::{Answer, InstantSample, Query, Settings, Source};
use tachometer::rules::{AlertState, RuleFile, RuleManager, Rules};
use tachometer::{Engine, History, Listener, ManualClock, Registry};

use crate::alerts::{alert_change, rule_files};
use crate::listen::{self, Listen};
use crate::terminal::{self, escape};
use combined::CombinedSource;
use progress::Progress;
use recorded::RecordedState;

/// The memory limit for one directory.
const MAX_BYTES: usize = 1 << 30;
/// Progress is shown while reading a directory of at least this many bytes.
const LARGE_BYTES: u64 = 16 << 20;
/// Progress is shown while evaluating rules over at least this many series.
const MANY_SERIES: usize = 10_000;
/// Rules whose results were not stored are evaluated over the last `REPLAY_SPAN` of the data, every
/// `REPLAY_STEP`.
const REPLAY_SPAN: Duration = Duration::from_secs(15 * 60);
const REPLAY_STEP: Duration = Duration::from_secs(5);
/// The interval between snapshots while serving. The data no longer changes, but the snapshots keep
/// the dashboard's connection alive.
const HEARTBEAT_INTERVAL: Duration = Duration::from_secs(1);

#[derive(Clone, Debug, Args)]
pub struct OpenArgs {
    /// History directories, or archives from `tacho artifact pack`. If there are several, each
    /// series gets NAME, or its directory's name, as its `instance` label.
    #[arg(value_name = "[NAME=]DIRECTORY", required = true)]
    pub directories: Vec<String>,

    /// Address to serve the dashboard and the query API on.
    #[arg(long, value_name = "ADDRESS:PORT", default_value = "127.0.0.1:9464")]
    pub listen: Listen,

    /// Prometheus rule file to evaluate over the last 15 minutes of the data, or `off`. Can be
    /// repeated [default: only the stored alerts are shown].
    #[arg(long, value_name = "FILE")]
    pub rules: Vec<PathBuf>,
}

/// Serves the directories until the process is interrupted.
pub fn run(args: &OpenArgs) -> anyhow::Result<()> {
    let server = HistoryServer::start(args)?;
    terminal::note(&server.message);
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build();
    let runtime = runtime.context("cannot wait for signals")?;
    runtime.block_on(async {
        let stop_signal = crate::run::wait_for_stop(None);
        tokio::pin!(stop_signal);
        loop {
            tokio::select! {
                end = &mut stop_signal => return end.map(drop),
                () = tokio::time::sleep(HEARTBEAT_INTERVAL) => drop(server.engine.refresh()),
            }
        }
    })
}

/// The opened directories, with the engine and listener that serve them.
struct HistoryServer {
    /// The startup message, which describes the data and the listener.
    message: String,
    engine: Engine,
    _rules: RuleManager,
    _listener: Option<Listener>,
}

/// The histories that were read from the directories.
struct Contents {
    /// A description of each directory.
    message: String,
    /// Each directory's name, and the Unix time of its last snapshot.
    ends: Vec<(String, Duration)>,
    /// The entries of `ends` whose data ends well before the latest snapshot of any directory.
    early: Vec<(String, Duration)>,
    /// The Unix times of the earliest and the latest snapshot.
    span: (Duration, Duration),
    /// The total number of series.
    series_count: usize,
    source: Arc<dyn Source>,
}

impl Contents {
    fn load(directories: &[String]) -> anyhow::Result<Contents> {
        let mut histories = Vec::new();
        for text in directories {
            let (name, path) = parse_directory(text);
            ensure!(
                histories.iter().all(|(known, _): &(String, History)| *known != name),
                "two directories are named {name:?}; give one another name, as in other={}",
                path.display()
            );
            let history = open_history(&name, &path)?;
            histories.push((name, history));
        }
        let (mut message, mut ends, mut earliest) = (String::new(), Vec::new(), Duration::MAX);
        for (name, history) in &histories {
            // A process that has just started has no snapshots yet.
            let Some((from, to)) = history.kept() else { continue };
            message += &format!(
                "{name}: {} series, {} to {}\n",
                history.series(),
                format_time(from),
                format_time(to)
            );
            for damage in history.damage().iter() {
                message += &format!("  {damage}\n");
            }
            message += &describe_stragglers(history, to)?;
            ends.push((name.clone(), to));
            earliest = earliest.min(from);
        }
        let latest =
            ends.iter().map(|(_, end)| *end).max().context("no snapshot has been taken yet")?;
        let mut early = Vec::new();
        for (name, history) in &histories {
            if let Some((_, end)) = history.kept()
                && ended::is_early(history, end, latest)?
            {
                early.push((name.clone(), end));
            }
        }
        let series_count = histories.iter().map(|(_, history)| history.series()).sum();
        let source: Arc<dyn Source> = match <[_; 1]>::try_from(histories) {
            Ok([(_, history)]) => Arc::new(history),
            Err(histories_by_name) => Arc::new(CombinedSource::new(histories_by_name)),
        };
        Ok(Contents { message, ends, early, span: (earliest, latest), series_count, source })
    }
}

impl HistoryServer {
    fn start(args: &OpenArgs) -> anyhow::Result<HistoryServer> {
        let Contents { mut message, ends, early, span: (from, to), series_count, source } =
            Contents::load(&args.directories)?;
        let mut bundles = bundles::from_catalogue(&source, (from, to))?;
        let recorded = RecordedState::read(&source, &ends, args.directories.len() > 1)?;
        let user_rules = rule_files(&args.rules)?;
        // `--rules off` gives an empty list, whereas no `--rules` at all gives `None`.
        let are_rules_off = user_rules.as_ref().is_some_and(Vec::is_empty);
        let user_rules = user_rules.unwrap_or_default();
        let health = recorded.health_builder(!user_rules.is_empty());
        let stored_alert_rules = recorded.alert_rules(&bundles, &user_rules)?;
        let mut files = Vec::new();
        if !are_rules_off {
            files.extend(recorded::rules_for_missing_series(&source, &bundles, (from, to))?);
        }
        if !user_rules.is_empty() {
            message +=
                "The alerts of --rules are evaluated now, and may not have fired in the process.\n";
        }
        files.extend(user_rules);
        // The rules collected so far must be evaluated over the data, so the clock starts earlier
        // if there are any. The rules added below only need to be evaluated at the end.
        let start = if files.is_empty() { to } else { to.saturating_sub(REPLAY_SPAN).max(from) };
        files.push(stored_alert_rules);
        files.extend(ended::alert_rules(early)?);
        bundles.extend(bundles::from_metadata(&source, &bundles));

        let clock = ManualClock::at(start);
        let engine = Engine::builder().registry(&Registry::new()).own_metrics(false);
        let engine = engine.label("service", service_name(&*source, &ends, (from, to))?);
        let engine = engine.manual(&clock).start()?;
        let health = health.start(&engine)?;
        let rules = RuleManager::builder().files(files).observer(Arc::new(health.clone()));
        let rules = rules.start_over(&engine, source)?;
        engine.refresh();
        // Step the clock to the end of the data. The rules are evaluated after each snapshot.
        let (mut progress, total) = (Progress::new("evaluating rules"), to - start);
        loop {
            let remaining = to.saturating_sub(engine.snapshot().unix_time());
            if series_count >= MANY_SERIES && !total.is_zero() {
                progress.show(total.saturating_sub(remaining).as_secs(), total.as_secs());
            }
            if remaining.is_zero() {
                break;
            }
            clock.advance(remaining.min(REPLAY_STEP));
            engine.refresh();
        }
        health.run_checks();
        message += &rules.read(describe_firing);
        let issues = health.report().components.into_iter().flat_map(|component| component.issues);
        for issue in issues.filter(|issue| issue.check.is_some()) {
            message += &format!("  {}\n", escape(&issue.what));
        }
        let settings = listen::settings(Some(args.listen.clone()), &ListenerConfig::default());
        let queries = Settings { clock: Arc::new(clock.clone()), ..Settings::default() };
        let builder = settings.builder()?.query(rules.source(), queries);
        let builder = builder.rules(&rules).health(&health).bundles(bundles);
        let listener = settings.enabled.then(|| settings.bind_builder(builder, &engine));
        let listener =
            listener.transpose().map_err(|error| listen::explain(error, &settings, ""))?;
        message += &match &listener {
            Some(listener) => {
                let now = SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default();
                let ago = humantime::format_duration(Duration::from_secs(
                    now.saturating_sub(to).as_secs(),
                ));
                let location = settings.location(listener, "/");
                format!("as of {}, {ago} ago: {location}", format_time(to))
            }
            None => "the listener is disabled".to_owned(),
        };
        Ok(HistoryServer { message, engine, _rules: rules, _listener: listener })
    }
}

/// Returns the service's name. This is the value of the `service` or `job` label, if that label has
/// exactly one value. Otherwise it is a list of the directories' names.
fn service_name(
    source: &dyn Source,
    ends: &[(String, Duration)],
    (from, to): (Duration, Duration),
) -> anyhow::Result<String> {
    for label in ["service", "job"] {
        if let [name] = &*source.label_values(label, &[], ms(from), ms(to))? {
            return Ok(name.clone());
        }
    }
    Ok(ends.iter().map(|(name, _)| &**name).collect::<Vec<_>>().join(", "))
}

/// Lists the alerts that were firing at the end, one per line, with advice if their rules are
/// unknown.
fn describe_firing(rules: &Rules) -> String {
    let firing = rules.alerts().filter(|(_, _, alert)| alert.state == AlertState::Firing);
    let mut is_rule_unknown = false;
    let mut lines: Vec<String> = firing
        .map(|(_, rule, alert)| {
            is_rule_unknown |=
                alert.annotations.get("action") == Some(recorded::UNKNOWN_RULE_ADVICE);
            format!("  {}\n", escape(&alert_change("firing", rule, alert).to_string()))
        })
        .collect();
    lines.sort();
    lines.extend(is_rule_unknown.then(|| format!("{}\n", recorded::UNKNOWN_RULE_ADVICE)));
    lines.concat()
}

/// Returns a file with one group of `rules`, or `None` if there are none.
fn rule_file(name: &str, rules: Vec<Value>) -> anyhow::Result<Option<RuleFile>> {
    if rules.is_empty() {
        return Ok(None);
    }
    // JSON is valid YAML, and escapes any special characters in names.
    let text = json!({ "groups": [{ "name": name, "rules": rules }] }).to_string();
    Ok(Some(RuleFile::parse(name, &text)?))
}

/// Lists the stragglers at `end`, one per line. A straggler is a thread that delays snapshots,
/// because it is stuck in the middle of a metric update or a group of updates.
fn describe_stragglers(history: &History, end: Duration) -> anyhow::Result<String> {
    let query = Query::parse("sort_desc(tachometer_straggler_seconds > 0)")?;
    let answer = query.instant(history, ms(end), &Settings::default())?;
    let Answer::Vector(found) = answer else { return Ok(String::new()) };
    let line = |sample: &InstantSample| {
        let (thread, seconds) = (sample.labels.get("thread"), sample.value.as_float());
        let (thread, seconds) = (thread.unwrap_or_default(), seconds.unwrap_or_default());
        format!("  thread {thread:?} was inside an update or a group for {seconds:.1} s\n")
    };
    Ok(found.iter().map(line).collect())
}

/// Parses `[NAME=]DIRECTORY`. The name defaults to the last component of the path. If `text` is an
/// existing path, it is not split at `=`.
fn parse_directory(text: &str) -> (String, PathBuf) {
    if let Some((name, path)) = text.split_once('=')
        && !name.is_empty()
        && !Path::new(text).exists()
    {
        return (name.to_owned(), path.into());
    }
    let path = PathBuf::from(text);
    let full = path.canonicalize().unwrap_or_else(|_| path.clone());
    let name = full.file_name().unwrap_or(path.as_os_str()).to_string_lossy().into_owned();
    (name, path)
}

/// Reads the history in `path`, which is a directory or an archive.
fn open_history(name: &str, path: &Path) -> anyhow::Result<History> {
    let mut progress = Progress::new(format!("reading {name}"));
    let mut open = |directory: &Path| {
        let builder = History::builder().directory(directory).max_bytes(MAX_BYTES);
        builder.open_with_progress(|done, total| {
            if total >= LARGE_BYTES {
                progress.show(done, total);
            }
        })
    };
    if path.is_file() {
        let directory = packed::unpack(path)?;
        return Ok(open(directory.path())?);
    }
    Ok(open(path)?)
}

/// Converts a Unix time to milliseconds.
fn ms(time: Duration) -> i64 {
    i64::try_from(time.as_millis()).unwrap_or(i64::MAX)
}

fn format_time(time: Duration) -> impl std::fmt::Display {
    humantime::format_rfc3339_seconds(UNIX_EPOCH + time)
}
