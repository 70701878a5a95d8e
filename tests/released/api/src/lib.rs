//! Compiles only while tachometer's API is compatible with every release. `.ci/api` checks it.
//!
//! The modules are generated: see `tests/released/README.md`.

#![allow(warnings, clippy::all, reason = "generated code that is never run")]

#[rustfmt::skip]
mod release_7d59e481 {
    mod none;
    #[cfg(feature = "openraft")]
    mod openraft;
    #[cfg(feature = "all")]
    mod all;
}

#[rustfmt::skip]
mod release_018ab02 {
    mod none;
    #[cfg(feature = "openraft")]
    mod openraft;
    #[cfg(feature = "all")]
    mod all;
}

#[rustfmt::skip]
mod release_7362652c {
    mod none;
    #[cfg(feature = "openraft")]
    mod openraft;
    #[cfg(feature = "all")]
    mod all;
}

#[rustfmt::skip]
mod release_8fec224c {
    mod none;
    #[cfg(feature = "openraft")]
    mod openraft;
    #[cfg(feature = "all")]
    mod all;
}

#[rustfmt::skip]
mod release_041370af {
    mod none;
    #[cfg(feature = "openraft")]
    mod openraft;
    #[cfg(feature = "all")]
    mod all;
}

#[rustfmt::skip]
mod release_01cf7474 {
    mod none;
    #[cfg(feature = "openraft")]
    mod openraft;
    #[cfg(feature = "all")]
    mod all;
}

#[rustfmt::skip]
mod release_f51e27e1 {
    mod none;
    #[cfg(feature = "openraft")]
    mod openraft;
    #[cfg(feature = "all")]
    mod all;
}

#[rustfmt::skip]
mod release_c2d01f54 {
    mod none;
    #[cfg(feature = "openraft")]
    mod openraft;
    #[cfg(feature = "all")]
    mod all;
}

#[rustfmt::skip]
mod release_90aa8470 {
    mod none;
    #[cfg(feature = "openraft")]
    mod openraft;
    #[cfg(feature = "all")]
    mod all;
}
