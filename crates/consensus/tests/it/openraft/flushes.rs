//! Tests a log that flushes in the background, and has no append timer.

use super::network::Switchboard;
use super::store::{Log, Machine, Types};
use crate::openraft_failures::assert_stops;
use openraft::Raft;
use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;
use tachometer::facade::openraft::Probe;
use tachometer::{ManualClock, Registry};
use test_support::manual_engine_with_clock;

#[test]
fn an_append_lasts_until_its_flush_ends_or_fails() {
    test_support::run_isolated(|| {
        let clock = ManualClock::at(Duration::from_secs(1_000));
        let runtime = tokio::runtime::Builder::new_current_thread()
            .enable_time()
            .start_paused(true)
            .build()
            .unwrap();
        clock.drive_timers(|| runtime.block_on(flush_in_the_background(&clock)));
    });
}

async fn flush_in_the_background(clock: &ManualClock) {
    let registry = Registry::new();
    let engine = manual_engine_with_clock(&registry, clock);
    let probe = Probe::<Types>::register(&registry, 1).unwrap();
    let (network, log) = (probe.network(Switchboard::default().of(1)), Log::default());
    let machine = probe.state_machine(Machine::default());
    let raft = Raft::new(1, Arc::default(), network, probe.log(log.clone()), machine).await;
    let raft = probe.follow(raft.unwrap());
    raft.initialize(BTreeMap::from([(1, ())])).await.unwrap();
    raft.wait(None).applied_index_at_least(Some(1), "the election").await.unwrap();

    // So far, the log has flushed inside `append`.
    clock.advance(Duration::from_millis(100));
    let (sender, mut callbacks) = tokio::sync::mpsc::unbounded_channel();
    log.flusher.set(sender).unwrap();
    for (millis, result) in [(2, Ok(())), (700, Ok(())), (1, Err(std::io::Error::other("full")))] {
        let (time, is_ok) = (Duration::from_millis(millis), result.is_ok());
        let flush = async {
            let callback = callbacks.recv().await.unwrap();
            clock.advance(time);
            let labels = [("operation", "log_write")];
            let age = engine.refresh().gauge_with("raft_operations_oldest_age_seconds", &labels);
            assert_eq!(age, Ok(time.as_secs_f64()));
            callback.log_io_completed(result);
        };
        assert_eq!(tokio::join!(raft.client_write(1), flush).0.is_ok(), is_ok);
    }
    assert_stops(&engine, true).await;
    let snapshot = engine.refresh();
    assert_eq!(snapshot.histogram("raft_log_append_duration_seconds").unwrap().sum(), 702_000_000);
}
