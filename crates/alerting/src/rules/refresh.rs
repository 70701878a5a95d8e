//! Decides when the annotations of an active alert are expanded again. They always are when its state
//! changes, which is when it is sent.

/// The most alerts of a bundle's rule whose annotations are all expanded at each evaluation.
const FEW_ALERTS: usize = 24;
/// With more, each alert has its turn once in this many evaluations.
const TURNS: u64 = 60;
/// Values that differ only in this many of their lowest bits are within an eighth of each other.
const MINOR_BITS: u32 = f64::MANTISSA_DIGITS - 4;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Refresh {
    /// At each evaluation, as in Prometheus.
    Always,
    /// Among many alerts, only if the value has moved, and otherwise in turns.
    AsNeeded,
    /// Not in this evaluation, for lack of CPU time.
    Later,
}

impl Refresh {
    /// `turn` is the number of the evaluation plus the position of the alert among `count`. `values` are the
    /// alert's last and current one.
    pub(crate) fn is_due(self, count: usize, turn: u64, values: [f64; 2]) -> bool {
        let [last, current] = values.map(|value| value.to_bits() >> MINOR_BITS);
        match self {
            Refresh::Always => true,
            Refresh::AsNeeded => {
                count <= FEW_ALERTS || last != current || turn.is_multiple_of(TURNS)
            }
            Refresh::Later => false,
        }
    }
}
