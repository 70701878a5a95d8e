//! Label values whose number is known only at run time.

use crate::{Error, Family, Lookup, Metric};

impl<M: Metric, const N: usize> Family<M, N> {
    /// Like [`Family::at`], with the label values in a slice.
    ///
    /// ```
    /// use tachometer::{Counter, Family};
    /// static SENT: Family<Counter, 2> = Family::new("sent_total", "Messages.", ["peer", "kind"]);
    /// let values = vec!["n2".to_owned(), "vote".to_owned()];
    /// SENT.at_slice(&values)?.inc();
    /// # Ok::<(), tachometer::Error>(())
    /// ```
    ///
    /// # Errors
    /// Returns an error if the number of values is not `N`.
    #[inline]
    pub fn at_slice<'a>(
        &'a self,
        values: &'a [impl AsRef<str>],
    ) -> Result<Lookup<'a, M, N>, Error> {
        match <&[_; N]>::try_from(values) {
            Ok(values) => Ok(self.at(values.each_ref().map(AsRef::as_ref))),
            Err(_) => Err(Error::InvalidSetting {
                setting: "labels",
                reason: format!("{self:?} takes {N} label values, not {}", values.len()),
            }),
        }
    }
}
