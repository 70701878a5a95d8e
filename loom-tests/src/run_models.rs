//! Makes `cargo test -p loom-tests` run the models. They need the kernel to be optimized and
//! compiled with `--cfg tachometer_loom`, which a manifest cannot ask for, so this program runs
//! Cargo again. It passes its arguments on to the models' test harness.

use std::path::Path;
use std::process::{Command, ExitCode};
use std::{env, io};

fn main() -> io::Result<ExitCode> {
    if cfg!(feature = "hardware") {
        eprintln!(
            "No loom model runs with --all-features or the feature `hardware`. \
             To run the models: cargo test -p loom-tests"
        );
        return Ok(ExitCode::SUCCESS);
    }
    let mut cargo = Command::new(env!("CARGO"));
    cargo.args(["test", "--package", "loom-tests", "--profile", "bench"]);
    // Other flags in the same directory would make Cargo rebuild the user's optimized crates.
    cargo.arg("--target-dir").arg(Path::new(env!("CARGO_TARGET_TMPDIR")).with_file_name("loom"));
    for entry in Path::new(env!("CARGO_MANIFEST_DIR")).join("tests").read_dir()? {
        let path = entry?.path();
        if path.is_dir() || path.extension().is_some_and(|extension| extension == "rs") {
            cargo.arg("--test").args(path.file_stem());
        }
    }
    cargo.arg("--").args(env::args_os().skip(1));
    // This variable takes precedence over every other source of flags.
    let status = cargo.env("CARGO_ENCODED_RUSTFLAGS", encoded_flags()).status()?;
    Ok(if status.success() { ExitCode::SUCCESS } else { ExitCode::FAILURE })
}

/// Returns the compiler flags of the user's environment, followed by the cfg.
fn encoded_flags() -> String {
    const SEPARATOR: &str = "\x1f";
    let flags = env::var("CARGO_ENCODED_RUSTFLAGS")
        .unwrap_or_else(|_| env::var("RUSTFLAGS").unwrap_or_default().replace(' ', SEPARATOR));
    let flags = flags.split(SEPARATOR).filter(|flag| !flag.is_empty());
    Vec::from_iter(flags.chain(["--cfg", "tachometer_loom"])).join(SEPARATOR)
}
