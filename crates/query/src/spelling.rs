//! Suggests corrections for misspelled names.

use strsim::normalized_damerau_levenshtein as similarity;

/// Returns the entry of `names` that is most similar to `name`, ignoring case, or `None` if none is
/// more than 50% similar.
pub fn nearest<'a>(name: &str, names: impl IntoIterator<Item = &'a str>) -> Option<&'a str> {
    let name = name.to_lowercase();
    let scored = names.into_iter().map(|other| (similarity(&name, &other.to_lowercase()), other));
    let similar = scored.filter(|(similarity, _)| *similarity > 0.5);
    similar.max_by(|a, b| a.0.total_cmp(&b.0)).map(|(_, other)| other)
}

/// Returns `; did you mean X?` for the most similar name, or an empty string if there is none.
pub fn suggestion<'a>(name: &str, names: impl IntoIterator<Item = &'a str>) -> String {
    nearest(name, names).map_or(String::new(), |other| format!("; did you mean {other}?"))
}
