//! Turns the names of fields and records into headings.

const WORDS: [(&str, &str); 12] = [
    ("verdict: upgrades", "Packages to upgrade"),
    ("verdict: violations", "What the policy refuses"),
    ("finding", "Findings"),
    ("change", "Changes"),
    ("step", "Step"),
    ("why", "Problem"),
    ("current", "Found"),
    ("want", "Wanted"),
    ("fix", "What to do"),
    ("ref", "Reference"),
    ("pass", "Passed"),
    ("at", "Time"),
];
const UNITS: [&str; 6] = ["ms", "s", "us", "bytes", "days", "percent"];

/// Returns `Missed (ms)` for `missed_ms`. A heading that is words already only gets a capital.
pub(crate) fn label(name: &str) -> String {
    if let Some((_, words)) = WORDS.iter().find(|(known, _)| *known == name) {
        return (*words).to_owned();
    }
    let words = match name.rsplit_once('_') {
        Some((quantity, unit)) if UNITS.contains(&unit) => format!("{quantity} ({unit})"),
        _ => name.to_owned(),
    };
    let mut letters = words.chars().map(|letter| if letter == '_' { ' ' } else { letter });
    letters.next().into_iter().flat_map(char::to_uppercase).chain(letters).collect()
}

#[cfg(test)]
mod tests {
    #[test]
    fn a_unit_goes_into_brackets() {
        assert_eq!(
            ["missed_ms", "most_lag_at", "want", ""].map(super::label),
            ["Missed (ms)", "Most lag at", "Wanted", ""]
        );
    }
}
