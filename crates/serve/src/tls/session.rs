//! A TLS session over a non-blocking socket.

use crate::line::{Line, Wire};
use mio::event::Source;
use rustls::ServerConnection;
use std::io::{self, ErrorKind, Read, Write};

/// The maximum number of bytes that a session buffers for a peer that does not read.
const BUFFERED: usize = 64 << 10;

/// The session of one connection. It returns `WouldBlock` only after the socket did, so an event will come.
pub(super) struct Session {
    line: Line,
    tls: ServerConnection,
}

impl Session {
    pub(super) fn new(line: Line, mut tls: ServerConnection) -> Session {
        tls.set_buffer_limit(Some(BUFFERED));
        Session { line, tls }
    }

    fn process(&mut self) -> io::Result<()> {
        let Err(error) = self.tls.process_new_packets() else { return Ok(()) };
        // Sends the alert that says what was wrong.
        let _ = self.flush();
        Err(io::Error::new(ErrorKind::InvalidData, error))
    }
}

impl Read for Session {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        loop {
            // The next write reports what cannot be sent.
            let _ = self.flush();
            match self.tls.reader().read(buffer) {
                // Closed without `close_notify`.
                Err(error) if error.kind() == ErrorKind::UnexpectedEof => break,
                Err(error) if error.kind() == ErrorKind::WouldBlock => {}
                read => return read,
            }
            if self.tls.read_tls(&mut self.line)? == 0 {
                break;
            }
            self.process()?;
        }
        // The end of the stream, unless the session broke before.
        self.process().map(|()| 0)
    }
}

impl Write for Session {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        // What is buffered goes first.
        self.flush()?;
        let taken = self.tls.writer().write(bytes)?;
        match self.flush() {
            Err(error) if error.kind() != ErrorKind::WouldBlock => Err(error),
            _ => Ok(taken),
        }
    }

    fn flush(&mut self) -> io::Result<()> {
        while self.tls.wants_write() {
            self.tls.write_tls(&mut self.line)?;
        }
        Ok(())
    }
}

impl Wire for Session {
    fn socket(&mut self) -> &mut dyn Source {
        self.line.socket()
    }

    fn end(&mut self) {
        self.tls.send_close_notify();
        // If it cannot be sent, the peer finds the connection closed.
        let _ = self.flush();
        self.line.end();
    }
}
