//! Generates label values like those of real programs.

use std::collections::BTreeSet;

/// The number of values that each label after the first can have.
const VALUES_OF_LATER_LABELS: usize = 8;

/// A kind of label value.
#[derive(Clone, Copy)]
pub struct Kind {
    pub name: &'static str,
    generate: fn(&mut Random) -> String,
}

pub const KINDS: [Kind; 6] = [
    Kind { name: "words", generate: word },
    Kind { name: "numbers", generate: number },
    Kind { name: "paths", generate: path },
    Kind { name: "addresses", generate: address },
    Kind { name: "uuids", generate: uuid },
    Kind { name: "shards", generate: shard },
];

impl Kind {
    /// Returns `count` different sets of `N` values. The first value identifies the set.
    pub fn sets<const N: usize>(self, count: usize, random: &mut Random) -> Vec<[String; N]> {
        let mut seen = BTreeSet::new();
        let texts = std::iter::repeat_with(|| (self.generate)(random));
        let mut texts = texts.filter(|text| seen.insert(text.clone()));
        let later = Vec::from_iter(texts.by_ref().take(N * VALUES_OF_LATER_LABELS));
        let first = Vec::from_iter(texts.take(count));
        let set = |first: &String| {
            std::array::from_fn(|label| match label {
                0 => first.clone(),
                _ => later[label + N * random.below(VALUES_OF_LATER_LABELS)].clone(),
            })
        };
        first.iter().map(set).collect()
    }
}

/// 2 to 12 letters.
fn word(random: &mut Random) -> String {
    (0..2 + random.below(11)).map(|_| char::from(b'a' + random.below(26) as u8)).collect()
}

/// 1 to 6 digits.
fn number(random: &mut Random) -> String {
    (1e6_f64.powf(random.fraction()) as u32).to_string()
}

/// 10 to 72 bytes, such as `/api/v2/orders/items`.
fn path(random: &mut Random) -> String {
    let segments = Vec::from_iter((0..1 + random.below(5)).map(|_| word(random)));
    format!("/api/v{}/{}", 1 + random.below(2), segments.join("/"))
}

/// An IP address or a host name, with a port.
fn address(random: &mut Random) -> String {
    let port = [80, 443, 9100, 26257][random.below(4)];
    match random.below(2) {
        0 => format!("10.{}.{}.{}:{port}", random.below(4), random.below(256), random.below(256)),
        _ => format!("{}-{}.example.com:{port}", word(random), random.below(100)),
    }
}

fn uuid(random: &mut Random) -> String {
    let group = |len| String::from_iter((0..len).map(|_| format!("{:x}", random.below(16))));
    [8, 4, 4, 4, 12].map(group).join("-")
}

/// Names of one length that differ only near their ends.
fn shard(random: &mut Random) -> String {
    format!("tenant-a/shard-{:05}", random.below(10_000))
}

/// The SplitMix64 generator, for which small seeds are as good as any.
pub struct Random(pub u64);

impl Random {
    /// Returns a number that is at least 0 and less than 1.
    pub fn fraction(&mut self) -> f64 {
        self.0 = self.0.wrapping_add(0x9E37_79B9_7F4A_7C15);
        let bits = (self.0 ^ self.0 >> 30).wrapping_mul(0xBF58_476D_1CE4_E5B9);
        let bits = (bits ^ bits >> 27).wrapping_mul(0x94D0_49BB_1331_11EB);
        ((bits ^ bits >> 31) >> 11) as f64 / (1_u64 << 53) as f64
    }

    fn below(&mut self, bound: usize) -> usize {
        (self.fraction() * bound as f64) as usize
    }
}
