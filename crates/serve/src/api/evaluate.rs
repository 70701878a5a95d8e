//! `/api/v1/query` and `/api/v1/query_range`.
//!
//! A large result is serialized in chunks while it is sent, so memory holds only one copy of its
//! points and one chunk of text.

use super::parameters::{StepRange, client_settings, limit, parse_range, query, time};
use super::serialize::{
    decimal_number, number, quoted, response_too_large, timestamped, to_json, write_points,
};
use super::{Api, ApiError, Endpoint, Form, JsonResult, warn_if_truncated};
use crate::json::{Json, Value, raw};
use crate::limits::MAX_HTTP_QUERY_ANSWER_BYTES;
use crate::reply::Body;
use std::borrow::Borrow;
use std::sync::Arc;
use tachometer_query::{Answer, Context, Distribution, InstantSample, Sample, SampleRange, Source};
use tachometer_query::{Request, ResponseLimit, current};

impl Api {
    /// Evaluates the query of a call to `/api/v1/query` or `/api/v1/query_range`.
    pub(super) fn evaluate_query(
        &self,
        endpoint: Endpoint,
        source: &dyn Source,
        context: &Context,
        form: &Form,
    ) -> Result<Answer, ApiError> {
        if endpoint == Endpoint::Query {
            let time_ms = time(form, "time")?.unwrap_or_else(|| self.now_ms());
            let context = context.with_settings(client_settings(context.settings(), form)?);
            let limit = limit(form)?;
            return Ok(truncate(query(form)?.instant_in(source, time_ms, &context)?, limit));
        }

        let StepRange { start_ms, end_ms, step_ms } = parse_range(form)?;
        let context = context.with_settings(client_settings(context.settings(), form)?);
        let limit = limit(form)?;
        // Reject an oversized response during evaluation, unless the `limit` parameter may shorten
        // the response.
        if let Some(request) = current::request()
            && limit == usize::MAX
        {
            let max_bytes = MAX_HTTP_QUERY_ANSWER_BYTES;
            let error = response_too_large(max_bytes);
            request.limit_response(ResponseLimit { max_bytes, measure: response_len, error });
        }
        Ok(truncate(query(form)?.range_in(source, (start_ms, end_ms), step_ms, &context)?, limit))
    }
}

/// Returns the size in bytes of a response that contains `ranges`. Stops counting once the size
/// exceeds `MAX_HTTP_QUERY_ANSWER_BYTES`.
fn response_len(ranges: Vec<SampleRange>) -> usize {
    let mut length = 0;
    for chunk in chunks(Answer::Matrix(ranges), String::new()) {
        length += chunk.len();
        if length > MAX_HTTP_QUERY_ANSWER_BYTES {
            break;
        }
    }
    length
}

/// Keeps the first `limit` series of a result.
fn truncate(mut result: Answer, limit: usize) -> Answer {
    fn keep_first<T>(series: &mut Vec<T>, limit: usize) {
        warn_if_truncated(series.len(), limit);
        series.truncate(limit);
    }
    match &mut result {
        Answer::Vector(samples) => keep_first(samples, limit),
        Answer::Matrix(ranges) => keep_first(ranges, limit),
        _ => {}
    }
    result
}

/// The start of every successful response.
pub(super) const SUCCESS_PREFIX: &str = "{\"status\":\"success\",\"data\":";

/// The approximate size of a chunk, in bytes.
const CHUNK_BYTES: usize = 64 << 10;
/// Responses up to this size, in bytes, are buffered instead of streamed.
const MAX_BUFFERED_BYTES: usize = 1 << 20;

/// The start of a chunk within a result, as the indices of a series and of a point in that series.
#[derive(Clone, Copy, PartialEq)]
struct Position {
    series: usize,
    point: usize,
}

const START: Position = Position { series: 0, point: 0 };

/// Writes the `data` object of a response, starting at the position `from`. The closing brace is
/// left to the caller. Stops once `out` has at least `target_len` bytes, and returns the position
/// to resume from. Returns `None` once the whole result is written.
fn write_data(
    result: &Answer,
    from: Position,
    target_len: usize,
    out: &mut Json,
) -> Option<Position> {
    let mut begin = |kind: &str, opening_bracket: &str| {
        if from == START {
            out.text.extend([r#"{"resultType":""#, kind, r#"","result":"#, opening_bracket]);
        }
    };
    match result {
        Answer::Scalar { time_ms, value } => {
            begin("scalar", "");
            timestamped(*time_ms, quoted(decimal_number, *value)).write(out);
        }
        Answer::Text { time_ms, value } => {
            begin("string", "");
            timestamped(*time_ms, &**value).write(out);
        }
        Answer::Vector(samples) => {
            begin("vector", "[");
            for (series, sample) in samples.iter().enumerate().skip(from.series) {
                if series > from.series && out.text.len() >= target_len {
                    return Some(Position { series, point: 0 });
                }
                write_sample(sample, out);
            }
            out.text.push(']');
        }
        Answer::Matrix(ranges) => {
            begin("matrix", "[");
            for (series, range) in ranges.iter().enumerate().skip(from.series) {
                if series > from.series && out.text.len() >= target_len {
                    return Some(Position { series, point: 0 });
                }
                let start = if series == from.series { from.point } else { 0 };
                if let Some(point) = write_series(range, start, target_len, out) {
                    return Some(Position { series, point });
                }
            }
            out.text.push(']');
        }
    }
    None
}

fn write_sample(InstantSample { labels, time_ms, value }: &InstantSample, out: &mut Json) {
    out.separate();
    out.text.push('{');
    out.field("metric", labels);
    match value {
        Sample::Float(value) => out.field("value", timestamped(*time_ms, quoted(number, *value))),
        Sample::Histogram(value) => out.field("histogram", timestamped(*time_ms, &**value)),
    }
    out.text.push('}');
}

/// Writes a series, starting at the point with index `start`. Points are numbered with the floats
/// first, and then the histograms. Stops once `out` has at least `target_len` bytes, and returns
/// the index to resume from. Returns `None` once the whole series is written.
fn write_series(
    range: &SampleRange,
    start: usize,
    target_len: usize,
    out: &mut Json,
) -> Option<usize> {
    let float_count = range.floats.len();
    let total = float_count + range.histograms.len();
    if start == 0 {
        out.separate();
        out.text.push('{');
        out.field("metric", &range.labels);
    }

    let mut point = start;
    while point < total {
        if point > start && out.text.len() >= target_len {
            return Some(point);
        }
        if point == float_count {
            // Close the list of floats, if there is one, and open the list of histograms.
            if float_count > 0 {
                out.text.push(']');
            }
            out.field("histograms", raw("["));
        } else if point == 0 {
            out.field("values", raw("["));
        }
        out.separate();
        // Write as many floats as fit or, if no floats are left, one histogram.
        point += match &range.floats[point.min(float_count)..] {
            [] => {
                let (time, value) = &range.histograms[point - float_count];
                timestamped(*time, &**value).write(out);
                1
            }
            rest => write_points(&mut out.text, rest, target_len),
        };
    }
    out.text.push_str(if total > 0 { "]}" } else { "}" });
    None
}

/// Serializes the complete `data` object, for embedding in another response.
pub(super) fn data_json(result: &Answer) -> JsonResult {
    to_json(|out: &mut Json| {
        out.is_truncated |= write_data(result, START, out.max_bytes, out).is_some();
        out.text.push('}');
    })
}

/// Serializes a successful response one chunk at a time, with `suffix` after the result.
fn chunks(result: impl Borrow<Answer>, suffix: String) -> impl Iterator<Item = Vec<u8>> {
    let mut next = Some(START);
    std::iter::from_fn(move || {
        let position = next?;
        let mut chunk = Json::new(usize::MAX);
        if position == START {
            chunk.text.push_str(SUCCESS_PREFIX);
        }
        next = write_data(result.borrow(), position, CHUNK_BYTES, &mut chunk);
        if next.is_none() {
            chunk.text.push_str(&suffix);
        }
        Some(chunk.text.into_bytes())
    })
}

/// Builds the body of a successful response, with `suffix` after the result. Also returns the
/// number of bytes of memory that the body holds until it is sent.
///
/// A large response is serialized twice: here to compute its length, and again while it is sent.
pub(super) fn body(
    result: Answer,
    suffix: String,
    request: &Request,
) -> Result<(Body, usize), ApiError> {
    let mut text = Vec::new();
    let mut length = 0;
    for chunk in chunks(&result, suffix.clone()) {
        request.check()?;
        if length <= MAX_BUFFERED_BYTES {
            text.extend_from_slice(&chunk);
        }
        length += chunk.len();
        if length > MAX_HTTP_QUERY_ANSWER_BYTES {
            return Err(response_too_large(MAX_HTTP_QUERY_ANSWER_BYTES).into());
        }
    }

    // A small response was buffered completely, so it does not need to be streamed.
    if length == text.len() {
        return Ok((Body::Bytes(Arc::new(text)), length));
    }
    let bytes = memory_size(&result);
    Ok((Body::Streaming { length, chunks: Box::new(chunks(result, suffix)) }, bytes))
}

/// Estimates the memory that `result` uses, in bytes.
fn memory_size(result: &Answer) -> usize {
    // A histogram sample is a time and a pointer, plus the histogram itself.
    let histogram_bytes = |value: &Distribution| size_of::<(i64, usize)>() + value.bytes();
    let sample_bytes = |sample: &InstantSample| {
        let value = match &sample.value {
            Sample::Histogram(value) => histogram_bytes(value),
            Sample::Float(_) => 0,
        };
        size_of_val(sample) + sample.labels.bytes() + value
    };

    let range_bytes = |range: &SampleRange| {
        let histograms = range.histograms.iter().map(|(_, value)| histogram_bytes(value));
        let floats = range.floats.capacity() * size_of::<(i64, f64)>();
        size_of_val(range) + range.labels.bytes() + floats + histograms.sum::<usize>()
    };
    match result {
        Answer::Vector(samples) => samples.iter().map(sample_bytes).sum(),
        Answer::Matrix(ranges) => ranges.iter().map(range_bytes).sum(),
        _ => 0,
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use tachometer_query::{Bucket, Labels};

    #[test]
    fn concatenated_chunks_equal_the_complete_response() {
        let histogram = |count: f64| {
            let bucket = Bucket { lower: 1.0, upper: 2.0, count };
            Arc::new(Distribution::new(count, count, vec![bucket]))
        };
        let range = |name: &str, floats: i64, histograms: i64| SampleRange {
            labels: Labels::new([("a", name)]),
            floats: (0..floats).map(|time| (time * 1_000, time as f64 / 3.0)).collect(),
            histograms: (0..histograms)
                .map(|time| (time * 1_000, histogram(time as f64)))
                .collect(),
        };

        let ranges = [range("x", 3, 0), range("y", 0, 3), range("z", 2, 2), range("none", 0, 0)];
        let instant = |index: usize| InstantSample {
            labels: Labels::new([("a", &*index.to_string())]),
            time_ms: 1_500,
            value: if index == 1 {
                Sample::Histogram(histogram(2.0))
            } else {
                Sample::Float(index as f64)
            },
        };

        let results = [
            Answer::Matrix(ranges.to_vec()),
            Answer::Matrix(Vec::new()),
            Answer::Vector((0..4).map(instant).collect()),
            Answer::Scalar { time_ms: 1_000, value: 1.5 },
            Answer::Text { time_ms: 1_000, value: "\"".to_owned() },
        ];
        for result in results {
            let complete = data_json(&result).unwrap();
            let json: serde_json::Value = serde_json::from_str(&complete).unwrap();
            assert!(json["result"].is_array(), "{complete}");
            for target_len in [1, 40, 100, 300] {
                let (mut text, mut next, mut chunks) = (String::new(), Some(START), 0);
                while let Some(position) = next {
                    let mut chunk = Json::new(usize::MAX);
                    next = write_data(&result, position, target_len, &mut chunk);
                    text += &chunk.text;
                    chunks += 1;
                }
                assert_eq!(text + "}", complete, "{target_len}");
                // With a chunk size of 1, a result that has series must be split.
                assert!(chunks > 1 || target_len > 1 || !complete.contains("metric"), "{complete}");
            }
        }
    }
}
