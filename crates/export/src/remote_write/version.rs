//! The two protocol versions, their request headers and the handling of responses.

/// A version of Prometheus remote write.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum RemoteWriteVersion {
    /// Version 1.0, `prometheus.WriteRequest`
    /// (<https://prometheus.io/docs/specs/prw/remote_write_spec/>). Every receiver accepts it.
    V1,
    /// Version 2.0, `io.prometheus.write.v2.Request`
    /// (<https://prometheus.io/docs/specs/prw/remote_write_spec_2_0/>). It stores each string once
    /// per request, and includes the help text, unit and start time with each series.
    V2,
}

/// The action to take after a receiver's response. See [`RemoteWriteVersion::answer`].
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum RemoteWriteAnswer {
    /// The receiver accepted the request. Continue with the next one.
    Written,
    /// The receiver does not support 2.0. Switch the encoder to [`RemoteWriteVersion::V1`], then
    /// encode and send the same snapshot again.
    FallBack,
    /// The receiver is temporarily unable to accept the request. Resend the same bytes later, after
    /// the `Retry-After` delay if there is one.
    TryAgain,
    /// The receiver permanently rejected the request. Drop it and report the error.
    Refused,
}

impl RemoteWriteVersion {
    /// Returns the names and values of the headers that every request must have.
    ///
    /// ```
    /// use tachometer::RemoteWriteVersion;
    /// let [content_type, encoding, version] = RemoteWriteVersion::V1.headers();
    /// assert_eq!(content_type, ("Content-Type", "application/x-protobuf"));
    /// assert_eq!(encoding, ("Content-Encoding", "snappy"));
    /// assert_eq!(version, ("X-Prometheus-Remote-Write-Version", "0.1.0"));
    /// ```
    pub const fn headers(self) -> [(&'static str, &'static str); 3] {
        let (content_type, version) = match self {
            RemoteWriteVersion::V1 => ("application/x-protobuf", "0.1.0"),
            RemoteWriteVersion::V2 => {
                ("application/x-protobuf;proto=io.prometheus.write.v2.Request", "2.0.0")
            }
        };
        [
            ("Content-Type", content_type),
            ("Content-Encoding", "snappy"),
            ("X-Prometheus-Remote-Write-Version", version),
        ]
    }

    /// Returns the action to take after a response with `status` to a request of this version.
    ///
    /// `has_counts` is whether the response has any of the [headers](Self::COUNTED) that report how
    /// much was written.
    ///
    /// A receiver that supports only 1.0 responds to a 2.0 request with 415 or 400 (see
    /// "Unsupported Request Content" in the 2.0 specification). Older receivers, such as Prometheus
    /// before 2.54 and VictoriaMetrics, ignore the request headers, find no known fields in the
    /// message, and report success. Such a receiver is recognized by a successful response for
    /// which `has_counts` is `false`.
    ///
    /// ```
    /// use tachometer::{RemoteWriteAnswer, RemoteWriteVersion};
    /// assert_eq!(RemoteWriteVersion::V2.answer(204, true), RemoteWriteAnswer::Written);
    /// assert_eq!(RemoteWriteVersion::V2.answer(415, false), RemoteWriteAnswer::FallBack);
    /// assert_eq!(RemoteWriteVersion::V2.answer(400, false), RemoteWriteAnswer::FallBack);
    /// assert_eq!(RemoteWriteVersion::V2.answer(400, true), RemoteWriteAnswer::Refused);
    /// assert_eq!(RemoteWriteVersion::V2.answer(204, false), RemoteWriteAnswer::FallBack);
    /// assert_eq!(RemoteWriteVersion::V1.answer(204, false), RemoteWriteAnswer::Written);
    /// assert_eq!(RemoteWriteVersion::V1.answer(503, false), RemoteWriteAnswer::TryAgain);
    /// ```
    pub const fn answer(self, status: u16, has_counts: bool) -> RemoteWriteAnswer {
        match (status, self) {
            (200..=299, RemoteWriteVersion::V2) if !has_counts => RemoteWriteAnswer::FallBack,
            (200..=299, _) => RemoteWriteAnswer::Written,
            (415, RemoteWriteVersion::V2) => RemoteWriteAnswer::FallBack,
            (400, RemoteWriteVersion::V2) if !has_counts => RemoteWriteAnswer::FallBack,
            (429 | 500..=599, _) => RemoteWriteAnswer::TryAgain,
            _ => RemoteWriteAnswer::Refused,
        }
    }

    /// The response headers that report how much of a 2.0 request was written.
    pub const COUNTED: [&'static str; 3] = [
        "X-Prometheus-Remote-Write-Samples-Written",
        "X-Prometheus-Remote-Write-Histograms-Written",
        "X-Prometheus-Remote-Write-Exemplars-Written",
    ];
}
