//! The files of the live page. They stand in the program as they are in `assets`: no build step, and nothing is fetched from
//! anywhere else. Each but the page itself, which says where they are, is packed once, when somebody asks for it.
//!
//! A client keeps a file and asks each time whether it is still the same (`ETag`, `Cache-Control: no-cache`), so that a page
//! never mixes files of two versions of the program. What browsers may do for the page is as little as it needs: [`POLICY`].

use super::coding::Coding;
use super::own::Code;
use super::site::{Body, Reply};
use std::sync::{Arc, OnceLock};

/// Only scripts, styles and data of this listener; no frames, no forms.
const POLICY: &str = "default-src 'none'; script-src 'self'; style-src 'self'; img-src 'self' data:; connect-src 'self'; \
                      base-uri 'none'; form-action 'none'; frame-ancestors 'none'";

/// Stands in the page for the relative path to its files.
const ROOT: &str = "{{root}}";

const HTML: &str = "text/html; charset=utf-8";
const SCRIPT: &str = "text/javascript; charset=utf-8";
const STYLE: &str = "text/css; charset=utf-8";
const TEXT: &str = "text/plain; charset=utf-8";
const IMAGE: &str = "image/svg+xml";

/// A file, its type, and its content.
type File = (&'static str, &'static str, &'static [u8]);

macro_rules! files {
    ($($name:literal is $kind:expr),+ $(,)?) => {
        &[$(($name, $kind, include_bytes!(concat!("assets/", $name)))),+]
    };
}

/// All but the page itself, by their names below `/page/`.
const FILES: &[File] = if cfg!(not(feature = "page")) {
    &[]
} else {
    files! {
        "alerts.js" is SCRIPT,
        "api.js" is SCRIPT,
        "app.js" is SCRIPT,
        "bundles.js" is SCRIPT,
        "chart.js" is SCRIPT,
        "complete.js" is SCRIPT,
        "dom.js" is SCRIPT,
        "explore.js" is SCRIPT,
        "format.js" is SCRIPT,
        "groups.js" is SCRIPT,
        "happened.js" is SCRIPT,
        "health.js" is SCRIPT,
        "heatmap.js" is SCRIPT,
        "licences.txt" is TEXT,
        "mark.svg" is IMAGE,
        "page.css" is STYLE,
        "panel.js" is SCRIPT,
        "promql.js" is SCRIPT,
        "state.js" is SCRIPT,
        "timeline.js" is SCRIPT,
        "uplot.js" is SCRIPT,
        "worst.js" is SCRIPT,
    }
};

const INDEX: &str = if cfg!(feature = "page") { include_str!("assets/index.html") } else { "" };

#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum Asset {
    /// The page, with the relative path to its files.
    Index {
        root: String,
    },
    File(usize),
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Wanted {
    pub(super) asset: Asset,
    pub(super) coding: Coding,
    pub(super) known: Option<String>,
}

impl Asset {
    /// The asset at `place`, behind the listener's prefix.
    pub(super) fn at(place: &str, prefix: &str) -> Option<Asset> {
        match place {
            // Without a slash at the end, ways begin in the directory above.
            "" => {
                let last = prefix.rsplit('/').next().unwrap_or_default();
                Some(Asset::Index { root: format!("{last}/") })
            }
            // Where links of alerts lead, which are Prometheus's: the page asks what they ask.
            "/" | "/graph" => Some(Asset::Index { root: "./".to_owned() }),
            _ => {
                let name = place.strip_prefix("/page/")?;
                FILES.iter().position(|file| file.0 == name).map(Asset::File)
            }
        }
    }
}

/// A compressed file and its `ETag`.
struct Packed {
    bytes: Arc<Vec<u8>>,
    tag: String,
}

fn packed(content: &[u8], coding: Coding) -> Option<Packed> {
    let tag = format!("\"{:08x}-{}\"", crc32fast::hash(content), coding.name().unwrap_or("plain"));
    Some(Packed { bytes: Arc::new(coding.pack(content)?), tag })
}

/// The file of a place in [`FILES`].
fn file(index: usize, coding: Coding) -> Option<&'static Packed> {
    /// By file and coding.
    static PACKED: [[OnceLock<Option<Packed>>; Coding::ALL.len()]; FILES.len()] =
        [const { [const { OnceLock::new() }; Coding::ALL.len()] }; FILES.len()];
    let at = Coding::ALL.iter().position(|known| *known == coding)?;
    PACKED.get(index)?[at].get_or_init(|| packed(FILES[index].2, coding)).as_ref()
}

pub(super) fn reply(wanted: &Wanted) -> Reply {
    let (kind, bytes, tag) = match &wanted.asset {
        Asset::Index { root } => {
            let page = INDEX.replace(ROOT, root);
            let Some(page) = packed(page.as_bytes(), wanted.coding) else { return no_memory() };
            (HTML, page.bytes, page.tag)
        }
        Asset::File(index) => match file(*index, wanted.coding) {
            Some(file) => (FILES[*index].1, file.bytes.clone(), file.tag.clone()),
            None => return no_memory(),
        },
    };
    let has_it = wanted.known.as_deref().is_some_and(|known| is_among(&tag, known));
    let mut headers = vec![
        ("ETag", tag),
        ("Cache-Control", "no-cache".to_owned()),
        ("Vary", "Accept-Encoding".to_owned()),
        ("Content-Security-Policy", POLICY.to_owned()),
        ("X-Content-Type-Options", "nosniff".to_owned()),
        ("Referrer-Policy", "no-referrer".to_owned()),
    ];
    if has_it {
        return Reply {
            code: Code::NotModified,
            headers,
            body: Body::Text(String::new()),
            room: None,
        };
    }
    headers.push(("Content-Type", kind.to_owned()));
    if let Some(coding) = wanted.coding.name() {
        headers.push(("Content-Encoding", coding.to_owned()));
    }
    Reply { code: Code::Ok, headers, body: Body::File(bytes), room: None }
}

fn no_memory() -> Reply {
    Reply::error(Code::Unavailable, "not enough memory to compress the dashboard")
}

/// Whether a tag is in the list of an `If-None-Match` (RFC 9110, 13.1.2: the weak comparison).
fn is_among(tag: &str, known: &str) -> bool {
    let mut tags = known.split(',').map(|one| one.trim().trim_start_matches("W/"));
    tags.any(|one| one == "*" || one == tag)
}

#[cfg(all(test, feature = "page"))]
mod tests;
