//! `/api/v1/query` and `/api/v1/query_range`.
//!
//! A large result is serialized in chunks while it is sent, so memory holds only one copy of its
//! points and one chunk of text.

use super::parameters::{limit, parse_range, query, time, with_client_limits};
use super::write::{
    JsonResult, number, plain, points, quoted, response_too_large, timestamped, to_json,
};
use super::{Api, ApiError, Form, warn_if_truncated};
use crate::json::{Json, Value, raw};
use crate::service::{Body, Position, StreamingBody};
use std::sync::Arc;
use tachometer_query::{Answer, Context, Distribution, InstantSample, Sample, SampleRange, Source};
use tachometer_query::{Request, ResponseLimit, current};
use tachometer_support::limits::MAX_HTTP_QUERY_ANSWER_BYTES;

impl Api {
    pub(super) fn instant(
        &self,
        source: &dyn Source,
        context: &Context,
        form: &Form,
    ) -> Result<Answer, ApiError> {
        let time = time(form, "time")?.unwrap_or_else(|| self.now());
        let context = with_client_limits(context, form)?;
        let limit = limit(form)?;
        Ok(truncate(query(form)?.instant_in(source, time, &context)?, limit))
    }

    pub(super) fn range(
        &self,
        source: &dyn Source,
        context: &Context,
        form: &Form,
    ) -> Result<Answer, ApiError> {
        let ((start, end), step_ms) = parse_range(form)?;
        let context = with_client_limits(context, form)?;
        let limit = limit(form)?;
        // Reject an oversized response during evaluation, unless the `limit` parameter may shorten
        // the response.
        if let Some(request) = current::request().filter(|_| limit == usize::MAX) {
            let max_bytes = MAX_HTTP_QUERY_ANSWER_BYTES;
            let error = response_too_large(max_bytes);
            request.limit_response(ResponseLimit { max_bytes, measure: text_length, error });
        }
        Ok(truncate(query(form)?.range_in(source, (start, end), step_ms, &context)?, limit))
    }
}

/// Returns the size in bytes of a response that contains `ranges`. Stops counting once the size
/// exceeds `MAX_HTTP_QUERY_ANSWER_BYTES`.
fn text_length(ranges: Vec<SampleRange>) -> usize {
    let success = SuccessBody { answer: Answer::Matrix(ranges), suffix: String::new(), length: 0 };
    let (mut chunk, mut next, mut length) = (Vec::new(), Some((0, 0)), 0);
    while let Some(position) = next.filter(|_| length <= MAX_HTTP_QUERY_ANSWER_BYTES) {
        chunk.clear();
        next = success.write(position, &mut chunk);
        length += chunk.len();
    }
    length
}

/// Keeps the first `limit` series of a result.
fn truncate(mut answer: Answer, limit: usize) -> Answer {
    let total = match &mut answer {
        Answer::Vector(samples) => {
            let total = samples.len();
            samples.truncate(limit);
            total
        }
        Answer::Matrix(ranges) => {
            let total = ranges.len();
            ranges.truncate(limit);
            total
        }
        _ => 0,
    };
    warn_if_truncated(total, limit);
    answer
}

/// The start of every successful response.
pub(super) const SUCCESS_PREFIX: &str = "{\"status\":\"success\",\"data\":";

/// The approximate size of a chunk, in bytes.
const CHUNK_BYTES: usize = 64 << 10;
/// Responses up to this size, in bytes, are buffered instead of streamed.
const MAX_BUFFERED_BYTES: usize = 1 << 20;

/// Writes a query's `data` from `position`, without the closing brace. Stops once `out` has `size`
/// bytes, and then returns the position to resume from.
fn write_data(
    answer: &Answer,
    position: Position,
    size: usize,
    out: &mut Json,
) -> Option<Position> {
    let (kind, opening) = match answer {
        Answer::Scalar { .. } => ("scalar", ""),
        Answer::Text { .. } => ("string", ""),
        Answer::Vector(_) => ("vector", "["),
        Answer::Matrix(_) => ("matrix", "["),
    };
    if position == (0, 0) {
        out.text.push('{');
        out.field("resultType", kind).field("result", raw(opening));
    }
    match answer {
        Answer::Scalar { time_ms, value } => {
            timestamped(*time_ms, quoted(plain, *value)).write(out)
        }
        Answer::Text { time_ms, value } => timestamped(*time_ms, &**value).write(out),
        Answer::Vector(samples) => {
            for (index, sample) in samples.iter().enumerate().skip(position.0) {
                if index > position.0 && out.text.len() >= size {
                    return Some((index, 0));
                }
                write_sample(sample, out);
            }
        }
        Answer::Matrix(ranges) => {
            for (index, series) in ranges.iter().enumerate().skip(position.0) {
                if index > position.0 && out.text.len() >= size {
                    return Some((index, 0));
                }
                let first = if index == position.0 { position.1 } else { 0 };
                if let Some(next) = write_series(series, first, size, out) {
                    return Some((index, next));
                }
            }
        }
    }
    out.text.push_str(if opening.is_empty() { "" } else { "]" });
    None
}

fn write_sample(sample: &InstantSample, out: &mut Json) {
    out.separate();
    out.text.push('{');
    out.field("metric", &sample.labels);
    match &sample.value {
        Sample::Float(value) => {
            out.field("value", timestamped(sample.time_ms, quoted(number, *value)))
        }
        Sample::Histogram(value) => out.field("histogram", timestamped(sample.time_ms, &**value)),
    };
    out.text.push('}');
}

/// Writes a series from point `first`: its floats, then its histograms. Stops once `out` has `size`
/// bytes, and then returns the point to resume from.
fn write_series(range: &SampleRange, first: usize, size: usize, out: &mut Json) -> Option<usize> {
    let float_count = range.floats.len();
    let total = float_count + range.histograms.len();
    if first == 0 {
        out.separate();
        out.text.push('{');
        out.field("metric", &range.labels);
    }
    let mut point = first;
    while point < total {
        if point > first && out.text.len() >= size {
            return Some(point);
        }
        if point == float_count {
            out.text.push_str(if float_count > 0 { "]" } else { "" });
            out.field("histograms", raw("["));
        } else if point == 0 {
            out.field("values", raw("["));
        }
        out.separate();
        point += match &range.floats[point.min(float_count)..] {
            [] => {
                let (time, value) = &range.histograms[point - float_count];
                timestamped(*time, &**value).write(out);
                1
            }
            rest => points(&mut out.text, rest, size),
        };
    }
    out.text.push_str(if total > 0 { "]}" } else { "}" });
    None
}

/// Serializes the complete `data`, for embedding in another response.
pub(super) fn data(answer: &Answer) -> JsonResult {
    to_json(|out: &mut Json| {
        out.is_truncated |= write_data(answer, (0, 0), out.max, out).is_some();
        out.text.push('}');
    })
}

/// A successful query response. A large one is serialized twice: once to compute its length, and
/// again while it is sent.
#[derive(Debug)]
struct SuccessBody {
    answer: Answer,
    /// The text that follows the result.
    suffix: String,
    length: usize,
}

impl StreamingBody for SuccessBody {
    fn length(&self) -> usize {
        self.length
    }

    fn write(&self, position: Position, out: &mut Vec<u8>) -> Option<Position> {
        let mut next = None;
        let chunk = Json::with_limit(usize::MAX, |chunk: &mut Json| {
            chunk.text.push_str(if position == (0, 0) { SUCCESS_PREFIX } else { "" });
            next = write_data(&self.answer, position, CHUNK_BYTES, chunk);
            chunk.text.push_str(if next.is_none() { &self.suffix } else { "" });
        });
        out.extend_from_slice(chunk.text.as_bytes());
        next
    }
}

/// Returns the body of a successful response, with `suffix` after the result, and the memory in
/// bytes that the body uses until it is sent.
pub(super) fn body(
    answer: Answer,
    suffix: String,
    request: &Request,
) -> Result<(Body, usize), ApiError> {
    let mut success = SuccessBody { answer, suffix, length: 0 };
    let (mut text, mut next) = (Vec::new(), Some((0, 0)));
    while let Some(position) = next {
        request.check()?;
        if success.length > MAX_BUFFERED_BYTES {
            text.clear();
        }
        let before = text.len();
        next = success.write(position, &mut text);
        success.length += text.len() - before;
        if success.length > MAX_HTTP_QUERY_ANSWER_BYTES {
            return Err(response_too_large(MAX_HTTP_QUERY_ANSWER_BYTES).into());
        }
    }
    // If no chunk was discarded, `text` is the complete response.
    if success.length == text.len() {
        return Ok((Body::Shared(Arc::new(text)), success.length));
    }
    let bytes = memory_size(&success.answer);
    Ok((Body::Streaming(Arc::new(success)), bytes))
}

fn memory_size(answer: &Answer) -> usize {
    let histogram_bytes = |value: &Arc<Distribution>| size_of::<(i64, usize)>() + value.bytes();
    match answer {
        Answer::Vector(samples) => samples
            .iter()
            .map(|series| {
                let value = match &series.value {
                    Sample::Histogram(value) => histogram_bytes(value),
                    Sample::Float(_) => 0,
                };
                size_of_val(series) + series.labels.bytes() + value
            })
            .sum(),
        Answer::Matrix(ranges) => ranges
            .iter()
            .map(|series| {
                let histograms = series.histograms.iter().map(|(_, value)| histogram_bytes(value));
                let floats = series.floats.capacity() * size_of::<(i64, f64)>();
                size_of_val(series) + series.labels.bytes() + floats + histograms.sum::<usize>()
            })
            .sum(),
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
        let instant = |at: usize| InstantSample {
            labels: Labels::new([("a", &*at.to_string())]),
            time_ms: 1_500,
            value: if at == 1 {
                Sample::Histogram(histogram(2.0))
            } else {
                Sample::Float(at as f64)
            },
        };
        let answers = [
            Answer::Matrix(ranges.to_vec()),
            Answer::Matrix(Vec::new()),
            Answer::Vector((0..4).map(instant).collect()),
            Answer::Scalar { time_ms: 1_000, value: 1.5 },
            Answer::Text { time_ms: 1_000, value: "\"".to_owned() },
        ];
        for answer in answers {
            let complete = data(&answer).unwrap();
            let json: serde_json::Value = serde_json::from_str(&complete).unwrap();
            assert!(json["result"].is_array(), "{complete}");
            for size in [1, 40, 100, 300] {
                let (mut text, mut next, mut chunks) = (String::new(), Some((0, 0)), 0);
                while let Some(position) = next {
                    let chunk = Json::with_limit(usize::MAX, |out: &mut Json| {
                        next = write_data(&answer, position, size, out);
                    });
                    text += &chunk.text;
                    chunks += 1;
                }
                assert_eq!(text + "}", complete, "{size}");
                assert!(chunks > 1 || size > 1 || !complete.contains("metric"), "{complete}");
            }
        }
    }
}
