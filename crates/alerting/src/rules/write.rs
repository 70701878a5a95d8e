//! Serializes rule files as YAML that [`RuleFile::parse`] and `promtool check rules` accept.
//!
//! A string is unquoted if every YAML parser reads it as a string, double-quoted if it needs
//! escapes, and single-quoted otherwise. Nothing in an expression or a template can therefore be
//! misread as YAML syntax.

use super::file::{Group, Rule, RuleFile};
use super::parts;
use std::fmt::Write as _;
use std::time::Duration;
use tachometer_query::duration;

/// The length in bytes above which a key needs YAML's explicit `? key` syntax. This leaves a margin
/// below the standard's limit of 1024.
const LONGEST_SIMPLE_KEY: usize = 1_000;

impl RuleFile {
    /// Serializes the file as Prometheus YAML. Parsing the result yields the same rules.
    ///
    /// The group of a bundle is written in parts of at most 20 rules, which is Mimir's default
    /// limit. They are named `raft_condition`, `raft_condition.2` and so on, and rules that read each
    /// other share a part. Other groups are written as they are.
    ///
    /// ```
    /// use tachometer::rules::RuleFile;
    /// let text = "groups: [{name: g, rules: [{alert: Down, expr: up == 0, for: 90s, labels: {severity: critical}}]}]";
    /// let yaml = RuleFile::parse("down.yml", text)?.to_yaml();
    /// assert!(yaml.contains("    expr: 'up == 0'\n    for: 1m30s\n"), "{yaml}");
    /// assert_eq!(RuleFile::parse("down.yml", &yaml)?.to_yaml(), yaml);
    /// # Ok::<(), tachometer::rules::RuleErrors>(())
    /// ```
    pub fn to_yaml(&self) -> String {
        let mut out = "groups:".to_owned();
        out += if self.groups.is_empty() { " []\n" } else { "\n" };
        for group in &self.groups {
            if !group.is_from_bundle {
                write_group(&mut out, group, &group.name, &Vec::from_iter(&group.rules));
                continue;
            }
            for (index, rules) in parts::divide(&group.rules).iter().enumerate() {
                let suffix = if index == 0 { String::new() } else { format!(".{}", index + 1) };
                write_group(&mut out, group, &format!("{}{suffix}", group.name), rules);
            }
        }
        out
    }
}

/// Writes `rules` under `name`, with the settings of `group`.
fn write_group(out: &mut String, group: &Group, name: &str, rules: &[&Rule]) {
    write_line(out, "- ", "name", &scalar(name));
    write_duration(out, "  ", "interval", group.interval);
    write_duration(out, "  ", "query_offset", group.query_offset);
    if group.limit > 0 {
        write_line(out, "  ", "limit", &group.limit.to_string());
    }
    write_mapping(out, "  ", "labels", group.labels());
    *out += if rules.is_empty() { "  rules: []\n" } else { "  rules:\n" };
    for rule in rules {
        write_rule(out, rule, group);
    }
}

fn write_rule(out: &mut String, rule: &Rule, group: &Group) {
    write_line(out, "  - ", if rule.is_alert() { "alert" } else { "record" }, &scalar(&rule.name));
    write_line(out, "    ", "expr", &scalar(rule.query.text()));
    for (key, duration) in [("for", rule.hold), ("keep_firing_for", rule.keep_firing)] {
        write_duration(out, "    ", key, Some(duration).filter(|duration| !duration.is_zero()));
    }

    // A rule's labels include those of its group, which have already been written.
    let is_group_label =
        |label: &(&str, &str)| group.labels().any(|group_label| group_label == *label);
    write_mapping(out, "    ", "labels", rule.labels().filter(|label| !is_group_label(label)));
    write_mapping(out, "    ", "annotations", rule.annotations());
}

/// Writes labels or annotations as a mapping under `key`, unless there are none.
fn write_mapping<'a>(
    out: &mut String,
    indent: &str,
    key: &str,
    texts: impl Iterator<Item = (&'a str, &'a str)>,
) {
    let mut texts = texts.peekable();
    if texts.peek().is_some() {
        let _ = writeln!(out, "{indent}{key}:");
    }
    for (name, text) in texts {
        // A long key is written as `? key`, with the colon and the value on the next line.
        let _ = if name.len() > LONGEST_SIMPLE_KEY {
            writeln!(out, "{indent}  ? {}\n{indent}  : {}", scalar(name), scalar(text))
        } else {
            writeln!(out, "{indent}  {}: {}", scalar(name), scalar(text))
        };
    }
}

fn write_line(out: &mut String, indent: &str, key: &str, value: &str) {
    let _ = writeln!(out, "{indent}{key}: {value}");
}

/// Writes a duration, if it is set.
fn write_duration(out: &mut String, indent: &str, key: &str, duration: Option<Duration>) {
    if let Some(duration) = duration {
        // Formatting cannot fail, because the duration was validated when the rule was built.
        write_line(out, indent, key, &duration::format(duration).unwrap_or_default());
    }
}

/// Formats a string as a single-line scalar.
fn scalar(text: &str) -> String {
    if is_plain(text) {
        return text.to_owned();
    }
    if !text.chars().any(must_be_escaped) {
        return format!("'{}'", text.replace('\'', "''"));
    }
    let mut out = String::with_capacity(text.len() + 2);
    out.push('"');
    for c in text.chars() {
        match c {
            '"' | '\\' => out.extend(['\\', c]),
            '\n' => out += "\\n",
            '\t' => out += "\\t",
            // `\u` takes exactly four digits and `\U` exactly eight, in every version of YAML.
            '\0'..='\u{FFFF}' if must_be_escaped(c) => out += &format!("\\u{:04X}", u32::from(c)),
            c if must_be_escaped(c) => out += &format!("\\U{:08X}", u32::from(c)),
            c => out.push(c),
        }
    }
    out.push('"');
    out
}

/// Returns `true` if every YAML parser reads the unquoted text as a string.
fn is_plain(text: &str) -> bool {
    const RESERVED_WORDS: [&str; 9] = ["true", "false", "yes", "no", "on", "off", "null", "y", "n"];
    text.starts_with(|c: char| c.is_ascii_alphabetic() || c == '_')
        && text
            .bytes()
            .all(|byte| byte.is_ascii_alphanumeric() || matches!(byte, b'_' | b'-' | b'.' | b':'))
        && !text.ends_with(':')
        && !RESERVED_WORDS.iter().any(|word| word.eq_ignore_ascii_case(text))
}

/// Whether `c` is a line break in any YAML version, non-printable, or a byte order mark.
fn must_be_escaped(c: char) -> bool {
    c.is_control()
        || matches!(c, '\u{2028}' | '\u{2029}' | '\u{FEFF}' | '\u{FFFE}' | '\u{FFFF}')
        || matches!(c, '\u{10FFFE}' | '\u{10FFFF}')
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn any_string_round_trips() {
        let special_chars =
            "-?:,[]{}#&*!|>'\"%@`~=<. \\\n\t\r\0\u{7}\u{85}\u{2028}\u{FEFF}\u{FFFF}é漢🦀";
        let mut texts: Vec<String> = [
            "plain",
            "true",
            "No",
            "null",
            "1.5",
            "0x10",
            ".inf",
            "---",
            "{{ $value }}",
            "it's",
            "a: b",
        ]
        .map(str::to_owned)
        .to_vec();
        for c in special_chars.chars() {
            texts.extend([format!("{c}"), format!("{c}x"), format!("{c} x{c}y {c}")]);
        }
        for text in texts {
            let rule = format!(
                "{{alert: A, expr: up, annotations: {{a: {}, b: {}}}}}",
                scalar(&text),
                scalar(&format!("{text}\n"))
            );
            let file = format!("groups: [{{name: g, rules: [{rule}]}}]");
            let parse = |file: &str| {
                RuleFile::parse("f", file).unwrap_or_else(|errors| panic!("{text:?}: {errors}"))
            };
            let parsed = parse(&file);
            // Also check the output of `to_yaml`.
            for file in [parse(&parsed.to_yaml()), parsed] {
                let found: Vec<_> = file.groups()[0].rules()[0].annotations().collect();
                assert_eq!(found, [("a", &*text), ("b", &format!("{text}\n"))]);
            }
        }
    }
}
