//! A real Prometheus server, and targets for it to scrape.

pub mod page;
pub mod panels;
pub mod server;
