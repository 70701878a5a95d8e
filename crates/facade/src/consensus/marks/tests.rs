use super::*;

/// A log whose entries of 10 bytes were appended one by one, a grain apart.
fn filled(entries: u64) -> Marks {
    let mut marks = Marks::default();
    for index in 1..=entries {
        marks.append(index, 1, 10, at(index * FIRST_GRAIN_NS));
    }
    marks
}

/// Stamps count ticks, which are nanoseconds or shorter.
fn at(ns: u64) -> Stamp {
    // Until the first stamp is taken nobody knows how long a tick is.
    let _ = Stamp::now();
    Stamp::from_bits(ns * 8)
}

#[test]
fn the_weight_follows_appends_truncation_and_purges() {
    let mut marks = filled(10);
    marks.append(11, 4, 100, at(11 * FIRST_GRAIN_NS));
    assert_eq!(marks.weight(), (14, 200));
    marks.truncate(13);
    assert_eq!(marks.weight(), (12, 150));
    marks.purge(11);
    assert_eq!(marks.weight(), (1, 25));
    marks.purge(20);
    assert_eq!(marks.weight(), (0, 0));
    assert_eq!(marks.appended_at(1), None);
}

#[test]
fn however_many_appends_there_are_the_marks_are_few_and_nothing_is_lost() {
    let entries = 20 * MAX_OPENRAFT_MARKS as u64;
    let mut marks = filled(entries);
    assert!(marks.list.capacity() <= MAX_OPENRAFT_MARKS, "{}", marks.list.capacity());
    assert_eq!(marks.weight(), (entries, 10 * entries));
    marks.purge(entries / 2);
    assert_eq!(marks.weight(), (entries / 2, 5 * entries));
}

#[test]
fn the_timed_entries_stand_for_all_that_were_committed() {
    let mut marks = Marks::default();
    let (mut count, mut timed) = (0, 0);
    for batch in 0..100 {
        marks.append(1 + batch * 7, 7, 70, at(batch * FIRST_GRAIN_NS / 100));
        marks.committed(5 + batch * 7, at((batch + 1) * FIRST_GRAIN_NS / 100), |_, weight| {
            count += weight;
            timed += 1;
        });
    }
    assert!(timed < 100, "{timed}");
    assert_eq!(count + marks.untimed, 5 + 99 * 7);
    // Where another leads nothing is told, and nothing is carried over.
    marks.skip(700);
    marks.committed(700, at(1), |_, _| panic!("it was told of"));
    assert_eq!(marks.untimed, 0);
}

#[test]
fn entries_that_were_there_weigh_as_much_as_those_that_came() {
    let mut marks = Marks::of_log(10..110, 8, at(0));
    assert_eq!((marks.weight(), marks.appended_at(5)), ((100, 800), Some(at(0))));
    marks.append(110, 2, 60, at(1));
    assert_eq!(marks.weight(), (102, 3_060));
    marks.committed(110, at(2), |_, weight| assert_eq!(weight, 1));
    marks.purge(59);
    marks.truncate(111);
    assert_eq!((marks.weight(), marks.appended_at(110)), ((51, 1_530), Some(at(1))));
    marks.purge(110);
    assert_eq!((marks.weight(), marks.appended_at(5)), ((0, 0), None));
}

#[test]
fn an_entry_is_as_old_as_its_append() {
    let mut marks = Marks::default();
    marks.append(5, 2, 0, Stamp::now());
    let appended = marks.appended_at(6).expect("it is there");
    assert_eq!(marks.appended_at(7), None);
    // A follower that lacks what is no longer in the log lacks at least the oldest that is.
    assert_eq!(marks.appended_at(1), Some(appended));
}
