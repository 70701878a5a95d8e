//! Generates random expressions over the series of `Fixture::work`.

use test_support::random::Random;

pub(super) fn pick<'a>(random: &mut Random, all: &[&'a str]) -> &'a str {
    all[random.below(all.len() as u64) as usize]
}

fn selector(random: &mut Random, names: &[&str], range: &str) -> String {
    let name = pick(random, names);
    let matchers = pick(random, &["", "", "", "{a='0'}", "{b!='x'}", "{a=~'1|2'}"]);
    let shift = pick(random, &["", "", "", "", " offset 3s", " offset 40s", " @ 1700000100"]);
    format!("{name}{matchers}{range}{shift}")
}

/// Generates a random expression with at most `depth` levels of nesting.
pub(super) fn expression(random: &mut Random, depth: u32) -> String {
    const FLOATS: &[&str] = &["jobs_total", "jobs_total", "level", "level", "limit", "missing"];
    let range = pick(random, &["[2s]", "[10s]", "[10s]", "[45s]", "[5m]"]);
    let inner = |random: &mut Random| expression(random, depth - 1);
    // Cases 0 to 4 have no subexpression. The higher cases recurse.
    match if depth == 0 { random.below(5) } else { 4 + random.below(9) } {
        0 => selector(random, FLOATS, ""),
        1 | 2 => {
            let all = ["rate", "increase", "delta", "count_over_time", "last_over_time", "changes"];
            format!("{}({})", pick(random, &all), selector(random, FLOATS, range))
        }
        3 => {
            let names = ["wait_seconds", "wait_seconds", "wait_seconds", "large", "explicit"];
            let calls = [
                "quantile(0, ",
                "quantile(0.5, ",
                "quantile(0.99, ",
                "quantile(1, ",
                "fraction(0.00005, +Inf, ",
                "fraction(0.0000501, 0.000052, ",
                "fraction(0.1, +Inf, ",
                "fraction(1, 0, ",
                "count(",
            ];
            let call = pick(random, &calls);
            let function = pick(random, &["rate", "increase"]);
            format!("histogram_{call}{function}({}))", selector(random, &names, range))
        }
        4 => {
            let fixed_queries = [
                "timestamp(level)",
                "{__name__=~'level|jobs_total'}",
                "wait_seconds_count",
                "rate(wait_seconds[10s])",
                "topk(2, jobs_total)",
                "vector(time())",
                "(level unless wait_seconds)",
                "(level and ignoring (b) explicit offset 3s)",
                "count by (a) (wait_seconds)",
            ];
            pick(random, &fixed_queries).to_owned()
        }
        5 => format!("{}({})", pick(random, &["abs", "round", "absent", "sort"]), inner(random)),
        6 | 7 => {
            let op = pick(random, &["sum", "sum", "avg", "min", "count", "stddev", "quantile"]);
            let grouping = pick(random, &["", "by (a)", "without (a)", "by (__name__, b)"]);
            let q = if op == "quantile" { "0.3, " } else { "" };
            format!("{op} {grouping} ({q}{})", inner(random))
        }
        8 => format!("({} {} 0.5)", inner(random), pick(random, &[">", "<= bool", "*", "!="])),
        9 => format!("(time() {} {})", pick(random, &[">", "-"]), inner(random)),
        10 => {
            let op = pick(random, &["and", "or", "unless"]);
            let matching = pick(random, &["", "on (a)", "ignoring (a)", "on ()"]);
            format!("({} {op} {matching} {})", inner(random), inner(random))
        }
        _ => {
            let op = pick(random, &["-", "/", ">=", "== bool"]);
            let groups = ["on (a) group_left ()", "on (a) group_right ()", "on (a) group_left (b)"];
            let matching = pick(random, &[["", "", "ignoring (b)"], groups].concat());
            format!("({} {op} {matching} {})", inner(random), inner(random))
        }
    }
}
