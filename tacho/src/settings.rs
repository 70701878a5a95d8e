//! The settings of a command that runs an engine, and what all such commands make of them.

use std::path::Path;

use anyhow::Context;
use tachometer::config::{Config, service_variables};
use tachometer::facade::process;
use tachometer::push::PusherBuilder;
use tachometer::{Engine, Pusher, Registry};

use crate::terminal;

/// The settings in `file`, or else the defaults; both with what the environment has in their
/// stead. What all parts share is applied.
pub fn load(file: Option<&Path>) -> anyhow::Result<Config> {
    let services = service_variables();
    if !services.is_empty() {
        terminal::note_line(format_args!(
            "not taken for settings: {}, which tell of a Kubernetes service",
            services.join(", ")
        ));
    }
    let (config, shared) = Config::load_all(file)?;
    shared.apply().context("[budget] cannot be applied")?;
    Ok(config)
}

/// A registry that records as `config` says, with what is told of the process.
pub fn registry(config: &Config) -> anyhow::Result<Registry> {
    config.process.apply().context("[process] cannot be applied")?;
    let registry = Registry::new();
    config.recording.apply(&registry).context("[recording] cannot be applied")?;
    process::register(&registry).context("the process's metrics cannot be registered")?;
    Ok(registry)
}

/// What sends snapshots to the targets of `config`, if it has any.
pub fn pusher(config: &Config, engine: &Engine) -> anyhow::Result<Option<Pusher>> {
    let pusher = config.pusher(engine)?.map(PusherBuilder::start).transpose();
    pusher.context("metrics cannot be pushed")
}
