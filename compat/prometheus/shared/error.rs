//! The error type.

use std::{fmt, io};

/// Why an operation failed.
#[derive(Debug)]
pub enum Error {
    /// The registry already has this collector or one of its metrics.
    AlreadyReg,
    /// The number of label values differs from the number of labels.
    InconsistentCardinality {
        /// The number of labels.
        expect: usize,
        /// The number of values.
        got: usize,
    },
    /// Any other error.
    Msg(String),
    /// Writing failed.
    Io(io::Error),
    /// Protobuf encoding or decoding failed.
    #[cfg(feature = "protobuf")]
    Protobuf(crate::runtime::Error),
}

/// The result of an operation that can fail with an [`Error`].
pub type Result<T> = std::result::Result<T, Error>;

impl fmt::Display for Error {
    // These messages are the same as in the original `prometheus` crate, because programs match on
    // them.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Error::AlreadyReg => f.write_str("Duplicate metrics collector registration attempted"),
            Error::InconsistentCardinality { expect, got } => write!(
                f,
                "Inconsistent label cardinality, expect {expect} label values, but got {got}"
            ),
            Error::Msg(message) => write!(f, "Error: {message}"),
            Error::Io(error) => write!(f, "Io error: {error}"),
            #[cfg(feature = "protobuf")]
            Error::Protobuf(error) => write!(f, "Protobuf error: {error}"),
        }
    }
}

impl std::error::Error for Error {
    fn source(&self) -> Option<&(dyn std::error::Error + 'static)> {
        match self {
            Error::Io(error) => Some(error),
            #[cfg(feature = "protobuf")]
            Error::Protobuf(error) => Some(error),
            _ => None,
        }
    }
}

impl From<io::Error> for Error {
    fn from(error: io::Error) -> Self {
        Error::Io(error)
    }
}

#[cfg(feature = "protobuf")]
impl From<crate::runtime::Error> for Error {
    fn from(error: crate::runtime::Error) -> Self {
        Error::Protobuf(error)
    }
}
