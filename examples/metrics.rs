//! Collects the metrics of a library that uses the `metrics` crate, and prints them:
//! `cargo run --example metrics --features metrics`.

use metrics::{Unit, counter, describe_histogram, gauge, histogram};
use std::time::Duration;
use tachometer::{Engine, Error, ManualClock, Registry, TextEncoder, facade::metrics::Recorder};

/// Library code that uses only the `metrics` crate.
fn third_party_library() {
    describe_histogram!("query.duration", Unit::Milliseconds, "How long queries take.");
    for i in 0..100_u32 {
        counter!("queries.total", "table" => if i % 3 == 0 { "users" } else { "orders" })
            .increment(1);
        histogram!("query.duration").record(0.2 * f64::from(i));
    }
    gauge!("pool.connections").set(8.0);
}

fn main() -> Result<(), Error> {
    let registry = Registry::new();
    // A series that is idle for an hour is no longer exported, until its next update.
    Recorder::new(&registry)?.idle_timeout(Duration::from_secs(3600)).install()?;
    third_party_library();
    let clock = ManualClock::at(Duration::ZERO);
    let engine = Engine::builder().registry(&registry).manual(&clock).start()?;
    let mut text = Vec::new();
    TextEncoder::new().encode(&engine.refresh(), &mut text);
    print!("{}", String::from_utf8_lossy(&text));
    Ok(())
}
