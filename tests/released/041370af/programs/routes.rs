//! The parameters of routes that were added after 8fec224c.
//!
//! Each line of `lists/routes.txt` has a target, and text that its JSON response must contain.

use std::error::Error;
use std::sync::Arc;
use std::time::Duration;
use tachometer::query::Settings;
use tachometer::{Engine, History, Listener, ManualClock, Registry};

const ROUTES: &str =
    include_str!(concat!(env!("CARGO_MANIFEST_DIR"), "/041370af/lists/routes.txt"));

fn main() -> Result<(), Box<dyn Error>> {
    let registry = Registry::new();
    let orders = registry.counter("orders_total", "Orders placed.")?;
    let clock = ManualClock::at(Duration::from_secs(1_700_000_000));
    let engine = Engine::builder().registry(&registry).manual(&clock).start()?;
    let history = History::builder().start(&engine)?;
    let settings = Settings { clock: Arc::new(clock.clone()), ..Settings::default() };
    let listener = Listener::builder().query(Arc::new(history), settings);
    let listener = listener.bind(&engine, "127.0.0.1:0")?;
    for _ in 0..10 {
        orders.inc();
        clock.advance(Duration::from_secs(1));
        engine.refresh();
    }

    let agent: ureq::Agent = ureq::Agent::config_builder().proxy(None).build().into();
    for route in ROUTES.lines() {
        let (target, text) = route.split_once(' ').ok_or(route)?;
        let response = agent.get(format!("http://{}{target}", listener.local_addr())).call();
        let mut response = response.map_err(|error| format!("{route}: {error}"))?;
        assert_eq!(response.body().mime_type(), Some("application/json"), "{route}");
        let body = response.body_mut().read_to_string()?;
        serde_json::from_str::<serde_json::Value>(&body)?;
        assert!(body.contains(text), "{route}: {body}");
    }
    Ok(())
}
