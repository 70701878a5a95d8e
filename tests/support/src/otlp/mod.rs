//! An OTLP decoder and a real collector.

pub mod oracle;
pub mod rotel;
