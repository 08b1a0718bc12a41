//! Every public vector of constraints holds: `[constraint, version, matches]`, by suite.

use std::collections::BTreeMap;

use version::Constraint;

#[test]
fn every_public_constraint_holds() {
    let Some(corpus) = test_support::corpus() else { return };
    let file = corpus.join("semver/masterminds_check_vectors.json");
    let text = std::fs::read_to_string(file).unwrap();
    let suites: BTreeMap<String, Vec<(String, String, bool)>> = serde_json::from_str(&text).unwrap();
    let mut wrong = Vec::new();
    let mut seen = 0;
    for (suite, vectors) in suites {
        let prereleases = suite.ends_with("IncludePrerelease");
        for (constraint, version, want) in vectors {
            seen += 1;
            let wanted = constraint.parse::<Constraint>();
            let found = wanted.map(|wanted| wanted.allows(&version.parse().unwrap(), prereleases));
            if found != Ok(want) {
                wrong.push(format!("{suite}: {constraint:?} and {version}: {found:?}, not {want}"));
            }
        }
    }
    assert!(wrong.is_empty(), "{} of {seen} are wrong:\n{}", wrong.len(), wrong.join("\n"));
    assert!(seen > 200, "only {seen} vectors");
}
