//! Random sequences of all calls that end a series, compared with a plain model of the table of
//! states in `registry/unregister.rs`.

use std::any::Any;
use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;
use tachometer::{
    Counter, Engine, FamilyOf, Gauge, Histogram, ManualClock, Metric, Registry, Snapshot,
    UpDownCounter,
};
use test_support::manual_engine_with_clock;
use test_support::random::Random;

const EXPIRY: Duration = Duration::from_secs(60);
const OWNERS: usize = 3;
/// The label of the series that is registered by itself.
const PLAIN: &str = "plain";
const MEMBERS: [&str; 2] = ["x", "y"];

type Family<M> = FamilyOf<M, [String; 1]>;

/// What differs between the kinds of metrics.
trait Tested: Metric + Sized + 'static {
    /// Whether the value is a level, rather than a total.
    const IS_LEVEL: bool = false;
    const IS_GAUGE: bool = false;
    /// What a [hold](Tested::hold) adds when it begins, and when it ends.
    const HOLD: [i64; 2];

    fn register(scope: &Registry) -> Self;
    fn unregister(&self);
    fn update(&self, n: i64);
    fn update_member(family: &Family<Self>, key: &str, n: i64);
    /// Returns a guard, a timer or a handle that keeps a member in use.
    fn hold(family: &Family<Self>, key: &str) -> Box<dyn Any>;
    fn read(snapshot: &Snapshot, name: &str, key: &str) -> Option<i64>;
}

macro_rules! tested {
    ($type:ty, $register:ident, |$series:ident, $n:ident| $update:expr, $($rest:item)*) => {
        impl Tested for $type {
            fn register(scope: &Registry) -> Self {
                scope.metric(PLAIN, "Help.").label("k", PLAIN).$register().unwrap()
            }
            fn unregister(&self) {
                <$type>::unregister(self);
            }
            fn update(&self, $n: i64) {
                let $series = self;
                $update;
            }
            fn update_member(family: &Family<Self>, key: &str, $n: i64) {
                let $series = family.at([key]);
                $update;
            }
            $($rest)*
        }
    };
}

tested! {
    Counter,
    counter,
    |series, n| series.add(n as u64),
    const HOLD: [i64; 2] = [0, 0];
    fn hold(family: &Family<Self>, key: &str) -> Box<dyn Any> {
        Box::new(family.handle([key]))
    }
    fn read(snapshot: &Snapshot, name: &str, key: &str) -> Option<i64> {
        snapshot.counter_with(name, &[("k", key)]).ok().map(|total| total as i64)
    }
}

tested! {
    UpDownCounter,
    up_down_counter,
    |series, n| series.add(n),
    const IS_LEVEL: bool = true;
    const HOLD: [i64; 2] = [1, -1];
    fn hold(family: &Family<Self>, key: &str) -> Box<dyn Any> {
        Box::new(family.at([key]).track(1))
    }
    fn read(snapshot: &Snapshot, name: &str, key: &str) -> Option<i64> {
        snapshot.up_down_counter_with(name, &[("k", key)]).ok()
    }
}

tested! {
    Gauge,
    gauge,
    |series, n| series.add(n as f64),
    const IS_LEVEL: bool = true;
    const IS_GAUGE: bool = true;
    const HOLD: [i64; 2] = [0, 0];
    fn hold(family: &Family<Self>, key: &str) -> Box<dyn Any> {
        Box::new(family.handle([key]))
    }
    fn read(snapshot: &Snapshot, name: &str, key: &str) -> Option<i64> {
        snapshot.gauge_with(name, &[("k", key)]).ok().map(|level| level as i64)
    }
}

tested! {
    Histogram,
    histogram,
    |series, _n| series.record_duration(Duration::ZERO),
    const HOLD: [i64; 2] = [0, 1];
    fn hold(family: &Family<Self>, key: &str) -> Box<dyn Any> {
        Box::new(family.at([key]).start_owned())
    }
    fn read(snapshot: &Snapshot, name: &str, key: &str) -> Option<i64> {
        snapshot.histogram_with(name, &[("k", key)]).ok().map(|values| values.count() as i64)
    }
}

/// The model of a live series.
#[derive(Debug, Default)]
struct Series {
    value: i64,
    holds: Vec<Box<dyn Any>>,
    was_updated: bool,
    is_forgotten: bool,
    /// The number of snapshots in a row that have found it unused and due to expire.
    due_snapshots: u32,
}

/// The model of the plain series or the family: which components own it, and which have a handle
/// to it rather than to one that has ended.
#[derive(Debug, Default)]
struct Ownership {
    claims: [bool; OWNERS],
    has_handle: [bool; OWNERS],
}

struct Component<M: Tested> {
    scope: Registry,
    handles: Option<(M, Family<M>)>,
}

struct Run<M: Tested> {
    registry: Registry,
    engine: Engine,
    clock: ManualClock,
    expires: bool,
    components: Vec<Component<M>>,
    plain: Ownership,
    family: Ownership,
    live: BTreeMap<&'static str, Series>,
    /// The series that have ended since the last snapshot, with their final values.
    ended: BTreeMap<&'static str, i64>,
    /// The guards and timers of series that have ended, and whether a snapshot has passed since.
    stale_holds: Vec<(Box<dyn Any>, bool)>,
    last: Arc<Snapshot>,
    steps: Vec<String>,
}

impl<M: Tested> Run<M> {
    fn new(seed: u64) -> Self {
        let registry = Registry::new();
        let clock = ManualClock::at(Duration::ZERO);
        let engine = manual_engine_with_clock(&registry, &clock);
        Run {
            components: Vec::from_iter((0..OWNERS).map(|_| Self::component(&registry))),
            last: engine.refresh(),
            registry,
            engine,
            clock,
            expires: seed.is_multiple_of(2),
            plain: Ownership::default(),
            family: Ownership::default(),
            live: BTreeMap::new(),
            ended: BTreeMap::new(),
            stale_holds: Vec::new(),
            steps: vec![format!("seed {seed}")],
        }
    }

    fn component(registry: &Registry) -> Component<M> {
        Component { scope: registry.scope([("group", "a")]).unwrap(), handles: None }
    }

    fn end(&mut self, keys: &[&'static str]) {
        for key in keys {
            let Some(series) = self.live.remove(key) else { continue };
            let total = self.ended.entry(key).or_default();
            *total = series.value + if M::IS_LEVEL { 0 } else { *total };
            self.stale_holds.extend(series.holds.into_iter().map(|hold| (hold, false)));
        }
    }

    /// Takes back the claim that `owner` has of the family, or else of the plain series.
    fn release(&mut self, owner: usize, is_family: bool) {
        let ownership = if is_family { &mut self.family } else { &mut self.plain };
        ownership.claims[owner] = false;
        if !ownership.claims.contains(&true) {
            *ownership = Ownership::default();
            self.end(if is_family { &MEMBERS } else { &[PLAIN] });
        }
    }

    fn register(&mut self, owner: usize) {
        let Component { scope, handles } = &mut self.components[owner];
        let family = scope.metric("members", "Help.").keys(["k"]);
        let family = if self.expires { family.expire_after(EXPIRY) } else { family };
        *handles = Some((M::register(scope), family.family_of().unwrap()));
        for ownership in [&mut self.plain, &mut self.family] {
            (ownership.claims[owner], ownership.has_handle[owner]) = (true, true);
        }
        self.live.entry(PLAIN).or_default();
    }

    fn may_expire(&self, key: &str, has_waited: bool) -> bool {
        let series = &self.live[key];
        let has_level =
            if M::IS_GAUGE { series.was_updated } else { M::IS_LEVEL && series.value != 0 };
        let is_due = series.is_forgotten && (M::IS_GAUGE || !has_level)
            || has_waited && self.expires && !has_level;
        key != PLAIN && series.holds.is_empty() && is_due
    }

    fn snapshot(&mut self, has_waited: bool) {
        let now = self.engine.refresh();
        for key in [PLAIN, MEMBERS[0], MEMBERS[1]] {
            let shown = M::read(&now, if key == PLAIN { PLAIN } else { "members" }, key);
            let ended = self.ended.remove(key);
            if shown.is_none() && self.live.contains_key(key) && self.may_expire(key, has_waited) {
                // The last update of a series that expires was in an earlier snapshot.
                let last = self.live.remove(key).map(|series| series.value);
                assert_eq!(M::read(&self.last, "members", key), last, "{key}: {:?}", self.steps);
            }
            let is_due = self.live.contains_key(key) && self.may_expire(key, has_waited);
            if let Some(series) = self.live.get_mut(key) {
                series.due_snapshots = if is_due { series.due_snapshots + 1 } else { 0 };
                assert!(series.due_snapshots < 6, "{key} does not expire: {:?}", self.steps);
            }
            let live = self.live.get(key).map(|series| series.value);
            let expected = if M::IS_LEVEL { live.or(ended) } else { ended.or(live) };
            assert_eq!(shown, expected, "{key}: {:?}", self.steps);
        }
        self.stale_holds.iter_mut().for_each(|(_, has_passed)| *has_passed = true);
        self.last = now;
    }

    /// Lets everything expire that is unused.
    fn wait(&mut self) {
        for _ in 0..7 {
            self.clock.advance(EXPIRY);
            self.snapshot(true);
        }
        for key in self.live.keys() {
            assert!(!self.may_expire(key, true), "{key} has not expired: {:?}", self.steps);
        }
    }

    fn step(&mut self, random: &mut Random) {
        let calls = [
            "register",
            "register",
            "register",
            "drop",
            "unregister scope",
            "unregister handle",
            "unregister family",
            "update plain",
            "update",
            "update",
            "update",
            "hold",
            "hold",
            "let go",
            "let go",
            "remove",
            "clear",
            "forget",
            "forget",
            "snapshot",
            "snapshot",
            "snapshot",
            "snapshot",
            "wait",
        ];
        let mut pick = |len: usize| random.below(len as u64) as usize;
        let (call, owner, key) = (calls[pick(calls.len())], pick(OWNERS), MEMBERS[pick(2)]);
        let n = if M::IS_LEVEL { [1, -1][pick(2)] } else { 1 };
        self.steps.push(format!("{call} {owner} {key} {n}"));
        match call {
            "register" => self.register(owner),
            "snapshot" => {
                self.snapshot(false);
                // A series is still in the snapshot that removes it, which can be its second as a
                // due one. Only a later snapshot shows whether it has gone.
                while self.live.values().any(|series| series.due_snapshots >= 2) {
                    self.snapshot(false);
                }
            }
            "wait" => self.wait(),
            "drop" => {
                self.components[owner] = Self::component(&self.registry);
                for ownership in [&mut self.plain, &mut self.family] {
                    (ownership.claims[owner], ownership.has_handle[owner]) = (false, false);
                }
            }
            "unregister scope" => {
                self.components[owner].scope.unregister();
                if self.components[owner].handles.is_none() {
                    (self.plain, self.family) = Default::default();
                }
                self.release(owner, false);
                self.release(owner, true);
            }
            "let go" => {
                self.stale_holds.retain(|(_, has_passed)| !has_passed);
                if let Some(series) = self.live.get_mut(key)
                    && series.holds.pop().is_some()
                {
                    series.value += M::HOLD[1];
                }
            }
            _ => self.use_handles(call, owner, key, n),
        }
    }

    fn use_handles(&mut self, call: &str, owner: usize, key: &'static str, n: i64) {
        let Some((plain, family)) = &self.components[owner].handles else { return };
        let (has_plain, has_family) = (self.plain.has_handle[owner], self.family.has_handle[owner]);
        match call {
            "unregister handle" => {
                plain.unregister();
                if has_plain {
                    self.release(owner, false);
                }
            }
            "unregister family" => {
                family.unregister();
                if has_family {
                    self.release(owner, true);
                }
            }
            // The final snapshot of an ended series would still have the update.
            "update plain" if has_plain || !self.ended.contains_key(PLAIN) => {
                plain.update(n);
                if has_plain {
                    self.live.get_mut(PLAIN).unwrap().value += n;
                }
            }
            "update" => {
                M::update_member(family, key, n);
                if has_family {
                    let series = self.live.entry(key).or_default();
                    series.value += n;
                    (series.was_updated, series.due_snapshots) = (true, 0);
                    series.is_forgotten &= !M::IS_GAUGE;
                }
            }
            "hold" => {
                let hold = M::hold(family, key);
                if has_family {
                    let series = self.live.entry(key).or_default();
                    series.value += M::HOLD[0];
                    // Only a handle cancels `forget`.
                    series.is_forgotten &= M::HOLD != [0, 0];
                    series.due_snapshots = 0;
                    series.holds.push(hold);
                }
            }
            "remove" => {
                let exists = has_family && self.live.contains_key(key);
                assert_eq!(family.remove([key]), exists, "{:?}", self.steps);
                self.end(if exists { std::slice::from_ref(&key) } else { &[] });
            }
            "clear" => {
                family.clear();
                self.end(if has_family { &MEMBERS } else { &[] });
            }
            "forget" => {
                family.forget("k", key);
                if let Some(series) = self.live.get_mut(key).filter(|_| has_family) {
                    series.is_forgotten = true;
                }
            }
            _ => {}
        }
    }
}

fn check<M: Tested>() {
    for seed in 0..150 {
        let (mut run, mut random) = (Run::<M>::new(seed), Random::new(seed));
        (0..80).for_each(|_| run.step(&mut random));
        run.wait();
    }
}

#[test]
fn counters_follow_the_model() {
    check::<Counter>();
}

#[test]
fn up_down_counters_follow_the_model() {
    check::<UpDownCounter>();
}

#[test]
fn gauges_follow_the_model() {
    check::<Gauge>();
}

#[test]
fn histograms_follow_the_model() {
    check::<Histogram>();
}
