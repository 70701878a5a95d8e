//! Connects each encoder to its decoder.

use super::Point;
use std::sync::Arc;
use tachometer::{Encoder, OtlpEncoder, RemoteWriteEncoder, Snapshot, StatsdEncoder, Temporality};

/// Encodes a snapshot and decodes the output. The `bool` tells the encoder whether the output
/// counts as delivered.
pub type Transport = Box<dyn FnMut(&Arc<Snapshot>, bool) -> Vec<Point>>;

/// Returns a transport for a format whose output does not depend on earlier deliveries.
pub fn stateless(
    mut encoder: impl Encoder + 'static,
    decode: fn(&[u8]) -> Vec<Point>,
) -> Transport {
    Box::new(move |snapshot, _| decode(&encoder.to_vec(snapshot)))
}

pub fn remote_write(mut encoder: RemoteWriteEncoder) -> Transport {
    Box::new(move |snapshot, is_delivered| {
        let (mut points, version) = (Vec::new(), encoder.version());
        // Do not encode a request that is lost. The encoder marks the end of a series only once,
        // and there is no pusher here to resend a lost marker.
        if is_delivered {
            encoder.encode_messages(snapshot, |message| {
                points.extend(super::remote_write(version, message))
            });
        }
        points
    })
}

pub fn otlp(encoder: OtlpEncoder, temporality: Temporality) -> Transport {
    let mut encoder = encoder.temporality(temporality);
    Box::new(move |snapshot, is_delivered| {
        let body = encoder.to_vec(snapshot);
        if is_delivered {
            encoder.commit();
        } else {
            encoder.rollback();
        }
        super::otlp(encoder.content_type(), &body)
    })
}

pub fn statsd(mut encoder: StatsdEncoder) -> Transport {
    Box::new(move |snapshot, is_delivered| {
        let lines = encoder.to_vec(snapshot);
        if is_delivered {
            encoder.acknowledge(snapshot);
        }
        super::statsd(&lines)
    })
}
