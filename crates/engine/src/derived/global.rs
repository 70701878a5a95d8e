//! Structs of metrics in a `static`, which are exported before their first use.
//!
//! [`global!`](crate::global) places a function in the section of the executable whose functions
//! the loader calls before `main`. That function only links a [`Node`] into a list. It takes no
//! lock, because that would install the fork handlers. An engine that starts on the global registry
//! walks the list, and registers [placeholders](crate::registry::name_precedence) for each unused
//! struct.

use super::metrics::{Metrics, register_global, register_placeholders};
use crate::{Error, Registry};
use once_cell::race::{OnceBox, OnceRef};
use std::fmt;
use std::ops::Deref;
use std::sync::Arc;
use tachometer_kernel::keep_plugin_loaded;

/// Declares a `static` that holds a struct of [`Metrics`](crate::Metrics) in
/// [`Registry::global`](crate::Registry::global).
///
/// The struct is registered at its first use. Until then, an engine on that registry exports its
/// series at zero, except for summaries and histograms with computed buckets. Those zeros give way
/// to any other metric of the same name, and the struct's alerts are not evaluated. The zeros appear
/// on Linux, Android, the BSDs, illumos, Windows and Apple's systems, but not on WebAssembly.
///
/// Using the struct does not keep the registry from being [configured](crate::Registry::configure).
///
/// `[recording]` settings that are applied before the first use take full effect. After the first
/// use, only `family_limit` does: histograms keep their precision and bounds, and a warning names
/// them.
///
/// Before the first use, the dashboard shows default panels instead of the declared ones. From the
/// first use on, if another metric has the same name, the one that was registered earlier is
/// exported, and an error is logged.
///
/// A plugin that has such a struct, and shares this library with its host, must stay loaded. With
/// glibc, `dlclose` therefore leaves it loaded. Elsewhere, do not unload it.
///
/// ```
/// use tachometer::{Counter, Engine};
///
/// #[derive(tachometer::Metrics)]
/// struct LogMetrics {
///     /// Entries committed.
///     commits: Counter,
/// }
/// tachometer::global!(static LOG: LogMetrics);
///
/// let engine = Engine::builder().start()?;
/// assert_eq!(engine.refresh().counter("commits_total")?, 0);
/// LOG.commits.inc();
/// # Ok::<(), tachometer::Error>(())
/// ```
#[macro_export]
macro_rules! global {
    ($(#[$attribute:meta])* $vis:vis static $name:ident: $type:ty $(;)?) => {
        $(#[$attribute])*
        $vis static $name: $crate::Global<$type> = {
            extern "C" fn __tachometer_link() {
                static __TACHOMETER_NODE: $crate::__derive::Node =
                    $crate::__derive::Node::new(|| $crate::__derive::Node::register(&$name));
                __TACHOMETER_NODE.link();
            }
            // The loader calls each pointer in these sections as a C function.
            #[used]
            #[cfg_attr(
                any(
                    target_os = "linux", target_os = "android", target_os = "freebsd",
                    target_os = "netbsd", target_os = "openbsd", target_os = "dragonfly",
                    target_os = "illumos",
                ),
                unsafe(link_section = ".init_array")
            )]
            #[cfg_attr(
                target_vendor = "apple",
                unsafe(link_section = "__DATA,__mod_init_func,mod_init_funcs")
            )]
            #[cfg_attr(windows, unsafe(link_section = ".CRT$XCU"))]
            static __TACHOMETER_CONSTRUCTOR: extern "C" fn() = __tachometer_link;
            $crate::__derive::Node::unregistered()
        };
    };
}

/// The type of a `static` that [`global!`](crate::global) declares. It dereferences to the struct.
///
/// If another metric has taken one of the struct's names, or a field's computed buckets are invalid,
/// an error is logged and that field's updates are not exported. [`Metrics::register`] returns the
/// error instead.
///
/// The first use allocates, so a global allocator must record in plain `static` handles.
///
/// # Panics
/// The first use panics if no registry could take one of the metrics, for example because the
/// process has no storage for another series.
pub struct Global<T>(OnceBox<T>);

impl<T: Metrics> Global<T> {
    /// Threads that race here all register the same series, so none has to wait for another.
    fn register(&self) -> Result<&T, Error> {
        self.0.get_or_try_init(|| {
            let mut handles = register_global(T::STRUCT, std::ptr::from_ref(self).addr())?;
            Ok(Box::new(T::from_handles(&mut handles)))
        })
    }

    #[cold]
    #[inline(never)]
    fn register_or_panic(&self) -> &T {
        self.register().unwrap_or_else(|error| panic!("`{}`: {error}", T::STRUCT.name))
    }
}

impl<T: Metrics> Deref for Global<T> {
    type Target = T;

    #[inline(always)]
    fn deref(&self) -> &T {
        match self.0.get() {
            Some(metrics) => metrics,
            None => self.register_or_panic(),
        }
    }
}

impl<T: fmt::Debug> fmt::Debug for Global<T> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_tuple("Global").field(&self.0.get()).finish()
    }
}

/// The start of the list, which only grows.
static FIRST: OnceRef<'static, Node> = OnceRef::new();

/// An entry in the list of global structs.
#[derive(Debug)]
pub struct Node {
    register: fn(),
    next: OnceRef<'static, Node>,
}

impl Node {
    /// Creates a node whose function registers the placeholders of one struct.
    pub const fn new(register: fn()) -> Node {
        Node { register, next: OnceRef::new() }
    }

    /// Adds the node to the end of the list, unless it is already there.
    pub fn link(&'static self) {
        // The list, and later the registry, refer to the library that has the struct.
        keep_plugin_loaded(self);
        let mut node = FIRST.get_or_init(|| self);
        while !std::ptr::eq(node, self) {
            node = node.next.get_or_init(|| self);
        }
    }

    /// Returns the initial value of a `static`. A method of `Global` would hide one of the struct.
    pub const fn unregistered<T>() -> Global<T> {
        Global(OnceBox::new())
    }

    /// Registers the placeholders of `global`, unless it has been used.
    pub fn register<T: Metrics>(global: &Global<T>) {
        if global.0.get().is_none() {
            register_placeholders(T::STRUCT, std::ptr::from_ref(global).addr());
        }
    }
}

/// Exports all global structs, if `registry` is a view of the global registry.
pub(crate) fn register_all(registry: &Registry) {
    if !Arc::ptr_eq(&registry.inner, &Registry::global().inner) {
        return;
    }
    let mut next = FIRST.get();
    while let Some(node) = next {
        (node.register)();
        next = node.next.get();
    }
}
