//! Runs loom models of the kernel, tachometer's lock-free core. Also runs mutation tests, which
//! *weaken* one step of the protocol (a `Site`) by skipping it or relaxing its ordering. The model
//! must then fail.
//!
//! The crate documentation of `tachometer-kernel` defines the terms and the numbered claims that
//! the models check.
//!
//! The models are in `tests`, and `README.md` describes them. Run them with
//! `cargo test -p loom-tests`.

#![cfg(tachometer_loom)]

use std::cell::{Cell, RefCell};
use std::collections::BTreeMap;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::time::Instant;
use tachometer_kernel::sync::weaken::set as weaken;

mod process;
mod threads;

pub use process::*;
pub use tachometer_kernel::sync::weaken::Site;
pub use threads::*;

// Loom runs all threads of a model on the thread of its test, so each test has its own copy of
// these values.
thread_local! {
    /// The number of executions of the current model that loom has explored.
    static EXECUTIONS: Cell<usize> = const { Cell::new(0) };
    /// For each case passed to `assert_reachable`, whether any execution has reached it.
    static REACHED: RefCell<BTreeMap<&'static str, bool>> = const { RefCell::new(BTreeMap::new()) };
}

/// A part of the panic message with which loom reports a data race.
pub const RACE: &str = "Causality violation";

/// Declares a test for each model. An entry has the form `name: bound, model;`, where `bound` is
/// the maximum number of preemptions in one execution.
#[macro_export]
macro_rules! models {
    ($($name:ident: $bound:literal, $model:expr;)*) => {$(
        #[test]
        fn $name() {
            $crate::bounded($bound, || $model);
        }
    )*};
}

/// Declares a test for each mutation, given the site to weaken, a part of the expected failure
/// message, the bound on preemptions, and the model.
#[macro_export]
macro_rules! mutation_tests {
    ($($name:ident: $site:ident, $failure:expr, $bound:literal, $model:expr;)*) => {$(
        #[test]
        fn $name() {
            $crate::assert_fails_if_weakened($crate::Site::$site, $failure, Some($bound), || $model);
        }
    )*};
}

/// Explores every execution.
pub fn exhaustively(model: impl Fn() + Send + Sync + 'static) {
    explore(None, model);
}

/// Explores the executions with at most `preemptions` preemptions, plus the number in
/// `TACHOMETER_EXTRA_PREEMPTIONS`.
pub fn bounded(preemptions: usize, model: impl Fn() + Send + Sync + 'static) {
    let extra = std::env::var("TACHOMETER_EXTRA_PREEMPTIONS")
        .map_or(0, |extra| extra.parse().expect("TACHOMETER_EXTRA_PREEMPTIONS must be a number"));
    explore(Some(preemptions + extra), model);
}

/// Fails the model unless `condition` holds in at least one execution. This shows that the model
/// reaches `case` within its bound on preemptions.
pub fn assert_reachable(case: &'static str, condition: bool) {
    REACHED.with_borrow_mut(|reached| *reached.entry(case).or_default() |= condition);
}

/// Explores `model` with `site` weakened, and asserts that it fails with a message that contains
/// `expected`.
pub fn assert_fails_if_weakened(
    site: Site,
    expected: &str,
    preemptions: Option<usize>,
    model: impl Fn() + Send + Sync + 'static,
) {
    let outcome = catch_unwind(AssertUnwindSafe(|| {
        weaken(site);
        explore(preemptions, model);
    }));
    weaken(Site::None);
    let panic = outcome.expect_err("the model passed although its ordering was weakened");
    let message = panic.downcast_ref::<String>().map(String::as_str);
    let message = message.or_else(|| panic.downcast_ref().copied()).unwrap_or_default();
    assert!(message.contains(expected), "the model failed with an unexpected message: {message}");
}

fn explore(preemptions: Option<usize>, model: impl Fn() + Send + Sync + 'static) {
    let mut builder = loom::model::Builder::new();
    builder.preemption_bound = preemptions;
    builder.max_branches = 10_000;
    EXECUTIONS.set(0);
    REACHED.take();
    let began = Instant::now();
    builder.check(move || {
        EXECUTIONS.set(EXECUTIONS.get() + 1);
        model();
    });
    let test = std::thread::current();
    let name = test.name().unwrap_or_default();
    println!("{name}: {} executions in {:.1?}", EXECUTIONS.get(), began.elapsed());
    for (case, is_reached) in REACHED.take() {
        assert!(is_reached, "no execution reached this case: {case}");
    }
}
