//! Parsing a damaged artifact (the JSON report of a test run) or an unrelated file returns an error
//! with a position, and never panics.

use crate::TempDir;
use tachometer::Error;
use tachometer::testing::artifact::{Artifact, Run};
use tachometer::testing::{Collector, ProcessMemory};
use test_support::random::Random;

/// Returns the bytes of an artifact that uses every section.
fn valid_artifact() -> Vec<u8> {
    let (dir, test) = (TempDir::new(), Collector::new());
    let size = test.registry().histogram("size", "Sizes.").unwrap();
    for value in 0..100 {
        size.record(value * value);
    }
    test.registry().counter("done_total", "Done.").unwrap().add(7);
    let artifact = Artifact::builder("run").seed(1).fact("a", 1).fact("b", "c").create(dir.file());
    let artifact = artifact.unwrap();
    artifact.event("one", "two");
    artifact.memory(ProcessMemory::read().unwrap());
    artifact.metrics(test.total().snapshot());
    artifact.fail("why").unwrap();
    std::fs::read(dir.file()).unwrap()
}

#[test]
fn truncated_file_gives_an_error_with_a_position() {
    let valid = valid_artifact();
    Run::parse(&valid).unwrap();
    // Stop before the last byte: it is an optional newline, so the file is valid without it.
    for end in 0..valid.len() - 1 {
        let error = Run::parse(&valid[..end]).unwrap_err();
        let Error::Unreadable { what, at, .. } = &error else { panic!("{error:?}") };
        assert_eq!(*what, "run artifact");
        assert!(at.starts_with("line ") || at == "its beginning", "{error}");
    }
}

#[test]
fn corrupted_bytes_never_cause_a_panic() {
    let valid = valid_artifact();
    let mut random = Random::new(5);
    for _ in 0..4_000 {
        let mut bytes = valid.clone();
        for _ in 0..=random.below(2) {
            let index = random.below(bytes.len() as u64) as usize;
            bytes[index] = random.next() as u8;
        }
        if let Err(error) = Run::parse(&bytes) {
            assert!(error.to_string().starts_with("cannot read this run artifact at "), "{error}");
        }
    }
}

#[test]
fn errors_name_the_position_and_the_expected_value() {
    let valid = String::from_utf8(valid_artifact()).unwrap();
    let error_after_edit = |from: &str, to: &str| {
        assert!(valid.contains(from), "{from}");
        Run::parse(valid.replacen(from, to, 1).as_bytes()).unwrap_err().to_string()
    };
    let cases = [
        (
            error_after_edit("\"tachometer-artifact\"", "\"other\""),
            "at $: the format is not \"tachometer-artifact\"",
        ),
        (error_after_edit("\"version\":1", "\"version\":3"), "at $.version: expected version 1"),
        (
            error_after_edit("\"failed\"", "\"fine\""),
            "at $.status: expected running, passed, failed or stopped",
        ),
        (
            error_after_edit("\"name\":\"one\"", "\"name\":1"),
            "at $.events[0].name: a string was expected, not 1",
        ),
        (
            error_after_edit("\"a\":1.0", "\"a\":[]"),
            "at $.facts.a: a string, a number, true or false was expected",
        ),
        (
            error_after_edit("\"threads\":", "\"thread\":"),
            "at $.memory[0]: the field \"threads\" is missing",
        ),
        (
            error_after_edit("\"count\":100", "\"count\":99"),
            "at $.metrics.families[1].series[0].value.count: the count differs",
        ),
        (error_after_edit("\"seed\":1", "\"seed\":-1"), "at $.seed: an integer from 0"),
    ];
    for (error, expected) in cases {
        assert!(error.contains(expected), "{error}");
    }
    for (bytes, expected) in [
        (&b""[..], "it is empty"),
        (b" \n", "it is empty"),
        (b"{}", "the field \"format\" is missing"),
    ] {
        let error = Run::parse(bytes).unwrap_err().to_string();
        assert!(error.contains(expected), "{error}");
    }
    let dir = TempDir::new();
    std::fs::write(dir.file(), "{\"format\":").unwrap();
    let error = Run::read(dir.file()).unwrap_err().to_string();
    assert!(error.contains("run.json, line 1 column 10: EOF"), "{error}");
    let error = Run::read(dir.0.join("none.json")).unwrap_err().to_string();
    assert!(error.contains("none.json") && error.contains("No such file"), "{error}");
}
