//! Rewrites a bundle's PromQL expressions when it is registered under another prefix. Names from
//! outside the bundle are unchanged. For example, with the prefix `s_` instead of `store_`,
//! `rate(store_reads_total[1m])` becomes `rate(s_reads_total[1m])`.

use super::scan::{is_of_name, quoted};
use tachometer_kernel::sync::fork_lock::ForkLock;
use tachometer_support::map::{Map, new_map};

/// Suffixes that the text format adds to a histogram's name.
const HISTOGRAM_SUFFIXES: [&str; 3] = ["_bucket", "_count", "_sum"];

/// The templates that were rewritten. An alert holds its templates as `&'static str`, so each distinct
/// one is kept for the life of the process.
static TEMPLATES: ForkLock<Map<&'static str, &'static str>> = ForkLock::new(new_map());

/// Replaces the prefix `from` with `to`. `names` are the names of the series to rename, without a
/// prefix.
#[derive(Debug)]
pub(super) struct Rename<'a> {
    pub(super) from: &'a str,
    pub(super) to: &'a str,
    pub(super) names: &'a [&'a str],
}

impl Rename<'_> {
    /// Returns `expression` with the new prefix on the bundle's series. Quoted strings are
    /// unchanged.
    pub(super) fn apply(&self, expression: &str) -> String {
        self.rewrite(expression, /* skips_quoted */ true)
    }

    /// Returns `template` with the new prefix on the bundle's series, also in quoted strings, which
    /// hold its queries.
    pub(super) fn apply_to_template(&self, template: &'static str) -> &'static str {
        let renamed = self.rewrite(template, /* skips_quoted */ false);
        if renamed == template {
            return template;
        }
        let mut templates = TEMPLATES.lock();
        let kept = templates.get(&*renamed).copied().unwrap_or_else(|| renamed.leak());
        templates.insert(kept, kept);
        kept
    }

    fn rewrite(&self, expression: &str, skips_quoted: bool) -> String {
        if self.from == self.to {
            return expression.to_owned();
        }
        let mut out = String::with_capacity(expression.len());
        let mut rest = expression;
        while let Some(first) = rest.chars().next() {
            let token_len = match first {
                '"' | '\'' | '`' if skips_quoted => quoted(rest),
                c if is_of_name(c) => rest.find(|c| !is_of_name(c)).unwrap_or(rest.len()),
                c => c.len_utf8(),
            };
            let (token, after) = rest.split_at(token_len);
            let renamed = if is_of_name(first) { self.renamed(token) } else { None };
            out += renamed.as_deref().unwrap_or(token);
            rest = after;
        }
        out
    }

    /// Returns `token` with the new prefix, or `None` if it is not a series of the bundle.
    fn renamed(&self, token: &str) -> Option<String> {
        let is_declared = |name: &str| self.names.contains(&name);
        if let Some(name) = token.strip_prefix(self.from) {
            let stems = HISTOGRAM_SUFFIXES.iter().filter_map(|suffix| name.strip_suffix(suffix));
            return stems.chain([name]).any(is_declared).then(|| format!("{}{name}", self.to));
        }
        // The token may be the name of a recording rule, such as `raft:commit_latency_seconds:p99`.
        // Its first part, which Prometheus calls the level, is the prefix without the trailing `_`.
        let (level, operation) = token.split_once(':')?;
        let is_in_bundle = level == self.from.trim_end_matches('_') && is_declared(token);
        is_in_bundle.then(|| format!("{}:{operation}", self.to.trim_end_matches('_')))
    }
}

#[cfg(test)]
mod tests {
    use super::Rename;

    #[test]
    fn only_names_of_the_bundle_are_renamed() {
        let names = ["reads_total", "store:wait:p99"];
        let rename = Rename { from: "store_", to: "s_", names: &names };
        assert_eq!(
        rename.apply(r#"store_reads_total{a="store_reads_total",b='\'store_reads_total'} + store_writes_total + xstore_reads_total"#),
        r#"s_reads_total{a="store_reads_total",b='\'store_reads_total'} + store_writes_total + xstore_reads_total"#
    );
        assert_eq!(
            rename.apply("store:wait:p99 > store:wait:p50 and \"é"),
            "s:wait:p99 > store:wait:p50 and \"é"
        );
    }
}
