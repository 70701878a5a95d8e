//! Callbacks that the application adds to a registry.

use std::any::Any;
use std::sync::{Arc, Weak};
use tachometer_model::layout::Labels;

/// A function that is called before the values for each snapshot are read.
pub(crate) struct CollectorHook {
    pub(crate) call: Arc<dyn Fn() + Send + Sync>,
    /// The name that is logged if the hook blocks.
    pub(crate) name: Option<Arc<str>>,
    /// The hook is removed when its owner is dropped.
    pub(super) owner: Option<Weak<dyn Any + Send + Sync>>,
    /// The labels of the scope that the hook was added through.
    pub(super) scope: Labels,
}

crate::debug! { CollectorHook {} }

/// The name and the function of a [`CollectorHook`].
pub(crate) type CollectorCall = (Option<Arc<str>>, Arc<dyn Fn() + Send + Sync>);

/// A callback that runs when an engine starts on the registry.
pub(crate) struct StartCallback(pub(crate) Box<dyn FnOnce() + Send>);

crate::debug! { StartCallback {} }
