//! Tests whether the HTTP layer charges the time of an upload or a stream to the client or to the service.

use crate::routes::{Client, Process, SECOND, with_process};
use axum::body::{Body, Bytes};
use futures_util::future::select;
use futures_util::{FutureExt as _, StreamExt as _, stream};
use http::{Method, Request, Response};
use std::cell::Cell;
use std::future::poll_fn;
use std::rc::Rc;
use std::task::Poll;
use tachometer::facade::tower::HttpLayer;
use test_support::run_isolated;
use tokio::sync::mpsc;
use tower::{Layer as _, Service as _, service_fn};

/// Returns a body that has these messages, and then waits.
fn open_stream(messages: usize) -> Body {
    let messages = stream::repeat(Ok::<_, String>(Bytes::from("message"))).take(messages);
    Body::from_stream(messages.chain(stream::pending()))
}

#[test]
fn a_stream_that_is_dropped_suffers_only_if_its_client_has_waited_in_vain() {
    run_isolated(|| {
        with_process(|process| {
            // The upload, the messages of the response, the seconds until the drop, and the outcomes.
            let cases = [
                (open_stream(1), None, 1, "none"),
                (open_stream(1), None, 10, "none"),
                (Body::from("whole"), None, 1, "cancelled"),
                (Body::from("whole"), Some(0), 1, "ok"),
                (Body::from("whole"), Some(0), 10, "late"),
                (Body::from("whole"), Some(1), 10, "ok"),
            ];
            for (case, (upload, messages, seconds, expected)) in cases.into_iter().enumerate() {
                let case = case.to_string();
                let scope = process.registry.scope([("case", &case)]).unwrap();
                let handler = service_fn(async |request: Request<Body>| {
                    axum::body::to_bytes(request.into_body(), usize::MAX).await.unwrap();
                    let Some(messages) = messages else { return std::future::pending().await };
                    let head = Response::builder().header("content-type", "application/grpc");
                    head.body(open_stream(messages))
                });
                let request = Request::post("/a.B/C").header("content-type", "application/grpc");
                let request = request.header("grpc-timeout", "10S").body(upload).unwrap();
                let response = HttpLayer::new(&scope).unwrap().layer(handler).call(request);
                let mut client = Box::pin(async {
                    axum::body::to_bytes(Body::new(response.await.unwrap().into_body()), usize::MAX)
                        .await
                });
                assert!(client.as_mut().now_or_never().is_none());
                process.clock.advance(seconds * SECOND);
                drop(client);

                let now = process.monitor.engine().refresh();
                let count = |name, label| now.counter_with(name, &[("case", &*case), label]);
                for result in ["ok", "error", "late", "cancelled"] {
                    let counted = count("http_route_outcomes_total", ("result", result));
                    assert_eq!(counted, Ok(u64::from(expected == result)), "{case} {result}");
                }
                let exceeded = count("http_grpc_responses_total", ("code", "DEADLINE_EXCEEDED"));
                assert_eq!(exceeded.ok(), (seconds == 10).then_some(1), "{case}");
            }
        });
    });
}

/// A request to a route with a latency of two seconds, whose upload the test supplies.
struct Exchange<'a> {
    process: &'a Process,
    case: String,
    client: Option<Client>,
    upload: Option<mpsc::UnboundedSender<()>>,
}

impl<'a> Exchange<'a> {
    /// Starts a gRPC call with a deadline of ten seconds if `is_grpc`.
    fn start<F: Future<Output = Response<Body>> + 'static>(
        process: &'a Process,
        case: String,
        is_grpc: bool,
        mut handler: impl FnMut(Body) -> F,
    ) -> Self {
        let scope = process.registry.scope([("case", &case)]).unwrap();
        let layer = HttpLayer::new(&scope).unwrap().latency(Method::POST, "unmatched", 2 * SECOND);
        let (upload, mut pieces) = mpsc::unbounded_channel();
        let pieces = stream::poll_fn(move |context| pieces.poll_recv(context));
        let mut request = Request::post("/").header("grpc-timeout", "10S");
        if is_grpc {
            request = request.header("content-type", "application/grpc");
        }
        // Each piece is a whole gRPC message of one byte.
        let messages = pieces.map(|()| Ok::<_, String>("\0\0\0\0\x01a"));
        let request = request.body(Body::from_stream(messages));
        let service = service_fn(|it: Request<Body>| handler(it.into_body()).map(Ok::<_, ()>));
        let response = layer.layer(service).call(request.unwrap());
        let client: Client =
            Box::pin(async { read(Body::new(response.await.unwrap().into_body())).await });
        let mut exchange = Exchange { process, case, client: Some(client), upload: Some(upload) };
        exchange.poll();
        exchange
    }

    fn poll(&mut self) {
        self.client.take_if(|client| client.now_or_never().is_some());
    }

    fn send_piece(&mut self) {
        self.upload.as_ref().unwrap().send(()).unwrap();
        self.poll();
    }

    /// Returns whether the request is overdue after `seconds`.
    fn wait(&self, seconds: u32) -> bool {
        let engine = self.process.monitor.engine();
        engine.refresh();
        self.process.clock.advance(seconds * SECOND);
        let labels = [("case", &*self.case)];
        engine.refresh().up_down_counter_with("http_route_requests_overdue", &labels).unwrap() > 0
    }

    /// Drops the request. Returns its status, followed by its outcomes.
    fn leave(mut self) -> String {
        self.client = None;
        let (now, labels) = (self.process.monitor.engine().refresh(), [("case", &*self.case)]);
        let mut words = Vec::new();
        for series in now.select("http_request_duration_seconds", &labels) {
            words.push(series.label("status").unwrap().to_owned());
        }
        for result in ["ok", "error", "late", "cancelled"] {
            let labels = [labels[0], ("result", result)];
            let count = now.counter_with("http_route_outcomes_total", &labels).unwrap();
            words.extend((0..count).map(|_| result.to_owned()));
        }
        words.join(" ")
    }
}

async fn read(body: Body) {
    let _ = axum::body::to_bytes(body, usize::MAX).await;
}

/// Returns a future that is ready once the flag is set. It wakes nobody.
fn once_set(flag: &Rc<Cell<bool>>) -> impl Future<Output = ()> + use<> {
    let flag = flag.clone();
    poll_fn(move |_| if flag.get() { Poll::Ready(()) } else { Poll::Pending })
}

#[test]
fn the_time_of_an_upload_is_the_clients_and_the_rest_is_the_services() {
    run_isolated(|| {
        with_process(|process| {
            // The seconds before the handler reads, of the upload, and after it.
            for (before, upload, after, is_grpc, expected) in [
                (0, 5, 0, false, "200 ok"),
                (1, 5, 1, false, "200 ok"),
                (2, 5, 1, false, "200 late"),
                (3, 1, 0, false, "200 late"),
                (0, 5, 3, false, "200 late"),
                (0, 5, 1, true, "200 ok"),
                (0, 9, 1, true, "200"),
                (0, 1, 9, true, "200 late"),
            ] {
                let case = format!("{before} {upload} {after} {is_grpc}");
                let [reads, answers] = [(); 2].map(|()| Rc::new(Cell::new(false)));
                let mut exchange = Exchange::start(process, case.clone(), is_grpc, |body| {
                    let steps = once_set(&reads).then(|()| read(body));
                    let answer = once_set(&answers);
                    steps.then(|()| answer).map(|()| Response::new(Body::empty()))
                });
                assert_eq!(exchange.wait(before), before > 2, "{case}");
                reads.set(true);
                exchange.poll();
                assert_eq!(exchange.wait(upload), before > 2, "{case}");
                exchange.send_piece();
                exchange.upload = None;
                exchange.poll();
                assert_eq!(exchange.wait(after), before > 2 || after > 2, "{case}");
                answers.set(true);
                exchange.poll();
                assert_eq!(exchange.leave(), expected, "{case}");
            }
        });
    });
}

#[test]
fn a_timeout_is_the_clients_fault_only_while_the_handler_waits_for_its_upload() {
    run_isolated(|| {
        with_process(|process| {
            for (status, handler, expected) in [
                (408, "reads", "408"),
                (504, "reads", "504"),
                (500, "reads", "500 error"),
                (504, "reads a call", "504 error"),
                (408, "hangs", "408 late"),
                (504, "hangs", "504 error"),
                (408, "peeks", "408 late"),
            ] {
                let (case, expired) = (format!("{status} {handler}"), Rc::default());
                let is_grpc = handler.ends_with("call");
                let mut exchange = Exchange::start(process, case.clone(), is_grpc, |body| {
                    let work = Box::pin(async move {
                        let mut reading = Box::pin(read(body));
                        match handler {
                            "reads" | "reads a call" => reading.await,
                            "peeks" => assert!(reading.as_mut().now_or_never().is_none()),
                            _ => {}
                        }
                        std::future::pending::<()>().await
                    });
                    let response = Response::builder().status(status).body(Body::empty());
                    select(Box::pin(once_set(&expired)), work).map(|_| response.unwrap())
                });
                exchange.send_piece();
                assert_eq!(exchange.wait(5), handler != "reads", "{case}");
                expired.set(true);
                exchange.poll();
                assert_eq!(exchange.leave(), expected, "{case}");
            }
        });
    });
}

#[test]
fn a_call_whose_input_is_read_elsewhere_hangs_once_its_client_has_spoken() {
    run_isolated(|| {
        with_process(|process| {
            // The messages of the client, those of the server after its head, and the seconds.
            for (sent, answered, seconds, expected) in [
                (1, None, 1, "cancelled cancelled"),
                (1, None, 10, "504 late"),
                (0, None, 10, "504"),
                (1, Some(0), 10, "504 late"),
                (0, Some(0), 10, "504 ok"),
                (1, Some(1), 10, "504 ok"),
                // This client has not enforced its deadline.
                (1, Some(1), 12, "cancelled ok"),
            ] {
                let (case, mut input) = (format!("{sent} {answered:?} {seconds}"), None);
                let mut exchange = Exchange::start(process, case.clone(), true, |body| {
                    input = Some(Box::pin(read(body)));
                    async move {
                        let Some(count) = answered else { return std::future::pending().await };
                        let head = Response::builder().header("content-type", "application/grpc");
                        head.body(open_stream(count)).unwrap()
                    }
                });
                (0..sent).for_each(|_| exchange.send_piece());
                assert!(input.as_mut().unwrap().now_or_never().is_none());
                exchange.wait(seconds);
                assert_eq!(exchange.leave(), expected, "{case}");
            }
        });
    });
}

#[test]
fn a_call_that_has_had_a_message_can_be_overdue_while_it_waits_for_more() {
    run_isolated(|| {
        with_process(|process| {
            let handler = |body| read(body).map(|()| Response::new(Body::empty()));
            let mut exchange = Exchange::start(process, "open".to_owned(), true, handler);
            exchange.send_piece();
            assert!(exchange.wait(3));
        });
    });
}
