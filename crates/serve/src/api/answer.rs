//! `/api/v1/query` and `/api/v1/query_range`. Answers are written in pieces: a long one while it is sent, so that of a million points
//! there is one copy in memory, and a little of its text.

use super::parameters::{bounded, limit, query, range_of, time};
use super::write::{Written, at, number, plain, points, quoted, too_long, written};
use super::{Api, Failure, Form, warn_of_limit};
use crate::json::{Json, Value, raw};
use crate::site::{Body, Long, Place};
use std::sync::Arc;
use tachometer_limits::MAX_HTTP_QUERY_ANSWER_BYTES;
use tachometer_query::{Answer, Context, Distribution, InstantSample, Sample, SampleRange, Source};
use tachometer_query::{Request, ResponseLimit, current};

impl Api {
    pub(super) fn instant(
        &self,
        source: &dyn Source,
        context: &Context,
        form: &Form,
    ) -> Result<Answer, Failure> {
        let time = time(form, "time")?.unwrap_or_else(|| self.now());
        let context = bounded(context, form)?;
        let limit = limit(form)?;
        Ok(cut(query(form)?.instant_in(source, time, &context)?, limit))
    }

    pub(super) fn range(
        &self,
        source: &dyn Source,
        context: &Context,
        form: &Form,
    ) -> Result<Answer, Failure> {
        let ((start, end), step_ms) = range_of(form)?;
        let context = bounded(context, form)?;
        let limit = limit(form)?;
        // With a limit on series, only a part of the result is written.
        if let Some(request) = current::request().filter(|_| limit == usize::MAX) {
            let max_bytes = MAX_HTTP_QUERY_ANSWER_BYTES;
            let error = too_long(max_bytes);
            request.limit_response(ResponseLimit { max_bytes, measure: text_length, error });
        }
        Ok(cut(query(form)?.range_in(source, (start, end), step_ms, &context)?, limit))
    }
}

/// Returns the length of `ranges` in a response.
fn text_length(ranges: Vec<SampleRange>) -> usize {
    let success = Success { answer: Answer::Matrix(ranges), ending: String::new(), length: 0 };
    let (mut piece, mut next, mut length) = (Vec::new(), Some((0, 0)), 0);
    while let Some(place) = next.filter(|_| length <= MAX_HTTP_QUERY_ANSWER_BYTES) {
        piece.clear();
        next = success.write(place, &mut piece);
        length += piece.len();
    }
    length
}

/// The first series of an answer.
fn cut(mut answer: Answer, limit: usize) -> Answer {
    let all = match &mut answer {
        Answer::Vector(samples) => {
            let all = samples.len();
            samples.truncate(limit);
            all
        }
        Answer::Matrix(ranges) => {
            let all = ranges.len();
            ranges.truncate(limit);
            all
        }
        _ => 0,
    };
    warn_of_limit(all, limit);
    answer
}

/// What all successes begin with.
pub(super) const BEGINNING: &str = "{\"status\":\"success\",\"data\":";

/// Bytes of a piece, about.
const PIECE: usize = 64 << 10;
/// A text of up to so many bytes is kept as it was written.
const SHORT: usize = 1 << 20;

/// Writes a query's `data` from `place` on, but for the brace at its end. Where it goes on, if there were `size` bytes before that.
fn write(answer: &Answer, place: Place, size: usize, out: &mut Json) -> Option<Place> {
    let (kind, list) = match answer {
        Answer::Scalar { .. } => ("scalar", ""),
        Answer::Text { .. } => ("string", ""),
        Answer::Vector(_) => ("vector", "["),
        Answer::Matrix(_) => ("matrix", "["),
    };
    if place == (0, 0) {
        out.text.push('{');
        out.field("resultType", kind).field("result", raw(list));
    }
    match answer {
        Answer::Scalar { time_ms, value } => at(*time_ms, quoted(plain, *value)).write(out),
        Answer::Text { time_ms, value } => at(*time_ms, &**value).write(out),
        Answer::Vector(samples) => {
            for (nth, sample) in samples.iter().enumerate().skip(place.0) {
                if nth > place.0 && out.text.len() >= size {
                    return Some((nth, 0));
                }
                instant(sample, out);
            }
        }
        Answer::Matrix(ranges) => {
            for (nth, one) in ranges.iter().enumerate().skip(place.0) {
                if nth > place.0 && out.text.len() >= size {
                    return Some((nth, 0));
                }
                let first = if nth == place.0 { place.1 } else { 0 };
                if let Some(next) = range(one, first, size, out) {
                    return Some((nth, next));
                }
            }
        }
    }
    out.text.push_str(if list.is_empty() { "" } else { "]" });
    None
}

fn instant(sample: &InstantSample, out: &mut Json) {
    out.separate();
    out.text.push('{');
    out.field("metric", &sample.labels);
    match &sample.value {
        Sample::Float(value) => out.field("value", at(sample.time_ms, quoted(number, *value))),
        Sample::Histogram(value) => out.field("histogram", at(sample.time_ms, &**value)),
    };
    out.text.push('}');
}

/// Writes a series from one of its points on: its numbers, then its histograms. Where it goes on, if there were `size` bytes before its
/// end.
fn range(range: &SampleRange, first: usize, size: usize, out: &mut Json) -> Option<usize> {
    let floats = range.floats.len();
    let all = floats + range.histograms.len();
    if first == 0 {
        out.separate();
        out.text.push('{');
        out.field("metric", &range.labels);
    }
    let mut point = first;
    while point < all {
        if point > first && out.text.len() >= size {
            return Some(point);
        }
        if point == floats {
            out.text.push_str(if floats > 0 { "]" } else { "" });
            out.field("histograms", raw("["));
        } else if point == 0 {
            out.field("values", raw("["));
        }
        out.separate();
        point += match &range.floats[point.min(floats)..] {
            [] => {
                let (time, value) = &range.histograms[point - floats];
                at(*time, &**value).write(out);
                1
            }
            rest => points(&mut out.text, rest, size),
        };
    }
    out.text.push_str(if all > 0 { "]}" } else { "}" });
    None
}

/// The whole `data`, as a part of another answer.
pub(super) fn data(answer: &Answer) -> Written {
    written(|out: &mut Json| {
        out.is_cut |= write(answer, (0, 0), out.most, out).is_some();
        out.text.push('}');
    })
}

/// A success of a query. A long one is written twice: once to know its length, and again while it is sent.
#[derive(Debug)]
struct Success {
    answer: Answer,
    /// What follows the result.
    ending: String,
    length: usize,
}

impl Long for Success {
    fn length(&self) -> usize {
        self.length
    }

    fn write(&self, place: Place, out: &mut Vec<u8>) -> Option<Place> {
        let mut next = None;
        let piece = Json::within(usize::MAX, |piece: &mut Json| {
            piece.text.push_str(if place == (0, 0) { BEGINNING } else { "" });
            next = write(&self.answer, place, PIECE, piece);
            piece.text.push_str(if next.is_none() { &self.ending } else { "" });
        });
        out.extend_from_slice(piece.text.as_bytes());
        next
    }
}

/// The body of a success, with `ending` behind its result, and what it takes of memory until it was sent.
pub(super) fn body(
    answer: Answer,
    ending: String,
    request: &Request,
) -> Result<(Body, usize), Failure> {
    let mut success = Success { answer, ending, length: 0 };
    let (mut text, mut next) = (Vec::new(), Some((0, 0)));
    while let Some(place) = next {
        request.check()?;
        if success.length > SHORT {
            text.clear();
        }
        let before = text.len();
        next = success.write(place, &mut text);
        success.length += text.len() - before;
        if success.length > MAX_HTTP_QUERY_ANSWER_BYTES {
            return Err(too_long(MAX_HTTP_QUERY_ANSWER_BYTES).into());
        }
    }
    Ok(match success.length == text.len() {
        true => (Body::File(Arc::new(text)), success.length),
        false => {
            let bytes = bytes(&success.answer);
            (Body::Long(Arc::new(success)), bytes)
        }
    })
}

fn bytes(answer: &Answer) -> usize {
    let distribution = |one: &Arc<Distribution>| size_of::<(i64, usize)>() + one.bytes();
    match answer {
        Answer::Vector(samples) => samples
            .iter()
            .map(|one| {
                let value = match &one.value {
                    Sample::Histogram(value) => distribution(value),
                    Sample::Float(_) => 0,
                };
                size_of_val(one) + one.labels.bytes() + value
            })
            .sum(),
        Answer::Matrix(ranges) => ranges
            .iter()
            .map(|one| {
                let histograms = one.histograms.iter().map(|(_, value)| distribution(value));
                let floats = one.floats.capacity() * size_of::<(i64, f64)>();
                size_of_val(one) + one.labels.bytes() + floats + histograms.sum::<usize>()
            })
            .sum(),
        _ => 0,
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use tachometer_query::{Bucket, Labels};

    /// Pieces put together are what is written at once, wherever they end.
    #[test]
    fn pieces_are_the_whole() {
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
        let all = [range("x", 3, 0), range("y", 0, 3), range("z", 2, 2), range("none", 0, 0)];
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
            Answer::Matrix(all.to_vec()),
            Answer::Matrix(Vec::new()),
            Answer::Vector((0..4).map(instant).collect()),
            Answer::Scalar { time_ms: 1_000, value: 1.5 },
            Answer::Text { time_ms: 1_000, value: "\"".to_owned() },
        ];
        for answer in answers {
            let whole = data(&answer).unwrap();
            let json: serde_json::Value = serde_json::from_str(&whole).unwrap();
            assert!(json["result"].is_array(), "{whole}");
            for size in [1, 40, 100, 300] {
                let (mut text, mut next, mut pieces) = (String::new(), Some((0, 0)), 0);
                while let Some(place) = next {
                    let piece = Json::within(usize::MAX, |out: &mut Json| {
                        next = write(&answer, place, size, out);
                    });
                    text += &piece.text;
                    pieces += 1;
                }
                assert_eq!(text + "}", whole, "{size}");
                assert!(pieces > 1 || size > 1 || !whole.contains("metric"), "{whole}");
            }
        }
    }
}
