//! A complete service, small enough to copy. It counts and times orders by shop, and has a
//! dashboard and an alert.
//!
//! ```sh
//! cargo run --example service --all-features             # then open http://127.0.0.1:9464/
//! cargo run --example service --all-features -- --for 5  # stops after five seconds
//! cargo test --example service --all-features            # tests its metrics
//! ```
//!
//! A program like this needs the features `derive` and `full`, and the `testing` feature in its
//! `[dev-dependencies]`. The operator configures it with environment variables, or with the file
//! that `METRICS_CONFIG` names:
//!
//! | Variables | Effect |
//! |---|---|
//! | `TACHOMETER_LISTENER_ADDRESS=0.0.0.0:9464` | Lets other machines scrape it. |
//! | `TACHOMETER_LISTENER_ALLOW=10.0.0.0/8` | Admits only that network, and gives it the dashboard too. |
//! | `TACHOMETER_HISTORY_DIRECTORY=DIRECTORY` | Persists the history. `tacho open DIRECTORY` shows it, even after a crash. |
//! | `TACHOMETER_NOTIFY_HOOK_TYPE=webhook`, `TACHOMETER_NOTIFY_HOOK_URLS='["URL"]'` | Posts alerts to a webhook instead of logging them. |
//! | `TACHOMETER_TARGETS_OTEL_TYPE=otlp`, `TACHOMETER_TARGETS_OTEL_URL=URL` | Sends the metrics to an OpenTelemetry collector. |

use std::error::Error;
use std::time::{Duration, Instant};

use tachometer::rules::RuleFile;
use tachometer::{Counter, FamilyOf, Metrics as _, Monitor, Registry, Timing};

/// The service's order metrics. Each has a panel on the dashboard.
#[derive(tachometer::Metrics)]
#[metrics(prefix = "orders", title = "Orders")]
struct OrderMetrics {
    /// Orders by shop.
    #[metrics(asks("How many orders come, and from where?"), headline())]
    placed: FamilyOf<Counter, Origin<'static>>,
    /// Orders that were refused.
    refused: Counter,
    /// Time from receiving an order to responding.
    #[metrics(asks("How long does a shop wait?"), headline())]
    duration: Timing,
}

/// The labels of an order.
#[derive(tachometer::Labels)]
struct Origin<'a> {
    shop: &'a str,
}

/// The service's alert, in Prometheus's rule format.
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

    /// Places an order, and returns whether it was accepted. An order of zero pieces is refused.
    fn place(&self, shop: &str, pieces: u32) -> bool {
        let _timer = self.metrics.duration.start();
        if pieces == 0 {
            self.metrics.refused.inc();
            return false;
        }
        std::thread::sleep(Duration::from_millis(2)); // the work
        self.metrics.placed.at(Origin { shop }).inc();
        true
    }
}

fn main() -> Result<(), Box<dyn Error>> {
    let mut builder =
        Monitor::builder().label("service", "orders").rules(RuleFile::parse("orders.yml", RULES)?);
    if let Some(path) = std::env::var_os("METRICS_CONFIG") {
        builder = builder.config_file(path);
    }
    let monitor = builder.start()?;
    if let Some(listener) = monitor.listener() {
        println!("the dashboard and /metrics are at {}", listener.address());
    }
    let orders = Orders::new(Registry::global())?;

    let arguments: Vec<String> = std::env::args().skip(1).collect();
    let seconds = match &arguments[..] {
        [flag, seconds] if flag == "--for" => seconds.parse()?,
        _ => u64::MAX,
    };
    let start = Instant::now();
    std::thread::scope(|scope| {
        for shop in ["north", "south", "west"] {
            let orders = &orders;
            scope.spawn(move || {
                for number in 0.. {
                    if start.elapsed().as_secs() >= seconds {
                        break;
                    }
                    // Every 50th order has zero pieces, and is refused.
                    orders.place(shop, number % 50);
                }
            });
        }
    });
    let snapshot = monitor.engine().refresh();
    let durations = snapshot.histogram("orders_duration_seconds")?;
    let p99 = durations.quantile_duration(0.99).unwrap_or_default();
    println!("{} orders, p99 {p99:?}", durations.count());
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
        // `cut` takes a snapshot, and returns what was recorded since the previous call.
        let recorded = test.cut();
        recorded.assert_counter("orders_placed_total", &[("shop", "north")], 1);
        recorded.assert_counter("orders_refused_total", &[], 1);
        test.total().assert_histogram("orders_duration_seconds", &[]).count(2);
    }
}
