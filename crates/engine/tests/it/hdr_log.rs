//! HdrHistogram's interval logs, and histograms whose lowest discernible value is not 1.

use hdrhistogram::Histogram as Hdr;
use hdrhistogram::serialization::interval_log::{IntervalLogWriterBuilder, Tag};
use hdrhistogram::serialization::{Serializer, V2DeflateSerializer};
use std::time::{Duration, UNIX_EPOCH};
use tachometer::{HdrInterval, HistogramSnapshot, Unit};
use tachometer_engine::columns::HistogramExt;

/// Returns a histogram with the lowest discernible value `lowest` and `figures` significant
/// figures. It has 1 + 2 + ... + 40 = 820 values.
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
    let summaries = intervals.iter().map(|interval| {
        (interval.tag.as_deref(), interval.start - started, interval.histogram.count())
    });
    assert_eq!(Vec::from_iter(summaries), [(None, second / 8, 820), (Some("A"), 2 * second, 820)]);
    let mut rewritten = Vec::new();
    HdrInterval::write_log(&intervals, &mut rewritten).unwrap();
    assert_eq!(HdrInterval::read_log(&rewritten, Unit::Nanoseconds).unwrap(), intervals);

    intervals[0].tag = Some("a,b".to_owned());
    assert!(HdrInterval::write_log(&intervals, Vec::new()).is_err());
    for (line, location) in [("nonsense\n", "line 4"), ("3.0,1.0,0.0,AAAA\n", "interval 3")] {
        let error =
            HdrInterval::read_log(&[&log, line.as_bytes()].concat(), Unit::None).unwrap_err();
        assert!(error.to_string().contains(location), "{error}");
    }
}

/// A histogram with one value, in the log's compressed Base64 encoding.
const ENCODED: &str = "HISTFAAAACN4nJNpmSzMwMDAwgABzFCaEch0M9ixgMH+AwMMcAEAYAMEWQ==";

#[test]
fn logs_from_other_tools_are_read() {
    let log = format!(
        "#[Histogram log format version 1.3]\n\
         #[StartTime: 1800000000.000 (seconds since epoch), Fri Jan 15 08:00:00 UTC 2027]\n\
         \"StartTimestamp\",\"Interval_Length\",\"Interval_Max\",\"Interval_Compressed_Histogram\"\n\
         0.500,1.000,0.003,{ENCODED}\n\
         Tag=a;b,2.000,0.250,0.003,{ENCODED}\n"
    );
    let read = |log: &[u8]| HdrInterval::read_log(log, Unit::Nanoseconds);
    let expected = read(log.as_bytes()).unwrap();
    let times = expected.iter().map(|interval| {
        (interval.tag.as_deref(), interval.start.as_millis(), interval.duration.as_millis())
    });
    assert_eq!(
        Vec::from_iter(times),
        [(None, 1_800_000_000_500, 1_000), (Some("a;b"), 1_800_000_002_000, 250)]
    );

    // The same log, as other tools or an editor might write it.
    let variants = [
        log.replace(".000", ""),
        log.replace("StartTime: 1800000000.000", "Basetime: 1800000000"),
        log.replace(" (seconds since epoch), Fri Jan 15 08:00:00 UTC 2027", ""),
        log.replace('\n', "\r\n"),
        log.replace('\n', " \n\n"),
        log.trim_end().to_owned(),
        format!("\u{feff}{log}"),
    ];
    for variant in variants {
        assert_eq!(read(variant.as_bytes()).as_ref(), Ok(&expected), "{variant}");
    }
    let utf16 =
        format!("\u{feff}{log}").encode_utf16().flat_map(u16::to_le_bytes).collect::<Vec<_>>();
    assert_eq!(read(&utf16).as_ref(), Ok(&expected));

    // Each replacement makes the log invalid, and the error must give the location.
    for (from, to, location) in [
        ("1800000000.000", "1.8E+09", "line 2: \"1.8E+09\" is not a time"),
        ("0.500,", "0,500,", "line 4"),
        ("0.500,", "-0.500,", "line 4"),
        ("0.250,", "", "line 5"),
        (",", ";", "separated by commas"),
        (",", "\t", "separated by commas"),
    ] {
        let error = read(log.replace(from, to).as_bytes()).unwrap_err().to_string();
        assert!(error.contains(location), "{error}");
    }
}

#[test]
fn values_known_only_by_their_explicit_bucket_are_written_at_its_bound() {
    let empty = HistogramSnapshot::from_hdr(&Hdr::new(3).unwrap(), Unit::None).unwrap();
    // Two values up to 10, three more up to 1,000, and one above that.
    let histogram = empty.with_received_explicit(vec![10.0, 1_000.0], [2, 5].into(), 6, 5_000.0);
    let expected = [(10, 10, 2), (1_000, 1_000, 3), (1_001, 1_001, 1)];

    let decoded = HistogramSnapshot::from_hdr_v2(&histogram.to_hdr_v2(), Unit::None).unwrap();
    assert_eq!(decoded.buckets().collect::<Vec<_>>(), expected);

    let interval = HdrInterval::new(Duration::ZERO, Duration::from_secs(1), histogram);
    let mut log = Vec::new();
    HdrInterval::write_log(&[interval], &mut log).unwrap();
    let intervals = HdrInterval::read_log(&log[..], Unit::None).unwrap();
    assert_eq!(intervals[0].histogram.buckets().collect::<Vec<_>>(), expected);
}
