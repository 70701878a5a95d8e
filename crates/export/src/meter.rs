//! Lets a server limit the memory that an encoder keeps.

use std::io;

/// Asks for the memory of an encoder. The default grants any amount.
#[derive(Default)]
pub(crate) struct Meter<'a>(pub(crate) Option<&'a mut dyn FnMut(usize) -> io::Result<()>>);

impl Meter<'_> {
    #[inline]
    pub(crate) fn is_limited(&self) -> bool {
        self.0.is_some()
    }

    /// Reports that the encoder has, or is about to have, `bytes` of memory in total.
    #[inline]
    pub(crate) fn keep(&mut self, bytes: usize) -> io::Result<()> {
        match &mut self.0 {
            Some(keep) => keep(bytes),
            None => Ok(()),
        }
    }
}
