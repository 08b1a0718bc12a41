//! Runs the constraint test vectors of Masterminds/semver: `[constraint, version, matches]`, grouped by
//! suite.

use std::collections::BTreeMap;

use version::Constraint;

#[test]
fn passes_the_masterminds_constraint_vectors() {
    let Some(corpus) = test_support::corpus() else { return };
    let file = corpus.join("semver/masterminds_check_vectors.json");
    let vectors_json = std::fs::read_to_string(file).unwrap();
    let suites: BTreeMap<String, Vec<(String, String, bool)>> = serde_json::from_str(&vectors_json).unwrap();
    let mut failures = Vec::new();
    let mut vector_count = 0;
    for (suite, vectors) in suites {
        let include_prereleases = suite.ends_with("IncludePrerelease");
        for (constraint, version, expected) in vectors {
            vector_count += 1;
            let parsed_constraint = constraint.parse::<Constraint>();
            let actual = parsed_constraint.map(|parsed_constraint| {
                parsed_constraint.allows(&version.parse().unwrap(), include_prereleases)
            });
            if actual != Ok(expected) {
                failures.push(format!("{suite}: {constraint:?} and {version}: {actual:?}, not {expected}"));
            }
        }
    }

    assert!(failures.is_empty(), "{} of {vector_count} are wrong:\n{}", failures.len(), failures.join("\n"));
    assert!(vector_count > 200, "only {vector_count} vectors");
}
