//! Detects a checkout without symbolic links, which is the default on Windows.
//!
//! `src/shared` is a link to the source that versions 0.13 and 0.14 share. With a link,
//! `cargo vendor` copies that source into the package. In a checkout without symbolic links,
//! `src/shared` is a plain file. This script then sets `cfg(without_symlinks)`, which makes
//! `lib.rs` read the shared source from outside the package.

fn main() {
    println!("cargo::rerun-if-changed=build.rs");
    println!("cargo::rustc-check-cfg=cfg(without_symlinks)");
    if !std::path::Path::new("src/shared").is_dir() {
        println!("cargo::rustc-cfg=without_symlinks");
    }
}
