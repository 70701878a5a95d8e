//! Parses rule files like Prometheus 3. If `promtool check rules` rejects a file, so does this
//! parser, with a description of what was expected.

use super::error::{RuleError, RuleErrors};
use super::file::{Group, Rule, RuleFile};
use super::limits::{MAX_RULE_FILE_EXPANDED_BYTES, MAX_RULE_FILE_REGEX_BYTES};
use super::template::Template;
use super::yaml::{self, Kind, Node, Position};
use std::collections::{HashMap, HashSet};
use std::time::Duration;
use tachometer_query::duration;
use tachometer_query::syntax::Inspect;
use tachometer_query::{METRIC_NAME, Query};
use tachometer_support::input::Allowance;

/// How many times a byte of an expression counts towards [`MAX_RULE_FILE_EXPANDED_BYTES`]. A parsed
/// expression takes more memory than its text.
const EXPRESSION_WEIGHT: usize = 8;

// The lists of valid keys that appear in error messages.
const GROUP_KEYS: &str = "name, interval, query_offset, limit, labels and rules";
const RULE_KEYS: &str = "record or alert, expr, for, keep_firing_for, labels and annotations";

/// See [`RuleFile::parse`].
pub(crate) fn parse_file(name: &str, text: &str) -> Result<RuleFile, RuleErrors> {
    let mut parser = Parser {
        file: name,
        group: None,
        rule: None,
        errors: Vec::new(),
        text_allowance: Allowance::new(MAX_RULE_FILE_EXPANDED_BYTES),
        regex_allowance: Allowance::new(MAX_RULE_FILE_REGEX_BYTES),
        templates: HashMap::new(),
    };
    let groups = match yaml::read(text) {
        Ok(documents) => parser.groups(&documents),
        Err((position, reason)) => {
            parser.fail(position, reason);
            Vec::new()
        }
    };
    let expanded_bytes = parser.text_allowance.used() + parser.regex_allowance.used();
    if parser.errors.is_empty() {
        Ok(RuleFile { name: name.to_owned(), groups, expanded_bytes })
    } else {
        Err(RuleErrors(parser.errors))
    }
}

/// Converts YAML nodes to groups and rules, and collects all errors.
///
/// A `what` parameter names the node in error messages, such as `a group` or `interval`.
struct Parser<'a> {
    file: &'a str,
    /// The name of the current group, for errors.
    group: Option<String>,
    /// The number (from 1) and name of the current rule, for errors.
    rule: Option<(usize, String)>,
    errors: Vec<RuleError>,
    /// Counts the bytes of text in rules and in errors.
    text_allowance: Allowance,
    /// Counts the bytes of compiled regular expressions.
    regex_allowance: Allowance,
    /// Parsed templates by their text, so that text repeated by YAML aliases or group labels is
    /// parsed only once.
    templates: HashMap<String, Result<Template, String>>,
}

/// An unparsed label or annotation.
#[derive(Clone)]
struct RawEntry {
    position: Position,
    name: String,
    value: String,
}

impl Parser<'_> {
    /// Whether a limit was exceeded. If so, no further errors are reported and the remaining rules
    /// are skipped.
    fn is_over_limit(&self) -> bool {
        self.text_allowance.is_exceeded() || self.regex_allowance.is_exceeded()
    }

    /// Counts `bytes` towards the limit on text. Returns `None` if any limit has been exceeded.
    fn count_text(&mut self, position: Position, bytes: usize) -> Option<()> {
        if !self.is_over_limit() && self.text_allowance.charge(bytes).is_err() {
            self.push_error(position, yaml::too_large());
        }
        (!self.is_over_limit()).then_some(())
    }

    fn count_regexes(&mut self, position: Position, query: &Query) {
        if !self.is_over_limit() && self.regex_allowance.charge(query.regex_bytes()).is_err() {
            let reason = format!(
                "the file's regular expressions take more than {MAX_RULE_FILE_REGEX_BYTES} bytes; \
                 split the file, or simplify them"
            );
            self.push_error(position, reason);
        }
    }

    /// The combined length of the current group and rule names, which are copied into each error
    /// and each rule.
    fn current_names_bytes(&self) -> usize {
        let names = self.group.iter().chain(self.rule.iter().map(|(_, name)| name));
        names.map(String::len).sum()
    }

    /// Reports an error and counts its text, unless a limit has been exceeded.
    fn fail(&mut self, position: Position, reason: impl AsRef<str>) {
        if self.count_text(position, self.current_names_bytes() + reason.as_ref().len()).is_some() {
            self.push_error(position, reason);
        }
    }

    /// Reports an error regardless of the limits.
    fn push_error(&mut self, position: Position, reason: impl AsRef<str>) {
        self.errors.push(RuleError {
            file: self.file.to_owned(),
            line: position.line,
            group: self.group.clone(),
            rule: self.rule.clone(),
            reason: format!("{} (column {})", reason.as_ref(), position.column),
        });
    }

    /// Returns `parsed`, the content of `node`, or the default value if the node is null.
    ///
    /// `parsed` is `None` if the node has the wrong kind. This method then reports an error such as
    /// "rules is a scalar, but must be a list", and returns the default value.
    fn expect<T: Default>(
        &mut self,
        node: &Node,
        parsed: Option<T>,
        what: &str,
        expected: &str,
    ) -> T {
        if node.is_null() {
            return T::default();
        }
        parsed.unwrap_or_else(|| {
            let reason = format!("{what} is {}, but must be {expected}", node.kind_name());
            self.fail(node.position, reason);
            T::default()
        })
    }

    fn map<'n>(&mut self, node: &'n Node, what: &str) -> &'n [(Node, Node)] {
        let pairs = if let Kind::Map(pairs) = &node.kind { Some(&pairs[..]) } else { None };
        self.expect(node, pairs, what, "a mapping")
    }

    fn list<'n>(&mut self, node: &'n Node, what: &str) -> &'n [Node] {
        let items = if let Kind::List(items) = &node.kind { Some(&items[..]) } else { None };
        self.expect(node, items, what, "a list")
    }

    fn text(&mut self, node: &Node, what: &str) -> String {
        let text =
            if let Kind::Scalar { text, .. } = &node.kind { Some(text.to_string()) } else { None };
        self.expect(node, text, what, "a text")
    }

    /// Returns `None` if the node is null or invalid.
    fn duration(&mut self, node: &Node, what: &str) -> Option<Duration> {
        let text = self.text(node, what);
        match duration::parse(&text) {
            Ok(duration) => return Some(duration),
            Err(_) if node.is_null() => {}
            Err(reason) => self.fail(node.position, format!("{what}: {reason}")),
        }
        None
    }

    fn fail_unknown_key(&mut self, key: &Node, context: &str, valid_keys: &str) {
        let name = key.text();
        let reason = format!("unknown key {name:?} in {context}: expected one of {valid_keys}");
        self.fail(key.position, reason);
    }

    fn groups(&mut self, documents: &[Node]) -> Vec<Group> {
        let mut groups = Vec::new();
        let mut names = HashSet::new();
        let mut pairs = Vec::new();
        for root in documents {
            self.collect_entries(root, "the file", &mut pairs);
        }
        for (is_manifest, (key, value)) in pairs {
            if key.text() != "groups" {
                self.fail_unknown_key(key, if is_manifest { "spec" } else { "the file" }, "groups");
                continue;
            }
            for node in self.list(value, "groups") {
                let group = self.group(node, is_manifest);
                if !names.insert(group.name.clone()) {
                    self.fail(node.position, "this file already has a group with this name");
                }
                self.group = None;
                groups.push(group);
            }
        }
        groups
    }

    /// Collects the top-level entries of a rule file, or those of the `spec` of each Kubernetes
    /// `PrometheusRule` manifest. Each entry is paired with whether it comes from a manifest.
    fn collect_entries<'n>(
        &mut self,
        root: &'n Node,
        what: &str,
        entries: &mut Vec<(bool, &'n (Node, Node))>,
    ) {
        let pairs = self.map(root, what);
        let Some(kind) = value_of(pairs, "kind") else {
            return entries.extend(pairs.iter().map(|pair| (false, pair)));
        };
        match (kind.text(), value_of(pairs, "spec"), value_of(pairs, "items")) {
            ("PrometheusRule", Some(spec), _) => {
                entries.extend(self.map(spec, "spec").iter().map(|pair| (true, pair)));
            }
            ("PrometheusRule", None, _) => {
                self.fail(root.position, "a PrometheusRule needs a spec");
            }
            // The output of `kubectl get prometheusrules -o yaml`.
            ("List" | "PrometheusRuleList", _, Some(items)) => {
                for item in self.list(items, "items") {
                    self.collect_entries(item, "an item", entries);
                }
            }
            (other, ..) => {
                let reason = format!(
                    "the manifest's kind is {other:?}, but must be PrometheusRule or a list of them"
                );
                self.fail(kind.position, reason);
            }
        }
    }

    fn group(&mut self, node: &Node, is_manifest: bool) -> Group {
        let mut group = Group::new(String::new(), Vec::new());
        let pairs = self.map(node, "a group");
        group.name = value_of(pairs, "name").map_or(String::new(), |node| self.text(node, "name"));
        if group.name.is_empty() {
            self.fail(node.position, "a group needs a name");
        } else {
            self.group = Some(group.name.clone());
        }
        let labels = value_of(pairs, "labels").map(|node| self.entries(node, "label"));
        let labels = labels.unwrap_or_default();
        for (key, value) in pairs {
            match key.text() {
                "name" | "labels" => {}
                // Only Thanos reads this field of the Kubernetes resource.
                "partial_response_strategy" if is_manifest => {}
                "interval" => {
                    let interval = self.duration(value, "interval");
                    group.interval = interval.filter(|interval| !interval.is_zero());
                }
                "query_offset" => group.query_offset = self.duration(value, "query_offset"),
                "limit" => match value.number() {
                    // As in Prometheus, a negative limit means no limit.
                    Some(limit) => group.limit = u64::try_from(limit).unwrap_or(0),
                    None if value.is_null() => {}
                    None => self.fail(value.position, "limit: expected a whole number"),
                },
                "rules" => {
                    for (index, node) in self.list(value, "rules").iter().enumerate() {
                        group.rules.extend(self.rule(node, index + 1, &labels));
                        self.rule = None;
                    }
                }
                _ => self.fail_unknown_key(key, "a group", GROUP_KEYS),
            }
        }
        group.labels = labels.into_iter().map(|label| (label.name, label.value)).collect();
        group
    }

    fn rule(&mut self, node: &Node, number: usize, group_labels: &[RawEntry]) -> Option<Rule> {
        let errors_before = self.errors.len();
        self.rule = Some((number, String::new()));
        let pairs = self.map(node, "a rule");
        let value = |name: &str| value_of(pairs, name);
        let mut text = |name: &str| value(name).map_or(String::new(), |node| self.text(node, name));
        let record = text("record");
        let alert = text("alert");
        let expr = text("expr");
        let name = if record.is_empty() { alert.clone() } else { record.clone() };
        self.rule = Some((number, name.clone()));
        let text_bytes = self.current_names_bytes() + EXPRESSION_WEIGHT * expr.len();
        self.count_text(node.position, text_bytes)?;
        match (record.is_empty(), alert.is_empty()) {
            (true, true) => self.fail(node.position, "one of record and alert must be set"),
            (false, false) => self.fail(node.position, "only one of record and alert may be set"),
            _ => {}
        }

        let is_alert = !alert.is_empty();
        let (mut hold, mut keep_firing) = (Duration::ZERO, Duration::ZERO);
        let (mut labels, mut annotations) = (Vec::new(), Vec::new());
        for (key, value) in pairs {
            match key.text() {
                "record" | "alert" | "expr" => {}
                "for" => hold = self.duration(value, "for").unwrap_or_default(),
                "keep_firing_for" => {
                    keep_firing = self.duration(value, "keep_firing_for").unwrap_or_default();
                }
                "labels" => labels = self.entries(value, "label"),
                "annotations" => annotations = self.entries(value, "annotation"),
                _ => self.fail_unknown_key(key, "a rule", RULE_KEYS),
            }
        }

        let position_of = |name: &str| value(name).map_or(node.position, |node| node.position);
        let query = Query::parse(&expr);
        match &query {
            _ if expr.is_empty() => self.fail(position_of("expr"), "expr must be set"),
            Ok(query) => self.count_regexes(position_of("expr"), query),
            Err(error) => self.fail(position_of("expr"), format!("expr: {error}")),
        }

        if !is_alert && !record.is_empty() {
            // A metric name may be any string, but braces are rejected because they usually mean
            // that an expression was put here by mistake.
            if record.contains(['{', '}']) {
                let reason = format!(
                    "record: {record:?} is not a valid metric name; remove the braces, and put selectors in expr"
                );
                self.fail(position_of("record"), reason);
            }
            for (name, is_set) in [
                ("for", !hold.is_zero()),
                ("keep_firing_for", !keep_firing.is_zero()),
                ("annotations", !annotations.is_empty()),
            ] {
                if is_set {
                    let problem = "is only valid in alerting rules, but this is a recording rule";
                    self.fail(position_of(name), format!("{name} {problem}"));
                }
            }
        }

        let texts = labels.iter().chain(&annotations).chain(group_labels);
        let bytes = |text: &RawEntry| size_of::<RawEntry>() + text.name.len() + text.value.len();
        self.count_text(node.position, texts.map(bytes).sum())?;
        // Add the group's labels, except those that the rule sets itself.
        let names: HashSet<String> = labels.iter().map(|label| label.name.clone()).collect();
        labels.extend(group_labels.iter().filter(|label| !names.contains(&label.name)).cloned());
        let labels = self.templates(labels, "label", is_alert);
        let annotations = self.templates(annotations, "annotation", is_alert);
        if self.errors.len() > errors_before {
            return None;
        }
        let rule = Rule::recording(name, query.ok()?);
        Some(Rule { labels, is_alert, hold, keep_firing, annotations, ..rule })
    }

    /// Reads a mapping of labels or annotations.
    fn entries(&mut self, node: &Node, what: &str) -> Vec<RawEntry> {
        let mut out = Vec::new();
        for (key, value) in self.map(node, &format!("{what}s")) {
            let name = key.text();
            if name.is_empty() || (what == "label" && name == METRIC_NAME) {
                let reason = format!("{name:?} is not a valid {what} name");
                self.fail(key.position, reason);
                continue;
            }
            let text = self.text(value, &format!("{what} {name:?}"));
            out.push(RawEntry { position: value.position, name: name.to_owned(), value: text });
        }
        out
    }

    /// Parses templates and sorts them by name. The labels of recording rules are literal text.
    fn templates(
        &mut self,
        texts: Vec<RawEntry>,
        what: &str,
        is_alert: bool,
    ) -> Vec<(String, Template)> {
        let mut out = Vec::with_capacity(texts.len());
        for RawEntry { position, name, value } in texts {
            let template = if is_alert {
                self.templates.entry(value).or_insert_with_key(|text| Template::parse(text)).clone()
            } else {
                Ok(Template::plain(&value))
            };
            match template {
                Ok(template) => out.push((name, template)),
                Err(reason) => self.fail(position, format!("{what} {name:?}: {reason}")),
            }
        }
        out.sort_by(|a, b| a.0.cmp(&b.0));
        out
    }
}

/// Returns the value of the key `name` in a mapping.
fn value_of<'n>(pairs: &'n [(Node, Node)], name: &str) -> Option<&'n Node> {
    pairs.iter().find(|(key, _)| key.text() == name).map(|(_, value)| value)
}
