//! Selects the portable back end on targets that the native one does not support.

use std::env::var;

fn main() {
    println!("cargo::rerun-if-changed=build.rs");
    let has_cfg = |cfg: &str| var(format!("CARGO_CFG_{cfg}")).is_ok();
    let is_64_bit = var("CARGO_CFG_TARGET_POINTER_WIDTH").is_ok_and(|width| width == "64");
    if !is_64_bit || !(has_cfg("UNIX") || has_cfg("WINDOWS")) || has_cfg("MIRI") {
        println!("cargo::rustc-cfg=tachometer_portable");
        // For the engine's build script.
        println!("cargo::metadata=portable=true");
    }
}
