//! Tests of rule file validation, template expansion and alert behaviour, checked against a real
//! `promtool`.

mod alert_config;
mod binding;
mod capacity;
mod causes;
mod confirmation;
mod culprits;
mod diagnosis;
mod engine;
mod expansion;
mod faults;
mod files;
mod lab;
mod life_cycle;
mod live;
mod manager;
mod missing;
mod oracle;
mod raft;
mod raft_faults;
mod recipes;
mod resolution;
mod retention;
mod sampling;
mod templates;
mod windows;
