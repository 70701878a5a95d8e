//! Parses Linux's `stat` file of a process or a thread: `ID (NAME) STATE PARENT …`.

use std::str::FromStr;

/// Returns a field of `stat`, numbered from 1 as in `proc_pid_stat(5)`. Returns `None` if the field
/// is missing or invalid, and for field 2, the name.
pub fn stat_field<T: FromStr>(stat: &[u8], number: usize) -> Option<T> {
    let (fields, index) = if number == 1 {
        (stat, 0)
    } else {
        // The name can contain any byte, including spaces and parentheses.
        let name_end = stat.iter().rposition(|&byte| byte == b')')?;
        (&stat[name_end + 1..], number.checked_sub(3)?)
    };
    let field = fields.trim_ascii().split(|&byte| byte == b' ').nth(index)?;
    str::from_utf8(field).ok()?.parse().ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn fields_are_found_whatever_the_name_is() {
        let stat = b"17 (a) R 9 \xff) S 1 5\n";
        assert_eq!(stat_field(stat, 3), Some('S'));
        let numbers = [1, 2, 4, 5, 6].map(|number| stat_field::<u32>(stat, number));
        assert_eq!(numbers, [Some(17), None, Some(1), Some(5), None]);
        assert_eq!(stat_field::<u32>(b"17 (a 1 2 3", 4), None);
    }
}
