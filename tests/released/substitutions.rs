//! The changes that `build.rs` makes to its copies of the frozen programs, so that a pause of the
//! machine does not change their verdicts. None of them changes an assertion.

use std::path::Path;

/// Replaces the text `from` with `to` in each of `files`.
struct Substitution {
    files: &'static [&'static str],
    from: &'static str,
    to: &'static str,
}

const SUBSTITUTIONS: &[Substitution] = &[
    // openraft's followers depose a leader that has been silent for under a second.
    Substitution {
        files: &["programs/openraft/main.rs", "8fec224c/programs/openraft_0_10/main.rs"],
        from: "..Config::default()",
        to: "election_timeout_min: 600_000, election_timeout_max: 601_000, ..Config::default()",
    },
    // An engine is unhealthy once it is three intervals late.
    Substitution {
        files: &["programs/documented.rs", "8fec224c/programs/documented.rs"],
        from: ".start()?;\n        engine.refresh();\n        let health",
        to: ".interval(crate::TIMEOUT).start()?;\n        engine.refresh();\n        let health",
    },
    // The example counts its firing alerts, and `ProcessPaused` would be one more.
    Substitution {
        files: &["7362652c/programs/documented.rs"],
        from: ".start_without_listener()",
        to: ".process_metrics(false).start_without_listener()",
    },
    // A listener gives its client 5 s to send a request.
    Substitution {
        files: &[
            "programs/backend.rs",
            "programs/documented.rs",
            "programs/routes.rs",
            "programs/serve.rs",
            "programs/source.rs",
            "018ab02/programs/routes.rs",
            "8fec224c/programs/slowest.rs",
            "041370af/programs/filters.rs",
            "041370af/programs/routes.rs",
        ],
        from: "Listener::builder()",
        to: "Listener::builder().request_time(crate::TIMEOUT)",
    },
    Substitution {
        files: &["programs/documented.rs"],
        from: r#"Listener::bind(&engine, "127.0.0.1:0")?; // port 0"#,
        to: r#"Listener::builder().request_time(crate::TIMEOUT).bind(&engine, "127.0.0.1:0")?; //"#,
    },
    Substitution {
        files: &["programs/config.rs"],
        from: "config.listener.builder()?",
        to: "config.listener.builder()?.request_time(crate::TIMEOUT)",
    },
    // A pusher's final flush, a push and a history's flush each have 5 s.
    Substitution {
        files: &["programs/documented.rs"],
        from: r#".target("store", target).start()?"#,
        to: r#".target("store", target).flush_within(crate::TIMEOUT).start()?"#,
    },
    Substitution {
        files: &["programs/push.rs"],
        from: ".time_limit(SOON * 500)",
        to: ".time_limit(crate::TIMEOUT)",
    },
    Substitution {
        files: &["018ab02/programs/documented.rs"],
        from: "history.flush(Duration::from_secs(5))",
        to: "history.flush(crate::TIMEOUT)",
    },
    // A running history can create a file in the folder that is being removed.
    Substitution {
        files: &["programs/config.rs"],
        from: "std::fs::remove_dir_all(",
        to: "engine.shutdown(crate::TIMEOUT); std::fs::remove_dir_all(",
    },
];

/// Applies the substitutions for `file` to its `text`. Panics if one of them finds nothing to replace.
pub fn apply(file: &Path, mut text: String) -> String {
    for Substitution { files, from, to } in SUBSTITUTIONS {
        if files.iter().any(|name| file == Path::new(name)) {
            assert!(text.contains(from), "{} does not contain {from:?}", file.display());
            text = text.replace(from, to);
        }
    }
    text
}
