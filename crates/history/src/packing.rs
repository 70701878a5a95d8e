//! Compression of columns. This module is independent of series, tiers and timestamps.
//!
//! A *column* holds the values of one series in one *block* of rows, and a *gain* is the increase
//! of a histogram in one row. See the [crate documentation](crate) for the other terms.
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
