//! Runs the frozen programs that use `global!`. They have a binary of their own, because linking
//! one adds its series to the global registry of every other program in that binary.

#![allow(warnings, clippy::all, clippy::pedantic, reason = "frozen code")]

#[rustfmt::skip]
#[path = "90aa8470/linked/documented.rs"]
mod documented;
#[rustfmt::skip]
#[path = "90aa8470/linked/globals.rs"]
mod globals;

#[test]
fn globals_of_90aa8470() -> Result<(), tachometer::Error> {
    // This one needs to start the first engine of the global registry.
    globals::main()?;
    documented::main()
}
