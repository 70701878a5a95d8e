//! The state of a handle that either comes from a registry or registers itself on first use.

use once_cell::race::OnceBox;

/// A value that is given from the start, or is made from a declaration `D` when it is first needed.
/// Unlike a `OnceBox`, the first case needs no allocation and no pointer to follow.
#[derive(Debug)]
pub(crate) enum Late<T, D = ()> {
    Given(T),
    Declared(OnceBox<T>, D),
}

impl<T, D> Late<T, D> {
    pub(crate) const fn declared(declaration: D) -> Self {
        Late::Declared(OnceBox::new(), declaration)
    }

    #[inline(always)]
    pub(crate) fn get(&self) -> Option<&T> {
        match self {
            Late::Given(value) => Some(value),
            Late::Declared(cell, _) => cell.get(),
        }
    }

    /// Threads that race may each call `make`, and all get the first result.
    pub(crate) fn get_or_init(&self, make: impl FnOnce(&D) -> T) -> &T {
        match self {
            Late::Given(value) => value,
            Late::Declared(cell, declaration) => cell.get_or_init(|| Box::new(make(declaration))),
        }
    }
}
