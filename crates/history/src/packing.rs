//! Compression of columns. This module is independent of series, tiers and timestamps.
//!
//! | module | packs | used for |
//! |---|---|---|
//! | [`numbers`] | a block of scalars, delta-encoded | closed blocks of coarse tiers |
//! | [`pieces`] | scalars, a few at a time | open blocks and the finest tier |
//! | [`plain`] | histogram gains, fast to decode | open blocks and the finest tier |
//! | [`dense`] | histogram gains, range-coded for size | closed blocks of coarse tiers |

pub(crate) mod bits;
pub(crate) mod dense;
pub(crate) mod numbers;
pub(crate) mod pieces;
pub(crate) mod plain;
