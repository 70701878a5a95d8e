//! Reads the headers that matter to the layer. One pass over them costs less than hashing their names.

use super::grpc::{self, Code, Protocol};
use http::HeaderMap;
use http::header::{CONTENT_LENGTH, CONTENT_TYPE, USER_AGENT};
use tachometer_support::own_requests::CANARY_AGENT;

pub(super) struct RequestHead {
    pub(super) protocol: Protocol,
    pub(super) timeout_ns: Option<u64>,
    pub(super) is_from_canary: bool,
}

impl RequestHead {
    #[inline]
    pub(super) fn read(headers: &HeaderMap) -> RequestHead {
        let (mut protocol, mut is_from_canary) = (Protocol::Http, false);
        for (name, value) in headers {
            if *name == CONTENT_TYPE {
                protocol = Protocol::of(value.as_bytes());
            } else if *name == USER_AGENT {
                is_from_canary = value.as_bytes().starts_with(CANARY_AGENT.as_bytes());
            }
        }
        let timeout_ns = if protocol == Protocol::Http { None } else { grpc::timeout_ns(headers) };
        RequestHead { protocol, timeout_ns, is_from_canary }
    }
}

pub(super) struct ResponseHead {
    pub(super) protocol: Protocol,
    pub(super) code: Option<Code>,
    pub(super) length: Option<u64>,
}

impl ResponseHead {
    #[inline]
    pub(super) fn read(headers: &HeaderMap) -> ResponseHead {
        let mut head = ResponseHead { protocol: Protocol::Http, code: None, length: None };
        for (name, value) in headers {
            if *name == CONTENT_TYPE {
                head.protocol = Protocol::of(value.as_bytes());
            } else if *name == CONTENT_LENGTH {
                head.length = value.to_str().ok().and_then(|text| text.parse().ok());
            } else if *name == grpc::STATUS {
                head.code = Some(Code::parse(value.as_bytes()));
            }
        }
        head
    }
}
