//! Polls other programs and the host machine, and exposes the results as series in the engine.
//!
//! Requires the `source` feature.
//!
//! A [`Source`] returns [`Samples`] each time it is polled. These sources are built in:
//!
//! - [`HostSource`] reads `/proc`.
//! - [`PageSource`] scrapes a Prometheus endpoint over HTTP. It accepts text, OpenMetrics,
//!   protobuf, and tachometer's JSON, which preserves histograms exactly.
//! - [`JsonSource`] fetches any JSON document and converts its fields to series with a [`Mapping`].
//! - [`CommandSource`] runs a program and parses its output.
//! - [`from_fn`] creates a source from a closure.
//!
//! [`Sources`] polls multiple sources concurrently, each with its own interval and timeout.
//!
//! For the registry of another metrics library in the same process, use [`include`](fn@include).
//!
//! ```
//! use std::time::Duration;
//! use tachometer::source::{PollSettings, Sample, SampleKind, Samples, Sources, from_fn};
//! use tachometer::{Engine, ManualClock, Registry};
//! let registry = Registry::new();
//! let clock = ManualClock::at(Duration::from_secs(1_700_000_000));
//! let engine = Engine::builder().registry(&registry).manual(&clock).start()?;
//! let mut height = 100.0;
//! let chain = from_fn("chain", move |_limits| {
//!     height += 1.0; // a real source would send a request
//!     let mut samples = Samples::new();
//!     samples.family("chain_height", SampleKind::Gauge, "Blocks.").series.push(Sample::number([], height));
//!     Ok(samples)
//! });
//! let sources = Sources::builder().source(chain, PollSettings::new()).start(&engine)?;
//! sources.poll_due(); // only needed with a manual clock
//! assert_eq!(engine.refresh().gauge_with("chain_height", &[("source", "chain")])?, 101.0);
//! clock.advance(Duration::from_secs(15));
//! sources.poll_due();
//! assert_eq!(engine.refresh().gauge("chain_height")?, 102.0);
//!
//! // When polling stops, the series end instead of keeping stale values.
//! clock.advance(Duration::from_secs(60));
//! assert!(engine.refresh().gauge("chain_height").is_err());
//! # Ok::<(), tachometer::Error>(())
//! ```
//!
//! # Scheduling
//!
//! Each source has its own thread, which sleeps between polls, so a source that is slow, fails or
//! hangs does not delay the others. A poll fails as soon as its timeout expires, and a late result
//! is discarded. The source is not polled again until that poll returns, so it never uses more than
//! one thread.
//!
//! A source is polled at a fixed interval, whether or not its polls succeed, so a target that comes
//! back is noticed within one interval. A random offset spreads out sources that start together.
//!
//! If the engine uses a manual clock, there are no threads. Call [`Sources::poll_due`] to poll, on
//! the calling thread, the sources that are due according to that clock. [`Sources::poll_all`]
//! polls every source immediately and works with any engine.
//!
//! # How samples become series
//!
//! [By default](PollSettings::shown), samples become series in the engine. They appear in its
//! snapshots, and therefore on `/metrics`, in history and in exports. All samples from one poll
//! enter a snapshot together.
//!
//! A series ends when the source stops returning it. All of a source's series end at its first
//! failed poll (unless [`PollSettings::stale_after`] is set), when the source is removed, or when
//! the last handle to its `Sources` is dropped.
//!
//! Queries of a history see one sample per poll, at the time when the poll started. To record that
//! time, an engine with a history also has a `scrape_timestamp_seconds` series for each source. If
//! polls are more than four minutes apart, the last sample is also repeated every four minutes,
//! because a PromQL selector by default ignores samples that are more than five minutes old.
//!
//! The engine's own series take precedence. A sample is skipped and counted if it has the same name
//! and labels as one of those series, or if its metric is registered with a different definition.
//!
//! | Sample | In the engine |
//! |---|---|
//! | Counter | A [float counter](crate::Kind::FloatCounter). If the application has an integer counter of that name, the series becomes part of that metric and is truncated to an integer |
//! | Gauge, state set or unknown type | A gauge |
//! | Info | An info metric if the name ends in `_info` and the value is 1, otherwise a gauge |
//! | tachometer histogram | A histogram with identical buckets. It exports the `le` bounds of all sources that have the metric |
//! | tachometer float histogram | A float histogram with the same buckets. If a bound is negative, or sources disagree about the bounds, it is split as in the next row |
//! | Histogram with `le` buckets | `NAME_bucket{le}` and `NAME_count` as float counters, `NAME_sum` as a gauge |
//! | Gauge histogram | `NAME_bucket{le}`, `NAME_gcount` and `NAME_gsum` as gauges |
//! | Native histogram | `NAME_count`, `NAME_sum`, and `le` buckets if the response also has them. The native buckets are available only to a [`Receiver`] |
//! | Summary | `NAME{quantile}` as a [summary](crate::Kind::Summary), `NAME_sum` as a gauge, `NAME_count` as a float counter |
//!
//! If one source has an HDR histogram and others have `le` buckets or a float histogram of the same
//! name, the metric is a float histogram with the bounds that those others share. The HDR series
//! keep their precision. If the application has a histogram of that name, a source's `le` buckets
//! join it under the conditions of [`include`](fn@include). Otherwise they are skipped and counted,
//! and the source contributes only `NAME_count` and `NAME_sum`. The buckets of the `tachometer_*`
//! metrics, which every engine has, are skipped without being counted.
//!
//! A bound that one source lacks stays dropped for as long as the histogram has series. When a
//! source changes the form or the bounds of such a histogram, the series of the other sources can
//! be missing until their next poll. If a source has only the histogram's `_count` and `_sum`,
//! OpenMetrics exports those with the type `unknown`, because the histogram already uses their
//! names.
//!
//! A counter or histogram that decreases is treated as reset at the source. Its series ends and a
//! new one begins, so rates and pushed deltas are never negative.
//!
//! A [`Receiver`] gets each poll's error or its samples as they were read, including complete
//! histograms of every kind.
//!
//! # Metrics about sources
//!
//! If the engine records its own metrics, it includes these, labeled by `source`:
//!
//! - `tachometer_source_up`, which is 1 or 0
//! - `tachometer_source_age_seconds`, the age of the last successful poll's samples
//! - `tachometer_source_poll_duration_seconds`
//! - `tachometer_source_polls_total`
//! - `tachometer_source_failures_total`, by `reason`
//! - `tachometer_source_series`
//! - `tachometer_source_left_out_total`, the number of skipped series, by `reason`
//!
//! # Limits
//!
//! See [`limits`](crate::limits) for the limits on the number of sources, on the bytes and series
//! per poll, and on names and labels. A poll that exceeds one of its source's limits fails without
//! affecting anything else.
//!
//! # Forking
//!
//! A forked child process does not poll. The sources' series end with the child's first snapshot,
//! unless the fork happened while a source's series were being updated.

#[doc(inline)]
pub use tachometer_source::{
    ClassicHistogram, CommandSource, FnSource, HostSource, JsonSource, JsonSourceBuilder, Mapping,
    MetricMapping, NativeHistogram, PageFormat, PageSource, PageSourceBuilder, PollLimits,
    PollSettings, Polled, Receiver, Sample, SampleFamily, SampleKind, SampleValue, Samples, Source,
    SourceError, SourceStatus, Sources, SourcesBuilder, SummaryValue, from_fn, include,
};
