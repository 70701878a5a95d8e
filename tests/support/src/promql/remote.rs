//! A persistent connection to Prometheus, for sending samples by remote write and running queries.

use crate::promql::data::{NativeHistogram, TestSeries};
use serde_json::Value;
use std::io::{BufRead as _, BufReader, Read as _, Write as _};
use std::net::{SocketAddr, TcpStream};
use tachometer_query::STALE;

/// One HTTP connection.
pub struct Connection {
    stream: BufReader<TcpStream>,
}

impl Connection {
    pub fn new(address: SocketAddr) -> Connection {
        let stream = TcpStream::connect(address).unwrap();
        stream.set_nodelay(true).unwrap();
        stream.set_read_timeout(Some(crate::loopback::WAIT_TIMEOUT)).unwrap();
        Connection { stream: BufReader::new(stream) }
    }

    /// Sends a POST request and returns the status and body of the response.
    pub fn post(&mut self, path: &str, headers: &str, body: &[u8]) -> (u16, String) {
        let mut request = format!(
            "POST {path} HTTP/1.1\r\nHost: x\r\nContent-Length: {}\r\n{headers}\r\n",
            body.len()
        )
        .into_bytes();
        request.extend_from_slice(body);
        self.stream.get_mut().write_all(&request).unwrap();
        let status = self.next_line().split(' ').nth(1).unwrap().parse().unwrap();
        let (mut length, mut is_chunked) = (0, false);
        loop {
            let line = self.next_line().to_ascii_lowercase();
            if line.is_empty() {
                break;
            }
            if let Some(value) = line.strip_prefix("content-length:") {
                length = value.trim().parse().unwrap();
            }
            is_chunked |= line == "transfer-encoding: chunked";
        }
        let mut body = Vec::new();
        if !is_chunked {
            body.resize(length, 0);
            self.stream.read_exact(&mut body).unwrap();
        }
        let mut has_more_chunks = is_chunked;
        // A chunked body ends with an empty chunk.
        while has_more_chunks {
            let size = usize::from_str_radix(&self.next_line(), 16).unwrap();
            let start = body.len();
            body.resize(start + size, 0);
            self.stream.read_exact(&mut body[start..]).unwrap();
            assert_eq!(self.next_line(), "");
            has_more_chunks = size > 0;
        }
        (status, String::from_utf8(body).unwrap())
    }

    fn next_line(&mut self) -> String {
        let mut line = String::new();
        self.stream.read_line(&mut line).unwrap();
        line.trim_end().to_owned()
    }

    /// Returns the result of a query, or Prometheus's error.
    pub fn query(&mut self, path: &str, parameters: &[(&str, String)]) -> Result<Value, String> {
        let pair = |(name, value): &(&str, String)| {
            format!("{name}={}", crate::servers::percent_encoded(value))
        };
        let body = parameters.iter().map(pair).collect::<Vec<_>>().join("&");
        let form = "Content-Type: application/x-www-form-urlencoded\r\n";
        let (_, body) = self.post(path, form, body.as_bytes());
        let response: Value = serde_json::from_str(&body).unwrap();
        match response["status"].as_str() {
            Some("success") => Ok(response["data"].clone()),
            _ => Err(format!("{}: {}", response["errorType"], response["error"])),
        }
    }

    /// Writes all series in ten-minute batches, because Prometheus rejects samples much older than
    /// the latest sample that it has received.
    pub fn write(&mut self, all_series: &[TestSeries]) {
        let times_of = |series: &TestSeries| {
            let floats = series.floats.iter().map(|sample| sample.0);
            let natives = series.natives.iter().map(|sample| sample.0);
            floats.chain(natives).collect::<Vec<_>>()
        };
        let times: Vec<_> = all_series.iter().flat_map(times_of).collect();
        let (first, last) = (times.iter().min().unwrap(), times.iter().max().unwrap());
        let mut from = *first;
        while from <= *last {
            let to = from + 600_000;
            let message = encode_write_request(all_series, from, to);
            let compressed = snap::raw::Encoder::new().compress_vec(&message).unwrap();
            let headers = "Content-Encoding: snappy\r\nContent-Type: application/x-protobuf\r\n\
                           X-Prometheus-Remote-Write-Version: 0.1.0\r\n";
            let (status, response) = self.post("/api/v1/write", headers, &compressed);
            assert!(status / 100 == 2, "{status}: {response}");
            from = to;
        }
    }
}

fn put_varint(out: &mut Vec<u8>, mut value: u64) {
    while value >= 0x80 {
        out.push(value as u8 | 0x80);
        value >>= 7;
    }
    out.push(value as u8);
}

/// Maps a signed integer to protobuf's `sint` encoding: 0, -1, 1, -2 become 0, 1, 2, 3.
fn zigzag(value: i64) -> u64 {
    ((value << 1) ^ (value >> 63)) as u64
}

/// Appends a varint field. A field's key is `field << 3 | wire_type`, where the wire type is 0 for
/// a varint, 1 for 64 bits, and 2 for bytes.
fn put_number(out: &mut Vec<u8>, field: u64, value: u64) {
    put_varint(out, field << 3);
    put_varint(out, value);
}

fn put_double(out: &mut Vec<u8>, field: u64, value: f64) {
    put_varint(out, field << 3 | 1);
    out.extend_from_slice(&value.to_bits().to_le_bytes());
}

fn put_bytes(out: &mut Vec<u8>, field: u64, value: &[u8]) {
    put_varint(out, field << 3 | 2);
    put_varint(out, value.len() as u64);
    out.extend_from_slice(value);
}

/// Encodes a `WriteRequest` with the samples whose times are in `from..to`. The field numbers here
/// and below are from Prometheus's `remote.proto` and `types.proto`.
fn encode_write_request(all_series: &[TestSeries], from: i64, to: i64) -> Vec<u8> {
    let mut message = Vec::new();
    for series in all_series {
        let mut time_series = Vec::new();
        for (name, value) in series.labels.iter() {
            let mut label = Vec::new();
            put_bytes(&mut label, 1, name.as_bytes());
            put_bytes(&mut label, 2, value.as_bytes());
            put_bytes(&mut time_series, 1, &label);
        }
        let labels_len = time_series.len();
        for (time, value) in series.floats.iter().filter(|(time, _)| (from..to).contains(time)) {
            let mut sample = Vec::new();
            put_double(&mut sample, 1, *value);
            put_number(&mut sample, 2, *time as u64);
            put_bytes(&mut time_series, 2, &sample);
        }
        for (time, native) in series.natives.iter().filter(|(time, _)| (from..to).contains(time)) {
            put_bytes(&mut time_series, 4, &encode_histogram(*time, native.as_ref()));
        }
        if time_series.len() > labels_len {
            put_bytes(&mut message, 1, &time_series);
        }
    }
    message
}

/// Encodes a `prometheus.Histogram`, or a staleness marker if `native` is `None`.
fn encode_histogram(time: i64, native: Option<&NativeHistogram>) -> Vec<u8> {
    let mut out = Vec::new();
    let Some(native) = native else {
        put_double(&mut out, 3, STALE);
        put_number(&mut out, 15, time as u64);
        return out;
    };
    put_number(&mut out, 1, native.count());
    put_double(&mut out, 3, native.sum);
    put_number(&mut out, 4, zigzag(native.schema.into()));
    put_double(&mut out, 5, native.zero_threshold);
    put_number(&mut out, 6, native.zero_count);
    for (spans_field, deltas_field, buckets) in
        [(8, 9, &native.negative), (11, 12, &native.positive)]
    {
        let (mut next_index, mut previous_count, mut packed) = (0, 0, Vec::new());
        for &(index, count) in buckets {
            // One span per bucket is the simplest valid encoding.
            let mut span = Vec::new();
            put_number(&mut span, 1, zigzag(i64::from(index - next_index)));
            put_number(&mut span, 2, 1);
            put_bytes(&mut out, spans_field, &span);
            put_varint(&mut packed, zigzag(count as i64 - previous_count));
            next_index = index + 1;
            previous_count = count as i64;
        }
        if !packed.is_empty() {
            put_bytes(&mut out, deltas_field, &packed);
        }
    }
    put_number(&mut out, 15, time as u64);
    out
}
