use super::*;

/// Returns a history of 10-byte entries that were appended one by one, `RESOLUTION_NS` apart.
fn history_with_entries(entries: u64) -> AppendHistory {
    let mut history = AppendHistory::default();
    for index in 1..=entries {
        history.append(index, 1, 10, at(index * RESOLUTION_NS));
    }
    history
}

/// Returns a timestamp that is at least `ns` nanoseconds after zero. A `Stamp` counts clock ticks,
/// and a nanosecond has at most 8 ticks.
fn at(ns: u64) -> Stamp {
    // The first stamp calibrates the length of a tick.
    let _ = Stamp::now();
    Stamp::from_bits(ns * 8)
}

#[test]
fn the_size_follows_appends_truncation_and_purges() {
    let mut history = history_with_entries(10);
    history.append(11, 4, 100, at(11 * RESOLUTION_NS));
    assert_eq!(history.entries_and_bytes(), (14, Some(200)));
    // Truncation keeps two of the last four entries, which have 25 bytes each.
    history.truncate(13);
    assert_eq!(history.entries_and_bytes(), (12, Some(150)));
    history.purge(11);
    assert_eq!(history.entries_and_bytes(), (1, Some(25)));
    history.purge(20);
    assert_eq!(history.entries_and_bytes(), (0, Some(0)));
    assert_eq!(history.appended_at(1), None);
}

#[test]
fn runs_are_bounded_and_cover_every_entry() {
    let entries = 20 * MAX_RUNS as u64;
    let mut history = history_with_entries(entries);
    assert!(history.runs.capacity() <= MAX_RUNS, "{}", history.runs.capacity());
    assert_eq!(history.entries_and_bytes(), (entries, Some(10 * entries)));
    history.purge(entries / 2);
    assert_eq!(history.entries_and_bytes(), (entries / 2, Some(5 * entries)));
}

#[test]
fn the_runs_of_a_minute_take_a_fifth_of_the_limit() {
    let history = history_with_entries(600);
    assert!(history.runs.capacity() <= MAX_RUNS / 5, "{}", history.runs.capacity());
}

#[test]
fn preexisting_entries_have_the_mean_size_of_appended_ones() {
    let mut history = AppendHistory::default();
    // The size of the 100 preexisting entries is unknown at first. After the append, they
    // have the mean size of the new entries, which is 30 bytes.
    history.start_with_entries(10..110, at(0));
    assert_eq!((history.entries_and_bytes(), history.appended_at(5)), ((100, None), Some(at(0))));
    history.append(110, 2, 60, at(1));
    assert_eq!(history.entries_and_bytes(), (102, Some(3_060)));
    history.purge(59);
    history.truncate(111);
    assert_eq!(
        (history.entries_and_bytes(), history.appended_at(110)),
        ((51, Some(1_530)), Some(at(1)))
    );
    history.purge(110);
    assert_eq!((history.entries_and_bytes(), history.appended_at(5)), ((0, Some(0)), None));
}

#[test]
fn appended_at_returns_the_time_of_the_append() {
    let mut history = AppendHistory::default();
    history.append(5, 2, 0, Stamp::now());
    let appended = history.appended_at(6).expect("entry 6 was appended");
    assert_eq!(history.appended_at(7), None);
    // An entry before the start of the log gets the time of the oldest entry in the log.
    assert_eq!(history.appended_at(1), Some(appended));
}

#[test]
fn an_age_is_never_too_high_and_at_most_an_eighth_too_low() {
    let mut random = test_support::random::Random::new(7);
    // `Some(bits)` appends an entry every `1 << bits` nanoseconds, for logs that span from seconds
    // to months. `None` uses random gaps of every magnitude, which need the most runs.
    for gap_bits in [Some(20), Some(30), Some(38), None] {
        let (mut history, mut times, mut now) = (AppendHistory::default(), Vec::new(), 0);
        for index in 0..20_000 {
            now += gap_bits.map_or_else(|| random.magnitude(40), |bits| 1 << bits);
            history.append(index, 1, 10, at(now));
            times.push(at(now));
            // Check a random entry that is already in the log.
            let entry = index - random.magnitude(15).min(index);
            // Compare in ticks, because the tick rate can be recalibrated between two conversions.
            let [age, reported_age] = [times[entry as usize], history.appended_at(entry).unwrap()]
                .map(|time| at(now).to_bits() - time.to_bits());
            assert!(
                reported_age <= age && age - reported_age <= age / 8 + at(RESOLUTION_NS).to_bits(),
                "{reported_age} for {age}"
            );
        }
        assert_eq!(history.entries_and_bytes(), (20_000, Some(200_000)));
    }
}

#[test]
fn a_restart_keeps_the_runs_only_if_they_cover_the_log() {
    let mut history = history_with_entries(10);
    history.start_with_entries(3..9, at(20 * RESOLUTION_NS));
    assert_eq!(
        (history.entries_and_bytes(), history.appended_at(3)),
        ((6, Some(60)), Some(at(3 * RESOLUTION_NS)))
    );
    // If the log differs from the runs, its entries get the mean size of the earlier appends.
    history.start_with_entries(1..21, at(30 * RESOLUTION_NS));
    assert_eq!(
        (history.entries_and_bytes(), history.appended_at(3)),
        ((20, Some(200)), Some(at(30 * RESOLUTION_NS)))
    );
}

#[test]
fn entries_of_a_former_leader_do_not_become_unflushed_again() {
    let (mut history, at) = (AppendHistory::default(), Stamp::from_bits(1));
    history.append(1, 20, 0, at);
    assert_eq!([15, 20].map(|flushed| history.unflushed_since(flushed)), [Some(at), None]);
    history.mark_durable();
    assert_eq!(history.unflushed_since(15), None);
    // The new leader replaces the entries from 18 on.
    history.truncate(18);
    history.append(18, 1, 0, at);
    assert_eq!([17, 18].map(|flushed| history.unflushed_since(flushed)), [Some(at), None]);
}

#[test]
fn entries_that_outlast_a_restart_are_flushed() {
    let mut history = history_with_entries(10);
    history.start_with_entries(1..11, at(20 * RESOLUTION_NS));
    assert_eq!(history.unflushed_since(7), None);
}

#[test]
fn a_run_keeps_its_indexes_when_a_part_is_purged() {
    let mut history = AppendHistory::default();
    history.append(1, 10, 100, at(0));
    history.purge(4);
    history.truncate(8);
    assert_eq!(history.entries_and_bytes(), (3, Some(30)));
}
