//! Limits of the HTTP client, and of the files that hold secrets and certificates.

use std::time::Duration;

/// The maximum size of a file that contains a password or token.
pub const MAX_SECRET_BYTES: usize = 1 << 20;
/// The maximum size of a PEM file. A system's certificate authority bundle is about 220 KB.
pub const MAX_PEM_BYTES: usize = 16 << 20;

/// The maximum size of a server's error message that is kept in a notification handler's status.
/// tachometer's other HTTP clients use the same limit.
pub const MAX_NOTIFY_MESSAGE_BYTES: usize = 512;
/// The maximum size of the status line and headers of a push response.
pub const MAX_PUSH_RESPONSE_HEAD_BYTES: usize = 16 << 10;
/// The maximum number of headers in a proxy's response to a request for a tunnel.
pub const MAX_PUSH_RESPONSE_HEADERS: usize = 64;
/// The maximum number of bytes of a push response's body that are kept for inspection.
pub const MAX_PUSH_RESPONSE_BYTES: usize = 64 << 10;
/// The timeout for an idle connection to a query backend or another HTTP server.
pub const BACKEND_IDLE_TIMEOUT: Duration = Duration::from_secs(15);
