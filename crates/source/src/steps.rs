//! The separate steps of a scrape, with which the cluster drill records scrapes and replays them on
//! a manual clock, and `tacho diff` reads them. This module is not part of the public API.

pub use crate::format::{Details, parse_in_detail};
pub use crate::http::Response;
pub use crate::scrape::{fetch, parse_response};
pub use crate::set::{begin_poll, finish_poll};
