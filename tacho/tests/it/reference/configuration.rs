//! Writes the sections of the configuration reference. The keys and their descriptions come from
//! the source of the schema, because a program cannot read doc comments. The values come from the
//! example configuration, which has every key and default, as a test of its crate ensures.

use std::collections::BTreeMap;
use std::fmt::Write as _;
use std::fs;
use std::path::Path;

/// A key of a table, or a variant of an enum.
#[derive(Clone, Default)]
struct Member {
    /// Its name in a configuration file.
    name: String,
    description: String,
    rust_type: String,
    /// The values of the table's `type` that allow the key. Empty if all do.
    allowed_for: Vec<String>,
    required_for: Vec<String>,
}

/// The members of each struct and enum, by the name of its type.
type Types = BTreeMap<String, Vec<Member>>;

/// Returns the type names in a rule such as `only_for(&["log"])`, whose argument may also be a
/// constant in `source`.
fn rule_argument(declaration: &str, rule: &str, source: &str) -> Option<Vec<String>> {
    let mut list = declaration.split_once(&format!("{rule}("))?.1.split_once(')')?.0;
    if let Some((_, rest)) = source.split_once(&format!("const {list}: ")) {
        list = rest.split_once(';')?.0;
    }
    Some(list.split('"').skip(1).step_by(2).map(str::to_owned).collect())
}

/// Parses `pub field as "key": Type = default => rules,` or `Variant = "name",`.
fn parse_member(declaration: &str, description: &str, source: &str) -> Option<Member> {
    let description = description.split(" See ").next()?.trim().to_owned();
    let Some((field, rest)) = declaration.split_once(": ") else {
        let name = declaration.split_once(" = \"")?.1.split('"').next()?.to_owned();
        return Some(Member { name, description, ..Member::default() });
    };
    let required_for = rule_argument(declaration, "required_for", source).unwrap_or_default();
    Some(Member {
        name: field.rsplit(' ').next()?.trim_matches('"').to_owned(),
        description,
        rust_type: rest.split(" =").next()?.trim_end_matches(',').to_owned(),
        allowed_for: rule_argument(declaration, "only_for", source).unwrap_or(required_for.clone()),
        required_for,
    })
}

/// Adds the structs and enums that `source` declares. A struct's private fields are left out.
fn read_types(source: &str, types: &mut Types) {
    let mut lines = source.lines().map(str::trim);
    while let Some(line) = lines.next() {
        let header = line.split_once("struct ").or(line.split_once("enum "));
        let Some((_, rest)) = header.filter(|_| line.ends_with('{')) else { continue };
        let name = rest.split(' ').next().unwrap();
        let mut members = Vec::new();
        let (mut description, mut declaration) = (String::new(), String::new());
        for line in lines.by_ref().take_while(|line| *line != "}") {
            if let Some(text) = line.strip_prefix("///") {
                description += text;
            } else if !line.starts_with("#[") && !line.starts_with("//") {
                write!(declaration, " {line}").unwrap();
            }
            if declaration.ends_with(',') {
                if declaration.starts_with(" pub ") || !declaration.contains(": ") {
                    members.extend(parse_member(&declaration, &description, source));
                }
                description.clear();
                declaration.clear();
            }
        }
        if !members.is_empty() {
            types.insert(name.to_owned(), members);
        }
    }
}

/// Returns the first value of each key in the example, by a path such as `targets.NAME.url`.
fn example_values() -> BTreeMap<String, String> {
    let (mut values, mut table) = (BTreeMap::new(), Vec::new());
    for line in tachometer::config::EXAMPLE.lines() {
        let text = line.trim_start_matches('#').trim();
        // A setting that is commented out shows an example rather than a default.
        let kind = if line.starts_with('#') { "example: " } else { "" };
        if let Some(header) = text.strip_prefix('[').and_then(|text| text.strip_suffix(']')) {
            table = header.split('.').collect();
            if matches!(table[0], "canary" | "notify" | "sources" | "targets") {
                table.iter_mut().skip(1).step_by(2).for_each(|name| *name = "NAME");
            }
        } else if let Some((key, value)) = text.split_once(" = ")
            && !key.contains(' ')
        {
            let table = table.join(".");
            values.entry(format!("{table}.{key}")).or_insert(format!("{kind}`{value}`"));
            // The value of a table whose keys the operator chooses.
            values.entry(table).or_insert(format!("{kind}`{{ {text} }}`"));
        }
    }
    values
}

fn quoted<'a>(names: impl IntoIterator<Item = &'a String>) -> String {
    names.into_iter().map(|name| format!("`{name}`")).collect::<Vec<_>>().join(", ")
}

/// Describes `key` in a table whose `type` is one of `kinds`.
fn meaning(key: &Member, kinds: &[Member]) -> String {
    let mut text = key.description.clone();
    if key.name == "type" {
        for kind in kinds {
            write!(text, "<br>`{}`: {}", kind.name, kind.description).unwrap();
        }
    }
    let others = kinds.iter().map(|kind| &kind.name).filter(|name| !key.allowed_for.contains(name));
    let others: Vec<_> = others.collect();
    if !key.required_for.is_empty() {
        write!(text, " Required for {}.", quoted(&key.required_for)).unwrap();
    }
    if key.allowed_for == key.required_for {
        return text;
    }
    if others.len() < key.allowed_for.len() {
        format!("{text} Not for {}.", quoted(others))
    } else {
        format!("{text} Only for {}.", quoted(&key.allowed_for))
    }
}

struct Reference {
    types: Types,
    /// The example's values that no row has shown yet.
    values: BTreeMap<String, String>,
    markdown: String,
}

impl Reference {
    /// Returns the members of the type that `key` holds, alone or in a generic type.
    fn members(&self, key: &Member) -> Vec<Member> {
        let name = key.rust_type.trim_end_matches('>').rsplit(['<', ' ', ':']).next().unwrap();
        self.types.get(name).cloned().unwrap_or_default()
    }

    fn is_table(&self, key: &Member) -> bool {
        let has_keys = self.members(key).iter().any(|member| !member.rust_type.is_empty());
        has_keys && !key.rust_type.starts_with("Vec<")
    }

    /// Appends a section for `table`, and one for each table inside it.
    fn describe(&mut self, parent: &str, table: &Member) {
        let suffix = if table.rust_type.starts_with("BTreeMap<") { ".NAME" } else { "" };
        let path = format!("{parent}{}{suffix}", table.name);
        assert!(!table.description.is_empty(), "[{path}] needs a doc comment");
        let mut section = format!("\n## `[{path}]`\n\n{}\n\n", table.description);
        section += "| Key | Value | Meaning |\n|---|---|---|\n";
        let (tables, keys): (Vec<_>, Vec<_>) =
            self.members(table).into_iter().partition(|key| self.is_table(key));
        let kind = keys.iter().find(|key| key.name == "type");
        let kinds = kind.map(|key| self.members(key)).unwrap_or_default();
        self.values.remove(&path);
        for key in &keys {
            let path = format!("{path}.{}", key.name);
            assert!(!key.description.is_empty(), "{path} needs a doc comment");
            let value = self.values.remove(&path);
            let value = value.unwrap_or_else(|| panic!("the example has no {path}"));
            self.values.retain(|entry, _| !entry.starts_with(&format!("{path}.")));
            let meaning = meaning(key, &kinds).replace('|', "\\|");
            writeln!(section, "| `{}` | {value} | {meaning} |", key.name).unwrap();
        }
        self.markdown += &section;
        for inner in &tables {
            self.describe(&format!("{path}."), inner);
        }
    }
}

/// Returns a section for each table of the configuration. Panics if a key has no description.
pub(super) fn sections() -> String {
    let crates = Path::new(env!("CARGO_MANIFEST_DIR")).join("../crates");
    let files = fs::read_dir(crates.join("config/src")).unwrap().map(|entry| entry.unwrap().path());
    // `schema.rs` defines the macros, and declares no table.
    let files = files.filter(|file| file.is_file() && !file.ends_with("schema.rs"));
    let mut types = Types::new();
    for file in files.chain([crates.join("alerting/src/thresholds.rs")]) {
        read_types(&fs::read_to_string(file).unwrap(), &mut types);
    }
    let members = types["Config"].clone();
    let mut reference = Reference { types, values: example_values(), markdown: String::new() };
    let (tables, keys): (Vec<_>, Vec<_>) =
        members.into_iter().partition(|key| reference.is_table(key));
    reference.markdown +=
        "\n## Before the first section\n\n| Key | Value | Meaning |\n|---|---|---|\n";
    reference.values.remove("");
    for Member { name, description, .. } in keys {
        let value = reference.values.remove(&format!(".{name}")).expect("the example has each key");
        writeln!(reference.markdown, "| `{name}` | {value} | {description} |").unwrap();
    }
    for table in &tables {
        reference.describe("", table);
    }
    let Reference { values, markdown, .. } = reference;
    assert!(values.is_empty(), "no declaration was found for these keys: {values:?}");
    markdown
}
