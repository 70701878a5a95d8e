//! JSON round trips are lossless, the `hdrhistogram` crate can read the buckets, and errors report
//! their location.

use hdrhistogram::serialization::{Deserializer, Serializer, V2DeflateSerializer};
use std::time::Duration;
use tachometer::{
    Encoder, Error, HistogramSnapshot, JsonEncoder, JsonSnapshot, JsonValue, Precision, Registry,
    Snapshot, Unit, Value, limits,
};
use test_support::manual_engine;
use test_support::random::Random;
use test_support::servers::edge_case_registry;

fn to_json(snapshot: &Snapshot) -> Vec<u8> {
    JsonEncoder::new().to_vec(snapshot)
}

/// Asserts that `parsed` equals `snapshot`.
fn assert_same(parsed: &JsonSnapshot, snapshot: &Snapshot) {
    assert_eq!(parsed.generation, snapshot.generation());
    assert_eq!(parsed.unix_time, snapshot.unix_time());
    assert_eq!(parsed.complete, snapshot.is_complete());
    assert_eq!(parsed.rejected, snapshot.rejected_records());
    let series =
        parsed.families.iter().flat_map(|f| f.series.iter().map(move |series| (f, series)));
    assert_eq!(series.clone().count(), snapshot.len());
    for ((family, parsed), series) in series.zip(snapshot.series()) {
        let definition = series.definition;
        assert_eq!((&family.name, &family.help), (&definition.name, &definition.help));
        assert_eq!((family.kind, family.unit), (definition.kind, definition.unit));
        assert_eq!((&parsed.labels[..], parsed.created), (series.labels, series.created));
        match (&parsed.value, series.value) {
            (JsonValue::Counter(parsed), Value::Counter(count)) => assert_eq!(*parsed, count),
            (JsonValue::UpDownCounter(parsed), Value::UpDownCounter(count)) => {
                assert_eq!(*parsed, count);
            }
            (JsonValue::Gauge(parsed), Value::Gauge(value)) if value.is_nan() => {
                assert!(parsed.is_nan());
            }
            (JsonValue::Gauge(parsed), Value::Gauge(value)) => {
                assert_eq!(parsed.to_bits(), value.to_bits());
            }
            (JsonValue::Histogram(parsed), Value::Histogram(value)) => assert_eq!(parsed, &**value),
            other => panic!("{other:?}"),
        }
    }
}

#[test]
fn a_snapshot_round_trips() {
    let registry = edge_case_registry();
    registry.gauge("zero", "Minus zero.").unwrap().set(-0.0);
    let help = "Quotes \" and \\, a\nline, \t, \u{1}, \u{7f} and ünïcödé.";
    registry.counter("helped_total", help).unwrap();
    let engine = manual_engine(&registry);
    let snapshot = engine.refresh();
    assert_same(&JsonSnapshot::parse(&to_json(&snapshot)).unwrap(), &snapshot);
    // The encoder caches its template, and renders it again when series are added.
    let mut encoder = JsonEncoder::new();
    let initial_len = snapshot.len();
    for round in 0..3 {
        registry.counter(&format!("late_{round}_total"), "Late.").unwrap().add(1);
        // `size` already has fixed buckets, so this definition is rejected and adds no series.
        assert!(matches!(registry.histogram("size", "Sizes."), Err(Error::Conflict { .. })));
        let snapshot = engine.refresh();
        assert_eq!(snapshot.len(), initial_len + round + 1);
        assert_same(&JsonSnapshot::parse(&encoder.to_vec(&snapshot)).unwrap(), &snapshot);
    }
    let empty_snapshot = manual_engine(&Registry::new()).refresh();
    assert_same(&JsonSnapshot::parse(&to_json(&empty_snapshot)).unwrap(), &empty_snapshot);
}

#[test]
fn integers_beyond_float_precision_are_strings() {
    let text = String::from_utf8(to_json(&manual_engine(&edge_case_registry()).refresh())).unwrap();
    for value in [
        "\"value\":\"18446744073709551615\"}",
        "\"value\":\"-9223372036854775808\"}",
        "\"value\":2500000001}",
        "\"value\":-17}",
        "\"value\":\"NaN\"}",
        "\"value\":\"-Inf\"}",
        "\"sum\":\"18446745173221179418\",\"min\":0,\"max\":\"18446744073709551615\"",
        "\"value\":{\"count\":0,\"sum\":\"0\",\"min\":null,\"max\":null,\"octave_sums\":[]",
    ] {
        assert!(text.contains(value), "{value}\n{text}");
    }
    let exact = registry_with_counters([1 << 53, (1 << 53) + 1]);
    let text = String::from_utf8(to_json(&manual_engine(&exact).refresh())).unwrap();
    assert!(text.contains("\"value\":9007199254740992}"), "{text}");
    assert!(text.contains("\"value\":\"9007199254740993\"}"), "{text}");
}

fn registry_with_counters<const N: usize>(values: [u64; N]) -> Registry {
    let registry = Registry::new();
    for (index, value) in values.into_iter().enumerate() {
        registry.counter(&format!("c{index}_total"), "A counter.").unwrap().add(value);
    }
    registry
}

/// Returns histograms of every precision, with values across the whole range.
fn histograms() -> Vec<HistogramSnapshot> {
    let mut random = Random::new(7);
    let mut all = Vec::new();
    for precision in [Precision::One, Precision::Two, Precision::Three] {
        for values in [1, 10, 1_000, 50_000] {
            let registry = Registry::new();
            let metric = registry.metric("all", "All.").precision(precision);
            let histogram = metric.histogram().unwrap();
            for _ in 0..values {
                let value = random.next() >> (random.next() % 64);
                histogram.record_n(value, 1 << (random.next() % 20));
            }
            all.push((*manual_engine(&registry).refresh().histogram("all").unwrap()).clone());
        }
        all.push(HistogramSnapshot::empty(precision, Unit::None));
    }
    all
}

#[test]
fn the_compressed_form_is_compatible_with_hdrhistogram() {
    for histogram in histograms() {
        let hdr: hdrhistogram::Histogram<u64> =
            Deserializer::new().deserialize(&mut &histogram.to_hdr_v2()[..]).unwrap();
        assert_eq!(hdr, histogram.to_hdr());
        let mut reference_bytes = Vec::new();
        V2DeflateSerializer::new().serialize(&hdr, &mut reference_bytes).unwrap();
        for bytes in [&reference_bytes, &histogram.to_hdr_v2()] {
            let parsed = HistogramSnapshot::from_hdr_v2(bytes, Unit::None).unwrap();
            assert!(parsed.buckets().eq(histogram.buckets()));
            assert_eq!(
                parsed,
                HistogramSnapshot::from_hdr(&histogram.to_hdr(), Unit::None).unwrap()
            );
        }
    }
}

#[test]
fn histograms_from_two_processes_merge() {
    let (one, two, both) = (Registry::new(), Registry::new(), Registry::new());
    let mut random = Random::new(1);
    let register = |registry: &Registry| {
        let metric = registry.metric("wait_seconds", "Waited.").unit(Unit::Nanoseconds);
        metric.histogram().unwrap()
    };
    let (first, second, all) = (register(&one), register(&two), register(&both));
    for round in 0..10_000 {
        let value = random.next() >> (random.next() % 64);
        (if round % 3 == 0 { &first } else { &second }).record(value);
        all.record(value);
    }
    let round_trip = |registry: &Registry| {
        let json = to_json(&manual_engine(registry).refresh());
        let mut families = JsonSnapshot::parse(&json).unwrap().families;
        match families.remove(0).series.remove(0).value {
            JsonValue::Histogram(histogram) => histogram,
            other => panic!("{other:?}"),
        }
    };
    let mut merged = round_trip(&one);
    merged.merge(&round_trip(&two)).unwrap();
    let all = manual_engine(&both).refresh().histogram("wait_seconds").unwrap();
    assert_eq!(merged, *all);
    assert_eq!(merged.quantile(0.99), all.quantile(0.99));
    // Subtracting one input leaves the other.
    let since = merged.since(&round_trip(&one)).unwrap();
    assert_eq!((since.count(), since.sum()), (round_trip(&two).count(), round_trip(&two).sum()));
}

/// The start of the `hdr` member, up to the opening quote of its value.
const HDR: &str = "\"hdr\":\"";

/// Returns a one-histogram document as another program might write it. `fields` are the members of
/// the histogram's `value` object.
fn external_json(fields: &str) -> Vec<u8> {
    format!(
        "{{\"format\":\"tachometer\",\"version\":1,\"generation\":1,\"unix_time_ns\":\"5\",\"complete\":\
         true,\"moving_shards\":0,\"rejected\":[],\"more\":1,\"families\":[{{\"name\":\"a\",\"type\":\
         \"histogram\",\"unit\":\"bytes\",\"help\":\"\",\"series\":[{{\"labels\":{{}},\"created_ns\":0,\
         \"value\":{{{fields}}}}}]}}]}}"
    )
    .into_bytes()
}

#[test]
fn omitted_optional_fields_are_derived_and_invalid_fields_are_rejected() {
    // The histogram at index 6 has two significant figures and ten recorded values.
    let histogram = &histograms()[6];
    let hdr =
        base64::Engine::encode(&base64::engine::general_purpose::STANDARD, histogram.to_hdr_v2());
    let (count, sum) = (histogram.count(), histogram.sum());
    let json = external_json(&format!("\"count\":\"{count}\",\"sum\":\"{sum}\",{HDR}{hdr}\""));
    let parsed = JsonSnapshot::parse(&json).unwrap();
    assert_eq!(parsed.unix_time, Duration::from_nanos(5));
    let JsonValue::Histogram(parsed) = &parsed.families[0].series[0].value else { panic!() };
    assert_eq!((parsed.count(), parsed.sum(), parsed.unit()), (count, sum, Unit::Bytes));
    assert!(parsed.buckets().eq(histogram.buckets()));
    let extremes = (parsed.buckets().next().unwrap().0, parsed.buckets().last().unwrap().1);
    assert_eq!((parsed.min(), parsed.max()), (Some(extremes.0), Some(extremes.1)));
    let invalid = [
        (
            format!("\"count\":1,\"sum\":\"{sum}\",{HDR}{hdr}\""),
            ".count: the count differs from the",
        ),
        (format!("\"count\":\"{count}\",{HDR}{hdr}\""), ": the field \"sum\" is missing"),
        (
            format!("\"count\":\"{count}\",\"sum\":\"-1\",{HDR}{hdr}\""),
            ".sum: a non-negative integer (as a number or a string) was expected, not \"-1\"",
        ),
        (
            format!("\"count\":\"{count}\",\"sum\":\"{}\",{HDR}{hdr}\"", u128::MAX),
            ".sum: the value exceeds",
        ),
        (
            format!("\"count\":\"{count}\",\"sum\":\"{sum}\",\"octave_sums\":[\"1\"],{HDR}{hdr}\""),
            ".octave_sums: expected",
        ),
        (
            format!("\"count\":\"{count}\",\"sum\":\"{sum}\",\"min\":5,\"max\":4,{HDR}{hdr}\""),
            ".min: the minimum exceeds the maximum, 4",
        ),
        (format!("\"count\":0,\"sum\":\"0\",{HDR}!!\""), ".hdr: invalid Base64"),
        (format!("\"count\":0,\"sum\":\"0\",{HDR}AAAA\""), ".hdr: the data is truncated"),
        (
            format!("\"count\":0,\"sum\":\"0\",{HDR}AAAAAAAAAAA=\""),
            ".hdr: the data starts with 0x00000000",
        ),
    ];
    for (fields, reason) in invalid {
        let error = JsonSnapshot::parse(&external_json(&fields)).unwrap_err().to_string();
        let prefix = "cannot read this JSON snapshot at $.families[0].series[0].value";
        assert!(error.starts_with(&format!("{prefix}{reason}")), "{error}");
    }
}

#[test]
fn invalid_documents_are_rejected_with_a_location() {
    let error = |json: &str| JsonSnapshot::parse(json.as_bytes()).unwrap_err().to_string();
    let prefix = "cannot read this JSON snapshot at";
    assert_eq!(error(""), format!("{prefix} line 1 column 0: EOF while parsing a value"));
    assert_eq!(error("{\n\"a\":]"), format!("{prefix} line 2 column 5: expected value"));
    assert_eq!(error("[]"), format!("{prefix} $: an object was expected, not []"));
    assert_eq!(error("{}"), format!("{prefix} $: the field \"format\" is missing"));
    let newer = "{\"format\":\"tachometer\",\"version\":3}";
    assert_eq!(
        error(newer),
        format!("{prefix} $: expected format \"tachometer\" and version 1 to 2")
    );
    assert!(error(&"[".repeat(100_000)).contains("recursion limit"));
    let long = vec![b' '; limits::MAX_JSON_BYTES + 1];
    assert!(matches!(JsonSnapshot::parse(&long), Err(Error::Unreadable { .. })));
}

#[test]
fn corrupt_documents_and_histograms_never_panic() {
    let intact = to_json(&manual_engine(&edge_case_registry()).refresh());
    for end in (0..intact.len() - 2).step_by(31) {
        assert!(JsonSnapshot::parse(&intact[..end]).is_err(), "cut at {end}");
    }
    let mut random = Random::new(3);
    let mut random_below = |limit: usize| (random.next() % limit as u64) as usize;
    let mut parsed_count = 0;
    for _ in 0..500 {
        let mut json = intact.clone();
        for _ in 0..=random_below(3) {
            let index = random_below(json.len());
            json[index] = b"0123456789-.\"{}[],:eAn\\"[random_below(23)];
        }
        if let Ok(snapshot) = JsonSnapshot::parse(&json) {
            parsed_count += 1;
            merge_and_query_histograms(&snapshot);
        }
    }
    assert!(parsed_count > 0, "damage to a string or a digit should still parse");
    for histogram in histograms() {
        let intact = histogram.to_hdr_v2();
        for _ in 0..30 {
            let mut bytes = intact.clone();
            let index = random_below(bytes.len());
            bytes[index] = random_below(256) as u8;
            bytes.truncate(random_below(2 * intact.len()).max(1));
            if let Ok(parsed) = HistogramSnapshot::from_hdr_v2(&bytes, Unit::None) {
                assert!(parsed.quantile(0.5).is_some() || parsed.is_empty());
            }
        }
    }
}

/// Uses the parsed histograms as a caller would, to check that doing so does not panic.
fn merge_and_query_histograms(snapshot: &JsonSnapshot) {
    for series in snapshot.families.iter().flat_map(|family| &family.series) {
        if let JsonValue::Histogram(histogram) = &series.value {
            let mut twice = histogram.clone();
            twice.merge(histogram).unwrap();
            assert_eq!((twice.count(), twice.sum()), (2 * histogram.count(), 2 * histogram.sum()));
            assert!(histogram.quantile(0.5) <= histogram.max());
        }
    }
}

/// Compresses `payload` without validating it, and adds the outer header: the cookie (magic number)
/// of HdrHistogram's compressed V2 format, and the compressed length.
fn compressed(payload: &[u8]) -> Vec<u8> {
    use std::io::Write as _;
    let mut zlib = flate2::write::ZlibEncoder::new(Vec::new(), flate2::Compression::best());
    zlib.write_all(payload).unwrap();
    let zlib = zlib.finish().unwrap();
    let header = [0x1C84_9314u32.to_be_bytes(), (zlib.len() as u32).to_be_bytes()];
    [&header.concat()[..], &zlib].concat()
}

/// Returns an uncompressed HdrHistogram in the V2 format. `offset` is its normalizing index offset,
/// and `low` its lowest discernible value.
fn payload(cookie: u32, offset: u32, figures: u32, low: u64, counts: &[u8]) -> Vec<u8> {
    let words = [cookie, counts.len() as u32, offset, figures].map(u32::to_be_bytes).concat();
    let bounds = [low, i64::MAX as u64, 1f64.to_bits()].map(u64::to_be_bytes).concat();
    [&words[..], &bounds, counts].concat()
}

#[test]
fn unsupported_histograms_are_rejected_with_a_reason() {
    // The cookie of the uncompressed V2 format.
    const COOKIE: u32 = 0x1C84_9313;
    let error = |bytes: &[u8]| match HistogramSnapshot::from_hdr_v2(bytes, Unit::None) {
        Err(error) => error.to_string(),
        Ok(parsed) => panic!("{} values", parsed.count()),
    };
    // Counts are zigzag-encoded, so the byte 2 is a count of one. A negative count is a run of
    // empty buckets, and `run` encodes -2^63.
    let run = [0xFF; 9];
    for (bytes, reason) in [
        (compressed(&payload(COOKIE, 0, 4, 1, &[2])), "the histogram has 4 significant figures"),
        (compressed(&payload(COOKIE, 0, 0, 1, &[2])), "the histogram has 0 significant figures"),
        (compressed(&payload(COOKIE, 0, 2, 0, &[2])), "the lowest discernible value is 0"),
        (compressed(&payload(COOKIE, 0, 2, 1 << 63, &[3, 2])), "a value exceeds 64 bits"),
        (
            compressed(&payload(1, 0, 2, 1, &[2])),
            "the decompressed data starts with the unknown cookie 0x00000001",
        ),
        (compressed(&payload(COOKIE, 0, 2, 1, &run)), "the histogram has more than 7424 buckets"),
        (
            compressed(&payload(COOKIE, 0, 2, 1, &[2; 8000])),
            "the histogram has more than 7424 buckets",
        ),
        (compressed(&payload(COOKIE, 0, 2, 1, &[0x80])), "the last count is truncated"),
        (
            compressed(&payload(
                COOKIE,
                0,
                2,
                1,
                &[0xFE, 0xFF, 0xFF, 0xFF, 0xFF, 0xFF, 0xFF, 0xFF, 0x7F],
            )),
            "the histogram has more than 36028797018963968 values",
        ),
        (compressed(&[0; 12]), "the header is truncated"),
        // 8 MB of zeros that compress to 8 kB.
        (compressed(&vec![0; 8 << 20]), "the data exceeds"),
        ([compressed(&payload(COOKIE, 0, 2, 1, &[2])), vec![0]].concat(), "the header declares"),
    ] {
        let error = error(&bytes);
        assert!(error.starts_with("cannot read this HdrHistogram at its bytes: "), "{error}");
        assert!(error.contains(reason), "{error}, not {reason}");
    }
}

/// The JavaScript and Go libraries always write the index offset 1. No library shifts the counts
/// that follow.
#[test]
fn the_index_offset_of_an_hdr_histogram_is_ignored() {
    let log = b"1800000000.000,1.000,0.300,HISTFAAAACV4nJNpmSzMwMDAycDAwMjAwMDMAAGMUJoJxj/OyHQUjABNFQOy\n";
    let histogram = &tachometer::HdrInterval::read_log(log, Unit::None).unwrap()[0].histogram;
    assert_eq!((histogram.count(), histogram.min(), histogram.max()), (3, Some(100), Some(300)));
}
