//! The configuration keys in `lists/config.toml` are accepted and keep their values.

use std::error::Error;
use tachometer::config::Config;
use toml::Value;

const TEXT: &str = include_str!(concat!(env!("CARGO_MANIFEST_DIR"), "/041370af/lists/config.toml"));

fn main() -> Result<(), Box<dyn Error>> {
    let (config, shared) = Config::parse_all(TEXT)?;
    assert_eq!(shared.scrape.keep, ["sent_*", r#"queue_length{queue="mail"}"#]);
    assert_eq!(shared.scrape.drop, ["sent_bytes_total"]);
    assert_eq!(shared.scrape.drop_labels["peer"], ["*"]);

    // The filter of a target has no public fields, but it is written back.
    let (given, written): (Value, _) = (toml::from_str(TEXT)?, Value::try_from(&config)?);
    for (name, target) in given["targets"].as_table().ok_or("no targets")? {
        for (key, value) in target.as_table().ok_or("no target")? {
            assert_eq!(written["targets"][name].get(key), Some(value), "{name}.{key}");
        }
    }
    Ok(shared.apply()?)
}
