//! Follows the kernel's choice of the portable back end.

fn main() {
    println!("cargo::rerun-if-changed=build.rs");
    if std::env::var_os("DEP_TACHOMETER_PORTABLE").is_some() {
        println!("cargo::rustc-cfg=tachometer_portable");
    }
}
