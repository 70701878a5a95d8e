//! Limits on the files that hold secrets and certificates.

/// The maximum size of a file that contains a password or token.
pub const MAX_SECRET_BYTES: usize = 1 << 20;
/// The maximum size of a PEM file. A system's certificate authority bundle is about 220 KB.
pub const MAX_PEM_BYTES: usize = 16 << 20;
