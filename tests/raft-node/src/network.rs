//! Sends Raft's messages to peers, without blocking the loop.

use crate::node::Event;
use crate::protocol::{Packed, Request, to_line};
use raft::SnapshotStatus;
use raft::eraftpb::{Message, MessageType};
use std::collections::BTreeMap;
use std::io;
use std::net::SocketAddr;
use std::sync::mpsc::SyncSender;
use std::time::Duration;
use tokio::io::{AsyncBufReadExt as _, AsyncReadExt as _, AsyncWriteExt as _, BufReader};
use tokio::net::TcpStream;
use tokio::runtime::Handle;
use tokio::sync::mpsc::{self, Receiver, Sender};
use tokio::time::timeout;

/// The most messages that wait for one peer. Beyond that, it is unreachable.
const MAX_QUEUED: usize = 1_024;
const SNAPSHOT_TIMEOUT: Duration = Duration::from_secs(60);

#[derive(Debug)]
pub struct Network {
    runtime: Handle,
    peers: BTreeMap<u64, (SocketAddr, Sender<Message>)>,
    events: SyncSender<Event>,
}

impl Network {
    pub fn start(
        runtime: &Handle,
        peers: &[(u64, SocketAddr)],
        limit: Duration,
        events: &SyncSender<Event>,
    ) -> Self {
        let start = |&(id, address): &(u64, SocketAddr)| {
            let ((sender, mut queue), events) = (mpsc::channel(MAX_QUEUED), events.clone());
            runtime.spawn(async move {
                while let Some(first) = queue.recv().await {
                    if stream(address, first, &mut queue, limit).await.is_err() {
                        while queue.try_recv().is_ok() {}
                        let _ = events.try_send(Event::Unreachable(id));
                    }
                }
            });
            (id, (address, sender))
        };
        let peers = peers.iter().map(start).collect();
        Self { runtime: runtime.clone(), peers, events: events.clone() }
    }

    pub fn knows(&self, id: u64) -> bool {
        self.peers.contains_key(&id)
    }

    pub fn send(&self, message: Message) {
        let id = message.to;
        match self.peers.get(&id) {
            // A snapshot has its own connection, so that heartbeats do not wait for it.
            Some(&(address, _)) if message.get_msg_type() == MessageType::MsgSnapshot => {
                let events = self.events.clone();
                self.runtime.spawn(async move {
                    let sent = timeout(SNAPSHOT_TIMEOUT, send_snapshot(address, message)).await;
                    let status = match sent {
                        Ok(Ok(true)) => SnapshotStatus::Finish,
                        _ => SnapshotStatus::Failure,
                    };
                    // Without this report, the leader would never send to that peer again.
                    tokio::task::spawn_blocking(move || {
                        let _ = events.send(Event::SnapshotSent(id, status));
                    });
                });
            }
            peer => {
                if peer.is_none_or(|(_, queue)| queue.try_send(message).is_err()) {
                    let _ = self.events.try_send(Event::Unreachable(id));
                }
            }
        }
    }
}

/// Connects, and sends `first` and then the queue's messages until the connection ends.
async fn stream(
    address: SocketAddr,
    first: Message,
    queue: &mut Receiver<Message>,
    limit: Duration,
) -> io::Result<()> {
    let mut connection = timeout(limit, TcpStream::connect(address)).await??;
    connection.set_nodelay(true)?;
    let mut batch = vec![first];
    while !batch.is_empty() {
        let lines = batch.drain(..).map(|it| to_line(&Request::Raft(Box::new(Packed(it)))));
        let bytes = lines.collect::<io::Result<Vec<_>>>()?.concat();
        timeout(limit, connection.write_all(&bytes)).await??;
        tokio::select! {
            _ = queue.recv_many(&mut batch, MAX_QUEUED) => {}
            // The peer has gone, or has received a damaged line.
            _ = connection.read_u8() => return Err(io::ErrorKind::ConnectionReset.into()),
        }
    }
    Ok(())
}

/// Returns whether the peer has accepted the snapshot.
async fn send_snapshot(address: SocketAddr, message: Message) -> io::Result<bool> {
    let mut connection = BufReader::new(TcpStream::connect(address).await?);
    let request = to_line(&Request::InstallSnapshot(Box::new(Packed(message))))?;
    connection.write_all(&request).await?;
    let mut response = String::new();
    connection.read_line(&mut response).await?;
    Ok(serde_json::from_str::<Result<(), String>>(&response)?.is_ok())
}
