//! Float metrics while a thread blocks in a group, which makes snapshots incomplete.

use std::sync::mpsc::{Sender, channel};
use std::thread::JoinHandle;
use std::time::Duration;
use tachometer::{Engine, FloatCounter, ManualClock, Registry, group};
use tachometer_engine::standalone::{Description, Handle, Inclusion, Metric, Type};
use test_support::run_isolated;

/// A thread that blocks in a group until `resume` is called.
struct Blocked(Sender<()>, JoinHandle<()>);

impl Blocked {
    /// Returns once the thread has called `record` and opened its group.
    fn after(record: impl FnOnce() + Send + 'static) -> Blocked {
        let ((resume, resumed), (opened, is_open)) = (channel(), channel());
        let thread = std::thread::spawn(move || {
            record();
            let _group = group();
            opened.send(()).unwrap();
            resumed.recv().unwrap_err();
        });
        is_open.recv().unwrap();
        Blocked(resume, thread)
    }

    fn after_adding(counter: &FloatCounter, value: f64) -> Blocked {
        let counter = counter.clone();
        Blocked::after(move || counter.add(value))
    }

    fn resume(self) {
        drop(self.0);
        self.1.join().unwrap();
    }
}

fn start(registry: &Registry) -> Engine {
    let engine = Engine::builder().registry(registry).manual(&ManualClock::at(Duration::ZERO));
    engine.cut_timeout(Duration::from_millis(5)).start().unwrap()
}

#[test]
fn snapshots_and_final_values_have_the_floats_of_a_blocked_thread() {
    run_isolated(|| {
        let registry = Registry::new();
        let engine = start(&registry);
        let counter = |name| registry.metric(name, "Cost.").float_counter().unwrap();
        let (spent, ended) = (counter("spent_total"), counter("ended_total"));
        let scores = registry.metric("scores", "Scores.").float_histogram(&[0.0]).unwrap();
        let handles = (spent.clone(), ended.clone());
        let blocked = Blocked::after(move || {
            handles.0.add(0.1);
            handles.1.add(2.5);
            scores.record(-1.5);
        });
        ended.unregister();
        let first = engine.refresh();
        assert!(!first.is_complete());
        assert_eq!(first.float_counter("ended_total"), Ok(2.5));
        for now in [&first, &engine.refresh()] {
            assert_eq!(now.float_counter("spent_total"), Ok(0.1));
            let scores = now.histogram("scores").unwrap();
            assert_eq!((scores.count(), scores.sum_exported()), (1, -1.5));
        }
        blocked.resume();
        let last = engine.stop();
        assert_eq!((last.float_counter("spent_total"), spent.value()), (Ok(0.1), 0.1));
        assert_eq!(last.since(&first).float_counter("spent_total"), Ok(0.0));
    });
}

#[test]
fn a_blocked_thread_does_not_freeze_the_floats_in_shared_storage() {
    run_isolated(|| {
        // Use up the slots that start in the shards.
        let bounds = (0..20_000).map(f64::from).collect();
        let _filler = Metric::new_series(Type::Histogram(bounds), (), &[""; 0]);
        let series = Metric::new_series(Type::FloatCounter, (), &[""; 0]);
        let (registry, handle) = (Registry::new(), Handle::from(series.clone()));
        let (name, help) = ("spent_total".to_owned(), "Cost.".to_owned());
        let description =
            Description { name, help, constant_labels: Vec::new(), label_names: Vec::new() };
        let _inclusion = Inclusion::new(&registry, Metric::One(series), description);
        let engine = start(&registry);
        let blocked = Blocked::after(|| ());
        for step in 1..=10 {
            handle.add_float(0.5);
            assert_eq!(engine.refresh().float_counter("spent_total"), Ok(0.5 * f64::from(step)));
        }
        assert_eq!(engine.stop().float_counter("spent_total"), Ok(5.0));
        blocked.resume();
    });
}

/// The three values add up to 0.6 or to 0.6000000000000001, depending on their order.
#[test]
fn a_total_does_not_fall_when_blocked_threads_resume_in_any_order() {
    run_isolated(|| {
        let registry = Registry::new();
        let engine = start(&registry);
        for order in [[0, 1, 2], [0, 2, 1], [1, 0, 2], [1, 2, 0], [2, 0, 1], [2, 1, 0]] {
            for values in [[0.1, 0.2, 0.3], [0.3, 0.2, 0.1]] {
                let name = format!("spent_{}_total", engine.refresh().generation());
                let spent = registry.metric(&name, "Cost.").float_counter().unwrap();
                let mut threads = values.map(|value| Some(Blocked::after_adding(&spent, value)));
                let mut last = engine.refresh().float_counter(&name).unwrap();
                assert!((last - 0.6).abs() < 1e-15, "{last}");
                for index in order {
                    threads[index].take().unwrap().resume();
                    let now = engine.refresh().float_counter(&name).unwrap();
                    assert!((last..0.6 + 1e-15).contains(&now), "{now} after {last}");
                    last = now;
                }
                assert_eq!(engine.refresh().float_counter(&name), Ok(last));
            }
        }
    });
}

#[test]
fn the_exemplars_of_a_blocked_thread_appear_when_it_resumes() {
    run_isolated(|| {
        for snapshots_while_blocked in 1..=3 {
            let registry = Registry::new();
            let engine = start(&registry);
            let float = registry.metric("float", "Floats.").float_histogram(&[1.0]).unwrap();
            let integer = registry.histogram("integer", "Integers.").unwrap();
            engine.refresh();
            let blocked = Blocked::after(move || {
                float.record_with_exemplar(0.5, [1; 16], [2; 8]);
                integer.record_with_exemplar(5, [1; 16], [2; 8]);
            });
            for _ in 0..snapshots_while_blocked {
                assert!(!engine.refresh().is_complete());
            }
            blocked.resume();
            let now = engine.refresh();
            for name in ["float", "integer"] {
                let series = now.select(name, &[]).next().unwrap();
                assert_eq!(series.exemplars().len(), 1, "{name}, {snapshots_while_blocked}");
            }
        }
    });
}
