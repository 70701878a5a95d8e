//! Tests the dashboard's files: their total size, their references and the contrast of their
//! colours.

use super::*;

/// Counts everything that a browser loads for the dashboard, including response headers.
#[test]
fn dashboard_download_stays_within_its_size_limit() {
    const LIMIT_BYTES: usize = 150_000;
    let assets = (0..FILES.len()).map(Asset::File);
    let assets = assets.chain([Asset::Index { root: "./".to_owned() }]);
    let size = |coding| -> usize {
        let replies = assets.clone().map(|asset| asset.reply(coding, ""));
        let header_bytes = |reply: &Reply| {
            // Each header has 4 more bytes: a colon, a space and the line ending.
            reply.headers.iter().map(|(name, value)| name.len() + value.len() + 4).sum::<usize>()
        };
        // 100 bytes cover the status line and the headers that the listener adds.
        replies.map(|reply| reply.body.length().unwrap() + header_bytes(&reply) + 100).sum()
    };
    let (plain, gzip) = (size(Coding::Identity), size(Coding::Gzip));
    // The lower bound checks that the files were counted at all.
    assert!(gzip > 10_000 && gzip < LIMIT_BYTES && gzip < plain, "{gzip} of {plain} bytes");
}

#[test]
fn events_are_counted_as_in_grafana() {
    for line in tachometer_catalogue::charts::EXACT_COUNT {
        assert!(include_str!("counts.js").contains(&format!("{line:?}")), "{line}");
    }
}

#[test]
fn scripts_lose_their_comments_but_keep_their_code_lines_and_licence() {
    let lines = [
        ("/*! A licence. */", "/*! A licence. */"),
        ("  // A remark.", ""),
        ("/**", ""),
        (" * @param {number} a", ""),
        (" */", ""),
        ("/** @type {number} */ const b = a", " const b = a"),
        ("  * 2; // Twice.", "  * 2; // Twice."),
        ("f(/** @type {string} */ ('//'));", "f(/** @type {string} */ ('//'));"),
    ];
    let script = lines.map(|(line, _)| line).join("\n");
    let expected = lines.map(|(_, line)| line).join("\n");
    assert_eq!(String::from_utf8(without_comments(script.as_bytes())).unwrap(), expected);
}

#[test]
fn referenced_files_exist_and_none_are_external() {
    // Returns the names of the files that `text` refers to with a quoted relative path.
    let referenced_files = |text: &str| {
        let paths = text
            .split(['"', '\''])
            .filter_map(|part| part.strip_prefix(ROOT).or(part.strip_prefix("./")));
        let names = paths
            .filter(|path| path.contains('.'))
            .map(|path| path.trim_start_matches("page/").to_owned());
        names.collect::<Vec<String>>()
    };

    let mut referenced = referenced_files(INDEX);
    assert!(referenced.len() >= 4, "{referenced:?}");
    for File { content_type, content, .. } in FILES {
        let text = std::str::from_utf8(content).unwrap();
        // Collect the imports of every script except the bundled uPlot library.
        if *content_type == SCRIPT && !text.contains("uPlot (v") {
            let imports = text.lines().filter(|line| line.contains(" from \"./"));
            referenced.extend(imports.flat_map(referenced_files));
        }
        // Allow the URLs that are never fetched: XML namespaces, and the links in uPlot's banner
        // and in the licence texts.
        let is_external = |line: &&str| {
            line.contains("://") && !line.contains("www.w3.org") && !line.contains("uPlot")
        };
        if *content_type != TEXT {
            assert_eq!(text.lines().find(is_external), None, "found an external URL");
        }
    }

    for name in referenced {
        assert!(FILES.iter().any(|file| file.name == name), "{name}");
    }
    assert!(!INDEX.contains("://") && !INDEX.contains("style=") && !INDEX.contains("onclick"));
}

/// Returns the relative luminance of the colour `--name: #rrggbb` in the CSS block `theme`. The
/// formula and its constants are from WCAG 2.2.
fn luminance(theme: &str, name: &str) -> f64 {
    let (_, rest) = theme.split_once(&format!("--{name}: #")).unwrap_or_else(|| panic!("{name}"));
    let channel = |offset: usize| {
        f64::from(u8::from_str_radix(&rest[offset..offset + 2], 16).unwrap()) / 255.0
    };
    let linear = |channel: f64| {
        if channel <= 0.04045 { channel / 12.92 } else { ((channel + 0.055) / 1.055).powf(2.4) }
    };
    0.2126 * linear(channel(0)) + 0.7152 * linear(channel(2)) + 0.0722 * linear(channel(4))
}

#[test]
fn text_and_lines_have_contrast_in_both_themes() {
    let css = include_str!("page.css");
    let block = |head: &str| css.split_once(head).unwrap().1.split_once('}').unwrap().0;
    let series: Vec<String> = (0..8).map(|index| format!("series-{index}")).collect();
    let series: Vec<&str> = series.iter().map(|name| &**name).collect();

    // Foreground colours, and the background colours on which they appear.
    let pairs: [(&[&str], &[&str]); 10] = [
        (&["ink", "quiet", "good", "warn", "bad", "p50", "p99", "p999", "watched"], &["card"]),
        (&series, &["card"]),
        (&["ink", "quiet", "link"], &["back"]),
        (&["quiet"], &["grid"]),
        (&["card"], &["link", "role-leader"]),
        (&["warn"], &["warn-back"]),
        (&["bad"], &["bad-back"]),
        (&["good"], &["good-back"]),
        (&["role-ink"], &["role-follower", "role-candidate", "role-learner", "role-none"]),
        (&["ink"], &["band-odd", "band-even"]),
    ];
    let pairs = pairs.iter().flat_map(|(foregrounds, backgrounds)| {
        foregrounds.iter().flat_map(|foreground| {
            backgrounds.iter().map(move |background| (*foreground, *background))
        })
    });

    for theme in [block(":root {"), block(":root[data-theme=\"dark\"] {")] {
        for (foreground, background) in pairs.clone() {
            let (a, b) = (luminance(theme, foreground), luminance(theme, background));
            let contrast = (a.max(b) + 0.05) / (a.min(b) + 0.05);
            // 4.5 is the minimum contrast ratio for text at WCAG level AA.
            assert!(contrast >= 4.5, "{foreground} on {background}: {contrast:.2}");
        }
    }
}

/// The files are served as they are, so the script has a copy for when the listener cannot infer the roles.
#[test]
fn the_usual_roles_of_labels_are_those_of_the_catalogue() {
    use tachometer_catalogue::labels::{
        CLUSTER_LABELS, GROUP_LABELS, PROCESS_LABELS, REPLICA_LABELS,
    };
    let places = [&PROCESS_LABELS[..], &REPLICA_LABELS].concat();
    for expected in [
        format!("const CLUSTERS = {CLUSTER_LABELS:?};"),
        format!("groups: [...CLUSTERS, \"{}\"],", GROUP_LABELS.join("\", \"")),
        format!("places: {places:?},"),
    ] {
        assert!(include_str!("nodes.js").contains(&expected), "nodes.js lacks {expected}");
    }
}
