//! "Did you mean" suggestions based on edit distance.

/// Returns the candidate closest to `unknown`, if it is close enough to be a likely typo.
pub fn closest<'a>(unknown: &str, candidates: impl IntoIterator<Item = &'a str>) -> Option<&'a str> {
    let normalize = |word: &str| word.to_ascii_lowercase().replace(['-', ' '], "_");
    let normalized_word = normalize(unknown);

    // A word this long cannot be close to a candidate, so skip the computation.
    if normalized_word.chars().count() > 40 {
        return None;
    }

    let distance_if_close = |word: &&str| {
        let distance = strsim::osa_distance(&normalized_word, &normalize(word));
        if distance <= 1 + word.len() / 4 { Some(distance) } else { None }
    };
    candidates
        .into_iter()
        .filter_map(|word| distance_if_close(&word).map(|distance| (distance, word)))
        .min_by_key(|(distance, _)| *distance)
        .map(|(_, word)| word)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn suggests_a_candidate_for_a_typo() {
        let candidates = ["name", "roles", "ip", "interface", "priority"];
        assert_eq!(closest("nmae", candidates), Some("name"));
        assert_eq!(closest("Interface", candidates), Some("interface"));
        assert_eq!(closest("role", candidates), Some("roles"));
        assert_eq!(closest("gateway", candidates), None);
    }
}
