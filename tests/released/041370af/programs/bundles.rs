//! A bundle that is `#[non_exhaustive]`, and the bundle about a process that does not get to run.

use std::error::Error;
use tachometer::catalogue::process::StarvationMetrics;
use tachometer::testing::Collector;
use tachometer::{Counter, bundle};

bundle! {
    /// The metrics of a shop.
    #[non_exhaustive]
    pub struct ShopMetrics("shop_", "Shop") {
        /// Orders placed.
        pub orders: Counter = "orders_total" => asks("How many orders are placed?");
    }
}

fn main() -> Result<(), Box<dyn Error>> {
    let test = Collector::new();
    ShopMetrics::register(test.registry())?.orders.add(3);
    let starvation = StarvationMetrics::register(test.registry())?;
    starvation.paused.add(5);
    starvation.cpu_throttled.add(7);
    starvation.memory_limit.set(1024.0);

    let cut = test.cut();
    cut.assert_counter("shop_orders_total", &[], 3);
    cut.assert_counter("process_paused_seconds_total", &[], 5);
    cut.assert_counter("process_cgroup_cpu_throttled_seconds_total", &[], 7);
    cut.assert_gauge("process_cgroup_memory_limit_bytes", &[], 1024.0);
    Ok(())
}
