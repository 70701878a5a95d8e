//! Tests of alert delivery to a real Alertmanager, to faulty servers, to logs and to callbacks.
//! Handlers do not delay each other, queues are bounded, and nothing is lost until a queue is full.

mod alertmanager;
mod capacity;
mod changes;
mod delivery;
mod exit;
mod faults;
mod log;
mod node;
mod prometheus;
mod refusals;
mod settings;
mod tls;
mod webhook;
