//! Publishes values that were counted elsewhere, in another library or another process.
//!
//! [`Collected`] and [`Publisher`] take whole families and work out which series have started or
//! ended. A caller that already knows this can instead store the values in a [`Page`], and add and
//! remove series with [`exchange`].

pub use crate::collected::{Collected, CollectedFamily, CollectedValue};
pub use crate::page::{
    Baseline, Page, SCRAPE_TIME, SCRAPE_TIME_SOURCE, Values, Versioned, exchange, exchange_scraped,
};
pub use crate::record::float::publish::Publisher;
pub use crate::registry::outside::{
    Newcomer, Place, Placed, needs_scrape_times, request_scrape_times,
};
pub use crate::registry::scraped::{SCRAPED_COUNTER, counter_holds};
