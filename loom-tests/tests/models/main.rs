//! The models, by topic. A canary weakens one step of the protocol, and its model must then fail.
#![cfg(tachometer_loom)]

mod binding;
mod causality;
mod expiry;
mod groups;
mod histograms;
mod incomplete;
mod lease;
mod messages;
mod operations;
mod publish;
mod shards;
mod totals;

/// Declares a test for each model, with its bound on preemptions.
macro_rules! models {
    ($($name:ident: $bound:literal, $model:expr;)*) => {$(
        #[test]
        fn $name() {
            loom_tests::bounded($bound, || $model);
        }
    )*};
}

/// Declares a test for each canary: the site, a part of the expected failure, the bound on preemptions, and the model.
macro_rules! canaries {
    ($($name:ident: $site:ident, $failure:expr, $bound:literal, $model:expr;)*) => {$(
        #[test]
        fn $name() {
            loom_tests::canary(loom_tests::Site::$site, $failure, Some($bound), || $model);
        }
    )*};
}

use {canaries, models};

/// How loom reports a data race.
const RACE: &str = "Causality violation";
