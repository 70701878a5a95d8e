//! A canary of many groups gets a diagnosis, with which its page joins the others of its cluster.

use super::cluster::Cluster;

/// Fails three canaries after `fault`. Those of this cluster must have the `expected` cause.
fn assert_cause(expected: &str, fault: impl FnOnce(&mut Cluster)) {
    Cluster::with(|cluster| {
        for group in 0..3 {
            cluster.create(group, [1, 2, 3]);
        }
        let canaries = [
            ("all", cluster.canary(&[])),
            ("one", cluster.canary(&[("group", "orders/1")])),
            ("unrelated", cluster.canary(&[("cluster", "other")])),
        ];
        cluster.wait(10);
        fault(cluster);
        for _ in 0..35 {
            for (name, canary) in &canaries {
                canary.requests.at([*name, "error"]).add(2);
            }
            cluster.wait(1);
        }
        let causes = cluster.causes_of_canaries();
        let causes = Vec::from_iter(causes.values().map(Option::as_deref));
        assert_eq!(causes, [Some(expected), Some(expected), None], "{:?}", cluster.report);
    });
}

#[test]
#[ignore = "slow"]
fn it_shares_the_cause_of_an_outage() {
    assert_cause("down", |cluster| [2, 3].into_iter().for_each(|id| cluster.kill(id)));
}

#[test]
fn it_shares_the_cause_if_all_nodes_are_gone() {
    assert_cause("down", |cluster| [1, 2, 3].into_iter().for_each(|id| cluster.kill(id)));
}

#[test]
#[ignore = "slow"]
fn it_has_a_diagnosis_although_no_group_is_promoted() {
    assert_cause("unknown", |_| {});
}

#[test]
#[ignore = "slow"]
fn it_blames_no_fault_that_the_groups_tolerate() {
    assert_cause("unknown", |cluster| {
        // The first elections are then no longer recent.
        cluster.wait(60);
        cluster.kill(3);
    });
}
