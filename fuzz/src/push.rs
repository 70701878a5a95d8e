//! Fuzzes the pusher's external inputs: URLs, and the spool file, which queues unsent payloads on
//! disk.

use arbitrary::Arbitrary;
use std::collections::BTreeMap;
use tachometer::push::Payload;
use tachometer_net::url::Url;
use test_support::spool;

/// Arbitrary text, or the parts of a URL.
#[derive(Arbitrary, Debug)]
pub enum UrlInput {
    /// Arbitrary text.
    Raw(String),
    /// Arbitrary text after `http://`.
    AfterScheme(String),
    /// A valid URL: whether it uses TLS, and its host, port, path and query. The host is an index
    /// into `HOSTS`, and the path and query are indexes into `LETTERS`.
    Parts(bool, u8, u16, Vec<u8>, Option<Vec<u8>>),
}

const HOSTS: [&str; 5] = ["a", "store.example.com", "10.0.0.1", "[::1]", "[2001:db8::5:6]"];
const LETTERS: &[u8] = b"azAZ09-._~%/:@!$&'()*+,;=";

/// Parses `text` and returns the URL in the form that the pusher sends.
fn normalized(text: &str) -> Result<String, String> {
    Url::parse(text).map(|url| url.to_string())
}

/// Parses a URL, and checks that its normalized form is safe to send and parses to itself.
pub fn url(plan: &UrlInput) {
    let letters = |bytes: &[u8]| -> String {
        bytes.iter().map(|i| char::from(LETTERS[usize::from(*i) % LETTERS.len()])).collect()
    };
    let (text, must_be_valid) = match plan {
        UrlInput::Raw(text) => (text.clone(), false),
        UrlInput::AfterScheme(text) => (format!("http://{text}"), false),
        UrlInput::Parts(uses_tls, host, port, path, query) => {
            let scheme = if *uses_tls { "https" } else { "http" };
            let host = HOSTS[usize::from(*host) % HOSTS.len()];
            let query =
                query.as_ref().map_or(String::new(), |query| format!("?{}", letters(query)));
            (format!("{scheme}://{host}:{}/{}{query}", (*port).max(1), letters(path)), true)
        }
    };
    let parsed = normalized(&text);
    if must_be_valid {
        assert_eq!(parsed.as_ref(), Ok(&text));
    }
    let Ok(output) = parsed else { return };
    assert!(output.bytes().all(|byte| byte.is_ascii_graphic()), "{output:?}");
    let rest = output.strip_prefix("https://").or_else(|| output.strip_prefix("http://"));
    let rest = rest.expect("one of two schemes");
    let (authority, path) = rest.split_once('/').expect("a path");
    assert!(!authority.contains(['@', '?', '#']) && !path.contains('#'), "{output}");
    assert_eq!(normalized(&output).as_ref(), Ok(&output));
}

/// The input for [`spool()`].
#[derive(Arbitrary, Debug)]
pub struct Spool {
    /// The payloads to queue. Their sequence numbers start at 1.
    payloads: Vec<QueuedPayload>,
    /// The sequence numbers to mark as settled, which means delivered or dropped.
    settled: Vec<u8>,
    corruption: Corruption,
}

#[derive(Arbitrary, Debug)]
struct QueuedPayload {
    body: Vec<u8>,
    query: String,
    headers: Vec<(String, String)>,
}

#[derive(Arbitrary, Debug)]
enum Corruption {
    None,
    /// Truncates the file to this length.
    Truncate(u16),
    /// Flips bits of one byte: its offset, and the mask of the bits.
    Flip(u16, u8),
    /// Appends these bytes.
    Append(Vec<u8>),
    /// Replaces the whole file.
    Raw(Vec<u8>),
}

/// Checks that a damaged spool file yields the records before the damage.
pub fn spool(plan: &Spool) {
    let payloads: Vec<(u64, Payload)> = (1..)
        .zip(&plan.payloads)
        .map(|(number, pending)| {
            let mut payload = Payload::new(pending.body.clone(), "");
            payload.headers.clone_from(&pending.headers);
            payload.query.clone_from(&pending.query);
            (number, payload)
        })
        .collect();
    let settled: Vec<u64> = plan.settled.iter().map(|number| u64::from(*number)).collect();
    let intact = spool::write(&payloads, &settled);

    let mut model: BTreeMap<u64, Payload> = BTreeMap::new();
    // The end offset of the header and of each record, with the payloads pending at that point.
    let mut states = vec![(spool::write(&[], &[]).len(), model.clone())];
    for (index, (number, payload)) in payloads.iter().enumerate() {
        model.insert(*number, payload.clone());
        states.push((spool::write(&payloads[..=index], &[]).len(), model.clone()));
    }
    for (index, number) in settled.iter().enumerate() {
        model.remove(number);
        states.push((spool::write(&payloads, &settled[..=index]).len(), model.clone()));
    }

    let mut bytes = intact.clone();
    // The length of the undamaged prefix.
    let valid_len = match &plan.corruption {
        Corruption::None => intact.len(),
        Corruption::Truncate(length) => {
            bytes.truncate(usize::from(*length));
            bytes.len()
        }
        Corruption::Flip(offset, bits) if *bits != 0 && usize::from(*offset) < bytes.len() => {
            bytes[usize::from(*offset)] ^= bits;
            usize::from(*offset)
        }
        Corruption::Flip(..) => intact.len(),
        // Appended bytes may form valid records, so only check that the file still opens.
        Corruption::Append(suffix) => {
            bytes.extend_from_slice(suffix);
            let (_, end) = spool::read(&bytes).expect("a spool's file");
            assert!((intact.len()..=bytes.len()).contains(&end));
            return;
        }
        Corruption::Raw(raw) => {
            // The valid prefix of an accepted file must give the same result by itself.
            if let Some((pending, end)) = spool::read(raw) {
                assert_eq!(spool::read(&raw[..end]), Some((pending, end)));
            }
            return;
        }
    };

    let state = states.iter().rev().find(|(end, _)| *end <= valid_len);
    let read = spool::read(&bytes);
    match (state, read) {
        (Some((end, pending)), Some((actual, actual_end))) => {
            assert_eq!(
                (&actual.into_iter().collect::<BTreeMap<_, _>>(), actual_end),
                (pending, *end)
            );
        }
        // The damage is in the header. The file must be read as empty. If bits were flipped, it may
        // be rejected instead.
        (None, Some((actual, actual_end))) => assert!(actual.is_empty() && actual_end == 0),
        (None, None) => assert!(matches!(plan.corruption, Corruption::Flip(..))),
        (Some(_), None) => panic!("a file with an intact magic number was rejected"),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::random_inputs::run_random_inputs;

    #[test]
    fn random_inputs_agree_with_their_oracles() {
        run_random_inputs(3_000, 300, url);
        run_random_inputs(3_000, 300, spool);
    }
}
