//! Adds constant labels to the series of a layout.

use super::Labels;
use foldhash::fast::RandomState;
use std::collections::{HashMap, HashSet};

/// Adds constant labels to label sets. Equal sets share their result.
#[derive(Debug)]
pub struct Constants<'a> {
    constant: &'a Labels,
    /// By the address of the set without them. That stays unique, because the result contains the set.
    extended: HashMap<usize, Labels, RandomState>,
    /// Whether [`Constants::add`] has left a series without them.
    pub has_collisions: bool,
}

impl<'a> Constants<'a> {
    /// Prepares to add the labels `constant`.
    pub fn new(constant: &'a Labels) -> Self {
        Constants { constant, extended: HashMap::default(), has_collisions: false }
    }

    /// Whether a set has a label with the name of a constant one. Only then can two series become equal.
    pub fn can_collide<'l>(&self, mut own: impl Iterator<Item = &'l Labels>) -> bool {
        !self.constant.is_empty() && own.any(|own| self.overlaps(own))
    }

    fn overlaps(&self, own: &Labels) -> bool {
        self.constant.iter().any(|(name, _)| own.get(name).is_some())
    }

    /// `own` with the constant labels whose names it does not have.
    pub fn extend(&mut self, own: &Labels) -> Labels {
        if self.constant.is_empty() {
            return own.clone();
        }
        if let Some(known) = self.extended.get(&own.address()) {
            return known.clone();
        }
        let absent = self.constant.iter().filter(|(name, _)| own.get(name).is_none());
        let all = match self.overlaps(own) {
            true => own.union(&absent.cloned().collect()),
            false => own.union(self.constant),
        };
        if !own.is_empty() {
            self.extended.insert(own.address(), all.clone());
        }
        all
    }

    /// See [`with_constants`].
    pub fn add<'l>(&mut self, own: impl Iterator<Item = &'l Labels> + Clone) -> Vec<Labels> {
        let all: Vec<Labels> = own.clone().map(|labels| self.extend(labels)).collect();
        let has_all = |(own, all): (&Labels, &Labels)| own.len() + self.constant.len() == all.len();
        if self.constant.is_empty() || own.clone().zip(&all).all(has_all) {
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
pub fn with_constants<'a>(
    own: impl Iterator<Item = &'a Labels> + Clone,
    constant: &Labels,
) -> Vec<Labels> {
    Constants::new(constant).add(own)
}
