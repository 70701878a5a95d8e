//! `tacho open`: serves the history directory of a running, hung or dead process as if it were
//! live, with the dashboard, queries, alerts and `tacho top`.
//!
//! Directories are read once and never written. They are served by an engine whose manual clock is
//! stopped at the last snapshot before the process began to shut down.
//!
//! `recorded` reads the stored alerts and health, `ending` finds how a process ended, `early_end`
//! finds processes that ended early, and `bundles` chooses the panels. `archive` creates and unpacks
//! archives, and `combined` combines several directories.

pub mod archive;
mod bundles;
mod combined;
mod early_end;
mod ending;
mod progress;
mod recorded;

use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::{Duration, UNIX_EPOCH};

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
use crate::text::format_whole_seconds;
use crate::time::{to_ms, unix_now};
use combined::CombinedSource;
pub(crate) use ending::Ending;
use progress::Progress;
use recorded::{RecordedState, UNKNOWN_RULE_ADVICE};

/// The memory limit for one directory.
const MAX_BYTES: usize = 1 << 30;
/// Progress is shown while reading a directory of at least this many bytes.
const PROGRESS_MIN_BYTES: u64 = 16 << 20;
/// Progress is shown while evaluating rules over at least this many series.
const PROGRESS_MIN_SERIES: usize = 10_000;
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

    /// Network whose machines may open the dashboard, such as 10.0.0.0/8. Can be repeated
    /// [default: only this machine].
    #[arg(long, value_name = "NETWORK")]
    pub allow: Vec<tachometer::serve::Network>,

    /// Prometheus rule file to evaluate over the last 15 minutes of the data, or `off`. Can be
    /// repeated [default: only the stored alerts are shown].
    #[arg(long, value_name = "FILE")]
    pub rules: Vec<PathBuf>,
}

/// Serves the directories until the process is interrupted.
pub fn run(args: &OpenArgs) -> anyhow::Result<()> {
    let server = HistoryServer::start(args)?;
    terminal::log(&server.message);
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build();
    let runtime = runtime.context("cannot wait for signals")?;
    crate::run::block_on(&runtime, async {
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

/// The time at which the history in one directory ends.
#[derive(Clone)]
pub(crate) struct HistoryEnd {
    /// The name of the directory.
    pub(crate) name: String,
    /// The Unix time of the last snapshot that is read.
    pub(crate) time: Duration,
}

/// The histories that were read from the directories.
pub(crate) struct Contents {
    /// A description of each directory.
    pub(crate) message: String,
    /// How each process ended, by the name of its directory.
    pub(crate) endings: Vec<(String, Ending)>,
    /// The histories that end well before `to`.
    pub(crate) early_ends: Vec<HistoryEnd>,
    /// The Unix time of the earliest snapshot in any directory.
    pub(crate) from: Duration,
    /// The Unix time of the latest snapshot in any directory.
    pub(crate) to: Duration,
    /// The Unix time to show: `to`, unless the processes that end then had begun to shut down.
    pub(crate) last_at_work: Duration,
    /// The total number of series.
    series_count: usize,
    pub(crate) source: Arc<dyn Source>,
}

impl Contents {
    pub(crate) fn load(directories: &[String]) -> anyhow::Result<Contents> {
        let mut histories: Vec<(String, History)> = Vec::new();
        for text in directories {
            let (name, path) = parse_directory(text);
            ensure!(
                histories.iter().all(|(other_name, _)| *other_name != name),
                "two directories are named {name:?}; give one another name, as in other={}",
                path.display()
            );
            let history = open_history(&name, &path)?;
            histories.push((name, history));
        }

        let mut message = String::new();
        let mut endings = Vec::new();
        let mut earliest = Duration::MAX;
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
            let ending = Ending::read(history, to)?;
            message += &format!("  {ending}\n");
            endings.push((name.clone(), ending));
            earliest = earliest.min(from);
        }
        let latest = endings.iter().map(|(_, ending)| ending.time).max();
        let latest = latest.context("no snapshot has been taken yet")?;

        let mut early_ends = Vec::new();
        for (name, history) in &histories {
            if let Some((_, end)) = history.kept()
                && early_end::is_early(history, end, latest)?
            {
                early_ends.push(HistoryEnd { name: name.clone(), time: end });
            }
        }

        let mut last_at_work = latest;
        for (name, ending) in &endings {
            let is_early = early_ends.iter().any(|end| end.name == *name);
            if !is_early && ending.last_at_work < ending.time {
                last_at_work = last_at_work.min(ending.last_at_work);
            }
        }

        let series_count = histories.iter().map(|(_, history)| history.series()).sum();
        let source: Arc<dyn Source> = if histories.len() == 1 {
            let (_, history) = histories.remove(0);
            Arc::new(history)
        } else {
            Arc::new(CombinedSource(histories))
        };
        Ok(Contents {
            message,
            endings,
            early_ends,
            from: earliest,
            to: latest,
            last_at_work,
            series_count,
            source,
        })
    }
}

impl HistoryServer {
    fn start(args: &OpenArgs) -> anyhow::Result<HistoryServer> {
        let contents = Contents::load(&args.directories)?;
        let Contents { mut message, endings, early_ends, from, series_count, source, .. } =
            contents;
        let to = contents.last_at_work;
        let mut ends = Vec::new();
        for (name, ending) in &endings {
            ends.push(HistoryEnd { name: name.clone(), time: ending.last_at_work.min(to) });
        }
        let metric_names = source.label_values("__name__", &[], to_ms(from), to_ms(to))?;
        let mut bundles = bundles::from_catalogue(&metric_names);
        let recorded = RecordedState::read(&source, &ends, args.directories.len() > 1)?;
        let user_rules = rule_files(&args.rules)?;
        // `--rules off` gives an empty list, whereas no `--rules` at all gives `None`.
        let are_rules_off = user_rules.as_ref().is_some_and(Vec::is_empty);
        let user_rules = user_rules.unwrap_or_default();
        let health = recorded.health_builder(!user_rules.is_empty());
        let stored_alert_rules = recorded.alert_rules(&bundles, &user_rules)?;

        let mut files = Vec::new();
        if !are_rules_off {
            files.extend(recorded::rules_for_missing_series(&bundles, &metric_names)?);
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
        files.extend(early_end::alert_rules(early_ends, contents.to - to)?);
        files.extend(ending::recording_rules(&endings)?);
        recorded.apply_expected_latency(&mut files);
        bundles.extend(bundles::from_metadata(&source, &bundles));

        let clock = ManualClock::at(start);
        let engine = Engine::builder().registry(&Registry::new()).own_metrics(false);
        let engine = engine.label("service", service_name(&*source, &ends, from, to)?);
        let engine = engine.manual(&clock).start()?;
        let health = health.start(&engine)?;
        let rules = RuleManager::builder().files(files).observer(Arc::new(health.clone()));
        let rules = rules.start_over(&engine, source)?;
        engine.refresh();
        replay(&engine, &clock, start, to, series_count);

        health.run_checks();
        message += &rules.read(describe_firing);
        for component in health.report().components {
            let (checks, others): (Vec<_>, Vec<_>) =
                component.issues.into_iter().partition(|issue| issue.check.is_some());
            // The diagnosis of another component's alert may explain the recorded state.
            let explained = others.iter().map(|issue| issue.state).max();
            for check in checks.iter().filter(|check| Some(check.state) > explained) {
                message += &format!("  {}\n", escape(&check.what));
            }
        }

        let settings = listen::settings(Some(args.listen.clone()), &ListenerConfig::default());
        let queries = Settings { clock: Arc::new(clock.clone()), ..Settings::default() };
        let builder = settings.builder()?.query(rules.source(), queries);
        let builder = builder.rules(&rules).health(&health).bundles(bundles);
        let builder = args.allow.iter().fold(builder, |builder, network| builder.allow(*network));
        let listener = if settings.enabled {
            let listener = settings
                .bind_builder(builder, &engine)
                .map_err(|error| listen::explain(error, &settings, ""))?;
            let age = format_whole_seconds(unix_now().saturating_sub(to));
            let location = settings.location(&listener, "/");
            message += &format!("as of {}, {age} ago: {location}", format_time(to));
            Some(listener)
        } else {
            message += "the listener is disabled";
            None
        };
        Ok(HistoryServer { message, engine, _rules: rules, _listener: listener })
    }
}

/// Advances `clock` from `start` to `end`. Each step takes a snapshot, which evaluates the rules.
fn replay(
    engine: &Engine,
    clock: &ManualClock,
    start: Duration,
    end: Duration,
    series_count: usize,
) {
    let mut progress = Progress::new("evaluating rules");
    let total = end - start;
    loop {
        let remaining = end.saturating_sub(engine.snapshot().unix_time());
        if series_count >= PROGRESS_MIN_SERIES {
            progress.show(total.saturating_sub(remaining).as_secs(), total.as_secs());
        }
        if remaining.is_zero() {
            return;
        }
        clock.advance(remaining.min(REPLAY_STEP));
        engine.refresh();
    }
}

/// Returns the service's name. This is the value of the `service` or `job` label, if that label has
/// exactly one value. Otherwise it is a list of the directories' names.
fn service_name(
    source: &dyn Source,
    ends: &[HistoryEnd],
    from: Duration,
    to: Duration,
) -> anyhow::Result<String> {
    for label in ["service", "job"] {
        if let [name] = &*source.label_values(label, &[], to_ms(from), to_ms(to))? {
            return Ok(name.clone());
        }
    }
    Ok(ends.iter().map(|end| end.name.as_str()).collect::<Vec<_>>().join(", "))
}

/// Lists the alerts that were firing at the end, one per line, with advice if their rules are
/// unknown.
fn describe_firing(rules: &Rules) -> String {
    let mut lines = Vec::new();
    let mut has_unknown_rule = false;
    for (_, rule, alert) in rules.alerts() {
        if alert.state == AlertState::Firing {
            lines.push(format!("  {}\n", escape(&alert_change("firing", rule, alert).to_string())));
            has_unknown_rule |= alert.annotations.get("action") == Some(UNKNOWN_RULE_ADVICE);
        }
    }
    lines.sort();
    if has_unknown_rule {
        lines.push(format!("{UNKNOWN_RULE_ADVICE}\n"));
    }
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
    let result = query.instant(history, to_ms(end), &Settings::default())?;
    let Answer::Vector(samples) = result else { return Ok(String::new()) };
    let line = |sample: &InstantSample| {
        let thread = sample.labels.get("thread").unwrap_or_default();
        let seconds = sample.value.as_float().unwrap_or_default();
        format!("  thread {thread:?} was inside an update or a group for {seconds:.1} s\n")
    };
    Ok(samples.iter().map(line).collect())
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
    let absolute_path = path.canonicalize().unwrap_or_else(|_| path.clone());
    let name = absolute_path.file_name().unwrap_or(path.as_os_str()).to_string_lossy().into_owned();
    (name, path)
}

/// Reads the history in `path`, which is a directory or an archive.
fn open_history(name: &str, path: &Path) -> anyhow::Result<History> {
    let mut progress = Progress::new(format!("reading {name}"));
    let mut open = |directory: &Path| {
        let builder = History::builder().directory(directory).max_bytes(MAX_BYTES);
        builder.open_with_progress(|done, total| {
            if total >= PROGRESS_MIN_BYTES {
                progress.show(done, total);
            }
        })
    };
    if path.is_file() {
        let directory = archive::unpack(path)?;
        return Ok(open(directory.path())?);
    }
    Ok(open(path)?)
}

fn format_time(time: Duration) -> impl std::fmt::Display {
    humantime::format_rfc3339_seconds(UNIX_EPOCH + time)
}
