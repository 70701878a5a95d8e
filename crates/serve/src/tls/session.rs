//! A TLS session over a non-blocking socket.

use rustls::ServerConnection;
use std::io::{self, ErrorKind, Read, Write};

/// The maximum number of bytes that a session buffers for a peer that does not read.
const BUFFERED: usize = 64 << 10;

/// The session of one connection. It returns `WouldBlock` only after the socket did, so an event will come.
#[derive(Debug)]
pub(super) struct Session(Box<ServerConnection>);

impl Session {
    pub(super) fn new(mut connection: ServerConnection) -> Session {
        connection.set_buffer_limit(Some(BUFFERED));
        Session(Box::new(connection))
    }

    pub(super) fn read(
        &mut self,
        wire: &mut (impl Read + Write),
        buffer: &mut [u8],
    ) -> io::Result<usize> {
        loop {
            // The next write reports what cannot be sent.
            let _ = self.flush(wire);
            match self.0.reader().read(buffer) {
                // Closed without `close_notify`.
                Err(error) if error.kind() == ErrorKind::UnexpectedEof => return self.ended(wire),
                Err(error) if error.kind() == ErrorKind::WouldBlock => {}
                read => return read,
            }
            if self.0.read_tls(wire)? == 0 {
                return self.ended(wire);
            }
            self.process(wire)?;
        }
    }

    /// The end of the stream, unless the session broke before.
    fn ended(&mut self, wire: &mut (impl Read + Write)) -> io::Result<usize> {
        self.process(wire).map(|()| 0)
    }

    /// Takes as many bytes as it has room for.
    pub(super) fn write(
        &mut self,
        wire: &mut (impl Read + Write),
        bytes: &[u8],
    ) -> io::Result<usize> {
        // What is buffered goes first.
        self.flush(wire)?;
        let taken = self.0.writer().write(bytes)?;
        match self.flush(wire) {
            Err(error) if error.kind() != ErrorKind::WouldBlock => Err(error),
            _ => Ok(taken),
        }
    }

    /// Sends all that is buffered.
    pub(super) fn flush(&mut self, wire: &mut (impl Read + Write)) -> io::Result<()> {
        while self.0.wants_write() {
            match self.0.write_tls(wire) {
                Ok(_) => {}
                Err(error) if error.kind() == ErrorKind::WouldBlock => return Err(error),
                Err(error) => return Err(self.why(wire, error)),
            }
        }
        Ok(())
    }

    /// The alert that the peer sent before it closed, as it does when it refuses a certificate; else `otherwise`.
    fn why(&mut self, wire: &mut impl Read, otherwise: io::Error) -> io::Error {
        while matches!(self.0.read_tls(wire), Ok(1..)) {
            if let Err(error) = self.0.process_new_packets() {
                return io::Error::new(ErrorKind::InvalidData, error);
            }
        }
        otherwise
    }

    /// Sends `close_notify`.
    pub(super) fn end(&mut self, wire: &mut (impl Read + Write)) {
        self.0.send_close_notify();
        // If it cannot be sent, the peer finds the connection closed.
        let _ = self.flush(wire);
    }

    fn process(&mut self, wire: &mut (impl Read + Write)) -> io::Result<()> {
        let Err(error) = self.0.process_new_packets() else { return Ok(()) };
        // Sends the alert that says what was wrong.
        let _ = self.flush(wire);
        Err(io::Error::new(ErrorKind::InvalidData, error))
    }
}
