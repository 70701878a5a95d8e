//! Passes the requests of clients, administrators and peers to the loop, and answers them.

use crate::node::{Event, Job, NOT_LEADER};
use crate::protocol::{Request, Status, to_line};
use crate::store::State;
use serde_json::{Value, json};
use std::error::Error;
use std::path::PathBuf;
use std::sync::mpsc::SyncSender;
use std::sync::{Arc, Mutex};
use std::time::{Duration, Instant};
use std::{fs, io};
use tachometer::facade::consensus::{Reads, Reply, Requests, Writes};
use tokio::io::{AsyncBufReadExt as _, AsyncWriteExt as _, BufReader};
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::{mpsc, oneshot, watch};
use tokio::task::JoinHandle;
use tokio::time::{sleep, timeout};

/// The time after which a request fails.
const CLIENT_TIMEOUT: Duration = Duration::from_secs(3);
/// The most unanswered requests of one connection. Later ones wait in its socket.
const MAX_PIPELINED: usize = 1 << 14;
/// The time that `delays.fault` adds to a write.
const FAULT_DELAY: Duration = Duration::from_millis(600);

type Failure = Box<dyn Error + Send + Sync>;

fn reply(response: &Result<Value, Failure>) -> Reply {
    match response {
        Err(error) if error.to_string() == NOT_LEADER => Reply::Redirected,
        response => Reply::of(response),
    }
}

#[derive(Debug)]
pub struct Server {
    pub events: SyncSender<Event>,
    pub status: watch::Receiver<Status>,
    pub state: Arc<Mutex<State>>,
    /// The directory of the files that make the handler faulty.
    pub data: PathBuf,
    pub requests: Requests,
    /// Both are `None` with `--probe basic`.
    pub writes: Option<Writes>,
    pub reads: Option<Reads>,
}

impl Server {
    pub async fn serve(self: Arc<Self>, listener: TcpListener) {
        loop {
            match listener.accept().await {
                Ok((stream, _)) => drop(tokio::spawn(self.clone().converse(stream))),
                Err(error) => {
                    eprintln!("cannot accept a connection: {error}");
                    sleep(Duration::from_millis(100)).await;
                }
            }
        }
    }

    /// Starts each request when it arrives, and sends the responses in the same order.
    async fn converse(self: Arc<Self>, stream: TcpStream) -> io::Result<()> {
        stream.set_nodelay(true)?;
        let (reader, mut writer) = stream.into_split();
        let (started, mut answers) =
            mpsc::channel::<JoinHandle<Result<Value, Failure>>>(MAX_PIPELINED);
        tokio::spawn(async move {
            while let Some(answer) = answers.recv().await {
                let response = answer.await?.map_err(|error| error.to_string());
                writer.write_all(&to_line(&response)?).await?;
            }
            Ok::<(), io::Error>(())
        });
        let mut lines = BufReader::new(reader).split(b'\n');
        while let Some(line) = lines.next_segment().await? {
            match serde_json::from_slice(&line) {
                // `raft` repeats what a full queue loses.
                Ok(Request::Raft(message)) => drop(self.events.try_send(Event::Message(message))),
                request => {
                    let server = self.clone();
                    let answer = async move { server.handle(request?).await };
                    if started.send(tokio::spawn(answer)).await.is_err() {
                        break;
                    }
                }
            }
        }
        Ok(())
    }

    async fn handle(&self, request: Request) -> Result<Value, Failure> {
        let answer = |request| async { timeout(CLIENT_TIMEOUT, self.answer(request)).await? };
        match request {
            Request::Put(_) => self.requests.write_async(answer(request), reply).await,
            Request::Get(_) => self.requests.read_async(answer(request), reply).await,
            _ => answer(request).await,
        }
    }

    /// Whether the write at `index` is among the percentage that `file` holds.
    fn is_struck(&self, file: &str, index: Option<u64>) -> bool {
        let text = fs::read_to_string(self.data.join(file)).unwrap_or_default();
        // The factor spreads them over each hundred entries.
        index.is_some_and(|index| index * 61 % 100 < text.trim().parse().unwrap_or(0))
    }

    async fn answer(&self, request: Request) -> Result<Value, Failure> {
        Ok(match request {
            Request::Put(_) => {
                let write = self.writes.as_ref().map(Writes::start);
                let index = self.ask(request).await?;
                if let (Some(write), Some(index)) = (write, index) {
                    write.succeeded(index);
                }
                if self.is_struck("delays.fault", index) {
                    sleep(FAULT_DELAY).await;
                }
                if self.is_struck("errors.fault", index) {
                    return Err("the application has failed".into());
                }
                json!(index)
            }
            Request::Get(key) => {
                let mut read = self.reads.as_ref().map(Reads::start);
                let index = self.ask(Request::Get(key.clone())).await?;
                if let Some(read) = &mut read {
                    read.confirmed();
                }
                self.status.clone().wait_for(|status| status.applied >= index).await?;
                if let Some(read) = read {
                    read.succeeded();
                }
                json!(self.state.lock().map_err(|_| "the node has stopped")?.values.get(&key))
            }
            Request::Status => json!(*self.status.borrow()),
            Request::Raft(message) | Request::InstallSnapshot(message) => {
                self.events.try_send(Event::Message(message)).map_err(|_| "the queue is full")?;
                Value::Null
            }
            request => json!(self.ask(request).await?),
        })
    }

    /// Returns the log index that the loop answers with, if the request has one.
    async fn ask(&self, request: Request) -> Result<Option<u64>, Failure> {
        let (reply, answer) = oneshot::channel();
        let job = Job { request, arrived: Instant::now(), reply };
        self.events.try_send(Event::Job(job)).map_err(|_| "the queue is full")?;
        Ok(answer.await.map_err(|_| "the leader has changed")??)
    }
}
