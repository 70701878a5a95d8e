//! Adds constant labels to the series of a layout.

use super::Labels;
use std::collections::{HashMap, HashSet};

/// Adds constant labels to label sets. Equal sets share their result.
#[derive(Debug)]
pub(super) struct Constants<'a> {
    constant: &'a Labels,
    extended: HashMap<Labels, Labels>,
    /// Whether [`Constants::add`] has left a series without them.
    pub(super) has_collisions: bool,
}

impl<'a> Constants<'a> {
    pub(super) fn new(constant: &'a Labels) -> Self {
        Constants { constant, extended: HashMap::new(), has_collisions: false }
    }

    pub(super) fn is_empty(&self) -> bool {
        self.constant.is_empty()
    }

    /// `own` with the constant labels whose names it does not have.
    pub(super) fn extend(&mut self, own: &Labels) -> Labels {
        let constant = self.constant.iter();
        let mut absent = constant.filter(|c| own.iter().all(|l| l.0 != c.0)).peekable();
        if absent.peek().is_none() {
            return own.clone();
        }
        let extended = self.extended.entry(own.clone()).or_insert_with(|| {
            let mut all: Vec<_> = own.iter().chain(absent).cloned().collect();
            all.sort_by(|a, b| a.0.cmp(&b.0));
            all.into()
        });
        extended.clone()
    }

    /// See [`with_constants`].
    pub(super) fn add<'l>(&mut self, own: impl Iterator<Item = &'l Labels> + Clone) -> Vec<Labels> {
        let all: Vec<Labels> = own.clone().map(|labels| self.extend(labels)).collect();
        // Two series can only become equal if one has a label with the name of a constant one.
        if own.clone().zip(&all).all(|(own, all)| own.len() + self.constant.len() == all.len()) {
            return all;
        }
        let unchanged = own.clone().zip(&all).filter(|(own, all)| own == all);
        let mut taken: HashSet<Labels> = unchanged.map(|(_, all)| all.clone()).collect();
        let free = |(own, all): (&Labels, Labels)| match *own == all || taken.insert(all.clone()) {
            true => all,
            false => {
                self.has_collisions = true;
                own.clone()
            }
        };
        own.zip(all).map(free).collect()
    }
}

/// The labels of each series of a family, with the constant ones. A series whose text would then be that of another goes
/// without them: a page must not contain the same line twice.
pub(crate) fn with_constants<'a>(
    own: impl Iterator<Item = &'a Labels> + Clone,
    constant: &Labels,
) -> Vec<Labels> {
    Constants::new(constant).add(own)
}
