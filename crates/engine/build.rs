//! Enables `tachometer_portable` if the kernel crate uses its portable back end.

fn main() {
    println!("cargo::rerun-if-changed=build.rs");
    if std::env::var_os("DEP_TACHOMETER_PORTABLE").is_some() {
        println!("cargo::rustc-cfg=tachometer_portable");
    }
}
