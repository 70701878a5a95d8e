//! Selects how the kernel gets its memory. The native back end reserves address space, and needs a
//! 64-bit Unix or Windows target. Other targets, and Miri, get the portable back end, which uses
//! the heap.

use std::env::var;

fn main() {
    println!("cargo::rerun-if-changed=build.rs");
    let has_cfg = |cfg: &str| var(format!("CARGO_CFG_{cfg}")).is_ok();
    let is_64_bit = var("CARGO_CFG_TARGET_POINTER_WIDTH").is_ok_and(|width| width == "64");
    if !is_64_bit || !(has_cfg("UNIX") || has_cfg("WINDOWS")) || has_cfg("MIRI") {
        println!("cargo::rustc-cfg=tachometer_portable");
        // Cargo passes this value to the build script of `tachometer-engine`.
        println!("cargo::metadata=portable=true");
    }
}
