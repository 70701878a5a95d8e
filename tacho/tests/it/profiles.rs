//! Checks the build profiles in the workspace's `Cargo.toml`.

use std::collections::BTreeMap;

use toml::{Table, Value};

fn profile(name: &str) -> Table {
    let path = concat!(env!("CARGO_MANIFEST_DIR"), "/../Cargo.toml");
    let manifest: Table = toml::from_str(&std::fs::read_to_string(path).unwrap()).unwrap();
    manifest["profile"][name].as_table().unwrap().clone()
}

/// The per-package overrides of a profile.
fn overrides(profile: &Table) -> Table {
    profile.get("package").and_then(Value::as_table).cloned().unwrap_or_default()
}

#[test]
fn the_release_profile_has_few_overrides() {
    let overrides = overrides(&profile("release"));
    assert!(overrides.len() <= 6, "{:?}", overrides.keys().collect::<Vec<_>>());
}

#[test]
fn the_release_profile_optimizes_tls() {
    let release = profile("release");
    let overrides = overrides(&release);
    for name in ["ring", "rustls", "rustls-webpki"] {
        let level = [name, "*"].iter().find_map(|name| overrides.get(*name)?.get("opt-level"));
        assert_ne!(level.or(release.get("opt-level")), Some(&Value::Integer(0)), "{name}");
    }
}

#[test]
fn the_bench_profile_equals_cargos_default_release_profile() {
    // The profile may set only these keys, and only to these values. Even `codegen-units = 16`
    // differs from the default, because setting it stops rustc from merging small units.
    let defaults: Table = toml::from_str("opt-level = 3\nlto = false\ndebug = false").unwrap();
    // The bench profile inherits the settings and the overrides of the release profile.
    let mut effective = BTreeMap::<String, Table>::new();
    for mut profile in [profile("release"), profile("bench")] {
        let packages = overrides(&profile);
        profile.remove("package");
        effective.entry("all packages".into()).or_default().extend(profile);
        for (name, settings) in packages {
            assert_ne!(name, "*", "a wildcard also applies to build dependencies");
            effective.entry(name).or_default().extend(settings.as_table().unwrap().clone());
        }
    }
    for (name, settings) in effective {
        for (key, value) in settings {
            assert_eq!(Some(&value), defaults.get(&key), "{key} of {name}");
        }
    }
}
