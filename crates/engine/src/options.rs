//! The settings that a metric is registered with. Declarations, builders and `static` families
//! collect them, and a registry applies them.

use std::any::TypeId;
use std::fmt;
use std::time::Duration;
use tachometer_model::{Buckets, Precision, Unit};

/// The settings of a metric or family, other than its name.
#[derive(Clone, Copy, Debug, PartialEq)]
pub(crate) struct Options {
    pub(crate) unit: Unit,
    pub(crate) precision: Option<Precision>,
    pub(crate) buckets: Buckets,
    /// Whether a float histogram takes only integers, and so counts them in whole units.
    pub(crate) is_whole: bool,
    /// The maximum number of series in a family.
    pub(crate) limit: Option<usize>,
    /// Whether a family without a limit leaves the registry's settings open to change.
    pub(crate) follows_settings: bool,
    /// How long a series of a family may go without updates before it is removed.
    pub(crate) expire_after: Option<Duration>,
    /// The encoding of each label of a family. Empty if their number is known only at run time.
    pub(crate) encodings: &'static [Encoding],
}

impl Options {
    pub(crate) const DEFAULT: Options = Options {
        unit: Unit::None,
        precision: None,
        buckets: Buckets::Auto,
        is_whole: false,
        limit: None,
        follows_settings: false,
        expire_after: None,
        encodings: &[],
    };
}

/// How the values of one label are stored in a family's lookup keys.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Encoding {
    /// As text.
    Text,
    /// As a `u64`.
    Unsigned,
    /// As the bits of an `i64`.
    Signed,
    /// As an index into this list of texts.
    OneOf(&'static [&'static str], DeclaredName),
    /// As a digest, from which the text cannot be recovered. A lookup that creates a series
    /// supplies the text. Equal digests have equal texts, whichever types they come from.
    Digest(DigestedType),
}

/// The type of a label that is stored as a digest.
#[derive(Clone, Copy, Eq)]
pub struct DigestedType {
    pub(crate) id: fn() -> TypeId,
    /// See [`Encoding::has_few_values`].
    pub(crate) has_few_values: bool,
}

impl PartialEq for DigestedType {
    fn eq(&self, other: &Self) -> bool {
        (self.id)() == (other.id)()
    }
}

impl fmt::Debug for DigestedType {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("..")
    }
}

/// The name that an enum declares for its label, or an empty string. It does not affect keys, so
/// all values are equal.
#[derive(Clone, Copy, Debug, Eq)]
pub struct DeclaredName(pub(crate) &'static str);

impl PartialEq for DeclaredName {
    fn eq(&self, _: &Self) -> bool {
        true
    }
}
