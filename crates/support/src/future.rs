//! A return type for a method whose future does not borrow its receiver.

/// Stands for `impl Future<Output = $output>` that captures the type parameters of a function, but not the
/// lifetime of `&self`.
///
/// That is what `impl` means in edition 2021, which this crate has. Edition 2024 needs `use<..>` for it, and
/// therefore a name for the type of each `impl Trait` argument. Adding those to a released function would break
/// a call such as `write_async::<T>(..)`.
#[macro_export]
macro_rules! owned_future {
    ($output:ty) => { impl ::core::future::Future<Output = $output> };
}
