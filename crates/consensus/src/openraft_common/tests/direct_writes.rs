//! Tests the count of the writes that bypass the wrapper of `Raft`.

use super::*;
use crate::primitives::own_entries::OwnEntries;
use crate::primitives::stress::ROUNDS;

#[test]
fn a_leader_that_is_elected_again_counts_its_earlier_writes_and_no_blank_entry() {
    with_clock(|registry, _, engine| {
        let mut leader = Node::start(registry, 1);
        drop(leader.append(1));
        leader.win_election(2);
        for index in 2..=3 {
            drop(leader.append(index));
        }
        (1..=3).for_each(|index| leader.commit_and_apply(index));
        assert_eq!(writes(engine), 2);
    });
}

#[test]
fn entries_that_another_leader_sent_during_a_pause_are_not_counted() {
    with_clock(|registry, _, engine| {
        let mut node = Node::start(registry, 1);
        drop(node.append(1));
        node.commit_and_apply(1);
        node.state.set_paused(true);
        node.log.on_vote_saved(Vote { term: 2, candidate: Some(2), is_committed: true });
        assert!(node.log.start_append().is_none());
        node.state.set_paused(false);
        node.win_election(3);
        // Entry 2 is the other leader's, and entry 3 is blank.
        for index in 3..=4 {
            drop(node.append(index));
        }
        (2..=4).for_each(|index| node.commit_and_apply(index));
        assert_eq!(writes(engine), 2);
    });
}

#[test]
fn a_wrapped_write_that_ends_under_another_leader_or_in_a_pause_hides_no_direct_write() {
    with_clock(|registry, _, engine| {
        let mut node = Node::start(registry, 1);
        let state = node.state.clone();

        let write = ClientWrite::start(&state, 1);
        drop(node.append(1));
        node.log.on_vote_saved(Vote { term: 2, candidate: Some(2), is_committed: true });
        node.commit_and_apply(1);
        write.succeeded(1);
        drop(node.append(2));
        node.commit_and_apply(2);
        node.win_election(3);
        // Entry 3 is blank, and entry 4 is a direct write.
        for index in 3..=4 {
            drop(node.append(index));
            node.commit_and_apply(index);
        }
        assert_eq!(writes(engine), 2);

        // As in a pause, the hooks do not see that entry 5 is applied.
        let write = ClientWrite::start(&state, 1);
        drop(node.append(5));
        write.succeeded(5);
        drop(node.append(6));
        node.commit_and_apply(6);
        assert_eq!(writes(engine), 4);

        // A write that is answered before its batch ends counts once, even if a pause begins.
        let write = ClientWrite::start(&state, 1);
        drop(node.append(7));
        let mut apply = node.machine.start_apply().unwrap();
        apply.add_entry(7, |()| 1, |(), _| ());
        state.set_paused(true);
        write.succeeded(7);
        apply.finish();
        assert_eq!(writes(engine), 5);
    });
}

#[test]
fn cancelled_writes_that_an_election_has_lost_hide_no_later_ones() {
    with_clock(|registry, _, engine| {
        let mut node = Node::start(registry, 1);
        let state = Arc::clone(&node.state);
        (0..100).for_each(|_| drop(ClientWrite::start(&state, 1)));
        let waiting = ClientWrite::start(&state, 1);
        node.log.on_vote_saved(Vote { term: 2, candidate: Some(2), is_committed: true });
        drop(node.append(1));
        node.commit_and_apply(1);
        waiting.refused();
        node.win_election(3);
        // Entry 2 is blank.
        for index in 2..=12 {
            drop(node.append(index));
            node.commit_and_apply(index);
        }
        assert_eq!(writes(engine), 10);

        // This time, it catches up with a snapshot.
        drop(ClientWrite::start(&state, 1));
        node.log.on_vote_saved(Vote { term: 4, candidate: Some(2), is_committed: true });
        drop(node.machine.start_install());
        node.win_election(5);
        for index in 20..=21 {
            drop(node.append(index));
            node.commit_and_apply(index);
        }
        assert_eq!(writes(engine), 11);
    });
}

#[test]
fn direct_writes_that_the_next_leader_commits_are_counted() {
    with_clock(|registry, _, engine| {
        let mut node = Node::start(registry, 1);
        (1..=5).for_each(|index| drop(node.append(index)));
        node.log.on_vote_saved(Vote { term: 2, candidate: Some(2), is_committed: true });
        // The new leader replaces the last two.
        (4..=6).for_each(|index| drop(node.append(index)));
        (1..=6).for_each(|index| node.commit_and_apply(index));
        assert_eq!(writes(engine), 3);
    });
}

#[test]
fn a_cancelled_write_that_waits_for_an_election_is_no_success() {
    with_clock(|registry, _, engine| {
        let mut node = Node::start(registry, 1);
        let state = node.state.clone();
        node.log.on_vote_saved(Vote { term: 2, candidate: Some(2), is_committed: true });
        drop(node.append(1));
        // The core saves its vote, so it does not read its queue.
        drop(node.log.start_vote());
        drop(ClientWrite::start(&state, 1));
        node.commit_and_apply(1);
        node.log.on_vote_saved(Vote { term: 3, candidate: Some(1), is_committed: false });
        node.win_election(4);
        for index in 2..=3 {
            drop(node.append(index));
            node.commit_and_apply(index);
        }
        assert_eq!(writes(engine), 0);
    });
}

/// Tries each sequence of six steps, and compares the count with the authors of the log's entries.
#[test]
fn own_entries_are_counted_through_any_elections_and_truncations() {
    with_clock(|registry, _, engine| {
        let mut node = Node::start(registry, 1);
        let (mut is_own, mut applied, mut term) = (vec![false], 1, 1);
        for sequence in 0..4_usize.pow(6) {
            for place in 0..6 {
                let step = sequence >> (2 * place) & 3;
                if step == 0 {
                    if applied < is_own.len() {
                        node.commit_and_apply(applied as u64);
                        applied += 1;
                    }
                    continue;
                }
                term += 1;
                let entries = if step == 1 {
                    node.win_election(term);
                    &[false, true, true][..]
                } else {
                    node.log.on_vote_saved(Vote { term, candidate: Some(2), is_committed: true });
                    if step == 2 {
                        is_own.truncate(applied.max(is_own.len().saturating_sub(1 + place)));
                        node.log.on_truncated(is_own.len() as u64);
                    }
                    &[false][..usize::from(step == 3)]
                };
                for entry in entries {
                    node.append(is_own.len() as u64).durable();
                    is_own.push(*entry);
                }
            }
            (applied..is_own.len()).for_each(|index| node.commit_and_apply(index as u64));
            applied = is_own.len();
            if sequence % 64 == 63 {
                let own = is_own.iter().filter(|it| **it).count() as u64;
                assert_eq!(writes(engine), own);
                let batched =
                    engine.refresh().histogram("raft_commit_batch_entries").unwrap().sum();
                assert_eq!(batched, u128::from(own));
            }
        }
    });
}

#[test]
#[ignore = "slow"]
fn own_entries_are_found_while_another_thread_begins_terms() {
    let (entries, (commit, committed)) = (OwnEntries::default(), std::sync::mpsc::sync_channel(64));
    std::thread::scope(|scope| {
        let entries = &entries;
        // Each round has a blank entry, an own one, and another leader's.
        scope.spawn(move || {
            for blank in (0..ROUNDS).map(|round| 3 * round) {
                entries.on_elected();
                entries.on_appended(blank, true);
                entries.on_appended(blank + 2, false);
                commit.send(blank).unwrap();
            }
        });
        for blank in committed {
            assert_eq!([1, 2, 3].map(|length| entries.count_in(blank..blank + length)), [0, 1, 1]);
            entries.on_applied(blank + 3);
        }
    });
}

#[test]
fn a_mix_of_cancelled_and_direct_writes_warns_once() {
    let stderr = test_support::process::isolated_stderr(|| {
        with_clock(|registry, _, _| {
            let mut node = Node::start(registry, 1);
            ClientWrite::start(&node.state, 1).refused();
            for index in 1..=4 {
                if index == 2 {
                    eprintln!("a timeout");
                    drop(ClientWrite::start(&node.state, 1));
                }
                node.append(index).durable();
                node.commit_and_apply(index);
            }
        });
    });
    let Some(stderr) = stderr else { return };
    let warnings = stderr.split("a timeout").map(|part| part.matches("`Probe::writes`").count());
    assert_eq!(Vec::from_iter(warnings), [0, 1]);
}
