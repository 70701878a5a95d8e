//! The in-memory encodings of columns. This module is independent of series, tiers and timestamps.
//!
//! | module | compresses | used for |
//! |---|---|---|
//! | [`numbers`] | a block of scalars, delta-encoded | closed blocks of coarse tiers |
//! | [`frames`] | scalars, a few at a time | open blocks and the finest tier |
//! | [`plain`] | histogram deltas, fast to decode | open blocks and the finest tier |
//! | [`dense`] | histogram deltas, range-coded for size | closed blocks of coarse tiers |

pub(crate) mod bits;
pub(crate) mod dense;
pub(crate) mod frames;
pub(crate) mod numbers;
pub(crate) mod plain;
