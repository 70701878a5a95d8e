//! PromQL tests, including comparisons with a real Prometheus that holds the same samples.

mod building_blocks;
mod calculated;
mod compare;
mod context;
mod different;
mod formatting;
mod generated;
mod limits;
mod misspelt;
mod notation;
mod questions;
mod statistics;
mod written;

use compare::{Agreement, QueryTime, compare};
use proptest::strategy::{Strategy as _, ValueTree as _};
use proptest::test_runner::{Config, RngAlgorithm, TestRng, TestRunner};
use test_support::prometheus::server::Prometheus;
use test_support::promql::data;
use test_support::promql::data::{SPAN_MS, START_MS};
use test_support::promql::memory;
use test_support::promql::remote::Connection;

/// Enables the optional Prometheus features that the queries use.
const FEATURES: &str =
    "--enable-feature=native-histograms,promql-at-modifier,promql-negative-offset";

fn prometheus() -> Prometheus {
    Prometheus::with_arguments(None, &["--web.enable-remote-write-receiver", FEATURES])
}

/// The times and ranges at which each query is evaluated.
const QUERY_TIMES: [QueryTime; 4] = [
    QueryTime::At(START_MS + 3_600_000),
    QueryTime::At(START_MS + 2_718_281),
    QueryTime::Range(START_MS + 1_200_000, START_MS + 3_600_000, 60_000),
    QueryTime::Range(START_MS - 100_000, START_MS + SPAN_MS + 400_000, 333_333),
];

/// Loads the same series into an in-memory source and into a new Prometheus.
fn set_up() -> (memory::MemorySource, Prometheus, Connection) {
    let sent = data::series();
    let prometheus = prometheus();
    let mut connection = Connection::new(prometheus.address());
    connection.write(&sent);
    (data::memory_source(&sent), prometheus, connection)
}

/// Runs all queries on the evaluator and on Prometheus. If any results differ, fails and lists the
/// first 60 differences. Otherwise returns the number of queries with each [`Agreement`], indexed
/// by its discriminant.
fn assert_agreement(queries: &[(String, QueryTime)]) -> [usize; 3] {
    let (memory, _prometheus, mut connection) = set_up();
    let (mut counts, mut differences) = ([0; 3], Vec::new());
    for (query, when) in queries {
        match compare(&mut connection, &memory, query, *when) {
            Ok(agreement) => counts[agreement as usize] += 1,
            Err(difference) => differences.push(format!("{query} {when:?}: {difference:.600}")),
        }
    }
    let listed = differences.iter().take(60).map(String::as_str).collect::<Vec<_>>().join("\n");
    assert!(differences.is_empty(), "{} of {} differ:\n{listed}", differences.len(), queries.len());
    counts
}

#[test]
#[ignore = "needs Prometheus"]
fn results_of_fixed_queries_match_prometheus() {
    let queries = written::queries();
    let cases: Vec<_> =
        queries.iter().flat_map(|q| QUERY_TIMES.map(|when| (q.clone(), when))).collect();
    let counts = assert_agreement(&cases);
    let points = counts[Agreement::Points as usize];
    // Agreeing on errors and empty results proves little, so most queries must return points.
    assert!(points > 4_000 && points > cases.len() / 2, "{counts:?} of {}", cases.len());
}

/// Keeps the list of known differences from becoming outdated.
#[test]
#[ignore = "needs Prometheus"]
fn known_differences_are_still_there() {
    let (memory, _prometheus, mut connection) = set_up();
    for (query, reason) in different::DIFFERENT {
        let mut differs =
            |when: &QueryTime| compare(&mut connection, &memory, query, *when).is_err();
        assert!(QUERY_TIMES.iter().any(&mut differs), "{query} does not differ; {reason}");
    }
}

/// `TACHOMETER_PROMQL_QUERIES` sets the number of queries. The default is 2,000.
#[test]
#[ignore = "needs Prometheus"]
fn results_of_generated_queries_match_prometheus() {
    // A fixed seed generates the same queries in every run.
    let rng = TestRng::deterministic_rng(RngAlgorithm::ChaCha);
    let mut runner = TestRunner::new_with_rng(Config::default(), rng);
    let strategy = generated::vector();
    let count = std::env::var("TACHOMETER_PROMQL_QUERIES").ok();
    let count = count.map_or(2_000, |count| count.parse().expect("a number of queries"));
    let queries = (0..count).map(|index| {
        let query =
            strategy.new_tree(&mut runner).expect("the strategy generates a query").current();
        (query, QUERY_TIMES[index % QUERY_TIMES.len()])
    });
    let queries: Vec<_> = queries.collect();
    let counts = assert_agreement(&queries);
    let points = counts[Agreement::Points as usize];
    // Agreeing on errors and empty results proves little, so over 40% must return points.
    assert!(
        points > queries.len() * 2 / 5,
        "too little to compare: {counts:?} of {}",
        queries.len()
    );
}
