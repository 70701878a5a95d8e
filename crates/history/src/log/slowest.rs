//! Encodes and decodes the slowest operations of a row in the log. They are the last part of the
//! row, and take no bytes if there are none.
//!
//! | part | content |
//! |---|---|
//! | metrics | count; then the following for each |
//! | names | the metric's name; the count and the names of its stages |
//! | operations | count; then each one's labels, ID, start and stages |
//!
//! An operation's start is stored as the nanoseconds before the time of the row. Each of its stages
//! is stored as a duration in nanoseconds.

use super::codec::{Input, put_labels, put_signed, put_text};
use super::decode::NameInterner;
use crate::limits::MAX_ROW_OPERATIONS;
use std::time::Duration;
use tachometer_engine::SlowOperation;
use tachometer_engine::columns::{SlowOperationParts, StagedMetric};
use tachometer_engine::limits::{MAX_LABEL_VALUE_BYTES, MAX_NAME_BYTES, MAX_STAGES};
use tachometer_support::varint;

/// Converts the time of a row from milliseconds to nanoseconds. Like the engine's clocks, the
/// result wraps at 64 bits.
fn millis_to_nanos(time_ms: i64) -> u64 {
    (time_ms as u64).wrapping_mul(1_000_000)
}

/// Appends the `operations` of the row at `time_ms`.
pub(super) fn encode(out: &mut Vec<u8>, time_ms: i64, operations: &[SlowOperation]) {
    if operations.is_empty() {
        return;
    }
    let parts: Vec<_> = operations.iter().map(SlowOperationParts::of).collect();
    let metrics: Vec<_> = parts.chunk_by(|a, b| a.metric == b.metric).collect();
    varint::put(out, metrics.len() as u64);
    for operations in metrics {
        let StagedMetric { name, stages } = &*operations[0].metric;
        put_text(out, name);
        varint::put(out, stages.len() as u64);
        for stage in stages.iter() {
            put_text(out, stage);
        }
        varint::put(out, operations.len() as u64);
        for operation in operations {
            put_labels(out, &operation.labels);
            varint::put(out, operation.id);
            let age_ns = millis_to_nanos(time_ms).wrapping_sub(operation.start.as_nanos() as u64);
            put_signed(out, age_ns as i64);
            for nanos in &operation.nanos[..stages.len()] {
                varint::put(out, *nanos);
            }
        }
    }
}

/// Reads what [`encode`] wrote at the end of the row at `time_ms`.
pub(super) fn decode(
    input: &mut Input<'_>,
    time_ms: i64,
    names: &mut NameInterner,
) -> Result<Vec<SlowOperation>, &'static str> {
    let mut operations = Vec::new();
    if input.0.is_empty() {
        return Ok(operations);
    }
    for _ in 0..input.count()? {
        let name = input.text(MAX_NAME_BYTES)?.to_owned();
        let stage_count = input.count()?;
        if stage_count > MAX_STAGES {
            return Err("an operation has too many stages");
        }
        let stages = (0..stage_count).map(|_| input.text(MAX_LABEL_VALUE_BYTES).map(str::to_owned));
        let metric = names.metric(StagedMetric { name, stages: stages.collect::<Result<_, _>>()? });
        for _ in 0..input.count()? {
            if operations.len() == MAX_ROW_OPERATIONS {
                return Err("a row has too many operations");
            }
            let metric = metric.clone();
            let labels = names.labels(input)?;
            let id = input.varint()?;
            let age_ns = input.signed()? as u64;
            let start = Duration::from_nanos(millis_to_nanos(time_ms).wrapping_sub(age_ns));
            let mut nanos = [0; MAX_STAGES];
            for stage in &mut nanos[..stage_count] {
                *stage = input.varint()?;
            }
            operations.push(SlowOperationParts { metric, labels, id, start, nanos }.assemble());
        }
    }
    if operations.is_empty() { Err("unexpected bytes follow a row") } else { Ok(operations) }
}
