//! Fuzzes alert thresholds and recipes. A recipe is a builder for a common kind of alerting rule.
//! Each input must either be rejected with a reason, or produce rules that survive a round trip
//! through YAML. Thresholds must also survive a round trip through TOML.

use arbitrary::Arbitrary;
use std::time::Duration;
use tachometer::config::AlertConfig;
use tachometer::rules::RuleFile;
use tachometer::rules::recipes::{
    Anomaly, Bound, BurnRate, BurnWindows, ConsensusKind, Recipe, Severity, Span,
};

/// The fuzz input.
#[derive(Arbitrary, Clone, Debug)]
pub struct Plan {
    thresholds: Thresholds,
    /// The name of the rule group that holds the recipes.
    group: String,
    recipes: Vec<(RecipeOptions, Kind)>,
}

/// The fields of an [`AlertConfig`]. `Thresholds::config` assigns each array element to a field.
#[derive(Arbitrary, Clone, Debug)]
struct Thresholds {
    is_raft: bool,
    prefix: Option<String>,
    /// Durations, in microseconds.
    durations_us: [Option<u32>; 3],
    numbers: [Option<f64>; 8],
    counts: [Option<u64>; 2],
}

/// The settings that every kind of recipe has.
#[derive(Arbitrary, Clone, Debug)]
struct RecipeOptions {
    name: Text,
    component: Option<String>,
    label: Option<(String, String)>,
    annotation: Option<(String, String)>,
    /// How long the condition must hold before the alert fires.
    pending_for: DurationInput,
    keep_firing: DurationInput,
    interval: Option<DurationInput>,
}

/// A kind of recipe, with the arguments of its constructor. In the tuple variants, `Text` is the
/// monitored expression, `DurationInput` is a window or an age, and `f64` is the bound.
#[derive(Arbitrary, Clone, Debug)]
enum Kind {
    Threshold(Text, Side, f64),
    RateOfChange(Text, DurationInput, f64),
    Drift(Text, DurationInput, f64),
    Anomaly {
        expression: Text,
        window: DurationInput,
        offset: DurationInput,
        /// The threshold, in standard deviations from the mean.
        z: f64,
        side: Side,
        floor: Option<f64>,
    },
    Absence(Text, DurationInput),
    Vanished(Text, DurationInput),
    DeadMansSwitch,
    BurnRate {
        errors: Text,
        total: Text,
        objective: f64,
        by: Vec<Text>,
        /// The factor, the long window and the short window of each [`BurnWindows`].
        pairs: Vec<(f64, DurationInput, DurationInput)>,
    },
    StaleData(Text, DurationInput),
}

/// The side of its bound on which a value triggers the alert.
#[derive(Arbitrary, Clone, Copy, Debug)]
enum Side {
    Above,
    AtLeast,
    Below,
    AtMost,
}

/// A name or an expression. Most variants are valid expressions, so that recipes are often
/// accepted.
#[derive(Arbitrary, Clone, Debug)]
enum Text {
    Counter,
    Gauge,
    Rate,
    /// A selector whose label value needs escaping in YAML and in templates.
    Quoted,
    Any(String),
}

#[derive(Arbitrary, Clone, Copy, Debug)]
enum DurationInput {
    Seconds(u32),
    Nanos(u64),
    Zero,
    Longest,
}

impl Text {
    fn get(&self) -> &str {
        match self {
            Text::Counter => "requests_total",
            Text::Gauge => "level{job=\"a\"}",
            Text::Rate => "rate(requests_total[5m])",
            Text::Quoted => "x{a=\"{{ it's \\n \"}",
            Text::Any(text) => text,
        }
    }
}

impl DurationInput {
    fn get(self) -> Duration {
        match self {
            DurationInput::Seconds(seconds) => Duration::from_secs(seconds.into()),
            DurationInput::Nanos(nanos) => Duration::from_nanos(nanos),
            DurationInput::Zero => Duration::ZERO,
            DurationInput::Longest => Duration::MAX,
        }
    }
}

impl Thresholds {
    fn config(&self) -> AlertConfig {
        let span = |i: usize| {
            self.durations_us[i].map(|micros| Span(Duration::from_micros(micros.into())))
        };
        let consensus = if self.is_raft { ConsensusKind::Raft } else { ConsensusKind::Hotstuff2 };
        let mut config = AlertConfig::default();
        config.consensus = consensus;
        config.prefix = self.prefix.clone();
        config.max_block_time = span(0);
        config.network_latency = span(1);
        config.stale_data = span(2);
        config.view_change_rate = self.numbers[0];
        config.min_throughput = self.numbers[1];
        config.peer_disconnect_rate = self.numbers[2];
        config.message_loss_rate = self.numbers[3];
        config.cpu = self.numbers[4];
        config.memory = self.numbers[5];
        config.disk = self.numbers[6];
        config.byzantine_rate = self.numbers[7];
        config.safety_violations = self.counts[0];
        config.liveness_timeouts = self.counts[1];
        config
    }

    /// Returns the number of thresholds that are set.
    fn count(&self) -> usize {
        self.durations_us.iter().flatten().count()
            + self.numbers.iter().flatten().count()
            + self.counts.iter().flatten().count()
    }
}

fn recipe(options: &RecipeOptions, kind: &Kind) -> Recipe {
    let name = match &options.name {
        Text::Any(name) => name.clone(),
        // Derive the name from the kind, so that few recipes are rejected as duplicates.
        _ => {
            format!("A{}", format!("{kind:?}").bytes().take(5).map(char::from).collect::<String>())
        }
    };

    let mut recipe = match kind {
        Kind::Threshold(text, side, value) => {
            let bound = match side {
                Side::Above => Bound::Above(*value),
                Side::AtLeast => Bound::AtLeast(*value),
                Side::Below => Bound::Below(*value),
                Side::AtMost => Bound::AtMost(*value),
            };
            Recipe::threshold(name, text.get(), bound)
        }
        Kind::RateOfChange(text, window, value) => {
            Recipe::rate_of_change(name, text.get(), window.get(), Bound::Below(*value))
        }
        Kind::Drift(text, window, value) => {
            Recipe::drift(name, text.get(), window.get(), Bound::Above(*value))
        }
        Kind::Anomaly { expression, window, offset, z, side, floor } => {
            let anomaly = Anomaly::of(expression.get(), window.get()).offset(offset.get());
            let mut anomaly = match side {
                Side::Above | Side::AtLeast => anomaly.above(*z),
                Side::Below => anomaly.below(*z),
                Side::AtMost => anomaly.beyond(*z),
            };
            if let Some(floor) = floor {
                anomaly = anomaly.floor(*floor);
            }
            Recipe::anomaly(name, anomaly)
        }
        Kind::Absence(text, window) => Recipe::absence(name, text.get(), window.get()),
        Kind::Vanished(text, window) => Recipe::vanished(name, text.get(), window.get()),
        Kind::DeadMansSwitch => Recipe::dead_mans_switch(name),
        Kind::BurnRate { errors, total, objective, by, pairs } => {
            let burn_rate = BurnRate::of(errors.get(), total.get(), *objective);
            let burn_rate = burn_rate.by(by.iter().map(Text::get));
            let pairs = pairs.iter().map(|(factor, long, short)| BurnWindows {
                factor: *factor,
                long: long.get(),
                short: short.get(),
                severity: Severity::Warning,
            });
            let pairs: Vec<_> = pairs.collect();
            Recipe::burn_rate(
                name,
                if pairs.is_empty() { burn_rate } else { burn_rate.windows(pairs) },
            )
        }
        Kind::StaleData(text, age) => Recipe::stale_data(name, text.get(), age.get()),
    };

    recipe = recipe.hold(options.pending_for.get()).keep_firing(options.keep_firing.get());
    if let Some(interval) = options.interval {
        recipe = recipe.interval(interval.get());
    }
    if let Some(component) = &options.component {
        recipe = recipe.component(component.replace("{{", "{"));
    }
    if let Some((name, value)) = &options.label {
        recipe = recipe.label(name, value);
    }
    if let Some((name, text)) = &options.annotation {
        recipe = recipe.annotation(name, text);
    }
    recipe
}

/// Checks that the YAML parses to the same rules and serializes to the same text again.
fn check_round_trip(file: &RuleFile) {
    let yaml = file.to_yaml();
    let parsed = match RuleFile::parse("fuzz.yml", &yaml) {
        Ok(parsed) => parsed,
        Err(errors) => panic!("{errors}\n{yaml}"),
    };
    assert_eq!(format!("{:?}", parsed.groups()), format!("{:?}", file.groups()), "{yaml}");
    assert_eq!(parsed.to_yaml(), yaml);
}

/// Runs one input. Every rejection must be explained, which is checked by requiring a reason of
/// more than ten bytes.
pub fn run(plan: &Plan) {
    let config = plan.thresholds.config();
    match config.rules() {
        Ok(file) => {
            let rules: usize = file.groups().iter().map(|group| group.rules().len()).sum();
            assert_eq!(rules, plan.thresholds.count(), "one alert for each threshold");
            check_round_trip(&file);
            // Serialization may fail, because TOML cannot represent integers of 2^63 or more.
            if let Ok(text) = toml::to_string(&config) {
                assert_eq!(toml::from_str::<AlertConfig>(&text).as_ref(), Ok(&config), "{text}");
            }
        }
        Err(error) => assert!(error.reason.len() > 10 && error.recipe == "alerts", "{error}"),
    }
    let recipes: Vec<_> =
        plan.recipes.iter().take(20).map(|(options, kind)| recipe(options, kind)).collect();
    for recipe in &recipes {
        if let Err(error) = recipe.rules() {
            assert!(error.reason.len() > 10 && !error.setting.is_empty(), "{error}");
        }
    }
    let valid: Vec<_> = recipes.into_iter().filter(|recipe| recipe.rules().is_ok()).collect();
    match RuleFile::of_recipes("fuzz.yml", &plan.group, &valid) {
        Ok(file) => check_round_trip(&file),
        Err(error) => {
            // Each recipe is valid by itself, so only an empty group name or a duplicate name can
            // cause an error.
            let is_empty_group_name = error.setting == "group" && plan.group.is_empty();
            assert!(is_empty_group_name || error.reason.contains("with this name"), "{error}");
        }
    }
}
