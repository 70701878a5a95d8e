//! The `[budget]` section.

use std::path::PathBuf;
use tachometer::config::{BudgetConfig, Config};
use tachometer::{Engine, History, Listener, Registry};
use test_support::run_isolated;

#[test]
fn the_configured_budget_applies_to_running_components() {
    run_isolated(|| {
        let registry = Registry::new();
        let engine = Engine::builder().registry(&registry).start().unwrap();
        let _history = History::builder().max_bytes(64 << 20).start(&engine).unwrap();
        let responder =
            Listener::builder().responder(&engine).unwrap().for_peer([127, 0, 0, 1].into());
        let stats = || -> serde_json::Value {
            serde_json::from_slice(responder.respond("GET", "/stats", []).body()).unwrap()
        };
        let (memory, cpu) = (&stats()["memory"], &stats()["processor"]);
        assert_eq!(memory["history"]["limit_bytes"], 64 << 20);
        // Without a budget, the total is the history's 64 MiB plus the default 1 GiB for requests.
        assert_eq!(memory["limit_bytes"], (64 << 20) + (1 << 30), "the sum of the limits");
        assert_eq!(cpu["limit"], serde_json::Value::Null);

        let path = PathBuf::from(env!("CARGO_TARGET_TMPDIR")).join("budget.toml");
        std::fs::write(&path, "[budget]\nmemory = 16_000_000\nprocessor = 0.05\n").unwrap();
        let config = Config::load(Some(&path)).unwrap();
        config.apply_process_wide().unwrap();
        let (memory, cpu) = (&stats()["memory"], &stats()["processor"]);
        assert_eq!(memory["limit_bytes"], 16_000_000);
        assert_eq!(memory["history"]["limit_bytes"], 8_000_000, "half of the budget");
        assert_eq!(memory["requests"]["limit_bytes"], 8_000_000);
        assert_eq!(cpu["limit"], 0.05);

        Config::default().apply_process_wide().unwrap();
        assert_eq!(stats()["memory"]["limit_bytes"], 16_000_000, "an empty section is skipped");

        let mut budget = BudgetConfig::default();
        budget.memory = Some(1_000);
        let error = budget.apply().unwrap_err();
        assert!(
            error.to_string().contains("1000 bytes is below the minimum of 1048576"),
            "{error}"
        );
        (budget.memory, budget.processor) = (None, Some(0.0));
        let error = budget.apply().unwrap_err();
        assert!(error.to_string().contains("a fraction of one CPU"), "{error}");
        std::fs::write(&path, "[budget]\nmemory = \"much\"\n").unwrap();
        let error = Config::load(Some(&path)).unwrap_err().to_string();
        assert!(error.contains("budget.toml") && error.contains("line 2"), "{error}");
        let error = Config::parse("[budget]\nprocesor = 1").unwrap_err().to_string();
        assert!(error.contains("line 2") && error.contains("`processor`"), "{error}");
    });
}
