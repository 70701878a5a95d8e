//! Passes the optimization level to the benchmarks, which report it.

fn main() {
    let level = std::env::var("OPT_LEVEL").expect("Cargo sets OPT_LEVEL");
    println!("cargo::rustc-env=TACHO_OPT_LEVEL={level}");
    println!("cargo::rerun-if-changed=build.rs");
}
