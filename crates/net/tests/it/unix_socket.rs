//! Tests of the HTTP client over a Unix socket.

use std::io::{BufRead as _, BufReader, Write as _};
use std::os::unix::net::UnixListener;
use tachometer_net::client::{Client, Method};
use tachometer_net::settings::Settings;
use test_support::loopback::WAIT_TIMEOUT;

#[test]
fn a_connection_is_reused_until_the_server_closes_it() {
    let path = std::env::temp_dir().join(format!("net-reuse-{}.sock", std::process::id()));
    let listener = UnixListener::bind(&path).unwrap();
    // The server closes each connection after two requests. The body of each response is the
    // number of its connection.
    std::thread::spawn(move || {
        for (number, stream) in listener.incoming().enumerate() {
            let stream = stream.unwrap();
            let lines = BufReader::new(&stream).lines().map_while(Result::ok);
            // An empty line ends each request.
            for _ in lines.filter(String::is_empty).take(2) {
                let response = format!("HTTP/1.1 200 OK\r\nContent-Length: 1\r\n\r\n{number}");
                (&stream).write_all(response.as_bytes()).unwrap();
            }
        }
    });
    let client = Client::at_socket(&path, "/", &Settings::default()).unwrap();
    for expected in [b"0", b"0", b"1", b"1"] {
        let mut response = client.send(Method::GET, "", &[], &[], WAIT_TIMEOUT).unwrap();
        assert_eq!(response.body(1).unwrap(), expected);
    }
    std::fs::remove_file(path).unwrap();
}
