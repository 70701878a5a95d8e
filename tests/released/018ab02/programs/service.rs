//! A complete service, small enough to copy: it counts and times orders by shop, and is seen by everybody who should see it.
//!
//! ```sh
//! cargo run --example service --all-features             # then look at http://127.0.0.1:9464/
//! cargo run --example service --all-features -- --for 5  # ends by itself
//! cargo test --example service --all-features            # how its metrics are tested
//! ```
//!
//! A program of your own that does all of it has tachometer with the features `page`, `health`, `notify` and `push`, and `testing` among its
//! `[dev-dependencies]`.
//!
//! | variable | what it adds |
//! |---|---|
//! | `HISTORY=DIRECTORY` | the past outlives the process: `tacho open DIRECTORY` shows it, also after a crash |
//! | `WEBHOOK=URL` | alerts are posted there |
//! | `OTLP=URL` | metrics are sent to that collector, such as `http://127.0.0.1:4318` |

use std::error::Error;
use std::sync::Arc;
use std::time::{Duration, Instant};

use tachometer::health::Health;
use tachometer::notify::{Log, Notifier, Webhook};
use tachometer::rules::{RuleFile, RuleManager};
use tachometer::{
    Counter, Engine, Family, Histogram, History, Listener, Pusher, Registry, Target, Unit, bundle,
};

bundle! {
    /// What the service records of orders.
    pub struct OrderMetrics("orders_", "Orders") {
        /// Orders by shop.
        pub placed: Family<Counter, 1> = "placed_total", keys(["shop"])
            => asks("How many orders come, and from where?"), titled("Orders"), headline();
        /// Orders that were refused.
        pub refused: Counter = "refused_total"
            => asks("Are orders refused?"), titled("Refused orders");
        /// From an order to its answer.
        pub duration: Histogram = "duration_seconds", unit(Unit::Nanoseconds)
            => asks("How long does a shop wait?"), titled("Time to answer"), headline();
    }
}

/// When somebody is to be told: in Prometheus's own words.
const RULES: &str = "
groups:
- name: orders
  rules:
  - alert: OrdersSlow
    expr: histogram_quantile(0.99, rate(orders_duration_seconds[1m])) > 0.05
    for: 10s
    labels: {severity: warning, component: orders}
    annotations:
      summary: Shops wait long
      description: 'One order in a hundred takes more than {{ $value | humanizeDuration }}.'
";

/// The service itself.
struct Orders {
    metrics: OrderMetrics,
}

impl Orders {
    fn new(registry: &Registry) -> Result<Orders, tachometer::Error> {
        Ok(Orders { metrics: OrderMetrics::register(registry)? })
    }

    fn place(&self, shop: &str, pieces: u32) -> bool {
        let _timer = self.metrics.duration.start();
        if pieces == 0 {
            self.metrics.refused.inc();
            return false;
        }
        std::thread::sleep(Duration::from_millis(2)); // the work
        self.metrics.placed.at([shop]).inc();
        true
    }
}

fn main() -> Result<(), Box<dyn Error>> {
    let variable = |name| std::env::var(name).ok();
    let registry = Registry::new();
    let orders = Orders::new(&registry)?;
    let engine = Engine::builder().registry(&registry).label("service", "orders").start()?;

    // The past, and rules over it.
    let history = match variable("HISTORY") {
        Some(directory) => History::builder().directory(directory),
        None => History::builder(),
    };
    let history = history.start(&engine)?;
    let notifier = match variable("WEBHOOK") {
        Some(url) => Notifier::builder(&engine).handler("hook", Webhook::new(url)),
        None => Notifier::builder(&engine).handler("log", Log::new()),
    };
    let health = Health::builder().start(&engine)?;
    let rules = RuleManager::builder()
        .file(RuleFile::parse("orders.yml", RULES)?)
        .observer(Arc::new(notifier.start()?)) // who is told of alerts
        .observer(Arc::new(health.clone())) // /health knows of them, too
        .start(&engine, &history)?;

    // Who wants to see it: Prometheus, people, a collector.
    let listener = Listener::builder()
        .query(rules.source(), Default::default())
        .rules(&rules)
        .health(&health)
        .bind(&engine, variable("LISTEN").unwrap_or("127.0.0.1:9464".to_owned()))?;
    let otlp = |url: String| Target::otlp(&url).resource("service.name", "orders");
    let pusher = variable("OTLP").map(|url| Pusher::builder(&engine).target("otlp", otlp(url)));
    let _pusher = pusher.map(|pusher| pusher.start()).transpose()?;
    println!("look at http://{}/; Prometheus reads /metrics there", listener.local_addr());

    let arguments: Vec<String> = std::env::args().skip(1).collect();
    let seconds = match &arguments[..] {
        [flag, seconds] if flag == "--for" => seconds.parse()?,
        _ => u64::MAX,
    };
    let began = Instant::now();
    std::thread::scope(|scope| {
        for shop in ["north", "south", "west"] {
            let orders = &orders;
            scope.spawn(move || {
                for number in 0.. {
                    if began.elapsed().as_secs() >= seconds {
                        break;
                    }
                    orders.place(shop, number % 50);
                }
            });
        }
    });
    let now = engine.refresh();
    let waited = now.histogram("orders_duration_seconds")?;
    let p99 = waited.quantile_duration(0.99).unwrap_or_default();
    println!("{} orders, p99 {p99:?}", waited.count());
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;
    use tachometer::testing::Collector;

    #[test]
    fn an_order_is_counted_by_its_shop_and_a_refused_one_is_not() {
        let test = Collector::new();
        let orders = Orders::new(test.registry()).unwrap();
        assert!(orders.place("north", 3));
        assert!(!orders.place("north", 0));
        let recorded = test.cut();
        recorded.assert_counter("orders_placed_total", &[("shop", "north")], 1);
        recorded.assert_counter("orders_refused_total", &[], 1);
        test.total().assert_histogram("orders_duration_seconds", &[]).count(2);
    }
}
