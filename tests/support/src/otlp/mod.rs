//! Receivers for OTLP: a decoder in `oracle`, and a real collector in `rotel`.

pub mod oracle;
pub mod rotel;
