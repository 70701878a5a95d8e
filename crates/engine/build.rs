//! Sets the cfg `tachometer_portable` if `tachometer_kernel` uses its portable back end. The build
//! script of that crate reports its choice through `DEP_TACHOMETER_PORTABLE`.

fn main() {
    println!("cargo::rerun-if-changed=build.rs");
    if std::env::var_os("DEP_TACHOMETER_PORTABLE").is_some() {
        println!("cargo::rustc-cfg=tachometer_portable");
    }
}
