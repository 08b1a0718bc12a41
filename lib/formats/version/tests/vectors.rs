//! Runs the public version test vectors from the corpus (`A < B` or `A = B`, one per line).

use std::cmp::Ordering;

use version::Scheme;

const FILES: [(&str, &[Scheme]); 12] = [
    ("alpine", &[Scheme::Apk]),
    ("cran", &[Scheme::Cran]),
    ("debian", &[Scheme::Deb]),
    ("hackage", &[Scheme::Hackage]),
    ("maven", &[Scheme::Maven]),
    ("nuget", &[Scheme::Nuget]),
    ("packagist", &[Scheme::Composer]),
    ("pub", &[Scheme::Pub]),
    ("pypi", &[Scheme::Pypi]),
    ("redhat", &[Scheme::Rpm]),
    ("rubygems", &[Scheme::Gem]),
    ("semver", &[Scheme::Semver, Scheme::Golang]),
];

#[test]
fn passes_the_public_version_vectors() {
    let Some(corpus) = test_support::corpus() else { return };
    let dir = corpus.join("versions");
    let mut failures = Vec::new();
    let mut total = 0;
    for (name, schemes) in FILES {
        for file in [format!("{name}-versions.txt"), format!("{name}-versions-generated.txt")] {
            let Ok(text) = std::fs::read_to_string(dir.join(&file)) else {
                assert!(file.contains("generated"), "{file} is missing");
                continue;
            };
            let lines = text.lines().filter(|line| !line.is_empty());
            for line in lines.filter(|line| !line.starts_with("# ") && !line.starts_with("// ")) {
                let [first, operator, second] = line.split(' ').collect::<Vec<_>>()[..] else {
                    panic!("{file}: {line}");
                };
                let expected = match operator {
                    "<" => Ordering::Less,
                    "=" => Ordering::Equal,
                    ">" => Ordering::Greater,
                    other => panic!("{file}: {other}"),
                };
                for scheme in schemes {
                    total += 1;
                    if scheme.compare(first, second) != Ok(expected)
                        || scheme.compare(second, first) != Ok(expected.reverse())
                    {
                        failures.push(format!("{file}: {line}, not {:?}", scheme.compare(first, second)));
                    }
                }
            }
        }
    }
    assert!(failures.is_empty(), "{} of {total} are wrong:\n{}", failures.len(), failures.join("\n"));
    assert!(total > 10_000, "only {total} vectors");
}
