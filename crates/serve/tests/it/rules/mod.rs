//! Rules and alerts over HTTP: a comparison with a real Prometheus, and the event stream over each
//! transport.

mod compare;
mod events;
mod transports;
