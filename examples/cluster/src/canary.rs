//! A client that writes one key, for the canary.

use crate::protocol::{Put, Request};
use std::collections::VecDeque;
use std::error::Error;
use std::io::{BufRead as _, BufReader, Write as _};
use std::net::{SocketAddr, TcpStream};
use std::time::Duration;

/// The time after which the client moves on to the next node.
const TIMEOUT: Duration = Duration::from_secs(1);

/// Tries each of the `nodes` until one accepts the write. That one is first the next time.
pub fn write(nodes: &mut VecDeque<SocketAddr>) -> Result<(), String> {
    let mut errors = Vec::new();
    for _ in 0..nodes.len() {
        match write_to(nodes[0]) {
            Ok(()) => return Ok(()),
            Err(error) => errors.push(format!("{}: {error}", nodes[0])),
        }
        nodes.rotate_left(1);
    }
    Err(errors.join("; "))
}

/// Uses a new connection, because an established one keeps working after its listener has died.
fn write_to(node: SocketAddr) -> Result<(), Box<dyn Error>> {
    let mut stream = TcpStream::connect_timeout(&node, TIMEOUT)?;
    stream.set_read_timeout(Some(TIMEOUT))?;
    let request = Request::Put(Put { key: "canary".to_owned(), value: "alive".to_owned() });
    stream.write_all((serde_json::to_string(&request)? + "\n").as_bytes())?;
    let mut line = String::new();
    BufReader::new(stream).read_line(&mut line)?;
    serde_json::from_str::<Result<u64, String>>(&line)??;
    Ok(())
}
