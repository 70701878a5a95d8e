//! Delivers one target's payloads on a dedicated thread, so that a slow server delays no other
//! target.

use super::checked::{Destination, Route};
#[cfg(feature = "grpc")]
use super::grpc;
use super::metrics::Failure;
use super::order::{ConnectOrder, Ticket};
use super::outcome::{Outcome, Response};
use super::protocol::Payload;
use super::scheduler::Event;
use super::target::Method;
use super::{datagrams, lines};
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::sync::{Arc, mpsc};
use std::time::Duration;
use tachometer_engine::Error;
use tachometer_engine::resources::{Work, Working};
use tachometer_engine::runtime::spawn_error;
use tachometer_net::client::{self, Client, Deadline, Dialer, Lookup, Options};
use tachometer_support::worker::{Mailbox, Worker};

/// A target's client.
pub(super) enum Transport {
    Http {
        client: Client,
        method: client::Method,
        /// The character that joins a payload's query to the URL.
        separator: char,
    },
    #[cfg(feature = "grpc")]
    Grpc(grpc::Client),
    Lines(Dialer),
    /// The dialer and the maximum datagram size.
    Datagrams(Dialer, usize),
}

impl Transport {
    /// Creates the client and reads its files. This does not connect.
    pub(super) fn new(
        destination: &Destination,
        lookup: Option<Arc<Lookup>>,
    ) -> Result<Transport, Error> {
        Ok(match &destination.route {
            Route::Http(method, url) => {
                let mut options = Options { lookup, ..Options::default() };
                options.secrets.add_query(&destination.secret_query);
                Transport::Http {
                    client: Client::new(url, &destination.http, options)?,
                    method: match method {
                        Method::Post => client::Method::POST,
                        Method::Put => client::Method::PUT,
                    },
                    separator: if url.query.is_some() { '&' } else { '?' },
                }
            }
            #[cfg(feature = "grpc")]
            Route::Grpc(url) => Transport::Grpc(grpc::Client::new(url, &destination.http, lookup)?),
            Route::Lines(address) => Transport::Lines(Dialer::direct(address.clone(), lookup)),
            Route::Datagrams(address, bytes) => {
                Transport::Datagrams(Dialer::direct(address.clone(), lookup), *bytes)
            }
        })
    }

    fn dialer(&self) -> Option<&Dialer> {
        match self {
            Transport::Http { client, .. } => client.dialer(),
            #[cfg(feature = "grpc")]
            Transport::Grpc(client) => Some(&client.dialer),
            Transport::Lines(dialer) | Transport::Datagrams(dialer, _) => Some(dialer),
        }
    }

    fn send(&self, payload: &Arc<Payload>, timeout: Duration) -> Outcome {
        let deadline = Deadline::after(timeout);
        let (dialer, result) = match self {
            Transport::Http { client, method, separator } => {
                let result = send_http(client, method.clone(), *separator, payload, timeout);
                return result.unwrap_or_else(Outcome::from);
            }
            #[cfg(feature = "grpc")]
            Transport::Grpc(client) => (&client.dialer, client.export(payload, deadline)),
            Transport::Lines(dialer) => (dialer, lines::send(dialer, &payload.body, deadline)),
            Transport::Datagrams(dialer, bytes) => {
                (dialer, datagrams::send(dialer, &payload.body, *bytes, deadline))
            }
        };
        let outcome = result.unwrap_or_else(Outcome::from);
        if !outcome.is_success() {
            dialer.failed(matches!(outcome, Outcome::Failed(Failure::Timeout, _)));
        }
        outcome
    }
}

fn send_http(
    client: &Client,
    method: client::Method,
    separator: char,
    payload: &Payload,
    timeout: Duration,
) -> Result<Outcome, client::Failure> {
    let query = match payload.query.as_str() {
        "" => String::new(),
        query => format!("{separator}{query}"),
    };
    let headers: Vec<_> = payload.headers.iter().map(|(name, value)| (&**name, &**value)).collect();
    let mut response = client.send(method, &query, &headers, &payload.body, timeout)?;
    let status = response.status();
    if response.awaits_credentials() {
        let reason = format!("the server answered {status}: {}", response.message());
        return Ok(Outcome::Retry(format!("{reason}; check the target's credentials"), None));
    }
    if !(200..600).contains(&status) {
        let reason = format!("the server responded with the unexpected status {status}");
        return Ok(Outcome::Failed(Failure::Malformed, reason));
    }
    // The status determines the outcome, even if the rest of the response cannot be read.
    let body = response.partial_body();
    let headers = response.headers().map(|(name, value)| (name.to_owned(), value.to_owned()));
    let (headers, redactor) = (headers.collect(), response.redactor().clone());
    Ok(Outcome::Responded(Response { status, headers, body, redactor }))
}

/// The handle of a target's thread. Dropping it aborts the attempt in progress.
pub(super) struct Sender {
    payloads: mpsc::Sender<(Arc<Payload>, Ticket)>,
    order: ConnectOrder,
    transport: Arc<Transport>,
}

impl Sender {
    /// Starts the thread, which reports the outcome of each attempt to `events`. Each event carries
    /// `lane_index`, the index of this target in the scheduler.
    pub(super) fn start(
        transport: Transport,
        order: ConnectOrder,
        timeout: Duration,
        lane_index: usize,
        events: mpsc::Sender<Event>,
    ) -> Result<Sender, Error> {
        let (payloads, queue) = mpsc::channel();
        let sender = Sender { payloads, order, transport: Arc::new(transport) };
        let transport = sender.transport.clone();
        let run = move |_: &Mailbox| {
            for (payload, ticket) in queue {
                let release_next = ticket.wait(timeout);
                transport.dialer().inspect(|dialer| dialer.drop_on_connect(Some(release_next)));
                let _working = Working::begin(Work::Pushes);
                let outcome = catch_unwind(AssertUnwindSafe(|| transport.send(&payload, timeout)))
                    .unwrap_or_else(|_| {
                        Outcome::Failed(Failure::Panic, "the client panicked".to_owned())
                    });
                // Let the next request start, even if this attempt failed before it connected.
                transport.dialer().inspect(|dialer| dialer.drop_on_connect(None));
                // This only fails once the pusher has stopped.
                let _ = events.send(Event::Finished(lane_index, outcome));
            }
        };
        // The thread is not joined, because connecting cannot be interrupted.
        Worker::spawn(
            "tachometer-send",
            "start the thread of a push target",
            Mailbox::default(),
            run,
        )
        .map_err(spawn_error)?;
        Ok(sender)
    }

    /// Starts an attempt.
    pub(super) fn send(&self, payload: Arc<Payload>) {
        // The thread runs for as long as this handle exists.
        let _ = self.payloads.send((payload, self.order.ticket()));
    }
}

impl Drop for Sender {
    fn drop(&mut self) {
        self.transport.dialer().inspect(|dialer| dialer.abort());
    }
}
