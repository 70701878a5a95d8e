//! A history and a JSON snapshot with a histogram of fractions, and with series that rules record.

use std::path::Path;
use std::time::Duration;
use tachometer::facade::metrics::Recorder;
use tachometer::query::{Answer, Query, Settings};
use tachometer::rules::{RuleFile, RuleManager};
use tachometer::{
    Encoder, Engine, History, JsonEncoder, JsonSnapshot, JsonValue, ManualClock, Registry, Unit,
};

use crate::Result;

const START: Duration = Duration::from_secs(1_700_000_000);
const SECONDS: u64 = 40;

const RULES: &str = "
groups:
- name: recorded
  rules:
  - {record: 'level:doubled', expr: level * 2}
  - {alert: High, expr: level > 2.5, for: 3s, labels: {severity: critical}}
";

/// In second n, one score of n / 4 is recorded, and the level is n / 4 until it stops at 7.5.
fn write(folder: &Path) -> Result {
    let registry = Registry::new();
    let level = registry.gauge("level", "Level.")?;
    let recorder = Recorder::new(&registry)?;
    let score = metrics::with_local_recorder(&recorder, || metrics::histogram!("score"));
    let clock = ManualClock::at(START);
    let engine = Engine::builder().registry(&registry).manual(&clock).label("node", "n1");
    let engine = engine.cut_timeout(Duration::from_secs(60)).start()?;
    let history = History::builder().directory(folder.join("history")).start(&engine)?;
    let rules = RuleManager::builder().file(RuleFile::parse("recorded.yml", RULES)?);
    let _rules = rules.start(&engine, &history)?;
    for n in 1..=SECONDS {
        level.set(n.min(30) as f64 / 4.0);
        score.record(n as f64 / 4.0);
        clock.advance(Duration::from_secs(1));
        engine.refresh();
    }
    history.sync(Duration::from_secs(60))?;
    std::fs::write(folder.join("snapshot.json"), JsonEncoder::new().to_vec(&engine.snapshot()))?;
    Ok(())
}

fn check(folder: &Path) -> Result {
    // `open` only reads, so the stored directory needs no copy.
    let history = History::builder().directory(folder.join("history")).open()?;
    assert!(history.damage().is_empty(), "{:?}", history.damage());
    assert_eq!(history.kept().map(|(_, last)| last), Some(START + Duration::from_secs(SECONDS)));
    let value = |query: &str, second: u64| -> Result<Option<f64>> {
        let time = (START + Duration::from_secs(second)).as_millis() as i64;
        match Query::parse(query)?.instant(&history, time, &Settings::default())? {
            Answer::Vector(samples) => Ok(samples.first().and_then(|one| one.value.as_float())),
            other => Err(format!("{query}: {other:?}").into()),
        }
    };
    assert_eq!(value("level{node='n1'}", 30)?, Some(7.5));
    assert_eq!(value("level:doubled", 35)?, Some(15.0));
    assert_eq!(value("histogram_count(score)", SECONDS)?, Some(40.0));
    assert_eq!(value("histogram_sum(score)", SECONDS)?, Some(205.0));
    let median = value("histogram_quantile(0.5, score)", SECONDS)?.ok_or("no median")?;
    assert!((median - 5.0).abs() < 0.1, "{median}");
    let firing = "ALERTS{alertname='High', alertstate='firing', severity='critical'}";
    assert_eq!((value(firing, 12)?, value(firing, 30)?), (None, Some(1.0)));

    let snapshot = JsonSnapshot::parse(&std::fs::read(folder.join("snapshot.json"))?)?;
    let score = snapshot.families.iter().find(|family| family.name == "score");
    let JsonValue::Histogram(score) = &score.ok_or("no score")?.series[0].value else {
        return Err("the score is not a histogram".into());
    };
    assert_eq!((score.unit(), score.count()), (Unit::Billionths, 40));
    assert_eq!((score.min(), score.max()), (Some(250_000_000), Some(10_000_000_000)));
    assert_eq!(score.sum(), 205_000_000_000);
    Ok(())
}

#[test]
fn stored_data_opens() {
    crate::check_stored(&crate::in_each_release("recorded"), check);
}

#[test]
fn new_data_opens() {
    crate::check_new("recorded", write, check);
}
