//! Labels whose type has a lifetime, in futures and in generic code.

use crate::assert_has;
use renamed::{Counter, FamilyOf, Labels, LookupOf, Metrics, Registry, Stopwatch, Timing};
use std::any::Any;
use std::future::ready;
use std::num::NonZeroU32;
use std::sync::Arc;
use std::task::{Context, Waker};
use test_support::manual_engine;

#[derive(Labels)]
struct Borrowed<'a> {
    table: &'a str,
}

#[derive(Labels)]
struct Owned {
    table: String,
}

#[derive(Metrics)]
struct Store {
    #[metrics(labels = ["table"])]
    by_str: FamilyOf<Timing, &'static str>,
    #[metrics(labels = ["table"])]
    by_option: FamilyOf<Timing, Option<&'static str>>,
    #[metrics(labels = ["table", "shard"])]
    by_tuple: FamilyOf<Timing, (&'static str, u16)>,
    by_struct: FamilyOf<Timing, Borrowed<'static>>,
    by_reference: FamilyOf<Timing, &'static Owned>,
    #[metrics(labels = ["table"])]
    rows: FamilyOf<Counter, &'static str>,
}

/// Has the bounds of `tokio::spawn`, and of an axum handler's future.
fn spawn(task: impl Future<Output = ()> + Send + 'static) {
    assert!(std::pin::pin!(task).poll(&mut Context::from_waker(Waker::noop())).is_ready());
}

fn start<'a>(store: &'a Store, table: &'a str) -> Stopwatch<LookupOf<'a, Timing, &'static str>> {
    store.by_str.at(table).start()
}

async fn handler(store: Arc<Store>, table: String) {
    let owned = Owned { table: table.clone() };
    let _stopwatches = (
        start(&store, &table),
        store.by_option.at(Some(&table)).start(),
        store.by_tuple.at((&table, 1)).start(),
        store.by_struct.at(Borrowed { table: &table }).start(),
        store.by_reference.at(&owned).start(),
    );
    let sampled = store.by_struct.at(Borrowed { table: &table }).start_sampled(NonZeroU32::MIN);
    store.rows.at(&table).add(store.by_tuple.at((&table, 1)).time_future(ready(3)).await);
    sampled.discard();
}

#[test]
fn a_lookup_and_its_stopwatch_cross_an_await_in_a_spawned_future() {
    let registry = Registry::new();
    let store = Arc::new(Store::register(&registry).unwrap());
    spawn(handler(store.clone(), "users".to_owned()));
    spawn(async move { handler(store, "users".to_owned()).await });
    let expected = [
        r#"by_str_seconds_count{table="users"} 2"#,
        r#"by_option_seconds_count{table="users"} 2"#,
        r#"by_tuple_seconds_count{shard="1",table="users"} 4"#,
        r#"by_struct_seconds_count{table="users"} 2"#,
        r#"by_reference_seconds_count{table="users"} 2"#,
        r#"rows_total{table="users"} 6"#,
    ];
    assert_has(&manual_engine(&registry), &expected);
}

#[test]
fn generic_code_can_rely_on_labels_being_static() {
    fn erase<L: Labels>(family: FamilyOf<Counter, L>) -> Box<dyn Any + Send> {
        Box::new(family)
    }
    fn look_up<'a, L: Labels>(
        family: &'a dyn Any,
        labels: <L as Labels>::Values<'a>,
    ) -> LookupOf<'a, Counter, L> {
        family.downcast_ref::<FamilyOf<Counter, L>>().unwrap().at(labels)
    }
    let registry = Registry::new();
    let rows = erase(Store::register(&registry).unwrap().rows);
    look_up::<&str>(&*rows, "users").inc();
    assert_has(&manual_engine(&registry), &[r#"rows_total{table="users"} 1"#]);
}
