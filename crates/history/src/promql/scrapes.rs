//! Assigns each sample of a scraped series the time of its scrape.
//!
//! The store has one row per snapshot, so the values of a scrape first appear some time after it
//! happened, and can repeat in many rows. Each scraped source also has a [`SCRAPE_TIME`] series
//! that changes together with its other series. That series serves as the source's clock. Queries
//! see one sample for each distinct scrape time.

use crate::History;
use crate::reading::{Rows, SeriesData};
use crate::store::Store;
use crate::store::series::{ClockId, Series};
use std::collections::HashMap;
use std::sync::Arc;
use tachometer_engine::external::{SCRAPE_TIME, SCRAPE_TIME_SOURCE};
use tachometer_query::current::charge;
use tachometer_query::{METRIC_NAME, MatchOp, Matcher, QueryError};
use tachometer_support::late;

/// A sample is repeated at this interval until the next scrape, so that it stays within the default
/// lookback of five minutes.
const REPEAT_MS: i64 = late::RECENT.as_millis() as i64;
/// The longest expected delay before a scrape is stored. To find all scrapes in its range, a query
/// reads past its end by this delay plus one step of the coarsest tier.
const MAX_DELAY_MS: i64 = 5 * 60_000;

/// Whether the samples of `series` may have timestamps that differ from those of their rows.
pub(super) fn may_be_scraped(store: &Store, series: &Series) -> bool {
    let name = &series.key.definition.name;
    match series.clock {
        _ if !store.series().has_scrapes() => false,
        ClockId::NONE => false,
        // A series that was loaded from disk may have been scraped. The output of rules carries
        // the labels of scraped series and could be mistaken for them, so the names that rules
        // use (those with a colon, and `ALERTS*`) are excluded.
        ClockId::UNKNOWN => !series.is_live && !name.contains(':') && !name.starts_with("ALERTS"),
        _ => true,
    }
}

/// Returns the timestamp of a scraped series' latest sample. `row_ms` is the time of the last
/// row. Returns `None` if the timestamp cannot be determined without reading earlier rows.
pub(super) fn last_scrape(store: &Store, series: &Series, row_ms: i64) -> Option<i64> {
    let clock = store
        .series()
        .clock_of(series)
        .filter(|clock| clock.is_live && !clock.key.is_histogram())?;
    let time = scrape_ms(store.series().value(clock.id));
    (0..REPEAT_MS).contains(&row_ms.saturating_sub(time)).then_some(time)
}

/// Converts the stored value of a clock, the bits of a float in seconds, to milliseconds.
fn scrape_ms(bits: u64) -> i64 {
    (f64::from_bits(bits) * 1e3).round() as i64
}

/// A sample of a scraped series.
#[derive(Clone, Copy, Debug)]
pub(super) struct ScrapedSample {
    /// The timestamp that queries see.
    pub(super) time: i64,
    /// The time of the last row that holds the sample's value.
    pub(super) row_ms: i64,
    /// Whether the sample comes from a new scrape, as opposed to repeating an earlier value.
    is_scrape: bool,
    /// The scrape time of the row before the sample's first, if that row has one.
    previous_scrape: Option<i64>,
}

/// The samples and staleness markers of a scraped series, by time.
#[derive(Debug, Default)]
pub(super) struct Scrapes {
    samples: Vec<ScrapedSample>,
    /// The times of the staleness markers.
    stale_times: Vec<i64>,
}

impl Scrapes {
    /// Derives the samples from the rows of `data`. `clock` holds the scrape time of each row.
    fn new(data: &SeriesData, clock: &[Option<i64>]) -> Scrapes {
        let mut scrapes = Scrapes::default();
        let mut clock = clock.iter().copied();
        // The previous row: its time, its scrape time, and whether it had the series.
        let mut previous = (i64::MIN, None, false);
        data.for_each_scalar(|row_ms, value| {
            let scrape = clock.next().flatten();
            let now = (row_ms, scrape, value.is_some());
            let (previous_row_ms, previous_scrape, was_present) =
                std::mem::replace(&mut previous, now);
            let new_scrape = if scrape == previous_scrape { None } else { scrape };
            if value.is_none() {
                if was_present {
                    let time = scrapes.assign_time(new_scrape, row_ms);
                    scrapes.stale_times.push(time);
                }
                return;
            }

            // The number of whole `REPEAT_MS` intervals between the scrape and a row.
            let repeats =
                |row_ms: i64| scrape.map(|scrape| row_ms.saturating_sub(scrape) / REPEAT_MS);
            // A row adds a sample if it has a new scrape, has no scrape time, starts the series, or
            // is due for a repeat. Any other row only holds the previous sample's value again.
            if new_scrape.is_some()
                || scrape.is_none()
                || !was_present
                || repeats(row_ms) > repeats(previous_row_ms)
            {
                let time = scrapes.assign_time(new_scrape, row_ms);
                let is_scrape = new_scrape.is_some();
                scrapes.samples.push(ScrapedSample { time, row_ms, is_scrape, previous_scrape });
            } else if let Some(last) = scrapes.samples.last_mut() {
                last.row_ms = row_ms;
            }
        });
        scrapes
    }

    /// Returns the timestamp for a row's sample, which is normally `new_scrape`. It is `row_ms` if
    /// there is no new scrape, or if a change of the system time has put the scrape out of order.
    fn assign_time(&mut self, new_scrape: Option<i64>, row_ms: i64) -> i64 {
        let Some(time) = new_scrape.filter(|time| *time <= row_ms) else { return row_ms };
        let earlier = match self.samples.last() {
            // This runs for each sample, so the usual case must not search.
            Some(last) if last.time < time => self.samples.len(),
            _ => self.samples.partition_point(|sample| sample.time < time),
        };
        if self.samples[earlier..].iter().any(|sample| sample.is_scrape) {
            return row_ms;
        }
        // Rows that were stored while the scrape was in progress may have added repeated samples or
        // staleness markers after `time`. The scrape replaces them.
        self.samples.truncate(earlier);
        self.stale_times.truncate(self.stale_times.partition_point(|end| *end < time));
        time
    }

    /// The samples in `from_ms..=to_ms`.
    pub(super) fn within(&self, from_ms: i64, to_ms: i64) -> &[ScrapedSample] {
        let later = &self.samples[self.samples.partition_point(|sample| sample.time < from_ms)..];
        &later[..later.partition_point(|sample| sample.time <= to_ms)]
    }

    /// Moves a [zero sample](super::zeros) from just after a row to just after that row's scrape.
    /// Returns `None` if there is no time for it between the samples.
    pub(super) fn move_zero(&self, zero_ms: i64) -> Option<i64> {
        let index = self.samples.partition_point(|sample| sample.row_ms <= zero_ms);
        let next = self.samples.get(index)?;
        let time = next.previous_scrape.map_or(zero_ms, |scrape| scrape.saturating_add(1));
        let follows_last = self.samples[..index].last().is_none_or(|last| last.time < time);
        (follows_last && time < next.time).then_some(time)
    }

    /// The times of the staleness markers in `from_ms..=to_ms`.
    pub(super) fn stale_times(&self, from_ms: i64, to_ms: i64) -> impl Iterator<Item = i64> {
        self.stale_times.iter().copied().filter(move |end| (from_ms..=to_ms).contains(end))
    }
}

/// Returns a function that maps the time of a row to the time of the sample in that row. The
/// function must be called in ascending order of time.
pub(super) fn times_of(samples: &[ScrapedSample]) -> impl FnMut(i64) -> Option<i64> {
    let mut samples = samples.iter().peekable();
    move |row_ms| samples.next_if(|sample| sample.row_ms == row_ms).map(|sample| sample.time)
}

/// Reads the scraped series of one selection.
pub(super) struct Reader<'a> {
    store: &'a Store,
    rows: Rows,
    /// All series of scrape times.
    clocks: Vec<&'a Series>,
    /// The scrape time in each row, by the ID of a clock.
    times: HashMap<u32, Option<Arc<[Option<i64>]>>>,
}

impl<'a> Reader<'a> {
    pub(super) fn new(
        history: &History,
        store: &'a Store,
        from_ms: i64,
        to_ms: i64,
    ) -> Result<Reader<'a>, QueryError> {
        let delay_ms = MAX_DELAY_MS + store.tiers().last().map_or(0, |tier| tier.step_ms);
        let rows = Rows::of_one_tier(store, from_ms, to_ms.saturating_add(delay_ms));
        let name = Vec::from_iter(Matcher::new(METRIC_NAME, MatchOp::Equal, SCRAPE_TIME).ok());
        let clocks =
            history.select_stored(store, &name)?.into_iter().map(|(clock, _)| clock).collect();
        Ok(Reader { store, rows, clocks, times: HashMap::new() })
    }

    /// Reads the stored values of `series` and derives its samples. Returns `None` if the series
    /// has no values or no scrape times in `self.rows`.
    pub(super) fn read(
        &mut self,
        series: &Series,
    ) -> Result<Option<(SeriesData, Scrapes)>, QueryError> {
        let Some(data) = SeriesData::read(self.store, series, &self.rows) else { return Ok(None) };
        let times = match self.store.series().clock_of(series) {
            Some(clock) => self.times(clock),
            None => self.infer_times(series, &data),
        };
        let Some(times) = times else { return Ok(None) };
        let scrapes = Scrapes::new(&data, &times);
        charge(data.heap_bytes() + size_of_val(&*scrapes.samples))?;
        Ok(Some((data, scrapes)))
    }

    /// Returns the scrape time that `clock` has in each row. The result is cached.
    fn times(&mut self, clock: &Series) -> Option<Arc<[Option<i64>]>> {
        let read = || {
            let mut times = Vec::new();
            let data = SeriesData::read(self.store, clock, &self.rows)?;
            data.for_each_scalar(|_, bits| times.push(bits.map(scrape_ms)));
            Some(times.into())
        };
        self.times.entry(clock.id).or_insert_with(read).clone()
    }

    /// Finds the scrape times of a series that was read from disk, because the log does not store
    /// which clock a series has. A source matches if the series has all of the source's labels and
    /// changes only when the source's scrape time does.
    fn infer_times(&mut self, series: &Series, data: &SeriesData) -> Option<Arc<[Option<i64>]>> {
        // The number of a source's labels, or 0 if the series lacks one of them. The source with
        // the most labels is tried first.
        let shared_label_count = |clock: &Series| {
            let source_labels =
                || clock.key.labels.iter().filter(|label| label.0 != SCRAPE_TIME_SOURCE);
            let has_all = source_labels().all(|label| series.key.labels.contains(label));
            if has_all { source_labels().count() } else { 0 }
        };
        let mut clocks: Vec<_> =
            self.clocks.iter().copied().filter(|clock| shared_label_count(clock) > 0).collect();
        if clocks.is_empty() {
            return None;
        }
        clocks.sort_by_key(|clock| std::cmp::Reverse(shared_label_count(clock)));

        // Collect the value in each row. A histogram is represented by its count.
        let counts = if series.key.is_histogram() { data.counts() } else { Vec::new() };
        let mut counts = counts.into_iter();
        let mut values = Vec::new();
        data.for_each_scalar(|_, value| {
            values.push(value.map(|bits| counts.next().map_or(bits, |(_, count)| count)));
        });

        // Each row that contains the series must have a scrape time. If the value differs from the
        // previous row's, the scrape time must differ too.
        clocks.into_iter().filter_map(|clock| self.times(clock)).find(|times| {
            let mut rows = values.windows(2).zip(times.windows(2));
            rows.all(|(value, time)| {
                value[1].is_none()
                    || time[1].is_some() && (value[0] == value[1] || time[0] != time[1])
            })
        })
    }
}
