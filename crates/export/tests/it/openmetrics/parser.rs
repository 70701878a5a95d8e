//! Runs the strict OpenMetrics parser of Python's `prometheus_client`.

use std::collections::BTreeMap;
use std::io::Write as _;
use std::process::{Command, Stdio};

/// The parser's result.
#[derive(Debug, Default)]
pub struct Parsed {
    /// The type and unit of each family, by name.
    pub families: BTreeMap<String, (String, String)>,
    /// The samples, by name and by labels in the form that [`labels`] returns.
    pub samples: BTreeMap<(String, String), Sample>,
}

#[derive(Debug)]
pub struct Sample {
    pub value: f64,
    /// Labels, value and time, as Python prints them.
    pub exemplar: Option<String>,
}

/// Parses standard input, and prints a tab-separated line for each family and each sample. A `-`
/// stands for an empty field.
const SCRIPT: &str = r#"
import sys
from prometheus_client.openmetrics.parser import text_string_to_metric_families
page = sys.stdin.buffer.read().decode()
def labels(of):
    return ",".join(f"{k}={v.encode().hex()}" for k, v in sorted(of.items()))
for family in text_string_to_metric_families(page):
    print("family", family.name, family.type, family.unit or "-", sep="\t")
    for s in family.samples:
        e = s.exemplar
        shown = f"{labels(e.labels)} {e.value!r} {float(e.timestamp)!r}" if e else "-"
        print("sample", s.name, labels(s.labels) or "-", repr(float(s.value)), shown, sep="\t")
"#;

/// Joins labels into one string, as the Python script does. Values are in hexadecimal, so that they
/// need no escaping.
pub fn labels(all: &[(String, String)]) -> String {
    let hex = |text: &str| text.bytes().map(|byte| format!("{byte:02x}")).collect::<String>();
    let mut all: Vec<_> = all.iter().map(|(k, v)| format!("{k}={}", hex(v))).collect();
    all.sort();
    if all.is_empty() { "-".to_owned() } else { all.join(",") }
}

/// Parses `body`.
///
/// # Panics
///
/// Panics if the parser rejects `body`. The message includes its error and the input.
pub fn parse(body: &[u8]) -> Parsed {
    let mut process = Command::new("python3")
        .env("PYTHONPATH", test_support::folders::tool("python"))
        .args(["-c", SCRIPT])
        .env("PYTHONIOENCODING", "utf-8")
        .stdin(Stdio::piped())
        .stdout(Stdio::piped())
        .stderr(Stdio::piped())
        .spawn()
        .unwrap();
    let mut input = process.stdin.take().unwrap();
    let bytes = body.to_vec();
    let writer = std::thread::spawn(move || input.write_all(&bytes));
    let output = process.wait_with_output().unwrap();
    let _ = writer.join();
    let stderr_text = String::from_utf8_lossy(&output.stderr);
    assert!(output.status.success(), "{stderr_text}\n{}", String::from_utf8_lossy(body));
    let mut parsed = Parsed::default();
    for line in String::from_utf8(output.stdout).unwrap().lines() {
        match line.split('\t').collect::<Vec<_>>()[..] {
            ["family", name, kind, unit] => {
                let unit = unit.trim_matches('-').to_owned();
                parsed.families.insert(name.to_owned(), (kind.to_owned(), unit));
            }
            ["sample", name, labels, value, exemplar] => {
                let exemplar = (exemplar != "-").then(|| exemplar.to_owned());
                let sample = Sample { value: value.parse().unwrap(), exemplar };
                let duplicate = parsed.samples.insert((name.to_owned(), labels.to_owned()), sample);
                assert!(duplicate.is_none(), "duplicate sample: {line}");
            }
            _ => panic!("{line}"),
        }
    }
    parsed
}
