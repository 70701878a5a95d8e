//! The `reason` label of failed deliveries, which push targets and notification handlers share.

/// Declares `FailureReason`, with a value for each [`Reason`](crate::delivery::Reason). The
/// arguments are the value for an incomplete write, and any further reasons.
///
/// Each crate needs its own enum, because a family exports a series for every value.
#[macro_export]
macro_rules! failure_reasons {
    (IncompleteWrite = $incomplete:literal $(, $variant:ident = $value:literal)*) => {
        tachometer_engine::labels! {
            /// The `reason` label of `failures_total`.
            pub(super) enum FailureReason("reason") {
                Resolve = "resolve",
                Connect = "connect",
                Tls = "tls",
                Timeout = "timeout",
                Closed = "closed",
                Malformed = "malformed",
                Status = "status",
                Refused = "refused",
                IncompleteWrite = $incomplete,
                $($variant = $value,)*
                Panic = "panic",
            }
        }

        impl From<$crate::delivery::Reason> for FailureReason {
            fn from(reason: $crate::delivery::Reason) -> Self {
                use $crate::delivery::Reason;
                match reason {
                    Reason::Resolve => Self::Resolve,
                    Reason::Connect => Self::Connect,
                    Reason::Tls => Self::Tls,
                    Reason::Timeout => Self::Timeout,
                    Reason::Closed => Self::Closed,
                    Reason::Malformed => Self::Malformed,
                    Reason::RetryableStatus | Reason::ServerError => Self::Status,
                    Reason::Refused | Reason::Invalid => Self::Refused,
                    Reason::IncompleteWrite => Self::IncompleteWrite,
                    Reason::Panic => Self::Panic,
                }
            }
        }
    };
}
