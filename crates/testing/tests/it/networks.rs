//! Seeded networks are reproducible, and have the requested fault rates and delays.

use proptest::prelude::*;
use std::time::Duration;
use tachometer::testing::{Fate, Network, Partition, Values};

fn ms(number: u64) -> Duration {
    Duration::from_millis(number)
}

/// Returns the outcomes of messages sent one millisecond apart.
fn fates(network: &Network, from: usize, to: usize, count: u64) -> Vec<Fate> {
    let mut link = network.link(from, to).unwrap();
    (0..count).map(|number| link.send(ms(number))).collect()
}

/// Returns a builder for three nodes with a median latency of 5 ms and up to 1 ms of jitter.
fn builder(seed: u64) -> tachometer::testing::NetworkBuilder {
    let latency = Values::log_normal(5e6, 0.5).unwrap();
    Network::builder(seed, 3).latency_ns(latency).jitter_ns(Values::uniform(0, 1_000_000).unwrap())
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(64))]

    #[test]
    fn same_seed_gives_the_same_network(
        seed: u64, loss in 0.0..1.0f64, duplicated in 0.0..1.0f64, reordered in 0.0..1.0f64,
    ) {
        let network = || builder(seed).loss(loss).duplication(duplicated).reordering(reordered).build().unwrap();
        let (first_network, second_network) = (network(), network());
        prop_assert_eq!(fates(&first_network, 0, 1, 100), fates(&second_network, 0, 1, 100));
        // Interleaving two links does not change the outcomes of either.
        let mut forward = first_network.link(0, 1).unwrap();
        let mut back = first_network.link(1, 0).unwrap();
        let mixed: Vec<Fate> = (0..100).map(|at| (back.send(ms(at)), forward.send(ms(at))).1).collect();
        prop_assert_eq!(mixed, fates(&second_network, 0, 1, 100));
    }

    #[test]
    fn messages_arrive_in_order_unless_reordering_is_set(seed: u64) {
        let arrivals = |network: Network| -> Vec<Duration> {
            let at = |fate| if let Fate::Delivered { at, .. } = fate { Some(at) } else { None };
            fates(&network, 2, 0, 300).into_iter().filter_map(at).collect()
        };
        let ordered = arrivals(builder(seed).loss(0.1).build().unwrap());
        prop_assert!(ordered.is_sorted());
        prop_assert!(!arrivals(builder(seed).reordering(0.2).build().unwrap()).is_sorted());
    }

    #[test]
    fn losses_do_not_depend_on_other_settings(seed: u64) {
        let lost = |network: Network| {
            let is_lost = |fate: Fate| fate == Fate::Lost;
            fates(&network, 0, 2, 200).into_iter().map(is_lost).collect::<Vec<bool>>()
        };
        let low_loss = lost(builder(seed).loss(0.2).build().unwrap());
        let other_settings = builder(seed).loss(0.2).duplication(0.5).reordering(0.5).latency_ns(Values::fixed(1));
        prop_assert_eq!(&lost(other_settings.build().unwrap()), &low_loss);
        let high_loss = lost(builder(seed).loss(0.4).build().unwrap());
        prop_assert!(low_loss.iter().zip(&high_loss).all(|(low_loss, high_loss)| !low_loss || *high_loss), "a higher loss rate only adds losses");
    }

    #[test]
    fn random_partitions_have_two_sides_and_never_overlap(seed: u64, nodes in 2..9usize) {
        let builder = Network::builder(seed, nodes);
        let network = builder.random_partitions(ms(900), ms(300), ms(60_000)).build().unwrap();
        let all = network.partitions();
        // A gap and a partition take 1.2 s on average, so about 50 partitions fit in 60 s.
        prop_assert!((15..100).contains(&all.len()), "{}", all.len());
        for partition in all {
            let Partition { start, lasts, side } = partition;
            prop_assert!((1..nodes).contains(&side.len()) && side.iter().all(|node| *node < nodes));
            prop_assert!(side.is_sorted() && *lasts == ms(300) && *start < ms(60_000));
        }
        prop_assert!(all.windows(2).all(|pair| pair[0].start + pair[0].lasts <= pair[1].start));
    }
}

#[test]
fn loss_and_duplication_match_their_settings() {
    const COUNT: u64 = 20_000;
    let network = builder(8).loss(0.05).duplication(0.1).build().unwrap();
    let all = fates(&network, 0, 1, COUNT);
    let lost = all.iter().filter(|fate| **fate == Fate::Lost).count();
    let duplicated =
        all.iter().filter(|fate| matches!(fate, Fate::Delivered { again: Some(_), .. }));
    // 5% of the messages (1,000) should be lost, and 10% of the rest (1,900) duplicated. The
    // standard deviations are 31 and 41, and the test allows five standard deviations.
    assert!(lost.abs_diff(1_000) < 155 && duplicated.count().abs_diff(1_900) < 205, "{lost}");
    for (sent_ms, fate) in all.iter().enumerate() {
        if let Fate::Delivered { at: first, again } = fate {
            let sent = ms(sent_ms as u64);
            assert!(*first > sent && again.is_none_or(|again| again > *first), "{fate:?}");
        }
    }
}

#[test]
fn partition_separates_its_sides_while_it_lasts() {
    let partition = Partition { start: ms(100), lasts: ms(50), side: vec![2, 0, 2] };
    let network = Network::builder(1, 4).partition(partition).build().unwrap();
    let is_separated = |from, to, at| {
        let fate = network.link(from, to).unwrap().send(ms(at));
        assert_eq!(network.is_partitioned(from, to, ms(at)), fate == Fate::Partitioned);
        fate == Fate::Partitioned
    };
    for (from, to) in [(0, 1), (1, 0), (2, 3), (3, 0)] {
        let separated = [99, 100, 149, 150].map(|at| is_separated(from, to, at));
        assert_eq!(separated, [false, true, true, false], "{from} to {to}");
    }
    assert!(
        !is_separated(0, 2, 120) && !is_separated(1, 3, 120),
        "nodes on the same side stay connected"
    );
}

#[test]
fn invalid_settings_are_rejected() {
    let side = |side: &[usize]| Partition { start: ms(0), lasts: ms(1), side: side.to_vec() };
    let build_error =
        |builder: tachometer::testing::NetworkBuilder| builder.build().unwrap_err().to_string();
    let three = || Network::builder(1, 3);
    let cases = [
        (build_error(Network::builder(1, 0)), "nodes: 0 is not between 1 and 1024"),
        (build_error(three().loss(1.5)), "loss: 1.5 is not between 0 and 1"),
        (build_error(three().duplication(f64::NAN)), "duplication: NaN is not between 0 and 1"),
        (build_error(three().partition(side(&[]))), "[] must contain some"),
        (build_error(three().partition(side(&[0, 1, 2]))), "not all, of the nodes 0 to 2"),
        (build_error(three().partition(side(&[3]))), "[3] must contain some"),
        (build_error(three().random_partitions(ms(0), ms(1), ms(9))), "a nonzero interval"),
        (
            build_error(three().random_partitions(
                Duration::from_nanos(1),
                Duration::ZERO,
                ms(9_000),
            )),
            "the limit is 65536",
        ),
        (
            three().build().unwrap().link(0, 3).unwrap_err().to_string(),
            "cannot link 0 to 3: the nodes are 0 to 2",
        ),
    ];
    for (error, expected) in cases {
        assert!(error.contains(expected), "{error}");
    }
}
