use super::*;

fn wanted(asset: Asset, coding: Coding) -> Wanted {
    Wanted { asset, coding, known: None }
}

/// Everything that a browser loads to show the page, heads included.
#[test]
fn the_page_is_small_on_the_wire() {
    const LIMIT: usize = 150_000;
    let all = (0..FILES.len()).map(Asset::File);
    let all = all.chain([Asset::Index { root: "./".to_owned() }]);
    let size = |coding| -> usize {
        let replies = all.clone().map(|asset| reply(&wanted(asset, coding)));
        let head = |reply: &Reply| {
            reply.headers.iter().map(|(name, value)| name.len() + value.len() + 4).sum::<usize>()
        };
        replies.map(|reply| reply.body.length() + head(&reply) + 100).sum()
    };
    let (plain, gzip) = (size(Coding::Identity), size(Coding::Gzip));
    assert!(gzip > 10_000 && gzip < LIMIT && gzip < plain, "{gzip} of {plain} bytes");
}

#[test]
fn files_are_where_the_page_looks_for_them_and_nothing_is_elsewhere() {
    let names = |text: &str| {
        let ways = text
            .split(['"', '\''])
            .filter_map(|part| part.strip_prefix(ROOT).or(part.strip_prefix("./")));
        let names = ways
            .filter(|way| way.contains('.'))
            .map(|way| way.trim_start_matches("page/").to_owned());
        names.collect::<Vec<String>>()
    };
    let mut wanted = names(INDEX);
    assert!(wanted.len() >= 4, "{wanted:?}");
    for (_, kind, content) in FILES {
        let text = std::str::from_utf8(content).unwrap();
        if *kind == SCRIPT && !text.contains("uPlot (v") {
            wanted.extend(text.lines().filter(|line| line.contains(" from \"./")).flat_map(names));
        }
        // A namespace is an address that nobody asks for; licences and their comments say where things come from.
        let outside = |line: &&str| {
            line.contains("://") && !line.contains("www.w3.org") && !line.contains("uPlot")
        };
        let found = text.lines().find(outside).filter(|_| *kind != TEXT);
        assert_eq!(found, None, "an address of somebody else");
    }
    for name in wanted {
        assert!(FILES.iter().any(|file| file.0 == name), "{name}");
    }
    assert!(!INDEX.contains("://") && !INDEX.contains("style=") && !INDEX.contains("onclick"));
}

/// The relative luminance (WCAG 2.2) of a theme's colour.
fn luminance(theme: &str, name: &str) -> f64 {
    let (_, behind) = theme.split_once(&format!("--{name}: #")).unwrap_or_else(|| panic!("{name}"));
    let part = |at: usize| f64::from(u8::from_str_radix(&behind[at..at + 2], 16).unwrap()) / 255.0;
    let linear = |part: f64| {
        if part <= 0.04045 { part / 12.92 } else { ((part + 0.055) / 1.055).powf(2.4) }
    };
    0.2126 * linear(part(0)) + 0.7152 * linear(part(2)) + 0.0722 * linear(part(4))
}

#[test]
fn text_and_lines_have_contrast_in_both_themes() {
    let css = include_str!("page.css");
    let block = |head: &str| css.split_once(head).unwrap().1.split_once('}').unwrap().0;
    let series: Vec<String> = (0..8).map(|index| format!("series-{index}")).collect();
    let series: Vec<&str> = series.iter().map(|name| &**name).collect();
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
    let pairs = pairs.iter().flat_map(|(fronts, backs)| {
        fronts.iter().flat_map(|front| backs.iter().map(move |back| (*front, *back)))
    });
    for theme in [block(":root {"), block(":root[data-theme=\"dark\"] {")] {
        for (front, back) in pairs.clone() {
            let (a, b) = (luminance(theme, front), luminance(theme, back));
            let contrast = (a.max(b) + 0.05) / (a.min(b) + 0.05);
            assert!(contrast >= 4.5, "{front} on {back}: {contrast:.2}");
        }
    }
}
