//! Integration tests of `tachometer-serve`.

mod abuse;
mod access;
mod aggregated;
mod api;
mod api_limits;
mod axum;
mod backend;
mod budget;
mod content;
mod dashboard;
mod degraded;
mod exposure;
mod filter;
mod filtered_metrics;
mod grafana;
mod health;
mod http;
mod memory;

mod process;
mod rules;
mod scrape_memory;
mod slowest;
mod sums;
mod tls;
mod windows;
mod worst;
