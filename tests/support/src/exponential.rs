//! What the exponential buckets of Prometheus and OTLP must hold.

use tachometer::HistogramSnapshot;
use tachometer_model::histogram::HistogramExt as _;

/// Returns a value in the exported unit and a count for each HDR bucket. An exponential bucket must
/// have the counts of the values that it includes.
///
/// The value is the lowest one of the HDR bucket. If the histogram knows how many values of the
/// bucket exceed a power of two in it, those are listed apart, with its highest value.
pub fn representatives(histogram: &HistogramSnapshot) -> Vec<(f64, u64)> {
    let divisor = histogram.unit().divisor() as f64;
    let (mut listed, mut total) = (Vec::new(), 0_u64);
    for (low, high, count) in histogram.buckets() {
        total = total.saturating_add(count);
        let power = ((low as f64 / divisor).log2().ceil().exp2() * divisor) as u64;
        let up_to_power = histogram.counts().cumulative(&[power.min(high)]).next().unwrap();
        let above = total - up_to_power;
        let parts = [(low, count - above), (high, above)].into_iter().filter(|part| part.1 > 0);
        listed.extend(parts.map(|(value, count)| (value as f64 / divisor, count)));
    }
    listed
}
