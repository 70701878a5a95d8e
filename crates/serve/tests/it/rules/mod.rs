//! Rules and alerts over HTTP: as a real Prometheus shows them that runs the same file on the same data; and the stream of
//! events, over whatever carries it.

mod compare;
mod events;
mod ways;
