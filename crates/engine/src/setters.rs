//! Macros for common boilerplate: builder methods that only set a field, and `Debug`
//! implementations.

/// Generates a documented setter for each line `name(value: Type) => field;`.
#[doc(hidden)]
#[macro_export]
macro_rules! setters {
    ($($(#[$doc:meta])* $name:ident($value:ident: $type:ty) => $($field:tt).+;)*) => { $(
        $(#[$doc])*
        #[inline]
        pub fn $name(mut self, $value: $type) -> Self {
            self.$($field).+ = $value.into();
            self
        }
    )* };
}

/// Implements `Debug` in one of two ways.
///
/// `debug! { Name { a, b } }` prints the fields `a` and `b`, followed by `..`.
///
/// `debug! { Name as text }` delegates to `Display`, so that an error is readable when `main`
/// returns it or `unwrap` panics on it.
#[doc(hidden)]
#[macro_export]
macro_rules! debug {
    ($($name:ident { $($field:ident),* })*) => { $(
        impl std::fmt::Debug for $name {
            #[inline]
            fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
                let mut debug = f.debug_struct(stringify!($name));
                $(debug.field(stringify!($field), &self.$field);)*
                debug.finish_non_exhaustive()
            }
        }
    )* };
    ($name:ident as text) => {
        impl std::fmt::Debug for $name {
            #[inline]
            fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
                std::fmt::Display::fmt(self, f)
            }
        }
    };
}
