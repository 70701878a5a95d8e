//! Reading files that are truncated, corrupt or reordered.

use tachometer_records::{Checksum, HEADER_BYTES, StopReason, push, scan, seal};

const FILE_HEADER: &[u8] = b"header";

/// Returns the bytes of a file with [`FILE_HEADER`] and one record for each payload.
fn file(payloads: &[&[u8]], mut checksum: Checksum) -> Vec<u8> {
    let mut file = FILE_HEADER.to_vec();
    for payload in payloads {
        let start = file.len();
        push(&mut file, |out| out.extend_from_slice(payload));
        // `push` always uses `Checksum::Payload`, so replace the checksum with the requested kind.
        seal(&mut file[start..], &mut checksum);
    }
    file
}

/// Returns the valid payloads of a file, the offset where they end, and why the scan stopped.
fn read(file: &[u8], checksum: Checksum) -> (Vec<Vec<u8>>, usize, Option<StopReason>) {
    let (start, mut found) = (FILE_HEADER.len(), Vec::new());
    let range = start as u64..file.len() as u64;
    let scanned = scan(&file[start..], range, checksum, 1 << 10, |payload| {
        found.push(payload.to_vec());
        Ok(())
    });
    (found, scanned.end as usize, scanned.stopped)
}

fn checksums() -> [Checksum; 2] {
    [Checksum::Payload, Checksum::chained(FILE_HEADER)]
}

#[test]
fn truncation_at_any_byte_keeps_the_preceding_records() {
    for checksum in checksums() {
        let intact = file(&[b"one", b"three"], checksum);
        // The offsets at which the header and the two records end.
        let ends = [FILE_HEADER.len(), FILE_HEADER.len() + HEADER_BYTES + 3, intact.len()];
        for length in FILE_HEADER.len()..=intact.len() {
            let (found, end, stopped) = read(&intact[..length], checksum);
            let complete_records = ends.iter().filter(|end| **end <= length).count() - 1;
            assert_eq!(
                (found.len(), end),
                (complete_records, ends[complete_records]),
                "{length} bytes"
            );
            assert_eq!(stopped.is_none(), end == length, "{length} bytes");
            assert!(stopped.is_none_or(|stopped| matches!(stopped, StopReason::Torn)));
        }
    }
}

#[test]
fn every_flipped_bit_is_detected() {
    for checksum in checksums() {
        let intact = file(&[b"one", b"three"], checksum);
        for bit in 8 * FILE_HEADER.len()..8 * intact.len() {
            let mut file = intact.clone();
            file[bit / 8] ^= 1 << (bit % 8);
            let (_, end, stopped) = read(&file, checksum);
            assert!(end <= bit / 8 && stopped.is_some(), "bit {bit}");
        }
    }
}

#[test]
fn chained_records_are_invalid_when_reordered() {
    let chained = Checksum::chained(FILE_HEADER);
    let both = file(&[b"one", b"two"], chained);
    let (one, two) = both[FILE_HEADER.len()..].split_at(HEADER_BYTES + 3);
    for (records, valid_count) in [([one, two], 2), ([two, one], 0), ([one, one], 1)] {
        let file = [FILE_HEADER, records[0], records[1]].concat();
        assert_eq!(read(&file, chained).0.len(), valid_count);
    }
}

#[test]
fn trailing_zeros_are_reported_as_damage() {
    for checksum in checksums() {
        let mut file = file(&[b"one"], checksum);
        file.extend_from_slice(&[0; 64]);
        let (found, _, stopped) = read(&file, checksum);
        assert!(found.len() == 1 && matches!(stopped, Some(StopReason::Damaged(_))));
    }
}
