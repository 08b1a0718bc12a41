//! Every public vector of the corpus holds (`A < B`, `A = B`, one a line).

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
fn every_public_vector_holds() {
    let Some(corpus) = test_support::corpus() else { return };
    let folder = corpus.join("versions");
    let mut wrong = Vec::new();
    let mut seen = 0;
    for (name, schemes) in FILES {
        for file in [format!("{name}-versions.txt"), format!("{name}-versions-generated.txt")] {
            let Ok(text) = std::fs::read_to_string(folder.join(&file)) else {
                assert!(file.contains("generated"), "{file} is missing");
                continue;
            };
            let lines = text.lines().filter(|line| !line.is_empty());
            for line in lines.filter(|line| !line.starts_with("# ") && !line.starts_with("// ")) {
                let [first, sign, second] = line.split(' ').collect::<Vec<_>>()[..] else {
                    panic!("{file}: {line}");
                };
                let want = match sign {
                    "<" => Ordering::Less,
                    "=" => Ordering::Equal,
                    ">" => Ordering::Greater,
                    other => panic!("{file}: {other}"),
                };
                for scheme in schemes {
                    seen += 1;
                    if scheme.compare(first, second) != Ok(want)
                        || scheme.compare(second, first) != Ok(want.reverse())
                    {
                        wrong.push(format!("{file}: {line}, not {:?}", scheme.compare(first, second)));
                    }
                }
            }
        }
    }
    assert!(wrong.is_empty(), "{} of {seen} are wrong:\n{}", wrong.len(), wrong.join("\n"));
    assert!(seen > 10_000, "only {seen} vectors");
}
