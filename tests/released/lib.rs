//! An HTTP server for the frozen programs.

#[cfg(feature = "all")]
pub mod server;

// `api/` checks only what holds with all features, and this holds only without `json`.
#[cfg(not(feature = "all"))]
const _: () = {
    const fn is_unwind_safe<T: std::panic::UnwindSafe>() {}
    is_unwind_safe::<tachometer::CsvEncoder>();
};
