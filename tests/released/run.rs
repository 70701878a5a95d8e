//! Runs the frozen programs of each release and checks that the frozen files are unchanged.

mod harness;

#[allow(warnings, clippy::all, clippy::pedantic, reason = "frozen code")]
mod programs {
    include!(concat!(env!("OUT_DIR"), "/programs.rs"));
}

use std::process::ExitCode;
use std::time::Duration;

use harness::{checksums, features, http_client, runner};
use libtest_mimic::{Arguments, Trial};

/// The time limit that `substitutions.rs` gives the programs instead of a shorter one.
const TIMEOUT: Duration = Duration::from_secs(60);

fn trial(name: &str, test: impl FnOnce() -> harness::Result + Send + 'static) -> Trial {
    Trial::test(name, || Ok(test()?))
}

fn main() -> ExitCode {
    if let Ok(program) = std::env::var(runner::PROGRAM) {
        let found = programs::ALL.iter().find(|(name, _)| *name == program);
        return found.unwrap_or_else(|| panic!("there is no program {program}")).1();
    }
    let mut trials = vec![
        trial("frozen_files_are_unchanged", checksums::frozen_files_are_unchanged),
        trial("an_empty_post_has_a_length", http_client::an_empty_post_has_a_length),
        trial("7d59e481/features", || features::features_are_kept("7d59e481")),
        trial("018ab02/features", || features::features_are_kept("018ab02")),
        trial("7362652c/features", || features::features_are_kept("7362652c")),
        trial("8fec224c/features", || features::features_are_kept("8fec224c")),
        trial("041370af/features", || features::features_are_kept("041370af")),
        trial("01cf7474/features", || features::features_are_kept("01cf7474")),
        trial("f51e27e1/features", || features::features_are_kept("f51e27e1")),
        trial("c2d01f54/features", || features::features_are_kept("c2d01f54")),
        trial("90aa8470/features", || features::features_are_kept("90aa8470")),
    ];
    trials.extend(programs::ALL.iter().map(|(name, _)| trial(name, || runner::run(name))));
    libtest_mimic::run(&Arguments::from_args(), trials).exit_code()
}
