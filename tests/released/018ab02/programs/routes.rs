//! The routes that were added after 7d59e481.
//!
//! Each line of `lists/routes.txt` has a method, a target, the content type, and text that the
//! response must contain. A POST sends the target's parameters as a form.

use std::error::Error;
use std::sync::Arc;
use std::time::Duration;
use tachometer::query::Settings;
use tachometer::{Engine, History, Listener, ManualClock, Registry};

const ROUTES: &str = include_str!(concat!(env!("CARGO_MANIFEST_DIR"), "/018ab02/lists/routes.txt"));

fn main() -> Result<(), Box<dyn Error>> {
    let registry = Registry::new();
    let orders = registry.counter("orders_total", "Orders placed.")?;
    let size = registry.histogram("size", "Sizes.")?;
    let clock = ManualClock::at(Duration::from_secs(1_700_000_000));
    let engine = Engine::builder().registry(&registry).manual(&clock).start()?;
    let history = History::builder().start(&engine)?;
    let settings = Settings { clock: Arc::new(clock.clone()), ..Settings::default() };
    let listener = Listener::builder().query(Arc::new(history), settings);
    let listener = listener.bind(&engine, "127.0.0.1:0")?;
    orders.inc();
    size.record(7);
    clock.advance(Duration::from_secs(1));
    engine.refresh();

    let agent: ureq::Agent = ureq::Agent::config_builder().proxy(None).build().into();
    for route in ROUTES.lines() {
        let [method, target, content_type, text] = route.splitn(4, ' ').collect::<Vec<_>>()[..]
        else {
            return Err(route.into());
        };
        let url = format!("http://{}{target}", listener.local_addr());
        let response = match (method, url.split_once('?')) {
            ("POST", Some((url, form))) => {
                agent.post(url).content_type("application/x-www-form-urlencoded").send(form)
            }
            _ => agent.get(&url).call(),
        };
        let mut response = response.map_err(|error| format!("{route}: {error}"))?;
        assert_eq!(response.status(), 200, "{route}");
        assert_eq!(response.body().mime_type(), Some(content_type), "{route}");
        let body = response.body_mut().read_to_string()?;
        assert!(body.contains(text), "{route}: {body}");
    }
    Ok(())
}
