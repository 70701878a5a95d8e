//! Parses YAML documents into trees in which every value has its position, so that errors in rule
//! files can give a line and column. The trees are built from the events of `saphyr-parser`, and
//! merge keys (`<<`) work as in Go's `yaml.v3`.
//!
//! An alias (`*name`) shares the value of its anchor (`&name`) instead of copying it, but counts
//! towards the size limits as if it were a copy.

use crate::rules::limits::{MAX_RULE_FILE_BYTES, MAX_RULE_FILE_DEPTH, MAX_RULE_FILE_NODES};
use saphyr_parser::{Event, Marker, Parser, ScalarStyle};
use std::collections::HashMap;
use std::rc::Rc;

use super::limits::MAX_RULE_FILE_EXPANDED_BYTES;

/// A position in the text. Lines and columns start at 1.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Position {
    pub(crate) line: usize,
    pub(crate) column: usize,
}

impl From<&Marker> for Position {
    fn from(marker: &Marker) -> Position {
        Position { line: marker.line().max(1), column: marker.col() + 1 }
    }
}

/// A value of a document.
#[derive(Clone, Debug)]
pub(crate) struct Node {
    pub(crate) position: Position,
    pub(crate) kind: Kind,
    /// The number of values in this subtree, including the node itself.
    node_count: usize,
    /// The total length of the scalars in this subtree.
    text_bytes: usize,
}

#[derive(Clone, Debug)]
pub(crate) enum Kind {
    /// A plain scalar is unquoted, and may therefore be a number or null.
    Scalar {
        text: Rc<str>,
        is_plain: bool,
    },
    List(Rc<[Node]>),
    Map(Rc<[(Node, Node)]>),
}

impl Node {
    /// Whether the node is `~`, `null` or empty.
    pub(crate) fn is_null(&self) -> bool {
        let Kind::Scalar { text, is_plain: true } = &self.kind else { return false };
        matches!(&**text, "" | "~" | "null" | "Null" | "NULL")
    }

    /// The text of a scalar, or the empty string for a list or mapping.
    pub(crate) fn text(&self) -> &str {
        if let Kind::Scalar { text, .. } = &self.kind { text } else { "" }
    }

    /// Parses the node as an integer, truncating any fraction.
    pub(crate) fn number(&self) -> Option<i64> {
        let Kind::Scalar { text, is_plain: true } = &self.kind else { return None };
        let float = || text.parse::<f64>().ok().filter(|value| value.abs() < i64::MAX as f64);
        text.parse().ok().or_else(|| float().map(|value| value as i64))
    }

    /// Describes the kind of node, for errors.
    pub(crate) fn kind_name(&self) -> &'static str {
        match self.kind {
            Kind::Scalar { .. } => "a scalar",
            Kind::List(_) => "a list",
            Kind::Map(_) => "a mapping",
        }
    }
}

/// A list or mapping whose end has not been reached. In a mapping, keys and values alternate in
/// `items`.
struct OpenCollection {
    position: Position,
    /// The parser's ID for the collection's anchor, or 0 if it has none.
    anchor: usize,
    is_map: bool,
    items: Vec<Node>,
}

/// Parses all documents in `text`. An error has its position and reason.
pub(crate) fn read(text: &str) -> Result<Vec<Node>, (Position, String)> {
    let fail = |position: Position, reason: String| Err((position, reason));
    if text.len() > MAX_RULE_FILE_BYTES {
        let start = Position { line: 1, column: 1 };
        return fail(start, format!("the file is larger than {MAX_RULE_FILE_BYTES} bytes"));
    }

    let text = text.strip_prefix('\u{feff}').unwrap_or(text);
    let mut open: Vec<OpenCollection> = Vec::new();
    let mut anchors: HashMap<usize, Node> = HashMap::new();
    let mut documents = Vec::new();
    let (mut total_nodes, mut text_bytes) = (0, 0);
    for event in Parser::new_from_str(text) {
        let (event, span) = event
            .map_err(|error| (error.marker().into(), format!("invalid YAML: {}", error.info())))?;
        let position = Position::from(&span.start);
        let is_alias = matches!(event, Event::Alias(_));
        // An anchor ID of 0 means that the node defines no anchor.
        let (node, anchor) = match event {
            Event::Scalar(text, style, anchor, _) => {
                let kind =
                    Kind::Scalar { text: Rc::from(&*text), is_plain: style == ScalarStyle::Plain };
                (Node { position, kind, node_count: 1, text_bytes: text.len() }, anchor)
            }
            Event::Alias(anchor) => match anchors.get(&anchor) {
                Some(node) => (node.clone(), 0),
                None => {
                    return fail(position, "an alias refers to a node that contains it".to_owned());
                }
            },
            Event::SequenceStart(anchor, _) | Event::MappingStart(anchor, _) => {
                if open.len() >= MAX_RULE_FILE_DEPTH {
                    let reason = format!("nested deeper than {MAX_RULE_FILE_DEPTH} levels");
                    return fail(position, reason);
                }
                let is_map = matches!(event, Event::MappingStart(..));
                open.push(OpenCollection { position, anchor, is_map, items: Vec::new() });
                continue;
            }
            Event::SequenceEnd | Event::MappingEnd => {
                let Some(open) = open.pop() else { continue };
                let anchor = open.anchor;
                (close_collection(open)?, anchor)
            }
            _ => continue,
        };
        if anchor > 0 {
            anchors.insert(anchor, node.clone());
        }

        // A list or mapping counts as one node, because its items were counted as they were parsed.
        // An alias counts as the whole subtree that it repeats.
        total_nodes += if is_alias { node.node_count } else { 1 };
        if total_nodes > MAX_RULE_FILE_NODES {
            return fail(position, format!("more than {MAX_RULE_FILE_NODES} values"));
        }
        if is_alias || matches!(node.kind, Kind::Scalar { .. }) {
            text_bytes += node.text_bytes;
        }
        if text_bytes > MAX_RULE_FILE_EXPANDED_BYTES {
            return fail(position, too_large());
        }
        match open.last_mut() {
            Some(open) => open.items.push(node),
            None => documents.push(node),
        }
    }
    Ok(documents)
}

/// The error for a file that exceeds [`MAX_RULE_FILE_EXPANDED_BYTES`].
pub(crate) fn too_large() -> String {
    format!(
        "the file expands to more than {MAX_RULE_FILE_EXPANDED_BYTES} bytes; \
         split it, or repeat less text through aliases and group labels"
    )
}

fn close_collection(open: OpenCollection) -> Result<Node, (Position, String)> {
    let node_count = 1 + open.items.iter().map(|node| node.node_count).sum::<usize>();
    let text_bytes = open.items.iter().map(|node| node.text_bytes).sum();
    let OpenCollection { position, is_map, items, .. } = open;
    if !is_map {
        return Ok(Node { position, kind: Kind::List(items.into()), node_count, text_bytes });
    }

    let mut pairs: Vec<(Node, Node)> = Vec::with_capacity(items.len() / 2);
    let mut first_line_by_key: HashMap<Rc<str>, usize> = HashMap::new();
    let mut to_merge = None;
    let mut items = items.into_iter();
    while let (Some(key), Some(value)) = (items.next(), items.next()) {
        let Kind::Scalar { text, is_plain } = &key.kind else {
            let reason = format!("a key is {}, but must be a scalar", key.kind_name());
            return Err((key.position, reason));
        };
        if let Some(first) = first_line_by_key.insert(text.clone(), key.position.line) {
            return Err((key.position, format!("the key {text:?} is already set in line {first}")));
        }
        if *is_plain && &**text == "<<" { to_merge = Some(value) } else { pairs.push((key, value)) }
    }

    // A mapping's own keys take precedence, followed by the merged mappings in order.
    let mappings = match &to_merge {
        Some(Node { kind: Kind::List(mappings), .. }) => mappings,
        other => other.as_slice(),
    };
    for mapping in mappings {
        let found = mapping.kind_name();
        let Kind::Map(merged_pairs) = &mapping.kind else {
            let reason = format!("<< is {found}, but must be a mapping or a list of mappings");
            return Err((mapping.position, reason));
        };
        for (key, value) in merged_pairs.iter() {
            if first_line_by_key.insert(key.text().into(), key.position.line).is_none() {
                pairs.push((key.clone(), value.clone()));
            }
        }
    }
    Ok(Node { position, kind: Kind::Map(pairs.into()), node_count, text_bytes })
}
