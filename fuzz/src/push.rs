//! What the pusher reads from outside: URLs and its spool's file.

use arbitrary::Arbitrary;
use std::collections::BTreeMap;
use tachometer::push::Payload;
use tachometer_net::url::Url;
use test_support::spool;

/// A text, or the parts of a URL.
#[derive(Arbitrary, Debug)]
pub enum Link {
    /// Whatever.
    Raw(String),
    /// Whatever, behind what a URL begins with.
    Behind(String),
    /// Whether encrypted, host, port, path and query.
    Made(bool, u8, u16, Vec<u8>, Option<Vec<u8>>),
}

const HOSTS: [&str; 5] = ["a", "store.example.com", "10.0.0.1", "[::1]", "[2001:db8::5:6]"];
const LETTERS: &[u8] = b"azAZ09-._~%/:@!$&'()*+,;=";

/// Returns the URL in `text` as it is sent.
fn normalized(text: &str) -> Result<String, String> {
    Url::parse(text).map(|url| url.to_string())
}

/// Reads a URL, and what came of it again.
pub fn url(plan: &Link) {
    let letters = |bytes: &[u8]| -> String {
        bytes.iter().map(|at| char::from(LETTERS[usize::from(*at) % LETTERS.len()])).collect()
    };
    let (text, must) = match plan {
        Link::Raw(text) => (text.clone(), false),
        Link::Behind(text) => (format!("http://{text}"), false),
        Link::Made(encrypted, host, port, path, query) => {
            let scheme = if *encrypted { "https" } else { "http" };
            let host = HOSTS[usize::from(*host) % HOSTS.len()];
            let query =
                query.as_ref().map_or(String::new(), |query| format!("?{}", letters(query)));
            (format!("{scheme}://{host}:{}/{}{query}", (*port).max(1), letters(path)), true)
        }
    };
    let read = normalized(&text);
    if must {
        assert_eq!(read.as_ref(), Ok(&text));
    }
    let Ok(shown) = read else { return };
    assert!(shown.bytes().all(|byte| byte.is_ascii_graphic()), "{shown:?}");
    let rest = shown.strip_prefix("https://").or_else(|| shown.strip_prefix("http://"));
    let rest = rest.expect("one of two schemes");
    let (authority, path) = rest.split_once('/').expect("a path");
    assert!(!authority.contains(['@', '?', '#']) && !path.contains('#'), "{shown}");
    assert_eq!(normalized(&shown).as_ref(), Ok(&shown));
}

/// Payloads, which of them are settled, and what happens to the file.
#[derive(Arbitrary, Debug)]
pub struct Spool {
    payloads: Vec<Waiting>,
    settled: Vec<u8>,
    harm: Harm,
}

#[derive(Arbitrary, Debug)]
struct Waiting {
    body: Vec<u8>,
    query: String,
    headers: Vec<(String, String)>,
}

#[derive(Arbitrary, Debug)]
enum Harm {
    None,
    Cut(u16),
    Flip(u16, u8),
    Grown(Vec<u8>),
    /// Nothing but this.
    Raw(Vec<u8>),
}

/// Reads a spool's file that something happened to.
pub fn spool(plan: &Spool) {
    let payloads: Vec<(u64, Payload)> = (1..)
        .zip(&plan.payloads)
        .map(|(number, waiting)| {
            let mut payload = Payload::new(waiting.body.clone(), "");
            payload.headers.clone_from(&waiting.headers);
            payload.query.clone_from(&waiting.query);
            (number, payload)
        })
        .collect();
    let settled: Vec<u64> = plan.settled.iter().map(|number| u64::from(*number)).collect();
    let whole = spool::write(&payloads, &settled);
    // Where each record ends, and what waits there.
    let mut model: BTreeMap<u64, Payload> = BTreeMap::new();
    let mut states = vec![(spool::write(&[], &[]).len(), model.clone())];
    for (at, (number, payload)) in payloads.iter().enumerate() {
        model.insert(*number, payload.clone());
        states.push((spool::write(&payloads[..=at], &[]).len(), model.clone()));
    }
    for (at, number) in settled.iter().enumerate() {
        model.remove(number);
        states.push((spool::write(&payloads, &settled[..=at]).len(), model.clone()));
    }
    let mut bytes = whole.clone();
    // Up to where the file is as it was.
    let sound = match &plan.harm {
        Harm::None => whole.len(),
        Harm::Cut(at) => {
            bytes.truncate(usize::from(*at));
            bytes.len()
        }
        Harm::Flip(at, bits) if *bits != 0 && usize::from(*at) < bytes.len() => {
            bytes[usize::from(*at)] ^= bits;
            usize::from(*at)
        }
        Harm::Flip(..) => whole.len(),
        // Records cannot be told from what was written on purpose, so only that nothing breaks is asked.
        Harm::Grown(more) => {
            bytes.extend_from_slice(more);
            let (_, end) = spool::read(&bytes).expect("a spool's file");
            assert!((whole.len()..=bytes.len()).contains(&end));
            return;
        }
        Harm::Raw(raw) => {
            if let Some((waiting, end)) = spool::read(raw) {
                assert_eq!(spool::read(&raw[..end]), Some((waiting, end)));
            }
            return;
        }
    };
    let state = states.iter().rev().find(|(end, _)| *end <= sound);
    let read = spool::read(&bytes);
    match (state, read) {
        (Some((end, waiting)), Some((seen, sound))) => {
            assert_eq!((&seen.into_iter().collect::<BTreeMap<_, _>>(), sound), (waiting, *end));
        }
        // Torn while it was made, or not a spool's file any more.
        (None, Some((seen, sound))) => assert!(seen.is_empty() && sound == 0),
        (None, None) => assert!(matches!(plan.harm, Harm::Flip(..))),
        (Some(_), None) => panic!("the magic number is whole"),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use arbitrary::Unstructured;

    /// A few thousand inputs of a generator's making, for those who have no libFuzzer.
    fn many<T: for<'a> Arbitrary<'a>>(run: impl Fn(&T)) {
        let mut random = 0x9E37_79B9_7F4A_7C15_u64;
        for round in 0..3_000 {
            let bytes: Vec<u8> = (0..round % 300)
                .map(|_| {
                    random ^= random << 13;
                    random ^= random >> 7;
                    random ^= random << 17;
                    (random >> 32) as u8
                })
                .collect();
            if let Ok(plan) = T::arbitrary_take_rest(Unstructured::new(&bytes)) {
                run(&plan);
            }
        }
    }

    #[test]
    fn random_inputs_agree_with_their_oracles() {
        many(url);
        many(spool);
    }
}
