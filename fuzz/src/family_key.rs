//! Fuzzes family lookup with arbitrary label values. Each set of values must get its own series,
//! even if two sets concatenate to the same text. Once a family is full, new sets go to its
//! overflow series. Families must not affect each other.

use crate::operations::Amount;
use crate::text::Text;
use arbitrary::Arbitrary;
use std::collections::BTreeMap;
use std::sync::mpsc::{Receiver, Sender, channel};
use std::sync::{Mutex, PoisonError};
use std::thread::JoinHandle;
use std::time::Duration;
use tachometer::{Counter, Engine, FamilyOf, ManualClock, Registry, Value, limits};

/// The fuzz input.
#[derive(Arbitrary, Clone, Debug)]
pub struct Plan {
    /// The maximum number of series in each family, not counting the overflow series.
    limit: u8,
    updates: Vec<Update>,
}

/// One update of a counter in a family.
#[derive(Arbitrary, Clone, Debug)]
struct Update {
    /// Selects one of three families, which have one, two and three labels.
    family: u8,
    values: [Text; 3],
    /// Whether to record through a handle instead of a lookup.
    by_handle: bool,
    amount: Amount,
}

const KEYS: [&str; 3] = ["a", "b", "c"];
/// Updates beyond this limit are ignored.
const MAX_UPDATES: usize = 256;
/// The worker thread is replaced after this many inputs, to free its lookup tables for old
/// families.
const INPUTS_PER_THREAD: usize = 512;

/// A thread that checks inputs. A family lookup leaves a table in the calling thread until that
/// thread exits, so the inputs cannot run on the fuzzer's own thread.
struct Worker {
    plans: Sender<Plan>,
    done: Receiver<()>,
    thread: JoinHandle<()>,
    /// The number of inputs that this thread has run.
    inputs: usize,
}

static WORKER: Mutex<Option<Worker>> = Mutex::new(None);

/// Runs one input, and panics if an update lands in the wrong series.
pub fn run(plan: &Plan) {
    let mut worker = WORKER.lock().unwrap_or_else(PoisonError::into_inner);
    if let Some(Worker { plans, thread, .. }) =
        worker.take_if(|worker| worker.inputs >= INPUTS_PER_THREAD)
    {
        drop(plans);
        thread.join().expect("the worker did not panic");
    }
    let worker = worker.get_or_insert_with(spawn_worker);
    worker.inputs += 1;
    worker.plans.send(plan.clone()).expect("the worker is running");
    worker.done.recv().expect("the worker did not panic");
}

fn spawn_worker() -> Worker {
    let (plans, plan_receiver) = channel();
    let (done_sender, done) = channel();
    let thread = std::thread::spawn(move || {
        for plan in plan_receiver {
            check(&plan);
            if done_sender.send(()).is_err() {
                return;
            }
        }
    });
    Worker { plans, done, thread, inputs: 0 }
}

/// The families with one, two and three labels.
struct Families(
    FamilyOf<Counter, [String; 1]>,
    FamilyOf<Counter, [String; 2]>,
    FamilyOf<Counter, [String; 3]>,
);

impl Families {
    fn register(registry: &Registry, limit: usize) -> Self {
        let metric = |name: &str| registry.metric(name, "A family.").limit(limit);
        Families(
            metric("f1").keys(["a"]).family_of().expect("valid"),
            metric("f2").keys(["a", "b"]).family_of().expect("valid"),
            metric("f3").keys(["a", "b", "c"]).family_of().expect("valid"),
        )
    }

    fn record(&self, values: &[&str], by_handle: bool, n: u64) {
        match (values, by_handle) {
            (&[a], false) => self.0.at([a]).add(n),
            (&[a, b], false) => self.1.at([a, b]).add(n),
            (&[a, b, c], false) => self.2.at([a, b, c]).add(n),
            (&[a], true) => self.0.handle([a]).add(n),
            (&[a, b], true) => self.1.handle([a, b]).add(n),
            (&[a, b, c], true) => self.2.handle([a, b, c]).add(n),
            _ => unreachable!("one to three values"),
        }
    }
}

type Labels = Vec<(String, String)>;

fn check(plan: &Plan) {
    let limit = usize::from(plan.limit);
    let registry = Registry::new();
    let clock = ManualClock::at(Duration::ZERO);
    let engine = Engine::builder()
        .registry(&registry)
        .manual(&clock)
        .start()
        .expect("the registry has no engine");
    let families = Families::register(&registry, limit);
    let mut model: [BTreeMap<Labels, u64>; 3] = Default::default();
    for update in plan.updates.iter().take(MAX_UPDATES) {
        let label_count = usize::from(update.family) % 3 + 1;
        let values: Vec<_> =
            update.values[..label_count].iter().map(|text| text.0.as_str()).collect();
        let n = update.amount.count();
        families.record(&values, update.by_handle, n);
        // Record again, so that the second lookup finds the series in the thread's cache.
        families.record(&values, update.by_handle, n);
        *expected_count(&mut model[label_count - 1], &values, limit) += 2 * n;
    }
    let snapshot = engine.refresh();
    let expected = model.iter().enumerate().flat_map(|(index, series)| {
        series.iter().map(move |(labels, count)| (format!("f{}", index + 1), labels, *count))
    });
    let actual = snapshot.series().map(|series| match series.value {
        Value::Counter(count) => (series.definition.name.clone(), series.labels, count),
        other => panic!("{other:?} of a counter"),
    });
    let expected: Vec<_> = expected.collect();
    let actual: Vec<_> = actual.collect();
    assert_eq!(expected.len(), actual.len(), "{expected:?}, not {actual:?}");
    for (expected, actual) in expected.iter().zip(&actual) {
        assert_eq!((&expected.0, &expected.1[..], expected.2), (&actual.0, actual.1, actual.2));
    }
}

/// Returns the model's count for the series that `values` select, which may be the overflow series.
fn expected_count<'a>(
    model: &'a mut BTreeMap<Labels, u64>,
    values: &[&str],
    limit: usize,
) -> &'a mut u64 {
    let pairs = KEYS.iter().zip(values).map(|(k, v)| (k.to_string(), v.to_string()));
    let labels: Labels = pairs.filter(|(_, value)| !value.is_empty()).collect();
    let overflow = vec![("overflow".to_owned(), "true".to_owned())];
    let member_count = model.len() - usize::from(model.contains_key(&overflow));
    let is_too_long = values.iter().any(|value| value.len() > limits::MAX_LABEL_VALUE_BYTES);
    let has_own_series = model.contains_key(&labels) || (!is_too_long && member_count < limit);
    model.entry(if has_own_series { labels } else { overflow }).or_default()
}
