//! HdrHistogram's interval logs, and histograms whose lowest discernible value is not 1.

use hdrhistogram::Histogram as Hdr;
use hdrhistogram::serialization::interval_log::{IntervalLogWriterBuilder, Tag};
use hdrhistogram::serialization::{Serializer, V2DeflateSerializer};
use std::time::{Duration, UNIX_EPOCH};
use tachometer::{HdrInterval, HistogramSnapshot, Unit};

fn hdr(lowest: u64, figures: u8) -> Hdr<u64> {
    let mut hdr = Hdr::new_with_bounds(lowest, 3_600_000_000_000, figures).unwrap();
    for power in 0..40 {
        hdr.record_n(3 << power, power + 1).unwrap();
    }
    hdr
}

#[test]
fn any_lowest_discernible_value_is_read() {
    for (lowest, figures) in [(1, 2), (2, 1), (1_000, 3), (20_000, 2)] {
        let (hdr, mut bytes) = (hdr(lowest, figures), Vec::new());
        V2DeflateSerializer::new().serialize(&hdr, &mut bytes).unwrap();
        let read = HistogramSnapshot::from_hdr_v2(&bytes, Unit::None).unwrap();
        let converted = HistogramSnapshot::from_hdr(&hdr, Unit::None).unwrap();
        assert!(read.buckets().eq(converted.buckets()), "from {lowest}");
        assert_eq!(read.count(), hdr.len());
        for q in [0.01, 0.11, 0.51, 0.99, 1.0] {
            let (ours, theirs) = (read.quantile(q).unwrap(), hdr.value_at_quantile(q));
            assert!(hdr.equivalent(ours, theirs), "{ours} and {theirs} at {q}, from {lowest}");
        }
    }
}

#[test]
fn a_log_of_the_hdrhistogram_crate_is_read_and_written_again() {
    let (started, second) = (Duration::from_secs(1_441_812_279), Duration::from_secs(1));
    let (mut log, mut serializer) = (Vec::new(), V2DeflateSerializer::new());
    let mut builder = IntervalLogWriterBuilder::new();
    let builder = builder.with_start_time(UNIX_EPOCH + started);
    let mut writer = builder.begin_log_with(&mut log, &mut serializer).unwrap();
    writer.write_histogram(&hdr(20_000, 2), second / 8, second, None).unwrap();
    writer.write_histogram(&hdr(1, 3), 2 * second, second, Tag::new("A")).unwrap();

    let mut intervals = HdrInterval::read_log(&log, Unit::Nanoseconds).unwrap();
    let seen =
        intervals.iter().map(|it| (it.tag.as_deref(), it.start - started, it.histogram.count()));
    assert_eq!(Vec::from_iter(seen), [(None, second / 8, 820), (Some("A"), 2 * second, 820)]);
    let mut again = Vec::new();
    HdrInterval::write_log(&intervals, &mut again).unwrap();
    assert_eq!(HdrInterval::read_log(&again, Unit::Nanoseconds).unwrap(), intervals);

    intervals[0].tag = Some("a,b".to_owned());
    assert!(HdrInterval::write_log(&intervals, Vec::new()).is_err());
    for (line, place) in [("nonsense\n", "line 4"), ("3.0,1.0,0.0,AAAA\n", "interval 3")] {
        let error =
            HdrInterval::read_log(&[&log, line.as_bytes()].concat(), Unit::None).unwrap_err();
        assert!(error.to_string().contains(place), "{error}");
    }
}
