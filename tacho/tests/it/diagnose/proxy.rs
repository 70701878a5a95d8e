//! A proxy that makes a mock server behave as Thanos, Mimir or a gateway is documented to.

use std::io::{BufRead, BufReader, Read, Write};
use std::net::SocketAddr;
use std::sync::Arc;

use parking_lot::Mutex;
use test_support::servers::http_request;

use super::mock::Server;

pub struct Proxy {
    pub address: SocketAddr,
    pub server: Server,
    /// The head and the body of each request.
    pub requests: Arc<Mutex<Vec<String>>>,
}

impl Proxy {
    /// `change` gets each request and its response, both with their heads.
    pub fn start(
        server: Server,
        change: impl Fn(&str, &mut String) + Send + Sync + 'static,
    ) -> Proxy {
        let upstream: SocketAddr = server.url["http://".len()..].parse().expect("an address");
        let requests = Arc::<Mutex<Vec<String>>>::default();
        let (log, change) = (requests.clone(), Arc::new(change));
        let address = crate::fleet::server(move |stream| {
            let mut reader = BufReader::new(&stream);
            let lines = (&mut reader).lines().map_while(Result::ok);
            let head = Vec::from_iter(lines.take_while(|line| !line.is_empty())).join("\n");
            let length =
                head.lines().find_map(|it| it.strip_prefix("content-length: ")?.parse().ok());
            let mut form = String::new();
            let _ = reader.take(length.unwrap_or(0)).read_to_string(&mut form);
            let [method, path, ..] = Vec::from_iter(head.split(' '))[..] else { return };
            let kind = "Content-Type: application/x-www-form-urlencoded\r\n";
            let Ok((status, body)) = http_request(upstream, method, path, kind, form.as_bytes())
            else {
                return;
            };
            let (request, mut response) =
                (format!("{head}\n\n{form}"), format!("HTTP/1.0 {status} X\r\n\r\n{body}"));
            log.lock().push(request.clone());
            change(&request, &mut response);
            let _ = (&stream).write_all(response.as_bytes());
        });
        Proxy { address, server, requests }
    }
}

pub const THANOS_WARNING: &str = r#""warnings":["a store is down"]"#;

/// Adds `field` to the response to a request that reads the storage.
pub fn add_field(field: &str, request: &str, response: &mut String) {
    if !request.contains("query=time") {
        *response = response.replacen('{', &format!("{{{field},"), 1);
    }
}
