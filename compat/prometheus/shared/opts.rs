//! The options from which metrics are created.

use crate::core::{Desc, Describer};
use crate::{DEFAULT_BUCKETS, Result};
use std::collections::HashMap;

/// The options of a counter or gauge.
#[derive(Debug, Clone)]
pub struct Opts {
    /// The first part of the full name. May be empty.
    pub namespace: String,
    /// The second part of the full name. May be empty.
    pub subsystem: String,
    /// The last part of the full name.
    pub name: String,
    /// The help text, which must not be empty.
    pub help: String,
    /// Labels that all series of the metric have.
    pub const_labels: HashMap<String, String>,
    /// The label names of a vector. The vector's constructor sets this field.
    pub variable_labels: Vec<String>,
}

/// The options of a histogram.
#[derive(Clone, Debug)]
pub struct HistogramOpts {
    /// The options that all metrics have.
    pub common_opts: Opts,
    /// The inclusive upper bounds of the buckets, ascending. `+Inf` is implied. If empty,
    /// [`DEFAULT_BUCKETS`] are used.
    pub buckets: Vec<f64>,
}

/// Defines the setters that `Opts` and `HistogramOpts` share. `$common` is the field that holds the
/// `Opts`, and is omitted for `Opts` itself.
macro_rules! setters {
    ($($common:ident)?) => {
        /// Sets the first part of the full name.
        pub fn namespace<S: Into<String>>(mut self, namespace: S) -> Self {
            self$(.$common)?.namespace = namespace.into();
            self
        }

        /// Sets the second part of the full name.
        pub fn subsystem<S: Into<String>>(mut self, subsystem: S) -> Self {
            self$(.$common)?.subsystem = subsystem.into();
            self
        }

        /// Replaces the constant labels.
        pub fn const_labels(mut self, const_labels: HashMap<String, String>) -> Self {
            self$(.$common)?.const_labels = const_labels;
            self
        }

        /// Adds a constant label.
        pub fn const_label<S1: Into<String>, S2: Into<String>>(mut self, name: S1, value: S2) -> Self {
            self$(.$common)?.const_labels.insert(name.into(), value.into());
            self
        }

        /// Replaces the variable labels.
        pub fn variable_labels(mut self, variable_labels: Vec<String>) -> Self {
            self$(.$common)?.variable_labels = variable_labels;
            self
        }

        /// Adds a variable label.
        pub fn variable_label<S: Into<String>>(mut self, name: S) -> Self {
            self$(.$common)?.variable_labels.push(name.into());
            self
        }
    };
}

impl Opts {
    /// Creates options with a name and a help text.
    pub fn new<S1: Into<String>, S2: Into<String>>(name: S1, help: S2) -> Opts {
        let (namespace, subsystem, const_labels, variable_labels) = Default::default();
        let (name, help) = (name.into(), help.into());
        Opts { namespace, subsystem, name, help, const_labels, variable_labels }
    }

    setters!();

    /// Joins the namespace, subsystem and name with `_`, leaving out empty parts. Without a name,
    /// the result is empty.
    pub fn fq_name(&self) -> String {
        if self.name.is_empty() {
            return String::new();
        }
        let parts = [&self.namespace, &self.subsystem, &self.name].map(String::as_str);
        let parts = parts.into_iter().filter(|part| !part.is_empty());
        Vec::from_iter(parts).join("_")
    }

    pub(crate) fn with_label_names(self, names: &[&str]) -> Opts {
        self.variable_labels(names.iter().map(|&name| name.to_owned()).collect())
    }
}

impl HistogramOpts {
    /// Creates options with a name, a help text and the [`DEFAULT_BUCKETS`].
    pub fn new<S1: Into<String>, S2: Into<String>>(name: S1, help: S2) -> HistogramOpts {
        Opts::new(name, help).into()
    }

    setters!(common_opts);

    /// See [`Opts::fq_name`].
    pub fn fq_name(&self) -> String {
        self.common_opts.fq_name()
    }

    /// Sets the upper bounds of the buckets.
    pub fn buckets(mut self, buckets: Vec<f64>) -> Self {
        self.buckets = buckets;
        self
    }
}

impl From<Opts> for HistogramOpts {
    fn from(common_opts: Opts) -> HistogramOpts {
        HistogramOpts { common_opts, buckets: DEFAULT_BUCKETS.to_vec() }
    }
}

impl Describer for Opts {
    fn describe(&self) -> Result<Desc> {
        let Opts { help, variable_labels, const_labels, .. } = self.clone();
        Desc::new(self.fq_name(), help, variable_labels, const_labels)
    }
}

impl Describer for HistogramOpts {
    fn describe(&self) -> Result<Desc> {
        self.common_opts.describe()
    }
}
