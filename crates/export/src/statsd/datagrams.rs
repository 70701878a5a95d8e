//! Splits encoded output into datagrams at line boundaries.

/// An iterator that splits encoded lines into datagrams. Each datagram contains as many whole lines
/// as fit, without a trailing newline.
///
/// A negative gauge is sent as two lines, `name:0|g` and then the value (see
/// [`StatsdEncoder`](super::StatsdEncoder)). Datagrams can arrive out of order, so the two lines
/// stay together unless their combined length exceeds the maximum datagram size.
///
/// The encoder never writes a line longer than that size, but such a line would get its own
/// datagram.
#[derive(Clone, Debug)]
pub struct Datagrams<'a> {
    rest: &'a [u8],
    max_bytes: usize,
}

impl<'a> Datagrams<'a> {
    #[inline]
    pub(super) fn new(lines: &'a [u8], max_bytes: usize) -> Self {
        Datagrams { rest: lines.strip_suffix(b"\n").unwrap_or(lines), max_bytes }
    }
}

impl<'a> Iterator for Datagrams<'a> {
    type Item = &'a [u8];

    #[inline]
    fn next(&mut self) -> Option<&'a [u8]> {
        if self.rest.is_empty() {
            return None;
        }
        let end = if self.rest.len() <= self.max_bytes {
            self.rest.len()
        } else {
            // The trailing newline does not count towards the limit.
            end_of_lines(self.rest, self.max_bytes)
        };
        let (datagram, rest) = self.rest.split_at(end);
        self.rest = rest.strip_prefix(b"\n").unwrap_or(rest);
        Some(datagram)
    }
}

/// Returns the end of the last line that ends at or before `limit`, or of the first line if there
/// is no such line. The end of a line is the offset of its newline. `lines` must be longer than
/// `limit`.
///
/// If that end would separate the two lines of a negative gauge, this returns the end of the line
/// before them, provided that there is one.
#[inline]
pub fn end_of_lines(lines: &[u8], limit: usize) -> usize {
    let Some(end) = lines[..=limit].iter().rposition(|&byte| byte == b'\n') else {
        return lines.iter().position(|&byte| byte == b'\n').unwrap_or(lines.len());
    };
    let previous_end = lines[..end].iter().rposition(|&byte| byte == b'\n');
    let last_line = &lines[previous_end.map_or(0, |index| index + 1)..end];
    // Do not separate `name:0|g`, with or without tags, from a following `name:-`.
    let zeroed_gauge_name =
        last_line.windows(4).position(|window| window == b":0|g").map(|index| &last_line[..=index]);
    let is_negative_next = |name: &[u8]| {
        lines[end + 1..].strip_prefix(name).is_some_and(|rest| rest.starts_with(b"-"))
    };
    match previous_end {
        Some(previous_end) if zeroed_gauge_name.is_some_and(is_negative_next) => previous_end,
        _ => end,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn datagrams(lines: &str, limit: usize) -> Vec<&str> {
        let datagrams = Datagrams::new(lines.as_bytes(), limit);
        datagrams.map(|datagram| std::str::from_utf8(datagram).unwrap()).collect()
    }

    #[test]
    fn lines_are_never_split() {
        assert_eq!(datagrams("", 10), [""; 0]);
        assert_eq!(datagrams("a:1|c\n", 10), ["a:1|c"]);
        // A label value may end in spaces.
        assert_eq!(datagrams("a:1|c|#b: \n", 10), ["a:1|c|#b: "]);
        assert_eq!(datagrams("a:1|c\nb:1|c\nc:1|c\n", 11), ["a:1|c\nb:1|c", "c:1|c"]);
        assert_eq!(datagrams("a:1|c\nb:1|c\nc:1|c\n", 10), ["a:1|c", "b:1|c", "c:1|c"]);
        assert_eq!(datagrams("a:1|c\nlonger:1|c\nc:1|c\n", 6), ["a:1|c", "longer:1|c", "c:1|c"]);
    }
}
