//! Deadlines and limits of a connection, without sockets and without waiting.

use super::coding::Coding;
use super::connection::{Connection, Progress, Stream};
use super::page::{Key, Page, Pages};
use super::query::Query;
use super::settings::Limits;
use super::site::Site;
use std::cell::Cell;
use std::io::{self, ErrorKind, Read, Write};
use std::time::{Duration, Instant};
use tachometer_engine::{Engine, ManualClock, Registry};
use tachometer_limits::{
    HTTP_HEADER_TIMEOUT, HTTP_IDLE_TIMEOUT, HTTP_LINGER, HTTP_WRITE_TIMEOUT, MAX_HTTP_REQUESTS,
};

/// A client in memory: what it sends, what it got, and how many more bytes it will take.
#[derive(Debug, Default)]
struct Client {
    sends: Vec<u8>,
    hangs_up: bool,
    got: Vec<u8>,
    takes: usize,
    told_the_end: Cell<bool>,
}

impl Read for Client {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        if self.sends.is_empty() && !self.hangs_up {
            return Err(ErrorKind::WouldBlock.into());
        }
        let len = buffer.len().min(self.sends.len());
        buffer[..len].copy_from_slice(&self.sends[..len]);
        self.sends.drain(..len);
        Ok(len)
    }
}

impl Write for Client {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        let len = bytes.len().min(self.takes);
        if len == 0 {
            return Err(ErrorKind::WouldBlock.into());
        }
        self.got.extend_from_slice(&bytes[..len]);
        self.takes -= len;
        Ok(len)
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

impl Stream for Client {
    fn end(&mut self) {
        self.told_the_end.set(true);
    }
}

const GET: &[u8] = b"GET / HTTP/1.1\r\nHost: h\r\n\r\n";
const SECOND: Duration = Duration::from_secs(1);

fn connect(sends: &[u8], takes: usize, now: Instant) -> Connection<Client> {
    let client = Client { sends: sends.to_vec(), takes, ..Client::default() };
    Connection::new(client, Limits::default(), now)
}

/// A site whose engine has ended.
fn site() -> Site {
    Site::default()
}

fn page() -> Page {
    Page {
        id: 1,
        bytes: Vec::from("up 1\n").into(),
        content_type: "text/plain".into(),
        coding: Coding::Identity,
        generation: 7,
        complete: true,
        cut_at: Instant::now(),
        room: Some(Default::default()),
    }
}

/// Steps and answers until the connection waits or ends.
fn run(connection: &mut Connection<Client>, now: Instant) -> Progress {
    let site = site();
    loop {
        match connection.step(now, &site) {
            Progress::Asked => match connection.answer(Some(page()), now, &site) {
                Progress::Again => {}
                progress => return progress,
            },
            Progress::Again => {}
            progress => return progress,
        }
    }
}

fn got(connection: &mut Connection<Client>) -> String {
    String::from_utf8(connection.stream().got.clone()).unwrap()
}

fn expire(connection: &mut Connection<Client>, now: Instant) -> Progress {
    connection.expire(now, &site())
}

#[test]
fn dripping_does_not_move_the_deadline() {
    let start = Instant::now();
    let mut connection = connect(b"", 9999, start);
    let mut now = start;
    for byte in GET {
        now += HTTP_HEADER_TIMEOUT / 20;
        connection.stream().sends.push(*byte);
        assert_eq!(run(&mut connection, now), Progress::Waiting);
        if now >= start + HTTP_HEADER_TIMEOUT {
            break;
        }
    }
    assert_eq!(expire(&mut connection, now), Progress::Again);
    assert!(got(&mut connection).starts_with("HTTP/1.1 408 "));
    // The rest of the request is read away, and the wait for the client's end has an end.
    connection.stream().sends = vec![b'x'; 100_000];
    assert_eq!(run(&mut connection, now), Progress::Waiting);
    assert!(connection.stream().sends.is_empty());
    assert_eq!(expire(&mut connection, now + HTTP_LINGER), Progress::Ended);
}

#[test]
fn between_requests_the_idle_limit_holds_and_within_one_the_header_limit() {
    let mut now = Instant::now();
    let mut connection = connect(GET, 9999, now);
    assert_eq!(run(&mut connection, now), Progress::Waiting);
    assert_eq!(expire(&mut connection, now + HTTP_IDLE_TIMEOUT - SECOND), Progress::Waiting);
    now += HTTP_IDLE_TIMEOUT / 2;
    connection.stream().sends = b"GET".to_vec();
    assert_eq!(run(&mut connection, now), Progress::Waiting);
    assert_eq!(connection.deadline(), now + HTTP_HEADER_TIMEOUT);

    let mut idle = connect(GET, 9999, now);
    run(&mut idle, now);
    let answered = got(&mut idle);
    assert_eq!(expire(&mut idle, now + HTTP_IDLE_TIMEOUT), Progress::Ended);
    assert_eq!(got(&mut idle), answered);
}

#[test]
fn a_client_that_does_not_read_is_dropped_after_the_write_limit() {
    let now = Instant::now();
    let mut connection = connect(&GET.repeat(3), 10, now);
    assert_eq!(run(&mut connection, now), Progress::Waiting);
    assert_eq!(got(&mut connection).len(), 10);
    // Nor does a little progress move the deadline.
    connection.stream().takes = 10;
    let late = now + HTTP_WRITE_TIMEOUT - SECOND;
    assert_eq!(run(&mut connection, late), Progress::Waiting);
    assert_eq!(expire(&mut connection, late), Progress::Waiting);
    assert_eq!(expire(&mut connection, now + HTTP_WRITE_TIMEOUT), Progress::Ended);
    assert_eq!(got(&mut connection).len(), 20, "and no second request was answered meanwhile");
}

#[test]
fn one_step_answers_one_request_and_the_last_allowed_one_closes() {
    let now = Instant::now();
    let site = site();
    let many = MAX_HTTP_REQUESTS as usize + 5;
    let mut connection = connect(&GET.repeat(many), usize::MAX, now);
    assert_eq!(connection.step(now, &site), Progress::Asked);
    assert_eq!(connection.answer(None, now, &site), Progress::Again);
    assert_eq!(got(&mut connection).matches("HTTP/1.1 200 OK").count(), 1);

    assert_eq!(run(&mut connection, now), Progress::Waiting);
    let all = got(&mut connection);
    assert_eq!(all.matches("HTTP/1.1 200 OK").count(), MAX_HTTP_REQUESTS as usize);
    assert_eq!(all.matches("Connection: close").count(), 1);
    assert!(connection.stream().told_the_end.get());
}

#[test]
fn a_page_is_made_once_for_each_format_coding_and_generation() {
    let registry = Registry::new();
    registry.counter("events_total", "Events.").unwrap();
    let clock = ManualClock::at(Duration::ZERO);
    let engine = Engine::builder().registry(&registry).manual(&clock).start().unwrap();
    let mut pages = Pages::new(&Site::default());
    let key = |coding| Key { format: 0, coding, query: Query::default() };
    let now = Instant::now();
    for generation in 1..=3 {
        let cut = (engine.refresh(), now);
        for _ in 0..100 {
            for &coding in Coding::ALL {
                let page = pages.page(&cut, &key(coding));
                assert_eq!((page.generation, page.coding), (generation, coding));
            }
        }
        assert_eq!(pages.made(), generation * Coding::ALL.len() as u64);
    }
    // Some of the series: made anew, and it does not disturb the others.
    let cut = (engine.snapshot(), now);
    let made = pages.made();
    let query = super::query::parse("name[]=none").unwrap();
    let some = Key { query, ..key(Coding::Identity) };
    assert!(pages.page(&cut, &some).bytes.is_empty());
    assert!(!pages.page(&cut, &key(Coding::Identity)).bytes.is_empty());
    assert_eq!(pages.made(), made + 1);
}

#[test]
#[cfg(all(feature = "history", feature = "rules"))]
fn a_stream_of_events_beats_while_there_is_nothing_and_ends_where_nobody_reads() {
    use tachometer_limits::HTTP_EVENT_HEARTBEAT;
    use tachometer_rules::RuleManager;
    let registry = Registry::new();
    let engine = Engine::builder().registry(&registry).manual(&ManualClock::at(SECOND));
    let engine = engine.start().unwrap();
    let history = tachometer_history::History::builder().start(&engine).unwrap();
    let manager = RuleManager::builder().start(&engine, &history).unwrap();
    let site = super::responder::site(&engine, super::ListenerBuilder::default().rules(&manager));
    let site = site.unwrap();
    let mut now = Instant::now();
    let request = b"GET /api/v1/events HTTP/1.1\r\nHost: h\r\n\r\n";
    let mut connection = connect(request, 9999, now);
    assert_eq!(connection.step(now, &site), Progress::Asked);
    assert_eq!(connection.answer(None, now, &site), Progress::Waiting);
    assert!(connection.streams() && got(&mut connection).ends_with("\r\n\r\nretry: 1000\n\n"));
    for _ in 0..3 {
        assert_eq!(connection.deadline(), now + HTTP_EVENT_HEARTBEAT);
        now += HTTP_EVENT_HEARTBEAT;
        assert_eq!(connection.expire(now, &site), Progress::Waiting);
    }
    assert!(got(&mut connection).ends_with("retry: 1000\n\n:\n\n:\n\n:\n\n"));
    engine.refresh();
    assert_eq!(connection.step(now, &site), Progress::Waiting);
    assert!(
        got(&mut connection).contains("data: {\"generation\":1,\"at\":\"1970-01-01T00:00:01Z\"}")
    );
    // From here on it takes nothing, however much there is.
    connection.stream().takes = 0;
    engine.refresh();
    assert_eq!(connection.step(now, &site), Progress::Waiting);
    let last = now + HTTP_WRITE_TIMEOUT;
    engine.refresh();
    assert_eq!(connection.step(last - SECOND, &site), Progress::Waiting);
    assert_eq!((connection.deadline(), connection.expire(last, &site)), (last, Progress::Ended));
}
