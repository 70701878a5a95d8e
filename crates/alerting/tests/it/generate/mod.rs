//! Checks the generated Grafana and Prometheus files with those projects' own tools: Grafana's
//! published types, `promtool`, and a Prometheus that scrapes this machine.

mod counts;
mod fleet;
mod histograms;
mod host;
mod names;
mod promtool;
mod scenarios;
mod types;
