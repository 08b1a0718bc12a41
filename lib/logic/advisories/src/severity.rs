//! Severities from CVSS vectors, and from the words in which feeds rate an advisory.

use records::Severity;

/// Returns the qualitative severity of a CVSS vector of version 2, 3.0, 3.1 or 4.0; unknown for anything
/// else.
pub(crate) fn cvss_severity(vector: &str) -> Severity {
    let Ok(cvss) = vector.parse::<cvss::Cvss>() else { return Severity::Unknown };
    let severity = score_severity(cvss.score());
    // Version 2, whose vectors have no prefix, has no band above high.
    if vector.starts_with("CVSS:") { severity } else { severity.min(Severity::High) }
}

pub(crate) fn score_severity(score: f64) -> Severity {
    match score {
        0.0 => Severity::Info,
        ..4.0 => Severity::Low,
        ..7.0 => Severity::Medium,
        ..9.0 => Severity::High,
        _ => Severity::Critical,
    }
}

/// Returns the vector of the newest CVSS version, preferring those that can be scored.
pub(crate) fn best_vector<'a>(vectors: impl Iterator<Item = &'a str>) -> Option<&'a str> {
    let rank = |vector: &'a str| (cvss_severity(vector) != Severity::Unknown, vector.split('/').next());
    vectors.reduce(|best, next| if next != best && rank(next) > rank(best) { next } else { best })
}

/// Converts a vendor's rating to a severity; unknown for `untriaged`, `not yet assigned` and the like.
pub(crate) fn parse_rating(word: &str) -> Severity {
    // Debian's tracker puts stars after an urgency that is derived from NVD's.
    match word.trim().trim_end_matches('*').to_ascii_lowercase().as_str() {
        "unimportant" | "negligible" | "informational" => Severity::Info,
        "low" => Severity::Low,
        "medium" | "moderate" => Severity::Medium,
        "high" | "important" => Severity::High,
        "critical" => Severity::Critical,
        _ => Severity::Unknown,
    }
}

/// Returns the rating in the title of an erratum: `Important: curl security update`, or `… for curl
/// (important)`.
pub(crate) fn rating_from_title(title: &str) -> Severity {
    let prefixes = title.split_inclusive(':').filter_map(|part| part.strip_suffix(':'));
    let suffix = title.trim_end().strip_suffix(')').and_then(|rest| Some(rest.rsplit_once('(')?.1));
    first_known_severity(prefixes.chain(suffix).map(parse_rating))
}

pub(crate) fn first_known_severity(severities: impl IntoIterator<Item = Severity>) -> Severity {
    severities.into_iter().find(|severity| *severity != Severity::Unknown).unwrap_or_default()
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Vectors and scores from FIRST's own examples.
    #[test]
    fn published_scores_fall_into_their_bands() {
        for (vector, expected) in [
            ("CVSS:3.1/AV:N/AC:L/PR:N/UI:N/S:C/C:H/I:H/A:H", Severity::Critical), // 10.0
            ("CVSS:3.0/AV:N/AC:L/PR:N/UI:R/S:C/C:L/I:L/A:N", Severity::Medium),   // 6.1
            ("CVSS:3.1/AV:L/AC:H/PR:L/UI:N/S:U/C:H/I:H/A:H", Severity::High),     // 7.0
            ("CVSS:3.1/AV:P/AC:H/PR:H/UI:R/S:U/C:N/I:N/A:N", Severity::Info),     // 0.0
            ("CVSS:4.0/AV:N/AC:L/AT:N/PR:N/UI:N/VC:H/VI:H/VA:H/SC:N/SI:N/SA:N", Severity::Critical), // 9.3
            ("AV:N/AC:L/Au:N/C:P/I:P/A:P", Severity::High),                       // 7.5
            ("AV:N/AC:L/Au:N/C:C/I:C/A:C", Severity::High),                       // 10.0
            ("AV:N/AC:M/Au:N/C:N/I:P/A:N", Severity::Medium),                     // 4.3
            ("", Severity::Unknown),
        ] {
            assert_eq!(cvss_severity(vector), expected, "{vector}");
        }
    }
}
