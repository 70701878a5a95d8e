//! Checks that each released Cargo feature exists and still enables the features that it did.

use std::collections::BTreeSet;
use std::fs;

use toml::{Table, Value};

use super::{Result, root};

pub fn features_are_kept(release: &str) -> Result {
    let manifest: Table = fs::read_to_string(root().join("../../Cargo.toml"))?.parse()?;
    let features = manifest["features"].as_table().ok_or("the manifest has no features")?;
    let list = fs::read_to_string(root().join(format!("api/src/release_{release}/features.txt")))?;
    for line in list.lines() {
        let (feature, implied) = line.split_once(':').ok_or(format!("invalid line: {line}"))?;
        assert!(features.contains_key(feature), "the feature `{feature}` was removed");
        let mut enabled = BTreeSet::new();
        enable(features, feature, &mut enabled);
        for other in implied.split_whitespace() {
            assert!(enabled.contains(other), "`{feature}` no longer enables `{other}`");
        }
    }
    Ok(())
}

fn enable<'a>(features: &'a Table, feature: &'a str, enabled: &mut BTreeSet<&'a str>) {
    if enabled.insert(feature) {
        let implied = features.get(feature).and_then(Value::as_array).into_iter().flatten();
        implied.filter_map(Value::as_str).for_each(|other| enable(features, other, enabled));
    }
}
