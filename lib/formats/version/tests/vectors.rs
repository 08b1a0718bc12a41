//! Runs the public version test vectors from the corpus (`A < B` or `A = B`, one per line).

use std::cmp::Ordering;

use version::Scheme;

const VECTOR_FILES: [(&str, &[Scheme]); 12] = [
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
    let mut vector_count = 0;
    for (name, schemes) in VECTOR_FILES {
        for file in [format!("{name}-versions.txt"), format!("{name}-versions-generated.txt")] {
            let Ok(vectors_text) = std::fs::read_to_string(dir.join(&file)) else {
                assert!(file.contains("generated"), "{file} is missing");
                continue;
            };
            let lines = vectors_text.lines().filter(|line| !line.is_empty());

            for line in lines.filter(|line| !line.starts_with("# ") && !line.starts_with("// ")) {
                let [left_version, operator, right_version] = line.split(' ').collect::<Vec<_>>()[..] else {
                    panic!("{file}: {line}");
                };
                let expected = match operator {
                    "<" => Ordering::Less,
                    "=" => Ordering::Equal,
                    ">" => Ordering::Greater,
                    other => panic!("{file}: {other}"),
                };

                for scheme in schemes {
                    vector_count += 1;
                    if scheme.compare(left_version, right_version) != Ok(expected)
                        || scheme.compare(right_version, left_version) != Ok(expected.reverse())
                    {
                        failures.push(format!(
                            "{file}: {line}, not {:?}",
                            scheme.compare(left_version, right_version)
                        ));
                    }
                }
            }
        }
    }

    assert!(failures.is_empty(), "{} of {vector_count} are wrong:\n{}", failures.len(), failures.join("\n"));
    assert!(vector_count > 10_000, "only {vector_count} vectors");
}
