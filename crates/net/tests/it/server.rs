//! An HTTP server that gives one response to every request.

use std::io::{BufRead as _, BufReader, Write as _};
use std::net::{SocketAddr, TcpListener};

/// Starts a server that sends `HTTP/1.1 {response}` and closes the connection.
pub fn serve(response: impl AsRef<[u8]>) -> SocketAddr {
    serve_on(TcpListener::bind("127.0.0.1:0").unwrap(), response)
}

pub fn serve_on(listener: TcpListener, response: impl AsRef<[u8]>) -> SocketAddr {
    let address = listener.local_addr().unwrap();
    let response = [b"HTTP/1.1 ", response.as_ref()].concat();
    std::thread::spawn(move || {
        for stream in listener.incoming().flatten() {
            // An empty line ends the request.
            BufReader::new(&stream).lines().map_while(Result::ok).find(String::is_empty);
            let _ = (&stream).write_all(&response);
        }
    });
    address
}
