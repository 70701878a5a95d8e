//! Generated from docs/start/tutorial.md by `the_first_programs_are_tests`.

use axum::{Router, routing::get};
use std::time::Duration;
use tachometer::{Engine, Listener, Peaks, Timing, UpDownCounter};

static REQUEST_TIME: Timing = Timing::new("request_seconds", "Time per request.");
static ACTIVE: UpDownCounter = UpDownCounter::new("active_requests", "Requests in progress.");

async fn handle() -> &'static str {
    let _active = ACTIVE.track(1); // subtracts 1 when it is dropped
    let _timer = REQUEST_TIME.start();
    tokio::time::sleep(Duration::from_millis(110)).await; // stands for the work
    "done\n"
}

pub fn main(check: super::Check) -> Result<(), Box<dyn std::error::Error>> {
    let peaks = Peaks::new().quantiles(["request_seconds"]); // for step 3
    let engine = Engine::builder().peaks(peaks).start()?;
    let _listener = Listener::bind(&engine, "127.0.0.1:0")?;
    REQUEST_TIME.register()?;
    ACTIVE.register()?;

    let runtime = tokio::runtime::Builder::new_multi_thread()
        .on_thread_start(|| {
            if let Err(error) = tachometer::prepare_thread() {
                eprintln!("this thread will record more slowly: {error}");
            }
        })
        .enable_all()
        .build()?;
    runtime.block_on(async {
        let app = Router::new().route("/", get(handle));
        let socket = tokio::net::TcpListener::bind("127.0.0.1:0").await?;
        let address = socket.local_addr()?;
        tokio::spawn(async { axum::serve(socket, app).await });
        check(address, &_listener);
        Ok(())
    })
}
