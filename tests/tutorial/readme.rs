//! Generated from README.md by `the_first_programs_are_tests`.

use tachometer::{Counter, Timing};

static JOBS: Counter = Counter::new("jobs_total", "Jobs done.");
static DURATION: Timing = Timing::new("job_duration_seconds", "Time per job.");

pub fn main() -> Result<(), Box<dyn std::error::Error>> {
    let engine = tachometer::Engine::builder().start()?;
    let _listener = tachometer::Listener::bind(&engine, "127.0.0.1:0")?; // serves /metrics
    for _ in 0..1_000_000 {
        let _timer = DURATION.start(); // records when it is dropped
        JOBS.inc();
    }
    super::assert_readme_shows_the_scrape(&_listener);
    Ok(())
}
