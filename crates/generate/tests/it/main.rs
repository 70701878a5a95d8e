//! What is made of declarations for Grafana and Prometheus, held against their own judges: Grafana's published types, `promtool`, and
//! a Prometheus that scrapes this machine's values.

mod histograms;
mod host;
mod names;
mod promtool;
mod scenarios;
mod types;
