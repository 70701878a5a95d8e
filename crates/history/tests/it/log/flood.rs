//! A label without bounds costs other metrics nothing of their history on disk.

use crate::log::fixture::{Run, START, TempDir, builder, flush, points, seconds, segments};
use tachometer::{Counter, History};
use test_support::random::Random;

/// Registers `count` series of one metric.
fn users(run: &Run, count: usize) -> Vec<Counter> {
    let metric = || run.engine.registry().metric("bytes_total", "Bytes.");
    (0..count).map(|user| metric().label("user", user.to_string()).counter().unwrap()).collect()
}

#[test]
fn a_large_metric_loses_its_own_old_rows_at_the_disk_limit() {
    const LIMIT: u64 = 1 << 20;
    const STEPS: u64 = 150;
    let dir = TempDir::new();
    let builder = || {
        let builder = History::builder().directory(dir.log()).disk_bytes(LIMIT);
        builder.tier(seconds(1), seconds(40)).tier(seconds(2), seconds(3_600))
    };
    let (mut random, mut added) = (Random::new(1), Vec::new());
    // The second process finds a full directory.
    for start in [0, STEPS] {
        let mut run = Run::begin(start);
        let users = users(&run, 1_100);
        let history = builder().start(&run.engine).unwrap();
        for step in 0..STEPS {
            // This series ends and starts again, within files and between them.
            let visits = run.engine.registry().counter("visits_total", "Visits.").unwrap();
            visits.inc();
            let increase = random.below(1 << 50);
            users.iter().for_each(|user| user.add(increase));
            added.push(1_100 * u128::from(increase));
            run.step();
            if step % 7 == 0 {
                visits.unregister();
            }
            flush(&history);
            assert!(history.persistence().unwrap().bytes <= LIMIT);
        }
        let files = segments(&dir.log());
        let status = history.persistence().unwrap();
        assert_eq!(status.bytes, files.iter().map(|file| file.1.len() as u64).sum::<u64>());
        assert_eq!((status.segments, status.dropped_rows), (files.len(), 0));
        assert!(status.written_bytes > 2 * LIMIT && files.len() < 30, "{status:?}");
    }

    let history = builder().open().unwrap();
    assert_eq!(history.damage(), []);
    let window = |name| history.window(name, &[], seconds(3_600)).unwrap();
    let total = STEPS * (STEPS + 1);
    assert_eq!((window("work_total").increase(), window("size").count()), (Ok(total), Ok(total)));
    assert_eq!(window("visits_total").increase(), Ok(2 * STEPS));
    let levels = points(&history, "level");
    assert!(levels.len() as u64 >= STEPS, "{levels:?}");
    for (second, level) in levels {
        assert_eq!(level, 10.0 * ((second - 1) % STEPS + 1) as f64);
    }

    // The window of the large metric covers only the time for which it has rows.
    let bytes = window("bytes_total");
    let first = (bytes.bounds().0.as_secs() - START) as usize;
    assert!((STEPS as usize..added.len() - 5).contains(&first), "{first}");
    let increases = bytes.series().map(|series| u128::from(series.increase().unwrap()));
    assert_eq!(increases.sum::<u128>(), added[first..].iter().sum::<u128>());
}

#[test]
fn a_large_metric_gives_way_when_a_directory_does_not_fit_in_memory() {
    let dir = TempDir::new();
    let mut run = Run::begin(0);
    let history = builder(&dir.log()).start(&run.engine).unwrap();
    let ended = run.engine.registry().gauge("ended", "Ended.").unwrap();
    run.steps(2);
    ended.unregister();
    run.steps(8);
    let _users = users(&run, 4_000);
    run.step();
    run.engine.registry().gauge("later", "Later.").unwrap().set(7.0);
    run.step();
    drop((history, run));

    let history = builder(&dir.log()).max_bytes(1 << 20).open().unwrap();
    assert!(history.series() < 4_000 && history.bytes() <= 1 << 20);
    assert_eq!(
        [points(&history, "ended"), points(&history, "later")],
        [vec![(1, 0.0), (2, 0.0), (3, 0.0)], vec![(12, 7.0)]]
    );
}
