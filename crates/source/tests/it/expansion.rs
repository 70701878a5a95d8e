//! Tests of small responses that expand to a lot of memory. Parsing must stop at the *allowance*,
//! the memory limit for one response.

use tachometer::source::{
    CommandSource, Mapping, MetricMapping, PageFormat, PollLimits, SampleKind, Samples, Source,
    SourceError,
};

/// Polls a command that prints `body`, with a limit of 1,000 series. `name` must be unique,
/// because it becomes part of a temporary file's path.
fn poll(
    name: &str,
    body: &[u8],
    configure: impl FnOnce(CommandSource) -> CommandSource,
) -> Result<Samples, SourceError> {
    let path = format!("{}/expansion-{name}-{}", env!("CARGO_TARGET_TMPDIR"), std::process::id());
    std::fs::write(&path, body).unwrap();
    let mut limits = PollLimits::default();
    limits.series = 1_000;
    limits.time = std::time::Duration::from_secs(600);
    let samples = configure(CommandSource::new("page", "/bin/cat", [&path]).unwrap()).poll(&limits);
    std::fs::remove_file(path).unwrap();
    samples
}

fn assert_exceeds_allowance(result: Result<Samples, SourceError>) {
    let error = result.map(drop).unwrap_err().to_string();
    assert!(error.starts_with("the input expands to more than "), "{error}");
}

#[test]
#[ignore = "slow"]
fn text_parsing_stops_at_the_memory_allowance() {
    let result = poll("lines", "a 1\n".repeat(500_000).as_bytes(), |source| source);
    assert_eq!(result.map(drop), Err(SourceError::TooManySeries { series: 500_000, limit: 1_000 }));
    let help: String = (0..200_000).map(|index| format!("# HELP m{index} x\n")).collect();
    assert_exceeds_allowance(poll("help", help.as_bytes(), |source| source));
}

#[test]
fn protobuf_with_many_empty_families_is_rejected() {
    // Each zero byte is the length prefix of an empty message.
    assert_exceeds_allowance(poll("empty", &[0; 1 << 20], |source| {
        source.format(PageFormat::Protobuf)
    }));
}

/// Returns a mapping with one series per element of `all`, each labeled with the member `name`.
fn mapping() -> Mapping {
    Mapping::new([MetricMapping::new("m", SampleKind::Gauge, "all[*]").label_path("l", "name")])
        .unwrap()
}

#[test]
fn repeated_mapping_label_counts_against_the_allowance() {
    let body = format!(r#"{{"name":"{}","all":[{}0]}}"#, "x".repeat(500_000), "0,".repeat(100_000));
    assert_exceeds_allowance(poll("label", body.as_bytes(), |source| source.mapping(mapping())));
}

#[test]
fn output_of_a_command_may_have_a_byte_order_mark() {
    let json = "\u{feff}{\"name\":\"a\",\r\n\"all\":[7]}\r\n";
    let mapped = poll("json", json.as_bytes(), |source| source.mapping(mapping())).unwrap();
    let text = poll("text", "\u{feff}m{l=\"a\"} 7\r\n".as_bytes(), |source| source).unwrap();
    for samples in [mapped, text] {
        assert_eq!(samples.get("m", &[("l", "a")]).unwrap().as_number(), Some(7.0));
    }
}
