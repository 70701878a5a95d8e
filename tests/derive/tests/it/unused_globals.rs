//! A global struct that is only linked adds its series at zero, and does nothing else.

use crate::{assert_has, assert_logs, samples};
use renamed::declare::{Alert, Bound};
use renamed::rules::AlertState;
use renamed::{
    Counter, Encoder as _, Engine, EnumFamily, FamilyOf, Gauge, Labels, ManualClock, Metrics,
    Monitor, OpenMetricsEncoder, Precision, Registry, RegistrySettings, SummarySettings, Timing,
    Unregister as _,
};
use std::sync::OnceLock;
use std::time::Duration;
use test_support::{manual_engine, manual_engine_with_clock, run_isolated};

/// Like `global!`, but links the struct when it is reached, so that other tests do not see it.
macro_rules! link_global {
    ($name:ident: $type:ty) => {
        static $name: renamed::Global<$type> = renamed::__derive::Node::unregistered();
        {
            use renamed::__derive::Node;
            static LIST_NODE: Node = Node::new(|| Node::register(&$name));
            LIST_NODE.link();
        }
    };
}
pub(crate) use link_global;

fn samples_of(engine: &Engine, prefix: &str) -> Vec<String> {
    samples(engine).into_iter().filter(|sample| sample.starts_with(prefix)).collect()
}

#[test]
fn alerts_are_evaluated_from_the_first_use() {
    #[derive(Metrics)]
    #[metrics(prefix = "proposer")]
    struct Proposer {
        proposals: Counter,
        #[metrics(alert(Alert::when_beyond(
            "OutOfFunds",
            "proposer_balance",
            Bound::Below(1.0)
        )))]
        balance: Gauge,
    }
    run_isolated(|| {
        link_global!(PROPOSER: Proposer);
        let clock = ManualClock::at(Duration::from_secs(1_700_000_000));
        let monitor = Monitor::builder().manual(&clock).start_without_listener().unwrap();
        let firing = || {
            for _ in 0..5 {
                clock.advance(Duration::from_secs(1));
                monitor.engine().refresh();
            }
            monitor.rules().unwrap().read(|rules| rules.count(AlertState::Firing))
        };
        let titles = || {
            let bundles = Registry::global().bundles();
            let own = bundles.iter().filter(|bundle| bundle.name() == "Proposer");
            Vec::from_iter(own.map(|bundle| bundle.title().to_owned()))
        };
        assert_eq!(firing(), 0);
        assert_has(monitor.engine(), &["proposer_balance 0"]);
        assert_eq!(titles(), ["proposer"]);
        PROPOSER.proposals.inc();
        assert_eq!(firing(), 1);
        assert_eq!(titles(), ["proposer"]);
    });
}

#[test]
fn zeros_do_not_fire_the_alerts_of_an_unregistered_struct() {
    #[derive(Metrics)]
    struct Wallet {
        #[metrics(alert(Alert::when_beyond("OutOfFunds", "balance", Bound::Below(1.0))))]
        balance: Gauge,
    }
    run_isolated(|| {
        link_global!(WALLET: Wallet);
        Wallet::register(Registry::global()).unwrap().unregister();
        let clock = ManualClock::at(Duration::from_secs(1_700_000_000));
        let monitor = Monitor::builder().manual(&clock).start_without_listener().unwrap();
        for _ in 0..5 {
            clock.advance(Duration::from_secs(1));
            monitor.engine().refresh();
        }
        assert_eq!(monitor.rules().unwrap().read(|rules| rules.count(AlertState::Firing)), 0);
    });
}

#[test]
fn attributes_are_evaluated_at_the_first_use() {
    static LIMIT: OnceLock<f64> = OnceLock::new();
    fn limit() -> f64 {
        *LIMIT.get().expect("the component has started")
    }
    #[derive(Metrics)]
    #[metrics(prefix = "late")]
    struct Late {
        #[metrics(alert(Alert::when_beyond("Shallow", "late_depth", Bound::Below(limit()))))]
        depth: Gauge,
        #[metrics(buckets = || [limit()])]
        wait: Timing,
    }
    assert_logs(&[], || {
        link_global!(LATE: Late);
        let engine = manual_engine(Registry::global());
        assert_eq!(samples_of(&engine, "late_"), ["late_depth 0"]);
        LIMIT.set(7.0).unwrap();
        LATE.wait.record(Duration::from_secs(1));
        assert_has(&engine, &["late_depth 0", r#"late_wait_seconds_bucket{le="7.0"} 1"#]);
        assert_eq!(Registry::global().bundles()[0].alerts().count(), 1);
    });
}

#[test]
fn invalid_computed_bounds_cost_only_their_own_metric() {
    #[derive(Metrics)]
    #[metrics(prefix = "odd")]
    struct Odd {
        calls: Counter,
        #[metrics(buckets = || [2.0, 1.0])]
        wait: Timing,
        #[metrics(buckets = || [f64::NAN], labels = ["shard"])]
        cost: FamilyOf<renamed::FloatHistogram, u8>,
    }
    assert_logs(&[r#""odd_wait_seconds" of `Odd` is not exported"#, "\"odd_cost\""], || {
        link_global!(ODD: Odd);
        ODD.calls.inc();
        ODD.wait.record(Duration::from_secs(1));
        ODD.cost.at(1).record(1.0);
        assert_eq!(samples_of(&manual_engine(Registry::global()), "odd_"), ["odd_calls_total 1"]);
    });
}

#[derive(Labels, Clone, Copy)]
#[metrics(name = "side")]
enum OneSide {
    Left,
}

#[derive(Labels, Clone, Copy)]
#[metrics(name = "side")]
enum TwoSides {
    Left,
    Right,
}

#[derive(Metrics)]
#[metrics(prefix = "pool")]
struct OldPool {
    /// Opened.
    opened: Counter,
    #[metrics(labels = ["peer"])]
    closed: FamilyOf<Counter, bool>,
    turns: EnumFamily<Counter, OneSide>,
    #[metrics(labels = ["peer"], limit = 1)]
    sent: FamilyOf<Counter, u8>,
    #[metrics(buckets = [1.0])]
    wait: Timing,
}

/// Each field differs from that of [`OldPool`] in another way.
#[derive(Metrics)]
#[metrics(prefix = "pool")]
struct NewPool {
    /// Connections opened.
    opened: Counter,
    #[metrics(labels = ["host"])]
    closed: FamilyOf<Counter, u8>,
    turns: EnumFamily<Counter, TwoSides>,
    #[metrics(labels = ["peer"], limit = 2)]
    sent: FamilyOf<Counter, u8>,
    wait_seconds_count: Gauge,
}

/// Uses `pool`, and asserts that exactly its series are exported.
fn assert_is_exported(pool: &NewPool, engine: &Engine) {
    pool.opened.add(7);
    pool.closed.at(3).inc();
    pool.turns.at(TwoSides::Right).inc();
    pool.sent.at(1).inc();
    pool.sent.at(2).inc();
    pool.wait_seconds_count.set(5.0);
    let expected = [
        r#"pool_closed_total{host="3"} 1"#,
        "pool_opened_total 7",
        r#"pool_sent_total{peer="1"} 1"#,
        r#"pool_sent_total{peer="2"} 1"#,
        r#"pool_turns_total{side="left"} 0"#,
        r#"pool_turns_total{side="right"} 1"#,
        "pool_wait_seconds_count 5",
    ];
    for _ in 0..3 {
        assert_eq!(samples_of(engine, "pool_"), expected);
    }
}

#[test]
fn an_unused_struct_that_is_linked_first_gives_way() {
    assert_logs(&[], || {
        link_global!(OLD: OldPool);
        link_global!(NEW: NewPool);
        let engine = manual_engine(Registry::global());
        assert_has(&engine, &["pool_opened_total 0"]);
        assert_is_exported(&NEW, &engine);
    });
}

#[test]
fn an_unused_struct_that_is_linked_last_gives_way() {
    assert_logs(&[], || {
        link_global!(NEW: NewPool);
        link_global!(OLD: OldPool);
        assert_is_exported(&NEW, &manual_engine(Registry::global()));
    });
}

#[test]
fn an_unused_struct_gives_way_to_a_registered_one() {
    assert_logs(&[], || {
        link_global!(OLD: OldPool);
        let engine = manual_engine(Registry::global());
        assert_is_exported(&NewPool::register(Registry::global()).unwrap(), &engine);
    });
}

#[test]
fn an_unused_struct_gives_way_to_every_other_kind_of_metric() {
    #[derive(Metrics)]
    #[metrics(prefix = "taken")]
    struct Taken {
        by_static: Gauge,
        by_callback: Gauge,
        by_summary: Gauge,
        by_nothing: Gauge,
    }
    assert_logs(&[], || {
        link_global!(TAKEN: Taken);
        let registry = Registry::global();
        let engine = manual_engine(registry);
        assert_eq!(samples_of(&engine, "taken_").len(), 4);
        static COUNTER: Counter = Counter::new("taken_by_static", "Other.");
        COUNTER.add(1);
        registry.metric("taken_by_callback", "").gauge_from(|| 2.0).unwrap();
        let settings = SummarySettings::new().quantiles(&[1.0]);
        registry.summary("taken_by_summary", "", settings).unwrap().record(3.0);
        let expected = [
            "taken_by_callback 2",
            "taken_by_nothing 0",
            "taken_by_static 1",
            "taken_by_summary_count 1",
            "taken_by_summary_sum 3",
            r#"taken_by_summary{quantile="1"} 3"#,
        ];
        assert_eq!(samples_of(&engine, "taken_"), expected);
    });
}

#[test]
fn the_first_use_continues_the_series() {
    assert_logs(&[], || {
        link_global!(NEW: NewPool);
        let clock = ManualClock::at(Duration::from_secs(1_000));
        let engine = manual_engine_with_clock(Registry::global(), &clock);
        let start_times = || {
            clock.advance(Duration::from_secs(1));
            let text = String::from_utf8(
                OpenMetricsEncoder::new().created(true).to_vec(&engine.refresh()),
            )
            .unwrap();
            let lines = text.lines().filter(|line| line.starts_with("pool_opened_created"));
            Vec::from_iter(lines.map(str::to_owned))
        };
        let before = [start_times(), start_times()];
        NEW.opened.inc();
        assert_eq!(before[0].len(), 1);
        assert_eq!([start_times(), start_times()], before);
    });
}

#[derive(Metrics)]
#[metrics(prefix = "early")]
struct Early {
    starts: Counter,
    #[metrics(labels = ["user"])]
    visits: FamilyOf<Counter, u32>,
    #[metrics(labels = ["user"], limit = 1)]
    stated: FamilyOf<Counter, u32>,
    load: Timing,
}

/// Uses more labels than any limit in these tests, and returns how many series each family has.
fn fill(early: &Early, engine: &Engine) -> [usize; 2] {
    for user in 0..10 {
        early.visits.at(user).inc();
        early.stated.at(user).inc();
    }
    ["early_visits_total{user", "early_stated_total{user"].map(|it| samples_of(engine, it).len())
}

#[test]
fn a_struct_that_is_used_first_follows_a_later_limit() {
    assert_logs(&[], || {
        link_global!(EARLY: Early);
        let configure =
            |limit| Registry::global().configure(RegistrySettings::new().family_limit(limit));
        configure(2).unwrap();
        EARLY.starts.inc();
        let engine = manual_engine(Registry::global());
        configure(10).unwrap();
        (0..10).for_each(|user| EARLY.visits.at(user).inc());
        assert_eq!(samples_of(&engine, "early_visits_total{user").len(), 10);
        assert_has(&engine, &["early_starts_total 1"]);
    });
}

#[test]
fn a_full_family_takes_more_series_under_a_higher_limit() {
    run_isolated(|| {
        link_global!(EARLY: Early);
        let engine = manual_engine(Registry::global());
        for limit in [2, 5] {
            Registry::global().configure(RegistrySettings::new().family_limit(limit)).unwrap();
            assert_eq!(fill(&EARLY, &engine), [limit, 1]);
        }
    });
}

#[test]
fn a_precision_that_comes_too_late_is_logged() {
    assert_logs(&[r#"the histograms ["early_load_seconds"] keep their precision"#], || {
        link_global!(EARLY: Early);
        EARLY.starts.inc();
        Registry::global().configure(RegistrySettings::new().precision(Precision::One)).unwrap();
    });
}

#[test]
fn an_unused_struct_takes_later_settings() {
    assert_logs(&[], || {
        link_global!(EARLY: Early);
        let engine = manual_engine(Registry::global());
        let settings = RegistrySettings::new().buckets_of("early_load_seconds", &[7.0]);
        Registry::global().configure(settings).unwrap();
        EARLY.load.record(Duration::from_secs(1));
        assert_has(&engine, &[r#"early_load_seconds_bucket{le="7.0"} 1"#]);
    });
}
