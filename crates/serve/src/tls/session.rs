//! A TLS session over a non-blocking socket.

use crate::transport::Stream;
use rustls::ServerConnection;
use std::io::{self, ErrorKind, Read, Write};

/// The maximum number of bytes that a session buffers for a peer that does not read.
const MAX_BUFFERED_BYTES: usize = 64 << 10;

/// The session of one connection. It returns `WouldBlock` only if the socket did, so the caller can
/// rely on a later readiness event from the socket.
pub(super) struct Session {
    inner: Box<dyn Stream>,
    tls: ServerConnection,
}

impl Session {
    pub(super) fn new(inner: Box<dyn Stream>, mut tls: ServerConnection) -> Session {
        tls.set_buffer_limit(Some(MAX_BUFFERED_BYTES));
        Session { inner, tls }
    }

    /// Processes the TLS records that have been read from the socket.
    fn process_records(&mut self) -> io::Result<()> {
        let Err(error) = self.tls.process_new_packets() else { return Ok(()) };
        // Send the TLS alert that describes the error.
        let _ = self.flush();
        Err(io::Error::new(ErrorKind::InvalidData, error))
    }
}

impl Read for Session {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        loop {
            // Send pending TLS data, such as handshake messages. Ignore any error here, because the
            // next write reports it.
            let _ = self.flush();
            match self.tls.reader().read(buffer) {
                // The peer closed the connection without sending `close_notify`.
                Err(error) if error.kind() == ErrorKind::UnexpectedEof => break,
                Err(error) if error.kind() == ErrorKind::WouldBlock => {}
                read => return read,
            }
            if self.tls.read_tls(&mut self.inner)? == 0 {
                break;
            }
            self.process_records()?;
        }
        // Report end of file, unless the session has already failed.
        self.process_records().map(|()| 0)
    }
}

impl Write for Session {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        // Send buffered data first.
        self.flush()?;
        let written = self.tls.writer().write(bytes)?;
        match self.flush() {
            Err(error) if error.kind() != ErrorKind::WouldBlock => Err(error),
            _ => Ok(written),
        }
    }

    fn flush(&mut self) -> io::Result<()> {
        while self.tls.wants_write() {
            self.tls.write_tls(&mut self.inner)?;
        }
        Ok(())
    }
}

impl Stream for Session {
    fn shutdown_write(&mut self) {
        self.tls.send_close_notify();
        // If this fails, the peer still sees the connection close.
        let _ = self.flush();
        self.inner.shutdown_write();
    }
}
