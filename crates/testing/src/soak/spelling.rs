//! Tells a misspelt label value from one whose series does not exist yet.
//!
//! A healthy run may never create the series of its errors, so the lack of that series proves
//! nothing. The other values of the same label are the only evidence.

use super::selector::Selector;
use tachometer_engine::Snapshot;

/// The fewest characters of a word that can be misspelt. Shorter words are too often alike.
const MIN_WORD_LENGTH: usize = 4;

/// What the snapshots so far have shown about each label value of a selector.
#[derive(Debug)]
pub(super) struct Spelling(Vec<Evidence>);

#[derive(Debug, PartialEq)]
enum Evidence {
    None,
    /// No series has had the value, but one has had this value, which was probably meant.
    Resembles(String),
    Exists,
}

impl Spelling {
    pub(super) fn new(selector: Option<&Selector>) -> Spelling {
        Spelling(selector.iter().flat_map(|it| it.labels()).map(|_| Evidence::None).collect())
    }

    pub(super) fn add(&mut self, selector: &Selector, snapshot: &Snapshot) {
        for ((key, selected), evidence) in selector.labels().into_iter().zip(&mut self.0) {
            for series in snapshot.select(&selector.name, &[]) {
                match series.label(key) {
                    Some(value) if value == selected => *evidence = Evidence::Exists,
                    Some(value) if *evidence == Evidence::None && is_mistake(selected, value) => {
                        *evidence = Evidence::Resembles(value.to_owned());
                    }
                    _ => {}
                }
            }
        }
    }

    /// Describes the first value of `selector` that seems to be misspelt.
    pub(super) fn mistake(&self, selector: &Selector) -> Option<String> {
        selector.labels().into_iter().zip(&self.0).find_map(|((key, selected), evidence)| {
            let Evidence::Resembles(value) = evidence else { return None };
            Some(format!(
                "{} has a series with {key}={value:?}, but none with {key}={selected:?}; correct \
                 the value in `errors`, or create its series by adding zero to it",
                selector.name
            ))
        })
    }
}

/// Returns whether `selected` is unlikely to be a value of a label that also has `existing`.
fn is_mistake(selected: &str, existing: &str) -> bool {
    let is_boolean = |value| matches!(value, "true" | "false");
    if is_boolean(existing) {
        // An empty value selects the series that lack the label.
        return !is_boolean(selected) && !selected.is_empty();
    }
    let (selected, existing) = (selected.to_lowercase(), existing.to_lowercase());
    // Real values often differ in a digit or the first letter: `http_500` and `http_200`,
    // `nack` and `ack`.
    let digits = |value: &str| value.replace(|it: char| !it.is_numeric(), "");
    selected == existing
        || selected.chars().count().max(existing.chars().count()) >= MIN_WORD_LENGTH
            && selected.chars().next() == existing.chars().next()
            && digits(&selected) == digits(&existing)
            && strsim::osa_distance(&selected, &existing) == 1
}
