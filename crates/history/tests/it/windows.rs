//! The history against a naive store that keeps every generation: windows, tiers, bounds, and what it says of itself.

mod classic;
mod coming;
mod latest;
mod model;
mod queried;
mod rules;
mod sliding;
mod starts;
