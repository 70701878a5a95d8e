//! The dashboard's files, embedded unchanged from `assets`. There is no build step, and nothing is
//! loaded from other origins. Each file is compressed once, on first use, and scripts lose their
//! comments then. The exception is the index page, which is compressed for every request, because
//! it depends on the request path.
//!
//! Clients revalidate cached files on every use (`ETag`, `Cache-Control: no-cache`), so the
//! dashboard never mixes files from two versions. [`CONTENT_SECURITY_POLICY`] grants only the
//! permissions that the dashboard needs.
//!
//! Some details of the dashboard's behaviour:
//!
//! - On a phone, health, the nodes and the latency come first, and an alert's advice is in its
//!   details.
//! - A link without `at` goes to the panel, query or section that it opens.
//! - A relative time counts from the newest data, and a range that ends in the future follows the
//!   newest data.
//! - A panel whose metrics do not exist stays in a collapsed section. Without any metrics, the
//!   dashboard says how to record one.
//! - Among the alert rows, a chain's faulty validator comes before unexplained trouble of its
//!   clients. A node without an identifying label is called "this node".
//! - An alert's entry in the event log names its node and up to three groups.
//! - The line about how a process ended comes from `tacho:process_ended:timestamp_seconds`, which
//!   only `tacho open` records.

use super::coding::Coding;
use super::metrics::Code;
use super::reply::{Body, Reply};
use std::sync::{Arc, OnceLock};

/// Allows only this listener's scripts, styles and data, and no frames or forms.
const CONTENT_SECURITY_POLICY: &str = "default-src 'none'; script-src 'self'; style-src 'self'; \
    img-src 'self' data:; connect-src 'self'; base-uri 'none'; form-action 'none'; \
    frame-ancestors 'none'";

/// The placeholder in the index page for the relative path from that page to the other files.
const ROOT: &str = "{{root}}";

/// The files are small and their compressed forms are cached, so size matters more than speed.
/// zlib-rs makes them smallest at this level.
const COMPRESSION_LEVEL: u8 = 8;

const HTML: &str = "text/html; charset=utf-8";
const SCRIPT: &str = "text/javascript; charset=utf-8";
const STYLE: &str = "text/css; charset=utf-8";
const TEXT: &str = "text/plain; charset=utf-8";
const IMAGE: &str = "image/svg+xml";

struct File {
    name: &'static str,
    content_type: &'static str,
    content: &'static [u8],
}

macro_rules! files {
    ($($name:literal is $content_type:expr),+ $(,)?) => {
        &[$(File {
            name: $name,
            content_type: $content_type,
            content: include_bytes!(concat!("assets/", $name)),
        }),+]
    };
}

/// The files below `/page/`. The index page is not among them.
const FILES: &[File] = if cfg!(not(feature = "page")) {
    &[]
} else {
    files! {
        "alerts.js" is SCRIPT,
        "api.js" is SCRIPT,
        "app.js" is SCRIPT,
        "axes.js" is SCRIPT,
        "bands.js" is SCRIPT,
        "bundles.js" is SCRIPT,
        "chart.js" is SCRIPT,
        "cluster.js" is SCRIPT,
        "complete.js" is SCRIPT,
        "counts.js" is SCRIPT,
        "dom.js" is SCRIPT,
        "ending.js" is SCRIPT,
        "events.js" is SCRIPT,
        "explore.js" is SCRIPT,
        "extent.js" is SCRIPT,
        "find.js" is SCRIPT,
        "format.js" is SCRIPT,
        "groups.js" is SCRIPT,
        "happened.js" is SCRIPT,
        "health.js" is SCRIPT,
        "heatmap.js" is SCRIPT,
        "instant.js" is SCRIPT,
        "licences.txt" is TEXT,
        "mark.svg" is IMAGE,
        "members.js" is SCRIPT,
        "nodes.js" is SCRIPT,
        "page.css" is STYLE,
        "panel.js" is SCRIPT,
        "place.js" is SCRIPT,
        "plan.js" is SCRIPT,
        "promql.js" is SCRIPT,
        "range.js" is SCRIPT,
        "rows.js" is SCRIPT,
        "sections.js" is SCRIPT,
        "slowest.js" is SCRIPT,
        "split.js" is SCRIPT,
        "state.js" is SCRIPT,
        "targets.js" is SCRIPT,
        "timeline.js" is SCRIPT,
        "times.js" is SCRIPT,
        "tools.js" is SCRIPT,
        "topics.js" is SCRIPT,
        "uplot.js" is SCRIPT,
        "validators.js" is SCRIPT,
        "worst.js" is SCRIPT,
    }
};

const INDEX: &str = if cfg!(feature = "page") { include_str!("assets/index.html") } else { "" };

#[derive(Clone)]
pub(super) enum Asset {
    /// The index page. `root` replaces the [`ROOT`] placeholder.
    Index { root: String },
    /// An index into [`FILES`].
    File(usize),
}

impl Asset {
    /// Returns the asset at `path`, which is relative to the listener's prefix.
    pub(super) fn from_path(path: &str, prefix: &str) -> Option<Asset> {
        match path {
            // The request is for the prefix without a trailing slash, such as `/a/b`. Relative URLs
            // then resolve against `/a/`, so they must begin with `b/`.
            "" => {
                let last_segment = prefix.rsplit('/').next().unwrap_or_default();
                Some(Asset::Index { root: format!("{last_segment}/") })
            }
            // Alerts link to `/graph`, as in Prometheus. That path serves the dashboard too, which
            // then runs the query in the link.
            "/" | "/graph" => Some(Asset::Index { root: "./".to_owned() }),
            _ => {
                let name = path.strip_prefix("/page/")?;
                FILES.iter().position(|file| file.name == name).map(Asset::File)
            }
        }
    }

    /// Returns the file, or status 304 if its `ETag` is in the list `if_none_match`.
    pub(super) fn reply(&self, coding: Coding, if_none_match: &str) -> Reply {
        let (content_type, compressed) = match self {
            Asset::Index { root } => (HTML, compress(INDEX.replace(ROOT, root).as_bytes(), coding)),
            Asset::File(index) => (FILES[*index].content_type, compressed_file(*index, coding)),
        };
        let Some(Compressed { bytes, etag }) = compressed else {
            return Reply::error(Code::Unavailable, "not enough memory to compress the dashboard");
        };

        // Ignore the `W/` prefix, because `If-None-Match` uses weak comparison (RFC 9110, 13.1.2).
        let mut tags = if_none_match.split(',').map(|tag| tag.trim().trim_start_matches("W/"));
        let reply = if tags.any(|tag| tag == "*" || tag == etag) {
            Reply::new(Code::NotModified, String::new())
        } else {
            let reply = Reply::new(Code::Ok, Body::Bytes(bytes));
            coding.add_header(reply.with_header("Content-Type", content_type))
        };

        reply
            .with_header("ETag", etag)
            .with_header("Cache-Control", "no-cache")
            .with_header("Vary", "Accept-Encoding")
            .with_header("Content-Security-Policy", CONTENT_SECURITY_POLICY)
            .with_header("X-Content-Type-Options", "nosniff")
            .with_header("Referrer-Policy", "no-referrer")
    }
}

/// A compressed file and its `ETag`.
#[derive(Clone)]
struct Compressed {
    bytes: Arc<Vec<u8>>,
    etag: String,
}

/// Compresses `content` and derives its `ETag`. Returns `None` if there is not enough memory.
fn compress(content: &[u8], coding: Coding) -> Option<Compressed> {
    let etag = format!("\"{:08x}-{}\"", crc32fast::hash(content), coding.name().unwrap_or("plain"));
    Some(Compressed { bytes: Arc::new(coding.compress_at(content, COMPRESSION_LEVEL)?), etag })
}

/// Returns the compressed form of `FILES[index]`.
fn compressed_file(index: usize, coding: Coding) -> Option<Compressed> {
    /// Indexed by file and coding.
    static CACHE: [[OnceLock<Option<Compressed>>; Coding::ALL.len()]; FILES.len()] =
        [const { [const { OnceLock::new() }; Coding::ALL.len()] }; FILES.len()];
    let entry = &CACHE.get(index)?[coding as usize];
    let File { content_type, content, .. } = FILES[index];
    let compressed = entry.get_or_init(|| match content_type {
        SCRIPT => compress(&without_comments(content), coding),
        _ => compress(content, coding),
    });
    compressed.clone()
}

/// Empties the lines of a script that have only a `//` or `/**` comment. The lines remain, so that
/// an error in a browser has the line number of the source. A licence, in `/*!`, remains too.
///
/// This does not parse the script, so no line within a template literal may begin like a comment.
fn without_comments(script: &[u8]) -> Vec<u8> {
    let mut kept = Vec::with_capacity(script.len());
    let mut is_in_comment = false;
    for line in script.split_inclusive(|byte| *byte == b'\n') {
        let text = line.trim_ascii_start();
        let code = if is_in_comment || text.starts_with(b"/**") {
            let end = text.windows(2).position(|pair| pair == b"*/");
            is_in_comment = end.is_none();
            end.map(|end| &text[end + 2..])
        } else {
            (!text.starts_with(b"//")).then_some(line)
        };
        kept.extend_from_slice(code.unwrap_or(b"\n"));
    }
    kept
}

#[cfg(all(test, feature = "page"))]
mod tests;
