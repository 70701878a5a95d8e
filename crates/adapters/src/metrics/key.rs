//! A common interface to the `Key` types of `metrics` 0.24 and 0.25.

use std::ops::Range;

/// A metric's name and labels, as one version of `metrics` passes them.
pub(super) trait Key: Clone + PartialEq + 'static {
    /// Where a key's name and labels are stored. Two live keys with the same addresses are equal,
    /// which is cheaper to check than their text.
    type Addresses;

    /// Returns the precomputed hash that is stored in the key.
    fn hash(&self) -> u64;
    fn name(&self) -> &str;
    fn labels(&self) -> impl Iterator<Item = (&str, &str)>;
    /// Returns the addresses, which stay the same if the key is moved.
    fn addresses(&self) -> Self::Addresses;
    /// Whether this key is known to have `addresses`.
    fn is_at(&self, addresses: &Self::Addresses) -> bool;
    /// Returns a copy that is cheap to clone, except before `metrics` 0.24.4.
    fn retained(&self) -> Self;
    fn into_any(self) -> AnyKey;
    /// Returns the key inside `any` if it is of this version.
    fn from_any(any: &AnyKey) -> Option<&Self>;

    /// Whether `any` is of this version and equal to this key.
    fn matches(&self, any: &AnyKey) -> bool {
        Self::from_any(any) == Some(self)
    }
}

/// A key of any version.
///
/// Unequal keys can name the same series: they may differ only in their version, or in the order of
/// their labels.
#[derive(Clone, Debug, PartialEq)]
pub(super) enum AnyKey {
    V24(metrics::Key),
    V25(metrics_0_25::Key),
}

impl AnyKey {
    pub(super) fn hash(&self) -> u64 {
        match self {
            AnyKey::V24(key) => key.get_hash(),
            AnyKey::V25(key) => key.get_hash(),
        }
    }

    pub(super) fn name(&self) -> &str {
        match self {
            AnyKey::V24(key) => key.name(),
            AnyKey::V25(key) => key.name(),
        }
    }

    pub(super) fn labels(&self) -> impl Iterator<Item = (&str, &str)> {
        // The two versions have different iterator types, so chain both. One of them is empty.
        let v24 = metrics::Key::from_any(self).into_iter().flat_map(Key::labels);
        v24.chain(metrics_0_25::Key::from_any(self).into_iter().flat_map(Key::labels))
    }
}

/// Implements `Key` for the key type of the crate `$metrics`. `$variant` is the matching variant of
/// `AnyKey`, and `$items` are the items that differ between versions.
macro_rules! impl_key {
    ($metrics:ident $variant:ident, $($items:item)*) => {
        impl Key for $metrics::Key {
            $($items)*

            #[inline(always)]
            fn hash(&self) -> u64 {
                self.get_hash()
            }

            fn name(&self) -> &str {
                $metrics::Key::name(self)
            }

            fn labels(&self) -> impl Iterator<Item = (&str, &str)> {
                $metrics::Key::labels(self).map(|label| (label.key(), label.value()))
            }

            fn retained(&self) -> Self {
                self.to_retained()
            }

            fn into_any(self) -> AnyKey {
                AnyKey::$variant(self)
            }

            fn from_any(any: &AnyKey) -> Option<&Self> {
                if let AnyKey::$variant(key) = any { Some(key) } else { None }
            }
        }
    };
}

/// Stands in for `Key::to_retained` before `metrics` 0.24.4. In later versions, the compiler
/// prefers the key's own method.
#[allow(dead_code, reason = "only earlier versions need it")]
trait ToRetained: Clone {
    fn to_retained(&self) -> Self {
        self.clone()
    }
}

impl ToRetained for metrics::Key {}

impl_key! {
    metrics V24,
    type Addresses = (Extent, Extent);

    fn addresses(&self) -> Self::Addresses {
        (extent(self.name().as_bytes()), extent(self.labels().as_slice()))
    }

    #[inline(always)]
    fn is_at(&self, (name, labels): &Self::Addresses) -> bool {
        extent(self.name().as_bytes()) == *name && extent(self.labels().as_slice()) == *labels
    }
}

// Getting the address of the labels can allocate in 0.25. Callers fall back to `==`, which in that
// version starts by comparing the addresses of the labels anyway.
impl_key! {
    metrics_0_25 V25,
    type Addresses = ();

    fn addresses(&self) {}

    #[inline(always)]
    fn is_at(&self, (): &()) -> bool {
        false
    }
}

/// The addresses of the start and the end of a slice.
type Extent = Range<usize>;

#[inline(always)]
fn extent<T>(slice: &[T]) -> Extent {
    let Range { start, end } = slice.as_ptr_range();
    start.addr()..end.addr()
}
