//! Suggests corrections for misspelled names.

use strsim::normalized_damerau_levenshtein as similarity;

/// Returns the entry of `names` that is most similar to `name`, ignoring case, or `None` if none is
/// more than 50% similar.
pub fn nearest<'a>(name: &str, names: impl IntoIterator<Item = &'a str>) -> Option<&'a str> {
    let name = name.to_lowercase();
    let mut nearest = None;
    let mut best_score = 0.5;
    for candidate in names {
        let other = candidate.to_lowercase();
        // The edit distance is slow to compute, but it is at least the difference in length. Skip a
        // candidate whose length alone makes it less similar than the best one so far.
        let (a, b) = (name.chars().count(), other.chars().count());
        if 1.0 - a.abs_diff(b) as f64 / (a.max(b) as f64) < best_score {
            continue;
        }
        let similarity = similarity(&name, &other);
        if similarity > 0.5 && similarity >= best_score {
            nearest = Some(candidate);
            best_score = similarity;
        }
    }
    nearest
}

/// Returns `; did you mean X?` for the most similar name, or an empty string if there is none.
pub fn suggestion<'a>(name: &str, names: impl IntoIterator<Item = &'a str>) -> String {
    nearest(name, names).map_or(String::new(), |other| format!("; did you mean {other}?"))
}
