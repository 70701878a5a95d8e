//! Adds constant labels to the series of a layout.

use super::Labels;
use foldhash::fast::RandomState;
use std::collections::{HashMap, HashSet};

/// Adds constant labels to label sets. Equal sets share their result.
#[derive(Debug)]
pub struct Constants<'a> {
    constant: &'a Labels,
    /// The results, keyed by the address of the input set. The address is not reused, because the
    /// result keeps the input alive.
    extended: HashMap<usize, Labels, RandomState>,
    /// Whether [`Constants::add`] has omitted the constant labels from a series.
    pub has_collisions: bool,
}

impl<'a> Constants<'a> {
    /// Prepares to add the labels `constant`.
    pub fn new(constant: &'a Labels) -> Self {
        Constants { constant, extended: HashMap::default(), has_collisions: false }
    }

    /// Returns `true` if any set has a label with the same name as a constant label. Only then can
    /// two series collide.
    pub fn can_collide<'l>(&self, mut own: impl Iterator<Item = &'l Labels>) -> bool {
        !self.constant.is_empty() && own.any(|own| self.overlaps(own))
    }

    fn overlaps(&self, own: &Labels) -> bool {
        self.constant.iter().any(|(name, _)| own.get(name).is_some())
    }

    /// Returns `own` plus the constant labels whose names it lacks.
    pub fn extend(&mut self, own: &Labels) -> Labels {
        if self.constant.is_empty() {
            return own.clone();
        }
        if let Some(known) = self.extended.get(&own.address()) {
            return known.clone();
        }
        let absent = self.constant.iter().filter(|(name, _)| own.get(name).is_none());
        let all = if self.overlaps(own) {
            own.union(&absent.cloned().collect())
        } else {
            own.union(self.constant)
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
        let free = |(own, all): (&Labels, Labels)| {
            if *own == all || taken.insert(all.clone()) {
                all
            } else {
                self.has_collisions = true;
                own.clone()
            }
        };
        own.zip(all).map(free).collect()
    }
}

/// Adds the constant labels to each series of a family. A series that would then have the same
/// labels as another is left unchanged, because a scrape response must not contain duplicates.
pub fn with_constants<'a>(
    own: impl Iterator<Item = &'a Labels> + Clone,
    constant: &Labels,
) -> Vec<Labels> {
    Constants::new(constant).add(own)
}
