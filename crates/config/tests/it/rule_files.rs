//! The limit on the total expanded size of a configuration's rule files.

use tachometer::config::Config;
use test_support::http::tools::folder;

#[test]
#[ignore = "slow"]
fn the_total_expanded_size_of_rule_files_is_limited() {
    // 100 KB with 100 aliases: about 10 MB when expanded.
    let rule = format!("{{alert: A, expr: up, annotations: {{text: {}}}}}", "x".repeat(100_000));
    let text = format!("groups:\n- name: g\n  rules:\n  - &r {rule}\n{}", "  - *r\n".repeat(100));
    let directory = folder("config-rule-files");
    let write_copy = |number| {
        let path = directory.join(format!("{number}-rules.yml"));
        std::fs::write(&path, &text).unwrap();
        path
    };
    let load = |copies: usize| {
        let mut config = Config::default();
        config.rules.files = (0..copies).map(&write_copy).collect();
        config.rules.load().map(|files| files.len()).map_err(|error| error.to_string())
    };
    // Three copies expand to about 30 MB. A hundred expand to about 1 GB, and the limit is 512 MiB.
    assert_eq!(load(3), Ok(3));
    let error = load(100).unwrap_err();
    assert!(
        error.contains("rules.yml, the rule files expand to more than 536870912 bytes"),
        "{error}"
    );
}
