//! What the dashboard shows before the first click, and in which order.

use serde_json::{Value, json};
use std::time::Duration;
use tachometer::catalogue::raft::{RaftMetrics, RaftOperationMetrics, WriteStage};
use tachometer::rules::RuleFile;
use tachometer::{Registry, Unit};

use crate::browser::driver::Browser;
use crate::browser::pixels;
use crate::common::broker::Process;

const WRITES: &str = "[data-metric=raft_write_duration_seconds]";

/// Drops the updates of the next nine snapshots. Then holds the heat map's next load until
/// `release()`, and later ones for ever. `heard` is the seconds that the heat map's updates have
/// advanced, and `heatMap` is its panel.
const MISS_UPDATES: &str = "return import('./page/api.js').then(async ({ Live }) => {
    const isOfWrites = (query) => query.includes('raft_write_duration_seconds');
    const { Panel } = await import('./page/panel.js');
    const { tick } = Panel.prototype;
    Panel.prototype.tick = function (...update) {
      if (this.spec.metric === 'raft_write_duration_seconds') window.heatMap = this;
      tick.apply(this, update);
    };
    const { hear } = Live.prototype;
    let start;
    Live.prototype.hear = function (text, parameters) {
      const time = JSON.parse(text).data?.time;
      start ??= time;
      if (time > start && time < start + 10) return;
      hear.call(this, text, parameters);
      if (parameters.getAll('heatmap').some(isOfWrites)) window.heard = time - start;
    };
    const { fetch } = window;
    const released = new Promise((done) => { window.release = done; });
    window.fetch = async (url, options) => {
      if (`${url}`.endsWith('/heatmap') && isOfWrites(options.body.get('query')) && options.body.get('end') > start) {
        window.isHeld = true;
        await (options.body.get('end') > start + 10 ? new Promise(() => {}) : released);
      }
      return fetch(url, options);
    };
})";

/// Returns the p99 of the heat map's last `count` columns, in tenths of a second.
fn last_columns(browser: &Browser, count: usize) -> Value {
    browser.run(&format!(
        "return ['End', ...Array({count} - 1).fill('ArrowLeft')].map((key) => {{
           document.querySelector('{WRITES} .chart').dispatchEvent(new KeyboardEvent('keydown', {{ key }}));
           const [, value, unit] = document.querySelector('{WRITES} .figure').textContent.split(' ');
           return unit === 'ms' ? Math.round(value / 100) : unit;
         }}).reverse()"
    ))
}

fn start(registry: &Registry) -> Process {
    let has_health = true;
    let rules = RuleFile::parse("rules.yml", "groups: []").expect("rules");
    Process::start(registry, rules, has_health)
}

#[test]
#[ignore = "needs Chromium"]
fn a_heat_map_of_recurring_stalls_is_wide_uncovered_and_has_their_p99() {
    let registry = Registry::new();
    RaftMetrics::register(&registry).expect("a bundle").running.set(1.0);
    let operations = RaftOperationMetrics::register(&registry).expect("a bundle");
    operations.write_stages.at(WriteStage::LogWrite).inc();
    let mut process = start(&registry);
    // Every fifth second, half of the writes stall. The last column lies between two stalls.
    let mut run = |seconds: u64, stall_ms: u64| {
        for second in 0..seconds {
            for write in 0..20 {
                let milliseconds = if second % 5 == 0 && write < 10 { stall_ms } else { 1 };
                operations.write_duration.record(Duration::from_millis(milliseconds));
            }
            process.advance(1);
        }
        process.url()
    };
    let browser = Browser::start(1440, 900);
    let wait_for_p99 = |expected_ms: f64| {
        browser.wait(&format!("a p99 of {expected_ms} ms"), |browser| {
            let figure = browser.text(&format!("{WRITES} .figure"))?;
            let value: f64 = figure.strip_prefix("p99 ")?.strip_suffix(" ms")?.parse().ok()?;
            ((value / expected_ms - 1.0).abs() < 0.02).then_some(())
        });
    };
    let wait_for = |condition: &str| {
        let script = format!("return {condition}");
        browser.wait(condition, |browser| (browser.run(&script) == true).then_some(()));
    };
    browser.go(&run(200, 300));
    wait_for_p99(300.0);
    browser.run(MISS_UPDATES);
    wait_for("window.heard === 0");
    run(10, 600);
    wait_for_p99(600.0);
    assert_eq!(browser.text(&format!("{WRITES} .at")).as_deref(), Some("Last 10 s"));

    // One load fills the hole, although more updates arrive while it runs.
    wait_for("window.isHeld");
    for second in 11..=15 {
        run(1, if second == 11 { 400 } else { 1 });
        wait_for(&format!("window.heard === {second}"));
    }
    browser.run("release()");
    wait_for("window.heatMap.holeEnd === null");
    let width = browser.run(&format!("return document.querySelector('{WRITES} canvas').width"));
    let width = width.as_u64().expect("a number");
    assert!(width > 1440 / 2, "{width}");
    // The marks are two pixels high. Lines between them would cross the chart 86 times.
    let covered = pixels(&browser, WRITES, "p99") + pixels(&browser, WRITES, "p999");
    assert!(covered > width / 2 && covered < 3 * width, "{covered} pixels, {width} wide");

    // The cursor shows a single column, which covers the two seconds between three samples.
    let expected = json!([6, 6, 0, 0, 0, 6, 6, 0, 0, 0, 4, 4, 0, 0, 0]);
    browser.wait("every stall", |browser| (last_columns(browser, 15) == expected).then_some(()));

    // Nothing has recorded a follower's lag, so its panel is not among the first.
    assert_eq!(browser.count("[data-metric=raft_current_term]"), 1);
    assert_eq!(browser.count("[data-metric=raft_follower_lag_seconds]"), 0);
}

#[test]
#[ignore = "needs Chromium"]
fn an_applications_metrics_come_first_and_large_sections_are_named_by_their_prefix() {
    let registry = Registry::new();
    registry.counter("jobs_total", "Jobs.").expect("a counter").inc();
    let duration = registry.metric("job_duration_seconds", "Job duration.").unit(Unit::Nanoseconds);
    duration.histogram().expect("a histogram").record(1);
    // An engine on a manual clock has no metrics of its own.
    let prefixes =
        [("tachometer_history", 1), ("work_queue", 20), ("work_pool", 5), ("work_rare", 2)];
    for (prefix, count) in prefixes {
        for number in 0..count {
            registry.gauge(&format!("{prefix}_n{number}"), "A gauge.").expect("a gauge").set(1.0);
        }
    }
    let mut process = start(&registry);
    process.advance(1);
    let browser = Browser::start(1440, 900);
    browser.go(&process.url());
    browser.wait("the panels", |browser| browser.text("#panels .panel"));
    let texts = |selector: &str| {
        browser.run(&format!(
            "return [...document.querySelectorAll({selector:?})].map((one) => one.textContent)"
        ))
    };
    assert_eq!(texts("#panels h2"), json!(["Metrics", "Monitoring"]));
    let titles = texts("#panels h4");
    assert_eq!([&titles[0], &titles[1]], ["job_duration_seconds", "jobs_total"]);
    // The first twelve are charted, which include all of `work_pool` and five of `work_queue`.
    let sections = texts("[data-bundle=other] summary > *");
    assert_eq!(sections, json!(["work", "2 panels", "work_queue", "15 panels"]));
    assert_eq!(texts("[data-bundle=monitoring] h3"), json!(["tachometer"]));
}

#[test]
#[ignore = "needs Chromium"]
fn values_that_differ_only_by_rounding_get_an_axis() {
    let process = start(&Registry::new());
    let browser = Browser::start(1440, 900);
    browser.go(&process.url());
    let script = "return import('./page/chart.js').then(async ({ Chart, Frame, drawLines }) => {
        const chart = new Chart(document.body.appendChild(document.createElement('div')), { unit: 'number' }, {});
        const bare = [];
        for (const value of [0.7, 1.0000009, 3, 9, 50, 99, 200, 5000, -70, 1.8e9]) {
          for (const doubles of [1, 3, 100, 5000, 1e6]) {
            const rows = [{ key: 'a', values: [value, value * (1 + doubles * Number.EPSILON)] }];
            drawLines(chart, new Frame(1, 2, 1), rows, { from: 1, to: 2 });
            await new Promise((done) => setTimeout(done));
            const { _splits: ticks, _found: [spacing] } = chart.plot.axes[1];
            if (!spacing || ticks.length < 2 || ticks.length > 10) bare.push([value, doubles]);
          }
        }
        return bare;
    })";
    assert_eq!((browser.run(script), browser.console_errors()), (json!([]), Vec::new()));
}
