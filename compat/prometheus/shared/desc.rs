//! Descriptors, which identify metrics in a registry.

use crate::proto::LabelPair;
use crate::{Error, Result};
use std::collections::{BTreeMap, BTreeSet, HashMap};
use std::hash::{DefaultHasher, Hash, Hasher};

/// The name, help text and labels of a metric.
///
/// In one registry, descriptors of the same name must have the same help text and label names, and
/// must differ in the value of a constant label.
#[derive(Clone, Debug)]
pub struct Desc {
    /// The name, with its namespace and subsystem.
    pub fq_name: String,
    /// The help text.
    pub help: String,
    /// The constant labels, sorted by name.
    pub const_label_pairs: Vec<LabelPair>,
    /// The names of the labels whose values differ between the series of a vector.
    pub variable_labels: Vec<String>,
    /// A hash of the name and the values of the constant labels.
    pub id: u64,
    /// A hash of the help text and the label names.
    pub dim_hash: u64,
}

/// Options from which a [`Desc`] can be made.
pub trait Describer {
    /// Returns the descriptor, or an error if a name is invalid.
    fn describe(&self) -> Result<Desc>;
}

impl Desc {
    /// Creates a descriptor. Returns an error if the help text is empty, a name is invalid, or a
    /// variable label is repeated.
    pub fn new(
        fq_name: String,
        help: String,
        variable_labels: Vec<String>,
        const_labels: HashMap<String, String>,
    ) -> Result<Desc> {
        if help.is_empty() {
            return Err(Error::Msg(format!("the help text of {fq_name:?} is empty")));
        }
        if !is_valid_name(&fq_name, b"_:") {
            return Err(Error::Msg(format!("'{fq_name}' is not a valid metric name")));
        }
        let const_labels: BTreeMap<_, _> = const_labels.into_iter().collect();
        let mut label_names = const_labels.keys().chain(&variable_labels);
        if let Some(name) = label_names.find(|name| !is_valid_name(name, b"_")) {
            return Err(Error::Msg(format!("'{name}' is not a valid label name")));
        }
        let mut variable_names = BTreeSet::new();
        if let Some(name) = variable_labels.iter().find(|name| !variable_names.insert(*name)) {
            return Err(Error::Msg(format!("{fq_name:?} has the label {name:?} twice")));
        }
        let id = hash((&fq_name, Vec::from_iter(const_labels.values())));
        let dim_hash = hash((&help, Vec::from_iter(const_labels.keys()), variable_names));
        let const_label_pairs = const_labels
            .into_iter()
            .map(|(name, value)| LabelPair::from_parts(name, value))
            .collect();
        Ok(Desc { fq_name, help, const_label_pairs, variable_labels, id, dim_hash })
    }

    /// Returns an error unless `got` is the number of variable labels.
    pub(crate) fn check_label_count(&self, got: usize) -> Result<()> {
        let expect = self.variable_labels.len();
        if got == expect { Ok(()) } else { Err(Error::InconsistentCardinality { expect, got }) }
    }
}

/// Returns `true` if `name` is not empty, does not start with a digit, and has only ASCII letters,
/// digits and bytes of `punctuation`.
fn is_valid_name(name: &str, punctuation: &[u8]) -> bool {
    name.bytes().next().is_some_and(|first| !first.is_ascii_digit())
        && name.bytes().all(|byte| byte.is_ascii_alphanumeric() || punctuation.contains(&byte))
}

fn hash(value: impl Hash) -> u64 {
    let mut hasher = DefaultHasher::new();
    value.hash(&mut hasher);
    hasher.finish()
}
