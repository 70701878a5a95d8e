//! What the `prometheus` packages added after 7362652c.

use std::error::Error;

macro_rules! an_excluded_metric_is_still_gathered {
    ($prometheus:ident) => {{
        let registry = $prometheus::Registry::new();
        registry.exclude_from_snapshots("jobs_total");
        let jobs = $prometheus::IntCounter::new("jobs_total", "Jobs.")?;
        registry.register(Box::new(jobs.clone()))?;
        jobs.inc_by(3);
        let page = $prometheus::TextEncoder::new().encode_to_string(&registry.gather())?;
        assert!(page.contains("\njobs_total 3\n"), "{page}");
    }};
}

fn main() -> Result<(), Box<dyn Error>> {
    an_excluded_metric_is_still_gathered!(ours13);
    an_excluded_metric_is_still_gathered!(ours14);
    Ok(())
}
