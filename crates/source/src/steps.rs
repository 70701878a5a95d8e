//! The separate steps of a scrape, with which the cluster drill records scrapes and replays them on
//! a manual clock. This module is not part of the public API.

pub use crate::http::Response;
pub use crate::scrape::{fetch, parse_response};
pub use crate::set::{begin_poll, finish_poll};
