//! Fuzzes the parser for run artifacts, the JSON files that record a test run and its metrics. The
//! inputs are arbitrary bytes and corrupted copies of a valid file. The parser must return the
//! contents, or an error with a location.
//!
//! The oracle reads the same bytes as a JSON tree and must find the same values.

use arbitrary::Arbitrary;
use serde_json::Value;
use tachometer::testing::artifact::{Fact, Run};
use tachometer::{Error, JsonSnapshot};
use tachometer_support::input::text::utf8;

/// The fuzz input.
#[derive(Arbitrary, Debug)]
pub enum Plan {
    /// The raw bytes of a file.
    File(Vec<u8>),
    /// A valid file that is modified and then truncated.
    Corrupted {
        /// The offset and new value of each byte to overwrite.
        changes: Vec<(u16, u8)>,
        /// The number of bytes to remove from the end.
        removed_bytes: u8,
    },
}

const VALID: &str = r#"{"format":"tachometer-artifact","version":1,
"name":"run","run_id":"r-1","seed":"18446744073709551615","status":"failed","error":"why",
"started_unix_ns":"1700000000000000000","written_unix_ns":"1700000001000000000","duration_ns":"1000000000",
"panics":1,"facts":{"a":1.5,"b":"c","d":true},
"memory":[{"at_ns":"5","resident_bytes":1024,"virtual_bytes":4096,"threads":3}],
"events":[{"at_ns":"7","name":"one","text":"two"}],
"dropped_events":0,"dropped_facts":0,"failed_writes":0,"metrics_left_out":false,
"metrics":{"format":"tachometer","version":1,"generation":1,"unix_time_ns":"0","complete":true,"moving_shards":0,
"families":[{"name":"a_total","type":"counter","unit":"none","help":"A.","series":[
{"labels":{"k":"v"},"created_ns":"0","value":7}]}],"rejected":[]}}
"#;

/// Runs one input.
pub fn run(plan: &Plan) {
    match plan {
        Plan::File(bytes) => check(bytes),
        Plan::Corrupted { changes, removed_bytes } => {
            let mut bytes = VALID.as_bytes().to_vec();
            for (offset, value) in changes {
                let offset = usize::from(*offset) % bytes.len();
                bytes[offset] = *value;
            }
            bytes.truncate(bytes.len() - usize::from(*removed_bytes));
            // Removing one byte removes only the final newline.
            if changes.is_empty() && *removed_bytes <= 1 {
                assert!(Run::parse(&bytes).is_ok(), "the unchanged file is valid");
            }
            check(&bytes);
        }
    }
}

fn check(bytes: &[u8]) {
    let run = match Run::parse(bytes) {
        Ok(run) => run,
        Err(Error::Unreadable { at, reason, .. }) => {
            assert!(!at.is_empty() && !reason.is_empty());
            return;
        }
        Err(other) => panic!("{other}"),
    };
    // Convert to plain UTF-8 first, because the parser also accepts UTF-16 and byte order marks,
    // which `serde_json` rejects.
    let tree: Value =
        serde_json::from_slice(&utf8(bytes)).expect("an accepted artifact is valid JSON");
    assert_eq!(
        (&tree["format"], &tree["name"]),
        (&"tachometer-artifact".into(), &run.name.as_str().into())
    );
    assert_eq!(tree["status"], run.status.name());
    assert_eq!(number(&tree["duration_ns"]), run.duration.as_nanos());
    assert_eq!(tree["seed"].is_null(), run.seed.is_none());
    assert_eq!(tree["error"].as_str(), run.error.as_deref());
    let facts = tree["facts"].as_object().expect("an object");
    assert_eq!(facts.len(), run.facts.len());
    for (name, fact) in facts {
        match &run.facts[name] {
            Fact::Text(text) => assert_eq!(fact.as_str(), Some(text.as_str())),
            Fact::Number(value) => assert_eq!(fact.as_f64(), Some(*value)),
            Fact::Flag(flag) => assert_eq!(fact.as_bool(), Some(*flag)),
        }
    }
    let memory = tree["memory"].as_array().expect("a list");
    let threads = memory.iter().map(|entry| number(&entry["threads"]));
    assert!(threads.eq(run.memory.iter().map(|entry| u128::from(entry.memory.threads))));
    let events = tree["events"].as_array().expect("a list");
    let texts = events.iter().map(|entry| entry["text"].as_str());
    assert!(texts.eq(run.events.iter().map(|entry| Some(entry.text.as_str()))));
    let metrics = tree.get("metrics").filter(|metrics| !metrics.is_null());
    let parsed_metrics = metrics.map(|json| {
        JsonSnapshot::parse(json.to_string().as_bytes())
            .expect("the metrics also parse on their own")
    });
    // Compare the debug output, so that NaNs are equal.
    assert_eq!(format!("{parsed_metrics:?}"), format!("{:?}", run.metrics));
}

/// Reads a JSON number or a string of digits.
fn number(value: &Value) -> u128 {
    let text = value.as_str().map(|text| text.parse().expect("digits"));
    text.unwrap_or_else(|| value.as_u64().expect("a number").into())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_file_with_a_byte_order_mark_agrees_with_the_oracle() {
        let text = format!("\u{feff}{VALID}");
        let utf16 = text.encode_utf16().flat_map(u16::to_le_bytes).collect();
        for bytes in [text.into_bytes(), utf16] {
            assert!(Run::parse(&bytes).is_ok());
            check(&bytes);
        }
    }
}
