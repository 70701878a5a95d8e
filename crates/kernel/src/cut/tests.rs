//! Tests of the tracking of changed scalars and of the choice of exemplars.

use super::changes::Changes;
use super::exemplars::{Exemplar, Exemplars};
use crate::buffer::exemplars::TracedValue;
use std::sync::Arc;
use std::time::Duration;

#[test]
fn changes_are_known_for_the_last_eight_cuts() {
    let mut changes = Changes::new();
    let last = |changes: &Changes, cuts| changes.changed_in_last(cuts).map(Vec::from_iter);
    assert_eq!((last(&changes, 0), last(&changes, 1)), (Some(vec![]), None));
    // Make ten cuts, each of which changes one slot.
    for slot in 0..10 {
        changes.begin_cut();
        changes.push(slot);
    }
    assert_eq!((last(&changes, 8), last(&changes, 9)), (Some((2..10).collect()), None));

    // Bring the last cut to exactly `MAX_CHANGES` (2¹⁶) changes. With one more, that cut's changes
    // are no longer tracked.
    for slot in 1..1 << 16 {
        changes.push(slot);
    }
    assert!(changes.changed_in_last(1).is_some());
    changes.push(0);
    changes.begin_cut();
    assert_eq!((last(&changes, 1), last(&changes, 2)), (Some(vec![]), None));
}

#[test]
fn the_largest_new_exemplar_of_a_magnitude_replaces_the_old_one() {
    let (trace_id, span_id) = (*b"0123456789abcdef", *b"ghijklmn");
    let exemplar =
        |value, time| Exemplar { value, trace_id, span_id, unix_time: Duration::from_secs(time) };
    let mut exemplars = Exemplars::default();
    // Adds `values`, and returns the list that is published at `time`.
    let mut latest = |values: &[u64], time| {
        for &value in values.iter() {
            exemplars.add(TracedValue::new(value, trace_id, span_id));
        }
        exemplars.latest(Duration::from_secs(time), &|_| 0)
    };
    assert_eq!(latest(&[], 0), None);
    // A magnitude is a power-of-two range, so 4, 5, 6 and 7 have the same magnitude.
    assert_eq!(*latest(&[100, 5, 7, 6], 1).unwrap(), [exemplar(7, 1), exemplar(100, 1)]);
    let second = latest(&[4, 0], 2).unwrap();
    assert_eq!(*second, [exemplar(0, 2), exemplar(4, 2), exemplar(100, 1)]);
    assert!(Arc::ptr_eq(&second, &latest(&[], 3).unwrap()));
}
