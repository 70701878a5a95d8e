//! After `Engine::shutdown`, the engine's threads no longer keep a subscriber alive.

use std::sync::{Arc, Mutex, mpsc};
use std::time::Duration;
use tachometer::{Registry, Snapshot};
use tachometer_engine::runtime::{EngineExt as _, Subscriber};
use test_support::loopback::NEVER;
use test_support::manual_engine;

/// Gives up the last other reference to itself when it is flushed, and is slow to drop.
struct Store {
    owner: Mutex<Option<Arc<Store>>>,
    panics: bool,
    on_drop: mpsc::Sender<()>,
}

impl Subscriber for Store {
    fn published(&self, _: &Snapshot) {}

    fn finish(&self, _: Duration) -> bool {
        self.owner.lock().unwrap().take();
        assert!(!self.panics, "the flush fails");
        true
    }
}

impl Drop for Store {
    fn drop(&mut self) {
        std::thread::sleep(Duration::from_millis(100));
        let _ = self.on_drop.send(());
    }
}

#[test]
fn a_flushed_subscriber_is_released_before_shutdown_returns() {
    for panics in [false, true] {
        let engine = manual_engine(&Registry::new());
        let (on_drop, dropped) = mpsc::channel();
        let store = Arc::new(Store { owner: Mutex::default(), panics, on_drop });
        engine.handle().subscribe(Arc::<Store>::downgrade(&store), |_, _| ());
        *store.owner.lock().unwrap() = Some(store.clone());
        drop(store);
        assert_eq!(engine.shutdown(NEVER), !panics);
        assert_eq!(dropped.try_recv(), Ok(()));
    }
}
