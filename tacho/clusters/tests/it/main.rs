//! Integration tests of `tacho-clusters`.

mod shutdown;
mod storage;
