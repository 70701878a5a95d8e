//! Translates the native histograms of a request that waits into classic ones, for a receiver that turns out to take no others.
//!
//! Count and sum are exact. A bound counts the native buckets that lie wholly below it: so it never counts more than what is sent
//! of the same histogram later, which a receiver would take for a reset.

use super::{RemoteWriteEncoder, RemoteWriteVersion, older};
use crate::fields::{Fields, Value};
use crate::number::canonical;
use crate::wire::Wire as _;
use tachometer_engine::columns::Layout;

/// Switches `encoder` to classic histograms, and converts `body`, a compressed request of
/// `version`, to a 1.0 request without native histograms. Returns `None` if `body` has no native
/// histograms or is not a valid request.
pub fn fall_back_to_classic(
    encoder: &mut RemoteWriteEncoder,
    body: &[u8],
    version: RemoteWriteVersion,
) -> Option<Vec<u8>> {
    encoder.messages.form.classic = true;
    let (layout, newer) = (&encoder.messages.layout, version == RemoteWriteVersion::V2);
    let unpacked = older::unpacked(body)?;
    let native = if newer { older::message(&unpacked)? } else { unpacked };
    let (mut out, mut found) = (Vec::with_capacity(native.len() * 2), false);
    for field in Fields::of(&native) {
        let series = field.bytes(1);
        let histograms = || series.into_iter().flat_map(Fields::of).filter_map(|f| f.bytes(4));
        let samples = series.is_some_and(|series| Fields::of(series).any(|f| f.number == 2));
        match series {
            Some(series) if histograms().next().is_some() => {
                found = true;
                let of = Series::of(series)?;
                histograms().try_for_each(|histogram| of.classic(histogram, layout, &mut out))?;
            }
            // Exemplars of a native histogram: it has no series of that name any more.
            Some(_) if !samples => {}
            _ => out.extend_from_slice(field.raw),
        }
    }
    found.then(|| snap::raw::Encoder::new().compress_vec(&out).ok()).flatten()
}

struct Series<'a> {
    name: &'a [u8],
    others: Vec<(&'a [u8], &'a [u8])>,
}

impl<'a> Series<'a> {
    fn of(series: &'a [u8]) -> Option<Series<'a>> {
        let text = |label: &'a [u8], at| Fields::of(label).find_map(|field| field.bytes(at));
        let labels = Fields::of(series).filter_map(|field| field.bytes(1));
        let labels =
            labels.map(|label| Some((text(label, 1)?, text(label, 2).unwrap_or_default())));
        let mut others = labels.collect::<Option<Vec<_>>>()?;
        let name = others.iter().position(|label| label.0 == b"__name__")?;
        Some(Series { name: others.remove(name).1, others })
    }

    /// Writes a histogram as series of samples; `None` if it is malformed.
    fn classic(&self, histogram: &[u8], layout: &Layout, out: &mut Vec<u8>) -> Option<()> {
        let (mut count, mut sum, mut schema, mut zeros, mut time) = (0, 0.0f64, 0, 0, 0);
        let (mut spans, mut deltas) = (Vec::new(), Vec::new());
        for field in Fields::of(histogram) {
            match (field.number, field.value) {
                (1, value) => count = value.uint().ok()?,
                (3, value) => sum = value.double().ok()?,
                (4, value) => schema = value.sint().ok()?,
                (6, value) => zeros = value.uint().ok()?,
                (11, Value::Bytes(span)) => {
                    let of = |at| Fields::of(span).find(|field| field.number == at);
                    let offset = of(1).map_or(Ok(0), |field| field.value.sint()).ok()?;
                    spans.push((offset, of(2).map_or(Ok(0), |field| field.value.uint()).ok()?));
                }
                (12, value) => value.sints(&mut deltas).ok()?,
                (15, value) => time = value.uint().ok()?,
                _ => {}
            }
        }
        // The upper ends of the buckets, and how many values there are up to them.
        let (mut upto, mut index, mut in_bucket) = (vec![(0.0, zeros)], 0i64, 0i64);
        let mut deltas = deltas.into_iter();
        for (offset, length) in spans {
            index += offset;
            for delta in deltas.by_ref().take(usize::try_from(length).ok()?) {
                in_bucket = in_bucket.wrapping_add(delta);
                let end = (index as f64 * (-schema as f64).exp2()).exp2();
                let below = upto.last().map_or(0, |last| last.1);
                upto.push((end, below.wrapping_add(in_bucket as u64)));
                index += 1;
            }
        }
        // The marker that ends a series of native histograms is its sum: it ends all series of the classic one.
        let value = |count: u64| if sum.is_nan() { sum } else { count as f64 };
        let definitions = layout.families.iter().map(|family| &family.definition);
        for definition in definitions.filter(|family| family.name.as_bytes() == self.name) {
            for &bound in definition.buckets.bounds(definition.unit) {
                let count = upto[..upto.partition_point(|(end, _)| *end <= bound)].last();
                let count = value(count.map_or(0, |last| last.1));
                self.sample(out, "_bucket", Some(&canonical(bound)), (count, time));
            }
        }
        self.sample(out, "_bucket", Some("+Inf"), (value(count), time));
        self.sample(out, "_sum", None, (sum, time));
        self.sample(out, "_count", None, (value(count), time));
        Some(())
    }

    fn sample(&self, out: &mut Vec<u8>, suffix: &str, le: Option<&str>, at: (f64, u64)) {
        let name = [self.name, suffix.as_bytes()].concat();
        let mut labels = self.others.clone();
        labels.push((b"__name__", &name));
        labels.extend(le.map(|le| (&b"le"[..], le.as_bytes())));
        labels.sort_unstable();
        out.message(1, |out| {
            labels.iter().for_each(|(name, value)| out.pair(1, name, value));
            out.message(2, |out| {
                out.double(1, at.0);
                out.uint(2, at.1);
            });
        });
    }
}
