//! The process's own metrics: `cargo run --example process --features process`.

use std::time::Duration;
use tachometer::{Engine, Error, ManualClock, Registry, TextEncoder, facade::process};

fn main() -> Result<(), Error> {
    let registry = Registry::new();
    process::register(&registry)?;
    // With a manual clock, the output omits self-monitoring metrics. A service would use the
    // default clock.
    let clock = ManualClock::at(Duration::ZERO);
    let engine = Engine::builder().registry(&registry).manual(&clock).start()?;
    let mut output = Vec::new();
    TextEncoder::new().encode(&engine.refresh(), &mut output);
    print!("{}", String::from_utf8_lossy(&output));
    Ok(())
}
