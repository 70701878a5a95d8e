//! Real and fake receivers for push targets.

pub mod authority;
pub mod carbon;
pub mod fake;
pub mod fixture;
pub mod load;
pub mod real;
