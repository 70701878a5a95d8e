//! Quartiles. `raft_hooks` includes this file, so it uses only the standard library.

/// Returns the three quartiles. One that lies between two values is the higher of them.
///
/// # Panics
///
/// If there are no values.
pub fn quartiles(values: impl IntoIterator<Item = f64>) -> [f64; 3] {
    let mut values = Vec::from_iter(values);
    values.sort_by(f64::total_cmp);
    [1, 2, 3].map(|quarter| values[quarter * values.len() / 4])
}
