//! Turns the series that a cursor reports as ended into those of the protocol, which need staleness markers.

use super::plan::{Form, Part};
use tachometer_engine::columns::{Diff, Layout};

/// A series of the protocol that needs a staleness marker, unless a live series has its labels.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Ended {
    pub(super) labels: Vec<(String, String)>,
    pub(super) native: bool,
}

/// Returns the series that were sent in the form `sent` and have ended in `layout`, in the order in which they were sent.
pub(super) fn ended(diff: Diff<'_>, layout: &Layout, sent: Form, form: Form) -> Vec<Ended> {
    let (earlier, mut all) = (diff.earlier_layout(), Vec::new());
    if earlier.id == layout.id && sent.classic == form.classic {
        return all;
    }
    let mut positions = diff.ended().iter().map(|ended| ended.position).peekable();
    for (index, family) in earlier.families.iter().enumerate() {
        let of = &family.definition;
        let ended = std::iter::from_fn(|| positions.next_if(|it| it.family == index));
        let mut ended: Vec<_> = ended.map(|position| position.at).collect();
        // The buckets of a histogram that goes on also end if it gets other bounds or becomes native.
        let later = layout.families.binary_search_by(|it| it.definition.name.cmp(&of.name));
        let later = later.map(|at| &layout.families[at].definition);
        if let Some(bounds) = sent.classic_bounds(of)
            && later.is_ok_and(|later| form.classic_bounds(later) != Some(bounds))
        {
            ended = (0..family.series.len()).collect();
        }
        let parts = if ended.is_empty() { Vec::new() } else { Part::all(of, sent) };
        for at in ended {
            all.extend(parts.iter().map(|part| {
                let labels = part.labels(&family.series[at]).into_iter();
                let labels = labels.map(|(name, value)| (name.to_owned(), value.to_owned()));
                Ended { labels: labels.collect(), native: part.native }
            }));
        }
    }
    all
}
