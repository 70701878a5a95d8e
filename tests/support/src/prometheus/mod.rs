//! A real Prometheus server, and targets for it to scrape.

pub mod panels;
pub mod scrape_target;
pub mod server;
