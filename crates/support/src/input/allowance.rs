//! Limits the memory of the values that a parser builds from one input.

use std::cell::Cell;
use std::fmt;

use crate::input::limits::{MAX_DECODED_BYTES, MAX_INPUT_EXPANSION, MIN_DECODED_BYTES};

/// A limit on the memory that a parser may allocate for one input.
///
/// The parser calls [`charge`](Allowance::charge) with the size of each value and the length of
/// each string that it builds. The allocator's overhead is not counted.
#[derive(Debug)]
pub struct Allowance {
    limit: usize,
    used: Cell<usize>,
}

/// The error returned when an [`Allowance`] is exhausted.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct AllowanceExceeded {
    limit: usize,
}

impl Allowance {
    /// Creates an allowance of `limit` bytes.
    pub fn new(limit: usize) -> Allowance {
        Allowance { limit, used: Cell::new(0) }
    }

    /// Creates an allowance for an input of `length` bytes. It grows with `length`, from
    /// [`MIN_DECODED_BYTES`] up to [`MAX_DECODED_BYTES`], and `extra` bytes are added to that.
    pub fn for_input(length: usize, extra: usize) -> Allowance {
        let limit = length.saturating_mul(MAX_INPUT_EXPANSION).saturating_add(MIN_DECODED_BYTES);
        Allowance::new(limit.min(MAX_DECODED_BYTES).saturating_add(extra))
    }

    /// Charges `bytes` to the allowance.
    ///
    /// # Errors
    /// Returns an error if the limit is exceeded. Every later call then fails too.
    pub fn charge(&self, bytes: usize) -> Result<(), AllowanceExceeded> {
        self.used.set(self.used.get().saturating_add(bytes));
        if self.is_exceeded() { Err(AllowanceExceeded { limit: self.limit }) } else { Ok(()) }
    }

    /// Checks that `bytes` more would fit, without keeping the charge. Use this for memory that is
    /// freed before the next charge. A failure is final, as with [`charge`](Allowance::charge).
    pub fn check_fits(&self, bytes: usize) -> Result<(), AllowanceExceeded> {
        self.charge(bytes)?;
        self.used.set(self.used.get() - bytes);
        Ok(())
    }

    /// Charges the name and value of a label to the allowance.
    pub fn charge_label(&self, name: &str, value: &str) -> Result<(), AllowanceExceeded> {
        self.charge(2 * size_of::<String>() + name.len() + value.len())
    }

    /// Returns the number of bytes charged so far.
    pub fn used(&self) -> usize {
        self.used.get()
    }

    /// Returns `true` if the limit has been exceeded.
    pub fn is_exceeded(&self) -> bool {
        self.used.get() > self.limit
    }
}

impl fmt::Display for AllowanceExceeded {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "the input expands to more than {} bytes in memory", self.limit)
    }
}

impl std::error::Error for AllowanceExceeded {}

impl From<AllowanceExceeded> for String {
    fn from(error: AllowanceExceeded) -> String {
        error.to_string()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn check_fits_keeps_no_charge_and_a_failure_is_final() {
        let allowance = Allowance::new(10);
        assert_eq!((allowance.check_fits(10), allowance.charge(10)), (Ok(()), Ok(())));
        assert_eq!(allowance.check_fits(1), Err(AllowanceExceeded { limit: 10 }));
        assert_eq!(allowance.charge(0), Err(AllowanceExceeded { limit: 10 }));
    }
}
