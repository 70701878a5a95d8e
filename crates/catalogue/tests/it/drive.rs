//! Records a distinct value through every handle of a bundle.
//!
//! To *drive* a handle is to record a value through it, and to add the samples that a scrape should
//! then contain to a [`Recording`].

use std::collections::BTreeMap;
use std::time::Duration;
use tachometer::declare::{Bundle, Series};
use tachometer::{
    Counter, EnumFamily, EnumLabels, FamilyOf, Gauge, Histogram, Metric, Timing, UpDownCounter,
};

/// Identifies a sample by its name and sorted labels.
pub type Key = (String, BTreeMap<String, String>);

/// The bundles that were recorded, and the samples that a scrape should therefore contain.
#[derive(Debug, Default)]
pub struct Recording {
    /// The last result of `next_value`.
    last_value: u64,
    /// The declared series name, key and value of each expected sample.
    pub samples: Vec<(String, Key, f64)>,
    /// The declarations of the bundles that were driven.
    pub declared: Vec<Bundle>,
}

impl Recording {
    /// Returns a value that has not been used before.
    fn next_value(&mut self) -> u64 {
        self.last_value += 1;
        self.last_value
    }

    /// Adds an expected sample, whose name is the name of `series` followed by `suffix`.
    fn expect(&mut self, series: &Series, suffix: &str, labels: &[(String, String)], value: f64) {
        let name = series.full_name().to_owned();
        let key = (format!("{name}{suffix}"), labels.iter().cloned().collect());
        self.samples.push((name, key, value));
    }

    /// Returns the sum of the samples called `name` that have all of `labels`.
    pub fn sum_of(&self, name: &str, labels: &[(&str, &str)]) -> f64 {
        let is_selected = |(_, (sample, sample_labels), _): &&(String, Key, f64)| {
            sample == name
                && labels.iter().all(|(label, value)| {
                    sample_labels.get(*label).is_some_and(|actual| actual == value)
                })
        };
        self.samples.iter().filter(is_selected).map(|(_, _, value)| value).sum()
    }
}

/// A handle or family that can record test values.
pub trait Drive {
    fn drive(&self, series: &Series, recording: &mut Recording);
}

/// A handle that can record a test value in its single series.
pub trait DriveOne {
    fn drive_one(&self, series: &Series, labels: &[(String, String)], recording: &mut Recording);
}

/// Converts a recorded value to the unit of a scrape, such as nanoseconds to seconds.
fn to_exported_unit(series: &Series, value: u64) -> f64 {
    value as f64 / series.recorded_unit().divisor() as f64
}

impl DriveOne for Counter {
    fn drive_one(&self, series: &Series, labels: &[(String, String)], recording: &mut Recording) {
        let value = recording.next_value();
        self.add(value);
        recording.expect(series, "", labels, to_exported_unit(series, value));
    }
}

impl DriveOne for UpDownCounter {
    fn drive_one(&self, series: &Series, labels: &[(String, String)], recording: &mut Recording) {
        let value = recording.next_value();
        // Move in both directions, for a net change of `value`.
        self.add(value as i64 + 1);
        self.dec();
        recording.expect(series, "", labels, value as f64);
    }
}

impl DriveOne for Gauge {
    fn drive_one(&self, series: &Series, labels: &[(String, String)], recording: &mut Recording) {
        let value = recording.next_value() as f64;
        self.set(value);
        recording.expect(series, "", labels, value);
    }
}

impl DriveOne for Histogram {
    fn drive_one(&self, series: &Series, labels: &[(String, String)], recording: &mut Recording) {
        let value = recording.next_value();
        // Every histogram records 1,000, so histograms are told apart by their counts.
        self.record_n(1_000, value);
        recording.expect(series, "_count", labels, value as f64);
        recording.expect(series, "_sum", labels, to_exported_unit(series, 1_000 * value));
    }
}

impl DriveOne for Timing {
    fn drive_one(&self, series: &Series, labels: &[(String, String)], recording: &mut Recording) {
        let value = recording.next_value();
        self.record_n(Duration::from_micros(1), value);
        recording.expect(series, "_count", labels, value as f64);
        recording.expect(series, "_sum", labels, to_exported_unit(series, 1_000 * value));
    }
}

macro_rules! impl_drive_for_handles {
    ($($handle:ident)+) => {$(
        impl Drive for $handle {
            fn drive(&self, series: &Series, recording: &mut Recording) {
                self.drive_one(series, &[], recording);
            }
        }
    )+};
}
impl_drive_for_handles!(Counter UpDownCounter Gauge Histogram Timing);

impl<M: Metric + DriveOne, L: EnumLabels> Drive for EnumFamily<M, L> {
    fn drive(&self, series: &Series, recording: &mut Recording) {
        for index in 0..L::COUNT {
            self.handle(L::nth(index)).drive_one(series, &L::pairs(index), recording);
        }
    }
}

impl<M: Metric + DriveOne, const N: usize> Drive for FamilyOf<M, [String; N]> {
    /// Records with all labels set to `one`, and then to `two`, to show that labels distinguish
    /// series. If `inventory.txt` lists fixed values for the last label, that label takes each of
    /// those values instead.
    fn drive(&self, series: &Series, recording: &mut Recording) {
        let labels: Vec<&str> = series.labels().iter().map(|label| label.name.as_str()).collect();
        for member in ["one", "two"] {
            let mut fixed_values =
                crate::inventory::listed_values(series.full_name(), labels[N - 1]);
            if fixed_values.is_empty() && labels[N - 1] == "result" {
                fixed_values = ["ok", "error"].map(str::to_owned).into();
            }
            let last_label_values =
                if fixed_values.is_empty() { vec![member.to_owned()] } else { fixed_values };
            for value in last_label_values {
                let values: [&str; N] =
                    std::array::from_fn(|i| if i == N - 1 { value.as_str() } else { member });
                let pairs: Vec<_> = labels
                    .iter()
                    .zip(values)
                    .map(|(label, value)| ((*label).to_owned(), value.to_owned()))
                    .collect();
                let key: Key = (series.full_name().to_owned(), pairs.iter().cloned().collect());
                // If the only label has fixed values, `one` and `two` lead to the same series.
                // Record each such series only once.
                let mut samples = recording.samples.iter();
                if N > 1
                    || !samples.any(|(name, (_, labels), _)| (name, labels) == (&key.0, &key.1))
                {
                    self.handle(values).drive_one(series, &pairs, recording);
                }
            }
        }
    }
}

/// Registers a bundle and records through each of its handles. Omitting a handle is a compile
/// error.
#[macro_export]
macro_rules! drive {
    ($recording:ident, $registry:expr, $bundle:ident { $($field:ident),+ }) => {{
        let $bundle { $($field),+, .. } = &$bundle::register($registry).unwrap();
        let declared = $bundle::declaration();
        let mut series = declared.series().iter().filter(|series| series.expression().is_none());
        $($crate::drive::Drive::drive($field, series.next().expect("declared"), $recording);)+
        assert!(series.next().is_none(), "{} has a series without a handle", declared.title());
        $recording.declared.push(declared);
    }};
}
