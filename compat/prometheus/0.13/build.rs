//! Detects a checkout without symbolic links, which is the default on Windows.
//!
//! `src/shared` is a link to the source that both versions share, and `cargo vendor` copies its
//! target into the package. Without symbolic links it is a plain file, so the source is read from
//! outside the package.

fn main() {
    println!("cargo::rerun-if-changed=build.rs");
    println!("cargo::rustc-check-cfg=cfg(without_symlinks)");
    if !std::path::Path::new("src/shared").is_dir() {
        println!("cargo::rustc-cfg=without_symlinks");
    }
}
