//! The monitor that `enabled = false` yields. It has no thread, listener or file.

use super::Monitor;
use super::error::{StartError, in_section};
use tachometer_alerting::health::{Health, set_rules_off};
use tachometer_config::Config;
use tachometer_engine::diagnostics::{Level, log_message};
use tachometer_engine::runtime::unix_now;
use tachometer_engine::{Engine, ManualClock, Registry};

const NOTICE: &str =
    "monitoring is disabled by `enabled = false`, so nothing is checked, served or exported";

impl Monitor {
    pub(super) fn disabled(mut config: Config, registry: &Registry) -> Result<Monitor, StartError> {
        // An engine with a manual clock has no thread.
        let clock = ManualClock::at(unix_now());
        let start = |registry: &Registry| {
            let builder = Engine::builder().registry(registry).manual(&clock);
            builder.start().map_err(in_section("engine"))
        };
        // A registry with a running engine keeps each removed series until the next snapshot, which
        // would never come.
        let engine = start(registry)?;
        engine.stop();
        // The health of a stopped engine is failing, which would make the application unready.
        let idle_engine = start(&Registry::new())?;
        idle_engine.refresh();
        let health = Health::builder().start(&idle_engine).map_err(in_section("health"))?;
        set_rules_off(&health, Some(NOTICE));
        log_message(Level::Info, NOTICE);

        // `Monitor::config` returns the settings in effect, so remove all that was not started.
        config.listener.enabled = false;
        config.history = Default::default();
        config.history.enabled = false;
        config.rules = Default::default();
        config.alerts = Default::default();
        config.health = Default::default();
        config.groups = Default::default();
        config.push = Default::default();
        config.notify.clear();
        config.sources.clear();
        config.canary.clear();
        config.targets.clear();
        Ok(Monitor {
            canaries: Default::default(),
            listener: None,
            #[cfg(feature = "source")]
            sources: None,
            alerting: None,
            #[cfg(feature = "push")]
            pusher: None,
            health,
            engine,
            idle_engine: Some(idle_engine),
            config,
            clock: None,
            started_at: None,
            stop_result: Default::default(),
        })
    }
}
