//! The state file, which keeps alerts and silences across restarts.

use super::*;

/// Returns a temporary path, after deleting anything that an earlier run left there.
pub fn temp_path(name: &str) -> PathBuf {
    let dir = PathBuf::from(env!("CARGO_TARGET_TMPDIR"));
    let path = dir.join(format!("state-{name}-{}", std::process::id()));
    let _ = std::fs::remove_dir_all(&path);
    for end in ["", ".new", ".damaged"] {
        let _ = std::fs::remove_file(format!("{}{end}", path.display()));
    }
    path
}

fn silence(alert_name: &str, ends_unix_secs: u64) -> Silence {
    Silence {
        matchers: vec![Matcher::new("alertname", MatchOp::Equal, alert_name).unwrap()],
        starts_ms: 0,
        ends_ms: ends_unix_secs as i64 * 1_000,
        created_by: "a test".to_owned(),
        comment: "none".to_owned(),
    }
}

#[test]
fn alerts_and_silences_survive_a_restart() {
    let path = temp_path("restart");
    let in_file = |path: &PathBuf| RuleManager::builder().file(file(HIGH)).state_file(path);
    let fixture = Fixture::new();
    let manager = fixture.start(in_file(&path));
    let found = manager.saved_state().unwrap();
    assert_eq!((found.restored.alerts, &found.damaged), (0, &None));
    manager.silence(silence("Held", START + 100)).unwrap();
    assert!(manager.silence(silence("", START)).is_err(), "the silence would cover every alert");
    for _ in 0..2 {
        fixture.step(6.0);
    }
    // Copying the file while the manager runs simulates a kill.
    let copy = temp_path("copy");
    std::fs::copy(&path, &copy).unwrap();
    let builder = || in_file(&copy);
    let fixture = Fixture::at(START + 60);
    let manager = fixture.start(builder());
    let restored = manager.saved_state().unwrap().restored;
    assert_eq!((restored.alerts, restored.silences), (2, 1));
    let observed: Vec<_> = (0..4)
        .flat_map(|_| {
            fixture.step(6.0);
            fixture.observed.take()
        })
        .collect();
    // `AtOnce` keeps firing without a transition. `Held` had just become pending when the file was
    // last written. The downtime does not count, so `Held` fires 3 s after the restart at 60 s.
    assert_eq!(observed, changes(&[(63, "Held", Firing)]));
    assert!(manager.read(|rules| {
        let mut held = rules.alerts().filter(|(_, rule, _)| *rule == "Held");
        held.all(|(_, _, alert)| rules.is_silenced(alert, (START as i64 + 63) * 1_000))
    }));
    assert!(manager.unsilence(1) && !manager.unsilence(1));
    drop(manager);
    let fixture = Fixture::at(START + 70);
    let restored = fixture.start(builder()).saved_state().unwrap().restored;
    assert_eq!((restored.alerts, restored.silences), (2, 0));
}

#[test]
fn a_damaged_state_file_is_renamed_and_an_unrelated_one_is_rejected() {
    let fixture = Fixture::new();
    let builder = |path: &PathBuf| RuleManager::builder().file(file(HIGH)).state_file(path);
    let path = temp_path("damaged");
    drop(fixture.start(builder(&path)));
    let contents = std::fs::read(&path).unwrap();
    // Simulate a power failure or a damaged disk.
    let truncations = (0..contents.len()).step_by(7).map(|len| contents[..len].to_vec());
    for bytes in truncations.chain([vec![0; 100]]) {
        std::fs::write(&path, &bytes).unwrap();
        let manager = fixture.start(builder(&path));
        let damaged = manager.saved_state().unwrap().damaged.as_ref().unwrap();
        assert!(damaged.contains("state-damaged") && damaged.contains(".damaged"), "{damaged}");
        assert_eq!(std::fs::read(format!("{}.damaged", path.display())).unwrap(), bytes);
        fixture.step(6.0);
        assert!(fixture.observed.take().len() >= 3, "alerts are still evaluated");
        drop(manager);
        assert!(fixture.start(builder(&path)).saved_state().unwrap().damaged.is_none());
        fixture.observed.take();
    }
    let assert_refused = |builder: RuleManagerBuilder, reason: &str| {
        let error = builder.start(&fixture.engine, &fixture.history).unwrap_err().to_string();
        assert!(error.contains(reason), "{error}");
    };
    for unrelated in ["root:x:0:0:root:/root:/bin/sh\n", "{\"format\":\"other\"}"] {
        std::fs::write(&path, unrelated).unwrap();
        assert_refused(builder(&path), "is not a rule state file");
        assert_eq!(std::fs::read_to_string(&path).unwrap(), unrelated);
    }
    let newer_format = "{\"format\":\"tachometer-rules\",\"version\":2,\"state\":[]}";
    std::fs::write(&path, newer_format).unwrap();
    assert_refused(builder(&path), "unsupported format version");
    assert_eq!(std::fs::read_to_string(&path).unwrap(), newer_format);
    assert_refused(builder(&PathBuf::from("/")), "is not a regular file");
}

/// Covers a file in place of the directory, a missing directory, and a full disk.
#[test]
fn the_state_stays_in_memory_until_the_disk_is_usable() {
    let dir = temp_path("disk");
    let path = dir.join("state");
    let builder = || RuleManager::builder().file(file(HIGH)).state_file(&path);
    let fixture = Fixture::new();
    std::fs::write(&dir, "no folder").unwrap();
    let manager = fixture.start(builder());
    manager.silence(silence("Held", START + 100)).unwrap();
    fixture.step(6.0);
    assert_eq!(fixture.observed.take().len(), 3, "alerts are still evaluated");
    let error_text = manager.state_trouble().unwrap();
    assert!(error_text.contains("Not a directory"), "{error_text}");
    let stats = || {
        Responder::new(&fixture.engine).unwrap().for_peer([127, 0, 0, 1].into()).respond(
            "GET",
            "/stats",
            [],
        )
    };
    let stats = || String::from_utf8(stats().body().to_vec()).unwrap();
    let expected = r#"{"what":"the rule state","reason":"Not a directory"#;
    assert!(stats().contains(expected), "{}", stats());
    std::fs::remove_file(&dir).unwrap();
    fixture.step(6.0);
    assert!(manager.state_trouble().unwrap().contains("the parent directory does not exist"));
    std::fs::create_dir(&dir).unwrap();
    fixture.step(6.0);
    assert_eq!(manager.state_trouble(), None);
    // Simulate a full disk for the temporary file.
    let new = dir.join("state.new");
    std::os::unix::fs::symlink("/dev/full", &new).unwrap();
    // No silence has this ID, but the call marks the state as changed, which causes a write.
    manager.unsilence(7);
    fixture.step(6.0);
    let error_text = manager.state_trouble().unwrap();
    assert!(error_text.contains("the disk is full"), "{error_text}");
    std::fs::remove_file(&new).unwrap();
    drop(manager);
    let restored = fixture.start(builder()).saved_state().unwrap().restored;
    assert_eq!((restored.alerts, restored.silences), (2, 1));
}

#[test]
fn a_second_process_leaves_the_state_to_its_owner_and_takes_it_over_later() {
    // This branch runs in the child process.
    if let Ok(path) = std::env::var("TACHOMETER_TEST_STATE") {
        let fixture = Fixture::new();
        let manager = fixture.start(RuleManager::builder().file(file(HIGH)).state_file(path));
        let error_text = manager.state_trouble().unwrap();
        manager.silence(silence("AtOnce", START + 100)).unwrap();
        for _ in 0..3 {
            fixture.step(6.0);
        }
        return println!("state error: {error_text}");
    }
    let path = temp_path("owned");
    let builder = || RuleManager::builder().file(file(HIGH)).state_file(&path);
    let fixture = Fixture::new();
    let first = fixture.start(builder());
    first.silence(silence("Held", START + 100)).unwrap();
    fixture.step(6.0);
    let other = test_support::process::current_test_command()
        .env("TACHOMETER_TEST_STATE", &path)
        .output()
        .unwrap();
    let output = String::from_utf8_lossy(&other.stdout);
    let owner = format!("state error: process {} is writing to the file", std::process::id());
    assert!(other.status.success() && output.contains(&owner), "{other:?}");
    let errors = String::from_utf8_lossy(&other.stderr);
    assert_eq!(errors.matches("stays in memory").count(), 1, "{errors}");
    // A manager that starts before the first has stopped ends up with the silences of both.
    let second = fixture.start(builder());
    assert!(
        second.state_trouble().is_some() && second.saved_state().unwrap().restored.silences == 0
    );
    second.silence(silence("AtOnce", START + 100)).unwrap();
    drop(first);
    for _ in 0..2 {
        fixture.step(6.0);
    }
    assert_eq!(second.state_trouble(), None);
    let silenced = second.read(|rules| {
        let all =
            rules.silences().map(|(id, silence)| (id, silence.matchers[0].value().to_owned()));
        all.collect::<Vec<_>>()
    });
    assert_eq!(silenced, [(1, "AtOnce".to_owned()), (2, "Held".to_owned())]);
}

#[test]
fn a_state_file_with_a_byte_order_mark_is_restored() {
    let path = temp_path("marked");
    let builder = || RuleManager::builder().file(file(HIGH)).state_file(&path);
    let fixture = Fixture::new();
    let manager = fixture.start(builder());
    manager.silence(silence("Held", START + 100)).unwrap();
    for _ in 0..2 {
        fixture.step(6.0);
    }
    drop(manager);
    let text = std::fs::read_to_string(&path).unwrap();
    std::fs::write(&path, format!("\u{feff}{}\r\n", text.trim_end())).unwrap();
    let saved = fixture.start(builder()).saved_state().unwrap().clone();
    assert_eq!((saved.restored.alerts, saved.restored.silences, saved.damaged), (2, 1, None));
}
