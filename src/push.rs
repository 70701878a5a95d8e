//! Pushes snapshots to multiple targets in the background.
//!
//! Requires the `push` feature.
//!
//! At each target's interval, the pusher takes the engine's latest snapshot and encodes it into
//! payloads. The payloads wait in order in the target's spool, a bounded queue. The pusher sends
//! the oldest payload over HTTP, gRPC or plain TCP, or as datagrams. HTTP and gRPC can use TLS.
//! Depending on the outcome, it moves on to the next payload, retries after a backoff, or drops the
//! payload. The pusher's own metrics count each of these outcomes.
//!
//! A [`Protocol`] defines the wire format. [`Page`] turns any [`Encoder`](crate::Encoder) into a
//! protocol. OTLP and remote write have dedicated protocols, because what they send depends on what
//! the target has already received. `Target` has a constructor for each built-in format.
//!
//! One thread encodes the snapshots, and each target has its own thread to send them. A target that
//! is down, slow, unresponsive or misbehaving does not delay the others. Pushing affects neither
//! recording nor the thread that takes snapshots, because the pusher reads snapshots that the
//! engine has already published.

#[doc(inline)]
pub use tachometer_push::{
    Answer, Flush, Method, OtlpProtocol, Page, Part, Payload, Protocol, Pusher, PusherBuilder,
    Target, TargetStatus, Verdict,
};
