//! Tests of gauges that change while a cut reads them. A cut must report the value that a gauge had
//! at the *flip*, the switch to the next epoch. [`crate::shared`] describes how that value is
//! saved.

use super::*;
use crate::epoch::EpochCell;
use crate::shared::Shared;
use crate::storage::arena::Plan;
use crate::storage::layout::SlotCounts;
use crate::sync::AtomicU64;

#[test]
fn a_cut_has_the_gauges_as_of_its_flip() {
    in_new_process(|| {
        let (slot, blocker) = (new_scalar(), Worker::new());
        for round in 1..5 {
            let value = f64::from(round);
            set_gauge(slot, value);
            // The unfinished update keeps the cut waiting after its flip.
            blocker.run(begin_update);
            let running = begin_cut();
            set_gauge(slot, 100.0);
            add_to_gauge(slot, value);
            blocker.run(|| end_update(NO_OP));
            running.join().unwrap();
            assert_eq!(gauge_value(slot), value);
            // The next cut has the changes that followed the flip. The first two rounds skip that
            // cut, so that the next round begins while a saved value is still present.
            if round > 2 {
                cut();
                assert_eq!(gauge_value(slot), 100.0 + value);
            }
        }
        for value in [7.0, 8.0] {
            set_gauge(slot, value);
            cut();
            assert_eq!(gauge_value(slot), value);
        }
    });
}

#[test]
fn only_a_group_amends_a_saved_gauge() {
    let plan = Plan::within(16 << 20, SlotCounts::SMALL, Shared::COLUMNS);
    let shared = Shared::create(plan).unwrap();
    assert!(shared.arena.commit_slots(SlotCounts { scalars: 8, histograms: 0 }));
    let cell = EpochCell(AtomicU64::new(0));
    // Changes the gauge in slot 3 from within `epoch`. Returns its value at the end of epoch 1, and
    // its current value. `must_be_in_epoch` marks a change that is part of a group.
    let change = |epoch, gauge_change, must_be_in_epoch| {
        assert!(shared.change_gauge(&cell, epoch, 3, gauge_change, must_be_in_epoch));
        [shared.gauge_at_end(1, 3), shared.gauge(3)].map(f64::from_bits)
    };
    assert_eq!(change(1, GaugeChange::Add(1.0), true), [1.0, 1.0]);
    // A cut flips to epoch 2. The first change then saves the value 1, and only grouped changes
    // from epoch 1 are applied to the saved value.
    cell.store(cell.load().flipped());
    assert_eq!(change(2, GaugeChange::Add(2.0), true), [1.0, 3.0]);
    assert_eq!(change(1, GaugeChange::Add(4.0), false), [1.0, 7.0]);
    assert_eq!(change(1, GaugeChange::Add(8.0), true), [9.0, 15.0]);
    assert_eq!(change(1, GaugeChange::Set(0), true), [0.0, 0.0]);
    assert_eq!(change(2, GaugeChange::Add(2.0), false), [0.0, 2.0]);
    // After the cut has finished, not even a group changes the saved value.
    cell.store(cell.load().after_cut());
    assert_eq!(change(1, GaugeChange::Add(4.0), true), [0.0, 6.0]);
    // Without a saved value, the current value is used.
    shared.clear_saved(2, 3);
    assert_eq!(change(2, GaugeChange::Add(1.0), false), [7.0, 7.0]);

    // The NaN that means "not saved" is saved as a different NaN.
    change(2, GaugeChange::Set(0x7FF8_7461_6368_6F6D), false);
    cell.store(cell.load().flipped());
    change(3, GaugeChange::Set(0), false);
    assert!(f64::from_bits(shared.gauge_at_end(2, 3)).is_nan());
}
