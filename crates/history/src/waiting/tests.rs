//! Reads a history whose loading is held back, and compares the answers with the loaded history.

use crate::History;
use crate::log::{Directory, LogSettings, LogThread, Queue, Startup};
use crate::owner::Backlog;
use crate::rules::without_waiting;
use crate::store::Store;
use crate::store::feed::{StartState, StartTime};
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::{Duration, Instant};
use tachometer::rules::{AlertState, RuleFile, RuleSettings, Rules};
use tachometer_engine::limits::LARGE_FAMILY_SERIES;
use tachometer_engine::resources::{Claim, MemoryPart};
use tachometer_engine::runtime::EngineExt as _;
use tachometer_engine::{Counter, Engine, Gauge, Histogram, ManualClock, Registry};
use tachometer_query::{Answer, Query, QueryError, Request, Settings, Source, current};
use test_support::loopback::WAIT_TIMEOUT;

/// The Unix time in seconds at which the first process starts.
const START: u64 = 1_700_000_000;
/// The first process takes a snapshot in each second up to this one.
const STOP: u64 = 600;
/// The second in which the next process starts.
const RESTART: u64 = 610;
const TIERS: [(i64, i64); 2] = [(1_000, 1_200_000), (5_000, 3_600_000)];
const MAX_BYTES: usize = 64 << 20;

/// A process with a history that does not load until it is told to.
struct Process {
    path: PathBuf,
    /// The second in which it started, which also serves as the ID of its registry.
    first_second: u64,
    disk_bytes: u64,
    clock: ManualClock,
    engine: Engine,
    work: Counter,
    level: Gauge,
    size: Histogram,
    history: History,
}

impl Process {
    fn start(path: &Path, first_second: u64) -> Process {
        Process::with_tiers(path, first_second, &TIERS)
    }

    fn with_tiers(path: &Path, first_second: u64, tiers: &[(i64, i64)]) -> Process {
        let registry = Registry::new();
        let clock = ManualClock::at(Duration::from_secs(START + first_second));
        let engine = Engine::builder().registry(&registry).manual(&clock).start().unwrap();
        let claim = Claim::new(MemoryPart::History, MAX_BYTES);
        let history = History::detached(Store::new(tiers, MAX_BYTES), claim);
        let start = StartState {
            now: engine.handle().now(),
            latest: None,
            is_first_engine: true,
            start_time: StartTime::EngineStart,
            is_same_registry: false,
        };
        let mut store = history.shared.owner.lock();
        store.store_mut().attach_to_engine(&start);
        let (grace_end, items) = (Instant::now(), Vec::new());
        store.backlog = Some(Backlog { engine: engine.handle(), start, grace_end, items });
        drop(store);
        Process {
            path: path.to_owned(),
            first_second,
            disk_bytes: 64 << 20,
            clock,
            engine,
            work: registry.counter("work_total", "Work.").unwrap(),
            level: registry.gauge("level", "Level.").unwrap(),
            size: registry.histogram("size", "Size.").unwrap(),
            history: without_waiting(&history),
        }
    }

    /// Records a process with a `level` of 9, and starts its successor.
    fn restarted(name: &str) -> Process {
        let path = temporary_path(name);
        let first = Process::start(&path, 0);
        let log = first.load();
        for _ in 0..STOP {
            assert!(log.queue.wait_until_written(false, WAIT_TIMEOUT));
            first.steps(1, 9.0);
        }
        drop(log);
        Process::start(&path, RESTART)
    }

    /// Takes `count` snapshots a second apart. Each adds 2 to `work_total`, and a value to `size`.
    fn steps(&self, count: u64, level: f64) {
        for _ in 0..count {
            self.work.add(2);
            self.level.set(level);
            self.size.record(100);
            self.clock.advance(Duration::from_secs(1));
            let snapshot = self.engine.refresh();
            self.history.shared.owner.lock_for_append().0.append(&snapshot);
        }
    }

    fn log_settings(&self) -> LogSettings {
        LogSettings {
            path: self.path.clone(),
            disk_bytes: self.disk_bytes,
            registry_id: self.first_second,
            queue: Arc::new(Queue::new(self.history.shared.owner.lock().tiers().len())),
        }
    }

    /// Opens the directory, and writes new rows without loading any.
    fn start_writing(&self) -> Startup {
        let directory = Directory::open(&self.path).unwrap().unwrap();
        let owner = self.history.shared.owner.clone();
        let mut startup = Startup::new(owner, directory, self.log_settings());
        startup.start_writing(0);
        startup
    }

    /// Loads the newest segments of each tier, which cover at least half a minute.
    fn load_recent(&self) -> Startup {
        let mut startup = self.start_writing();
        startup.load_recent(1_000);
        let oldest = self.history.shared.owner.lock().tiers()[0].oldest_time();
        assert!(oldest.unwrap() <= to_ms(STOP - 30));
        startup
    }

    /// Loads the whole directory. Rows are written until the result is dropped.
    fn load(&self) -> LogThread {
        let (owner, directory) = (self.history.shared.owner.clone(), Directory::open(&self.path));
        let log = LogThread::start(owner, self.log_settings(), directory.unwrap()).unwrap();
        self.history.loaded(WAIT_TIMEOUT).unwrap();
        log
    }

    /// Checks that the files have each of `steps` exactly once, in every tier.
    fn check_files(&self, steps: u64) {
        // The next process completes the coarse tier.
        let copy = self.path.with_extension("copy");
        std::fs::create_dir(&copy).unwrap();
        for entry in std::fs::read_dir(&self.path).unwrap().map(Result::unwrap) {
            std::fs::copy(entry.path(), copy.join(entry.file_name())).unwrap();
        }
        let next = Process::start(&copy, 2 * RESTART);
        let log = next.load();
        next.steps(6, 1.0);
        drop(log);
        let check = || {
            let written = History::builder().directory(&copy).open().unwrap();
            assert_eq!(written.damage(), []);
            let window = |name| written.window(name, &[], Duration::from_secs(3_000)).unwrap();
            (window("work_total").increase().unwrap(), window("size").count().unwrap())
        };
        assert_eq!(check(), (2 * (steps + 6), steps + 6));
        for segment in segments_of(&copy, 1_000) {
            std::fs::remove_file(segment).unwrap();
        }
        // The last row of the coarse tier is the fourth of the next process.
        assert_eq!(check(), (2 * (steps + 4), steps + 4));
        next.remove_directory();
    }

    /// Returns the only value of the query at `second`.
    fn value(&self, text: &str, second: u64) -> Result<f64, QueryError> {
        let query = Query::parse(text).unwrap();
        match query.instant(&self.history, to_ms(second), &Settings::default())? {
            Answer::Vector(samples) if samples.len() == 1 => {
                Ok(samples[0].value.as_float().unwrap())
            }
            other => panic!("{text} returned {other:?}"),
        }
    }

    /// Evaluates queries at each of `seconds`, loads the rest, and checks that each answer has stayed
    /// the same. Returns how many queries had an answer, and how many were refused.
    fn compare_with_loaded(&self, seconds: &[u64], load: impl FnOnce()) -> (usize, usize) {
        let mut texts = vec!["level".to_owned(), "level offset 4s".to_owned()];
        for range in [2, 5, 9, 10, 11, 25, 100, 250, 1_000] {
            for function in ["rate", "increase", "resets", "count_over_time", "absent_over_time"] {
                texts.push(format!("{function}(work_total[{range}s])"));
            }
            texts.push(format!("avg_over_time(level[{range}s])"));
            texts.push(format!("histogram_count(increase(size[{range}s]))"));
        }
        let answer = |text: &str, second: u64| {
            Query::parse(text).unwrap().instant(&self.history, to_ms(second), &Settings::default())
        };
        let (mut answered, mut refused) = (Vec::new(), 0);
        for text in &texts {
            for &second in seconds {
                match answer(text, second) {
                    Ok(early) => answered.push((text, second, early)),
                    Err(error) => {
                        assert!(is_loading(&error), "{text} at {second}: {error}");
                        refused += 1;
                    }
                }
            }
        }
        load();
        for (text, second, early) in &answered {
            assert_eq!(&answer(text, *second).unwrap(), early, "{text} at {second}");
        }
        (answered.len(), refused)
    }

    fn remove_directory(self) {
        std::fs::remove_dir_all(&self.path).unwrap();
    }
}

fn temporary_path(name: &str) -> PathBuf {
    std::env::temp_dir().join(format!("tachometer-history-{name}-{}", std::process::id()))
}

/// Returns the segments of the tier with this step, oldest first.
fn segments_of(path: &Path, step_ms: i64) -> Vec<PathBuf> {
    let paths = std::fs::read_dir(path).unwrap().map(|entry| entry.unwrap().path());
    let suffix = format!("-{step_ms}ms.history");
    let mut paths = Vec::from_iter(paths.filter(|it| it.to_string_lossy().ends_with(&suffix)));
    paths.sort();
    paths
}

fn to_ms(second: u64) -> i64 {
    (START + second) as i64 * 1_000
}

fn is_loading(error: &QueryError) -> bool {
    matches!(error, QueryError::Unavailable { reason } if reason.contains("still being loaded"))
}

#[test]
fn a_query_gets_the_answer_of_the_loaded_history_or_an_error() {
    let process = Process::restarted("answers");
    process.steps(10, 1.0);
    let now = RESTART + 10;
    assert_eq!(process.value("level", now).unwrap(), 1.0);
    // A rule can be a snapshot behind.
    assert_eq!(process.value("work_total", now - 1).unwrap(), 18.0);
    assert_eq!(process.value("max_over_time(level[5s])", now).unwrap(), 1.0);
    assert!(is_loading(&process.value("max_over_time(level[1m])", now).unwrap_err()));
    assert!(is_loading(&process.value("level", STOP).unwrap_err()));

    let seconds = [STOP, RESTART + 1, now - 1, now];
    let (answered, refused) = process.compare_with_loaded(&seconds, || drop(process.load()));
    assert!(answered > 0 && refused > 0, "{answered} answered, {refused} refused");
    assert_eq!(process.value("max_over_time(level[1m])", now).unwrap(), 9.0);
    process.remove_directory();
}

#[test]
fn every_kind_of_read_refuses_a_range_that_is_not_loaded() {
    let process = Process::restarted("refusals");
    process.steps(10, 1.0);
    let (from, to) = (to_ms(STOP - 10), to_ms(STOP));
    let history = &process.history;
    let errors = [
        history.select(&[], from, to).err(),
        history.latest(&[], from, to).err(),
        history.ends(&[], from, to).err(),
        history.label_names(&[], from, to).err(),
        history.label_values("__name__", &[], from, to).err(),
        history.slowest_operations(from, to).err(),
    ];
    assert!(errors.iter().all(|error| error.as_ref().is_some_and(is_loading)), "{errors:?}");
    let error = history.window("level", &[], Duration::from_secs(60)).err().unwrap();
    assert!(error.to_string().contains("still being loaded"), "{error}");

    // The query API reads through an ordinary handle.
    let patient = History { shared: history.shared.clone(), is_patient: true };
    let request = Request::new(Settings::default(), usize::MAX, None);
    let _entered = current::enter(&request.clone().context());
    let (error, _) = request.without_waiting(|| patient.select(&[], from, to).err());
    assert!(error.as_ref().is_some_and(is_loading), "{error:?}");
    process.remove_directory();
}

#[test]
fn a_rule_about_the_present_fires_and_one_about_the_past_keeps_its_alert() {
    let file = "groups: [{name: g, rules: [
        {alert: WasHigh, expr: 'max_over_time(level[2m]) > 5'}, {alert: IsLow, expr: level < 5}]}]";
    let mut rules =
        Rules::new([RuleFile::parse("own.yml", file).unwrap()], RuleSettings::default());
    let firing = |rules: &Rules| {
        let firing = rules.alerts().filter(|(.., alert)| alert.state == AlertState::Firing);
        Vec::from_iter(firing.map(|(_, rule, _)| rule.to_owned()))
    };
    let process = Process::restarted("rules");
    let earlier = History::builder().directory(&process.path).open().unwrap();
    assert_eq!(rules.evaluate(to_ms(STOP), &earlier).failures, 0);
    assert_eq!(firing(&rules), ["WasHigh"]);

    process.steps(1, 1.0);
    assert_eq!(rules.evaluate(to_ms(RESTART + 1), &process.history).failures, 1);
    assert_eq!(firing(&rules), ["WasHigh", "IsLow"]);

    let log = process.load();
    process.steps(1, 1.0);
    assert_eq!(rules.evaluate(to_ms(RESTART + 2), &process.history).failures, 0);
    assert_eq!(firing(&rules), ["WasHigh", "IsLow"]);
    drop(log);
    process.remove_directory();
}

#[test]
fn the_recent_rows_answer_ranges_across_the_restart_and_are_stored_once() {
    let process = Process::restarted("recent");
    process.steps(4, 1.0);
    let startup = process.load_recent();
    process.steps(6, 1.0);
    let now = RESTART + 10;
    // The range has 20 samples from before the restart, and 10 from after it.
    assert_eq!(process.value("sum_over_time(level[39500ms])", now).unwrap(), 190.0);
    assert!(is_loading(&process.value("max_over_time(level[10m])", now).unwrap_err()));

    let seconds = [STOP, RESTART + 1, now - 1, now];
    let load = || startup.load_all().unwrap().catch_up();
    let (answered, refused) = process.compare_with_loaded(&seconds, load);
    assert!(answered > 0 && refused > 0, "{answered} answered, {refused} refused");
    let written = History::builder().directory(&process.path).open().unwrap();
    for history in [&process.history, &written] {
        let work = history.window("work_total", &[], Duration::from_secs(3_000)).unwrap();
        assert_eq!(work.increase(), Ok(2 * (STOP + 10)));
    }
    process.remove_directory();
}

#[test]
fn a_process_that_is_killed_while_it_loads_has_written_its_rows() {
    let process = Process::restarted("killed");
    process.steps(3, 1.0);
    let mut startup = process.load_recent();
    process.steps(9, 1.0);
    startup.writer.catch_up();
    process.check_files(STOP + 12);
    process.remove_directory();
}

#[test]
fn the_loaded_store_continues_the_files_of_the_recent_one() {
    // The loaded store lacks these snapshots, as if a full backlog had dropped them.
    for dropped in [0..0, 1..5] {
        let process = Process::restarted("takeover");
        let startup = process.load_recent();
        process.steps(7, 1.0);
        let mut store = process.history.shared.owner.lock();
        store.backlog.as_mut().unwrap().items.drain(dropped);
        drop(store);
        let mut writer = startup.load_all().unwrap();
        process.steps(9, 1.0);
        writer.catch_up();
        process.check_files(STOP + 16);
        process.remove_directory();
    }
}

#[test]
fn processes_that_are_killed_before_they_load_anything_have_written_their_rows() {
    let mut process = Process::restarted("crash-loop");
    let mut steps = STOP;
    // The clock of the third is behind the stored rows.
    for (count, next_start) in [(7, RESTART + 20), (1, 100), (12, RESTART + 60), (3, 0)] {
        process.steps(1, 1.0);
        let mut startup = process.start_writing();
        if count == 12 {
            startup.finish_killed_runs();
        }
        process.steps(count, 1.0);
        startup.writer.catch_up();
        steps += 1 + count;
        process.check_files(steps);
        process = Process::start(&process.path, next_start);
    }
    process.remove_directory();
}

#[test]
fn each_store_continues_the_files_of_the_one_that_wrote_first() {
    for has_first_pass in [false, true] {
        let process = Process::restarted("succession");
        let mut startup = process.start_writing();
        process.steps(7, 1.0);
        if has_first_pass {
            startup.load_recent(1_000);
        }
        process.steps(6, 1.0);
        let mut writer = startup.load_all().unwrap();
        process.steps(9, 1.0);
        writer.catch_up();
        process.check_files(STOP + 22);
        process.remove_directory();
    }
}

#[test]
fn every_tier_has_each_written_row_once_whenever_processes_are_killed() {
    const TIERS: [(i64, i64); 3] = [(1_000, 400_000), (5_000, 3_600_000), (20_000, 7_200_000)];
    for seed in 0..9_u64 {
        let mut state = seed.wrapping_mul(0x9e37_79b9_7f4a_7c15);
        let mut below = |limit: u64| {
            state = state.wrapping_mul(6_364_136_223_846_793_005).wrapping_add(1);
            (state >> 33) % limit
        };
        let (path, tiers) = (temporary_path("kills"), &TIERS[..1 + seed as usize % 3]);
        let (mut second, mut steps, mut story) = (1_000, 0, Vec::new());
        for run in 0..7 {
            // Some clocks are behind, and some processes have more tiers.
            let start = if run > 0 && below(5) == 0 { run } else { second };
            let process =
                Process::with_tiers(&path, start, if below(5) == 0 { &TIERS } else { tiers });
            let stage = if run == 0 { 3 } else { below(5) };
            let mut counts = [(); 3].map(|()| [0, 1, 3, 12][below(4) as usize]);
            counts[0] += u64::from(run == 0);
            story.push((start, stage, counts));
            process.steps(counts[0], 1.0);
            let mut startup = process.start_writing();
            if stage >= 1 {
                startup.finish_killed_runs();
            }
            process.steps(counts[1], 1.0);
            if stage == 2 || stage == 4 {
                startup.load_recent(100);
            }
            let mut writer = if stage >= 3 { startup.load_all().unwrap() } else { startup.writer };
            process.steps(counts[2], 1.0);
            writer.catch_up();
            let count: u64 = counts.iter().sum();
            steps += count;
            second += count + 1 + below(8);
            if stage < 2 && count > 0 && below(3) == 0 {
                // The kill tears the last row.
                let last = segments_of(&path, 1_000).pop().unwrap();
                let file = std::fs::OpenOptions::new().write(true).open(last).unwrap();
                file.set_len(file.metadata().unwrap().len() - 2).unwrap();
                steps -= 1;
            }
        }

        // The first row of this process completes all tiers.
        let last = Process::with_tiers(&path, second, tiers);
        let log = last.load();
        last.steps(1, 1.0);
        drop(log);
        for (index, &(step_ms, _)) in tiers.iter().enumerate() {
            let written = History::builder().directory(&path).open().unwrap();
            assert_eq!(written.damage(), [], "{seed}: {story:?}");
            let window = |name| written.window(name, &[], Duration::from_secs(3_000)).unwrap();
            let found = (window("work_total").increase().unwrap(), window("size").count().unwrap());
            let steps = steps + u64::from(index == 0);
            assert_eq!(found, (2 * steps, steps), "{seed}, {step_ms} ms: {story:?}");
            segments_of(&path, step_ms).iter().for_each(|it| std::fs::remove_file(it).unwrap());
        }
        last.remove_directory();
    }
}

#[test]
fn early_rows_do_not_displace_old_rows_that_thinning_would_keep() {
    let path = temporary_path("thinned");
    let start = |second| {
        let process = Process { disk_bytes: 512 << 10, ..Process::start(&path, second) };
        let gauge = |key: usize| {
            let metric = process.engine.registry().metric("large", "Large.");
            metric.label("key", format!("{key:040}")).gauge().unwrap()
        };
        let large = Vec::from_iter((0..=LARGE_FAMILY_SERIES).map(gauge));
        (process, large)
    };
    // Each process adds segments that begin with all names, so the disk is soon full.
    for run in 0..8 {
        let (process, _large) = start(10 * run);
        process.steps(1, 1.0);
        let mut writer = process.start_writing().load_all().unwrap();
        process.steps(6, 1.0);
        writer.catch_up();
    }
    segments_of(&path, 1_000).iter().for_each(|it| std::fs::remove_file(it).unwrap());
    let written = History::builder().directory(&path).open().unwrap();
    let work = written.window("work_total", &[], Duration::from_secs(3_000)).unwrap();
    // The last row of the coarse tier is the fourth of the last process.
    assert_eq!(work.increase(), Ok(2 * (7 * 7 + 4)));
    std::fs::remove_dir_all(&path).unwrap();
}
