//! Fuzzes the parser for OTLP responses, and the conversion of remote write requests from version
//! 2.0 to 1.0. Such a request may have been queued on disk, so the conversion must tolerate any
//! bytes.

use arbitrary::Arbitrary;
use opentelemetry_proto::tonic::collector::metrics::v1::{
    ExportMetricsPartialSuccess, ExportMetricsServiceResponse,
};
use prost::Message as _;
use tachometer_export::remote_write::downgrade;
use tachometer_push::response;

/// The fuzz input.
#[derive(Arbitrary, Debug)]
pub enum Plan {
    /// Arbitrary bytes as a response. The flag selects JSON instead of protobuf.
    Raw(bool, Vec<u8>),
    /// A well-formed response. `partial` is the number of rejected data points and the error
    /// message, if it reports a partial success.
    Valid { is_json: bool, partial: Option<(i64, String)> },
    /// Arbitrary bytes as a remote write request.
    Request(Vec<u8>),
}

/// Runs one input, and panics if a valid response does not survive a round trip.
pub fn run(plan: &Plan) {
    match plan {
        Plan::Raw(is_json, bytes) => _ = response::otlp_partial_success(*is_json, bytes),
        Plan::Request(bytes) => {
            let _ = downgrade::convert_body(bytes);
            // Arbitrary bytes are rarely valid Snappy, so also compress them to reach the parser.
            let compressed = snap::raw::Encoder::new().compress_vec(bytes).expect("memory");
            if let Some(v1) = downgrade::convert_body(&compressed) {
                assert!(snap::raw::Decoder::new().decompress_vec(&v1).is_ok());
            }
        }
        Plan::Valid { is_json, partial } => {
            let success = partial.clone().map(|(rejected_data_points, error_message)| {
                ExportMetricsPartialSuccess { rejected_data_points, error_message }
            });
            let export_response = ExportMetricsServiceResponse { partial_success: success };
            let bytes = if *is_json {
                serde_json::to_vec(&export_response).expect("no map with odd keys")
            } else {
                export_response.encode_to_vec()
            };
            let expected =
                partial.clone().map(|(rejected, message)| (rejected.max(0) as u64, message));
            assert_eq!(response::otlp_partial_success(*is_json, &bytes), expected);
        }
    }
}
