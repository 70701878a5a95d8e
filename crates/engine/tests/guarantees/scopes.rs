//! Many scopes with the same metrics take little memory, because they share their definitions and
//! labels. The tests use one scope for each of many Raft groups.

use crate::support::allocator::heap_bytes;
use std::time::Duration;
use tachometer::catalogue::raft::{PeerMetrics, RaftMetrics};
use tachometer::{
    Encoder, Engine, InfluxEncoder, ManualClock, OpenMetricsEncoder, ProtobufEncoder, Registry,
    TextEncoder,
};
use tachometer_engine::columns::SnapshotExt as _;
use test_support::run_isolated;

const GROUPS: usize = 200;

fn register_group(registry: &Registry, id: usize) -> (RaftMetrics, [PeerMetrics; 2]) {
    let raft =
        RaftMetrics::register(&registry.scope([("group", id.to_string())]).unwrap()).unwrap();
    let peers = ["2", "3"].map(|peer| raft.peer(peer));
    (raft, peers)
}

fn start(registry: &Registry) -> Engine {
    let builder =
        Engine::builder().registry(registry).label("node", "1").label("service", "broker");
    builder.manual(&ManualClock::at(Duration::ZERO)).start().unwrap()
}

#[test]
#[cfg_attr(tachometer_portable, ignore = "the heap also holds the shared storage")]
#[ignore = "slow"]
fn a_raft_group_takes_under_50_kb_even_after_it_was_exported() {
    run_isolated(|| {
        let registry = Registry::new();
        let before = heap_bytes();
        let engine = start(&registry);
        let _groups: Vec<_> = (0..GROUPS).map(|id| register_group(&registry, id)).collect();
        for _ in 0..3 {
            drop(engine.refresh());
        }
        let now = engine.refresh();
        // None of these ways to read the labels may leave a copy of them in each series.
        TextEncoder::new().encode(&now, &mut Vec::new());
        OpenMetricsEncoder::new().encode(&now, &mut Vec::new());
        ProtobufEncoder::new().encode(&now, &mut Vec::new());
        InfluxEncoder::new().encode(&now, &mut Vec::new());
        assert_eq!(now.filtered(|_, labels| labels.len() > 2).len(), now.len());
        assert_eq!(now.counter("raft_rpc_errors_total").unwrap(), 0);
        let per_group = (heap_bytes() - before) / GROUPS;
        assert!(per_group < 50_000, "{per_group} bytes");
    });
}

#[test]
fn snapshots_share_the_series_of_the_groups_that_have_not_changed() {
    let registry = Registry::new();
    let engine = start(&registry);
    let _groups: Vec<_> = (0..GROUPS).map(|id| register_group(&registry, id)).collect();
    let before = engine.refresh();
    register_group(&registry, GROUPS);
    let after = engine.refresh();
    let addresses = |snapshot: &tachometer::Snapshot| -> std::collections::HashSet<usize> {
        let families = &snapshot.columns().layout.families;
        let errors =
            families.iter().find(|family| family.definition.name == "raft_rpc_errors_total");
        errors
            .unwrap()
            .series
            .iter()
            .map(|series_entry| std::ptr::from_ref(series_entry).addr())
            .collect()
    };
    // A snapshot lists its series in chunks of at most 64, and copies only the chunks that change.
    // The new series are inserted at four positions, one for each kind of error. Allow for two
    // chunks at each position.
    let copied = addresses(&before).difference(&addresses(&after)).count();
    assert!((1..=4 * 128).contains(&copied), "{copied} of {}", addresses(&before).len());
}
