//! Particular edits, outages and overlapping processes.

use super::*;

const ONCE: [&str; 2] = ["firing", "resolved"];
const ALL: &str = "x > 1";
const A: &str = r#"x{dev="a"} > 1"#;
const B: &str = r#"x{dev="b"} > 1"#;

/// A program with the gauge `x` for two devices.
struct Program {
    hook: FakeServer,
    config: PathBuf,
    clock: ManualClock,
    monitor: Option<Monitor>,
    run_count: u32,
}

impl Program {
    fn new(test: &str, rules: &str) -> Program {
        Program::with_hook(test, rules, FakeServer::always_ok("127.0.0.1:0"))
    }

    fn with_hook(test: &str, rules: &str, hook: FakeServer) -> Program {
        let config = config_with_webhook(test, &hook, "files = ['a.yml']");
        write_rule(&config, rules);
        let mut program = Program { hook, config, clock: new_clock(), monitor: None, run_count: 0 };
        program.start();
        program
    }

    /// Starts a process, and returns the previous one if that is still running.
    fn start(&mut self) -> Option<Monitor> {
        self.run_count += 1;
        let builder = builder(&self.config, &self.clock, self.run_count);
        self.monitor.replace(builder.start_without_listener().unwrap())
    }

    fn restart(&mut self, downtime_secs: u64) {
        self.monitor.take().unwrap().stop();
        self.clock.advance(Duration::from_secs(downtime_secs));
        self.start();
    }

    fn edit(&mut self, rules: &str, restarts: bool) {
        write_rule(&self.config, rules);
        if restarts {
            self.restart(5);
        }
    }

    fn run(&self, levels: [f64; 2], seconds: u32) {
        let monitor = self.monitor.as_ref().unwrap();
        for (gauge, level) in device_gauges(monitor, "x").iter().zip(levels) {
            gauge.set(level);
        }
        advance(monitor, &self.clock, seconds);
    }

    /// Clears the condition, stops the program, and returns its webhook.
    fn finish(self) -> FakeServer {
        self.run([0.0; 2], 5);
        assert!(self.monitor.unwrap().stop());
        self.hook
    }
}

fn alerts(exprs: &[&str]) -> String {
    let rule = |expr| format!("{{alert: A, expr: '{expr}', for: 5s}}");
    Vec::from_iter(exprs.iter().map(rule)).join(",")
}

/// Returns one complete incident for each of `names`.
fn once(names: &[&str]) -> BTreeMap<String, Vec<String>> {
    names.iter().map(|name| ((*name).to_owned(), ONCE.map(str::to_owned).to_vec())).collect()
}

#[test]
#[ignore = "slow"]
fn alerts_follow_their_labels_among_rules_of_one_name() {
    let [a2, b2] = [A, B].map(|expr| expr.replace("> 1", "> 2"));
    let recorded = |rules: &str| format!("{},{rules}", alerts(&["y > 1"]));
    let edits = [
        (alerts(&[ALL]), alerts(&[A, B])),
        (alerts(&[A, B]), alerts(&[ALL])),
        (alerts(&[A, B]), alerts(&[&b2, &a2])),
        (alerts(&[A]), alerts(&[B, &a2])),
        // Only the results show which of these rules has which alert.
        (alerts(&[ALL]), alerts(&["x > 15", "x > 1 < 15"])),
        (alerts(&[ALL]), recorded("{record: y, expr: x}")),
        (alerts(&[ALL]), recorded("{record: y, expr: z}, {record: z, expr: x}")),
        (alerts(&[ALL]), alerts(&["x > 99", "y > 1"]) + ",{record: y, expr: x}"),
    ];
    for (before, after) in edits {
        // If there is no time after the edit, the condition clears together with it.
        for (restarts, seconds) in [(false, 20), (true, 20), (true, 0)] {
            let mut program = Program::new("one-name", &before);
            program.run([10.0, 20.0], 10);
            program.edit(&after, restarts);
            program.run([10.0, 20.0], seconds);
            let has_b = seconds > 0 || before != alerts(&[A]);
            let expected = once(if has_b { &["Aa", "Ab"] } else { &["Aa"] });
            assert_eq!(incidents(&program.finish()), expected, "{after} {restarts} {seconds}");
        }
    }
}

#[test]
fn a_firing_alert_outranks_a_resolved_duplicate() {
    for after in [&["x > 2"][..], &["x > 2", "x > 3"]] {
        let mut program = Program::new("resolved-duplicate", &alerts(&["x > 5", ALL]));
        program.run([10.0, 0.0], 10);
        program.run([4.0, 0.0], 5);
        program.edit(&alerts(after), false);
        program.run([4.0, 0.0], 20);
        assert_eq!(incidents(&program.finish()), once(&["Aa"]));
    }
}

#[test]
fn an_edited_label_ends_the_first_incident() {
    let rule = |severity| format!("{{alert: A, expr: x > 1, labels: {{severity: {severity}}}}}");
    for restarts in [false, true] {
        let mut program = Program::new("edited-label", &rule("warning"));
        program.run([10.0, 0.0], 10);
        program.edit(&rule("critical"), restarts);
        program.run([10.0, 0.0], 10);
        assert_eq!(incidents(&program.finish()), once(&["Awarninga", "Acriticala"]));
    }
}

#[test]
fn a_rule_that_is_removed_and_added_again_has_two_complete_incidents() {
    let mut program = Program::new("two-saves", &alerts(&[ALL]));
    for rules in [String::new(), alerts(&[ALL])] {
        program.run([10.0, 0.0], 10);
        program.edit(&rules, false);
    }
    program.run([10.0, 0.0], 10);
    assert_eq!(incidents(&program.finish())["Aa"], ONCE.repeat(2));
}

#[test]
fn an_incident_outlasts_a_long_outage() {
    for level in [10.0, 0.0] {
        let mut program = Program::new("long-outage", &alerts(&[ALL]));
        program.run([10.0, 0.0], 10);
        program.restart(7_200);
        program.run([level, 0.0], 20);
        assert_eq!(incidents(&program.finish()), once(&["Aa"]), "{level}");
    }
}

#[test]
fn the_incidents_of_overlapping_processes_are_all_resolved() {
    let cases = [("5s", &["run-1"][..]), ("0s", &["run-1", "run-2"])];
    for ((hold, senders), restarts) in cases.into_iter().flat_map(|c| [(c, false), (c, true)]) {
        let mut program = Program::new("overlap", &alerts(&[ALL]).replace("5s", hold));
        program.run([10.0, 0.0], 10);
        let previous = program.start().unwrap();
        program.run([10.0, 0.0], 2);
        assert!(previous.stop());
        drop(previous);
        program.run([10.0, 0.0], 10);
        if restarts {
            program.restart(5);
            program.run([10.0, 0.0], 10);
        }
        assert_eq!(incidents_by(&program.finish(), &["instance"]), once(senders), "{hold}");
    }
}

#[test]
fn a_refused_resolution_is_resent_although_its_alert_is_pending_again() {
    let hook = FakeServer::with_handler("127.0.0.1:0", |number, stream| {
        send_text(stream, &format!("HTTP/1.1 {} X\r\n\r\n", if number == 1 { 404 } else { 200 }));
    });
    let mut program = Program::with_hook("pending-again", &alerts(&[ALL]), hook);
    for (level, seconds) in [(10.0, 10), (0.0, 2), (10.0, 2)] {
        program.run([level, 0.0], seconds);
    }
    program.restart(5);
    let requests = program.finish().requests();
    let is_resolution = requests.iter().map(|request| request.body.contains("\"resolved\""));
    assert_eq!(Vec::from_iter(is_resolution), [false, true, true]);
}
