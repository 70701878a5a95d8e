//! Lets the cluster drill record a fleet's scrapes, and replay them on a manual clock. This module
//! is not part of the public API.

use std::sync::Arc;
use std::thread;
use std::time::Duration;

use anyhow::{Context as _, bail};
use tachometer::query::Settings;
use tachometer::serve::Responder;
use tachometer::{Clock as _, Listener, ManualClock};
use tachometer_source::steps;

use super::environment::Environment;
pub use super::environment::Scraper;
use super::watcher::{UPDATE_INTERVAL, Watcher};
use super::{Fleet, FleetArgs};

/// Starts an ordinary fleet whose sources come from `scraper`.
pub fn start_with(args: &FleetArgs, scraper: Arc<dyn Scraper>) -> anyhow::Result<Fleet> {
    Fleet::start_in(args, Environment { clock: None, scraper: Some(scraper) })
}

/// A fleet whose caller takes the place of the threads of the engine, the watcher and the sources.
/// Its methods return once the notifications that they caused have been delivered.
pub struct ManualFleet {
    responder: Responder,
    watcher: Watcher,
    fleet: Fleet,
    clock: ManualClock,
    next_snapshot: Duration,
    next_update: Duration,
}

tachometer_engine::debug! { ManualFleet { clock } }

impl ManualFleet {
    pub fn start(
        args: &FleetArgs,
        scraper: Arc<dyn Scraper>,
        clock: &ManualClock,
    ) -> anyhow::Result<Self> {
        let environment = Environment { clock: Some(clock.clone()), scraper: Some(scraper) };
        let (fleet, watcher) = Fleet::assemble(args, environment)?;
        let rules = fleet.monitor.rules().context("the fleet evaluates no rules")?;
        let settings = Settings { clock: Arc::new(clock.clone()), ..Settings::default() };
        let api = Listener::builder().health(fleet.monitor.health());
        let api = api.query(rules.source(), settings).rules(rules);
        Ok(Self {
            responder: api.responder(fleet.engine())?.for_peer([127, 0, 0, 1].into()),
            next_snapshot: clock.elapsed() + fleet.engine().interval(),
            next_update: clock.elapsed() + UPDATE_INTERVAL,
            clock: clock.clone(),
            watcher,
            fleet,
        })
    }

    /// Returns the fleet's HTTP API.
    pub fn responder(&self) -> &Responder {
        &self.responder
    }

    /// Returns the names of the targets.
    pub fn targets(&self) -> Vec<String> {
        self.fleet.sources().names()
    }

    /// Advances the clock to `elapsed`, with the periodic snapshots and updates that fall due.
    pub fn advance_to(&mut self, elapsed: Duration) -> anyhow::Result<()> {
        loop {
            let next = elapsed.min(self.next_snapshot).min(self.next_update);
            self.clock.advance(next.saturating_sub(self.clock.elapsed()));
            if next == self.next_snapshot {
                self.next_snapshot += self.fleet.engine().interval();
                self.fleet.engine().refresh();
                self.wait_for_notifications()?;
            } else if next == self.next_update {
                self.update()?;
            } else {
                return Ok(());
            }
        }
    }

    /// Runs the watcher now, which also applies a changed configuration.
    pub fn update(&mut self) -> anyhow::Result<()> {
        self.next_update = self.clock.elapsed() + UPDATE_INTERVAL;
        self.watcher.step();
        self.wait_for_notifications()
    }

    /// Begins a scrape of `target`, unless it has been removed.
    pub fn begin_scrape(&self, target: &str) -> anyhow::Result<()> {
        steps::begin_poll(self.fleet.sources(), target);
        self.wait_for_notifications()
    }

    /// Ends that scrape with what the target's source now returns.
    pub fn finish_scrape(&self, target: &str) {
        steps::finish_poll(self.fleet.sources(), target);
    }

    fn wait_for_notifications(&self) -> anyhow::Result<()> {
        let Some(notifier) = self.fleet.monitor.notifier() else { return Ok(()) };
        loop {
            let handlers = notifier.status();
            if let Some(error) = handlers.iter().find_map(|handler| handler.last_error.as_ref()) {
                bail!("cannot deliver a notification: {error}");
            }
            if handlers.iter().all(|handler| handler.waiting == 0) {
                return Ok(());
            }
            thread::sleep(Duration::from_millis(1));
        }
    }
}
