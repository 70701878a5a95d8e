//! The declaration of a bundle: a struct of related metrics, with their panels and alerts.

use super::alert::Alert;
use super::prefix::Rename;
use super::series::{self, Series};
use std::sync::Arc;

/// The declaration of a bundle. It is returned by the `declaration` and `declaration_as` functions
/// that [`bundle!`](crate::bundle) generates.
#[derive(Clone, Debug, PartialEq)]
pub struct Bundle {
    name: &'static str,
    title: String,
    help: String,
    prefix: String,
    pub(crate) series: Vec<Series>,
}

impl Bundle {
    /// Called by `bundle!`. Replaces `declared_prefix` with `prefix` in all names and expressions,
    /// including references to the series of related bundles. `related_names` has the series names
    /// of each such bundle.
    #[doc(hidden)]
    pub fn new(
        (name, title, help): (&'static str, &'static str, &str),
        (declared_prefix, prefix, related_names): (&str, &str, &[&[&'static str]]),
        mut series: Vec<Series>,
    ) -> Bundle {
        let mut names: Vec<&str> = related_names.concat();
        names.extend(series.iter().map(Series::name));
        let steps: Vec<String> =
            series.iter().flat_map(Series::steps).map(|(name, _)| name.to_owned()).collect();
        let names = [names, steps.iter().map(String::as_str).collect()].concat();
        let rename = Rename { from: declared_prefix, to: prefix, names: &names };
        let mut current_section = String::new();
        for series in &mut series {
            series.apply_prefix(prefix, &rename, &mut current_section);
        }

        let title = if title.is_empty() { declared_prefix.trim_end_matches('_') } else { title };
        let title = title.to_owned();
        Bundle { name, title, help: series::single_line(help), prefix: prefix.to_owned(), series }
    }

    /// Whether both have the same name, prefix, series, panels and alerts.
    pub(crate) fn declares_the_same_as(&self, other: &Bundle) -> bool {
        self.name == other.name && self.prefix == other.prefix && self.series == other.series
    }

    /// Adds a number to the title if one of `others` has the same prefix and [ID](Bundle::id), so
    /// that each gets its own rule group and its own part of the dashboard.
    pub(crate) fn numbered_among(mut bundle: Arc<Bundle>, others: &[Arc<Bundle>]) -> Arc<Bundle> {
        let (title, mut number) = (bundle.title.clone(), 1);
        while others.iter().any(|other| other.prefix == bundle.prefix && other.id() == bundle.id())
        {
            number += 1;
            Arc::make_mut(&mut bundle).title = format!("{title} {number}");
        }
        bundle
    }

    /// Whether this bundle declares the same struct as `unused`, or another version of it.
    pub(crate) fn supersedes(&self, unused: &Bundle) -> bool {
        let is_shared =
            |series: &Series| self.series.iter().any(|own| own.full_name() == series.full_name());
        self.name == unused.name
            && self.prefix == unused.prefix
            && (unused.series.is_empty() || unused.series.iter().any(is_shared))
    }

    /// Returns the name of the bundle's struct, such as `RaftMetrics`.
    pub fn name(&self) -> &'static str {
        self.name
    }

    /// Returns the title, such as `Raft`.
    pub fn title(&self) -> &str {
        &self.title
    }

    /// Returns an identifier for files, rule groups and URLs: the title in lowercase, with every
    /// character other than an ASCII letter or digit replaced by `_`.
    pub fn id(&self) -> String {
        let sanitize =
            |c: char| if c.is_ascii_alphanumeric() { c.to_ascii_lowercase() } else { '_' };
        self.title.chars().map(sanitize).collect()
    }

    /// Returns the struct's doc comment.
    pub fn help(&self) -> &str {
        &self.help
    }

    /// Returns the name prefix of all recorded series.
    pub fn prefix(&self) -> &str {
        &self.prefix
    }

    /// Returns the series in declaration order. Derived series, which recording rules compute, come
    /// last.
    pub fn series(&self) -> &[Series] {
        &self.series
    }

    /// Returns the alerts, in the order of their series.
    pub fn alerts(&self) -> impl Iterator<Item = &Alert> {
        self.series.iter().flat_map(Series::alerts)
    }

    /// Removes the alerts that fire when the bundle's series are absent (`absent(…)`). Use this to
    /// monitor a system that may not export the bundle.
    pub fn where_present(mut self) -> Bundle {
        for series in &mut self.series {
            series.remove_absence_alerts();
        }
        self
    }

    /// Returns the sections in order, each with its series. A declaration without sections has a
    /// single section with an empty name.
    pub fn sections(&self) -> Vec<(&str, Vec<&Series>)> {
        let mut sections: Vec<(&str, Vec<&Series>)> = Vec::new();
        for series in &self.series {
            match sections.iter_mut().find(|(section, _)| *section == series.section()) {
                Some((_, members)) => members.push(series),
                None => sections.push((series.section(), vec![series])),
            }
        }
        sections
    }
}
