//! Runs the constraint test vectors of Masterminds/semver: `[constraint, version, matches]`, grouped by
//! suite.

use std::collections::BTreeMap;

use version::Constraint;

#[test]
fn passes_the_masterminds_constraint_vectors() {
    let Some(corpus) = test_support::corpus() else { return };
    let file = corpus.join("semver/masterminds_check_vectors.json");
    let text = std::fs::read_to_string(file).unwrap();
    let suites: BTreeMap<String, Vec<(String, String, bool)>> = serde_json::from_str(&text).unwrap();
    let mut failures = Vec::new();
    let mut total = 0;
    for (suite, vectors) in suites {
        let include_prereleases = suite.ends_with("IncludePrerelease");
        for (constraint, version, expected) in vectors {
            total += 1;
            let parsed = constraint.parse::<Constraint>();
            let actual = parsed.map(|parsed| parsed.allows(&version.parse().unwrap(), include_prereleases));
            if actual != Ok(expected) {
                failures.push(format!("{suite}: {constraint:?} and {version}: {actual:?}, not {expected}"));
            }
        }
    }
    assert!(failures.is_empty(), "{} of {total} are wrong:\n{}", failures.len(), failures.join("\n"));
    assert!(total > 200, "only {total} vectors");
}
