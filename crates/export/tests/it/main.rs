//! Integration tests of `tachometer-export`.

mod awkward_metrics;
mod csv;
mod encoding_allocations;
mod exemplar_buckets;
mod exemplars_sent;
mod filtered;
mod float_exemplars;
mod floats;
mod golden;
mod graphite;
mod influx;
mod json;
mod json_expansion;
mod openmetrics;
mod openmetrics_scrape;
mod otlp;
mod otlp_allocations;
mod otlp_ended;
mod otlp_rotel;
mod otlp_split;
mod precision;
mod prometheus;
mod protobuf;
mod remote_write;
mod start_times;
mod statsd;
mod text_parser;
mod text_templates;

use test_support::counting::CountingAllocator;

#[global_allocator]
static ALLOCATOR: CountingAllocator = CountingAllocator;
