//! Any two texts stand to each other as they do the other way round; any may be a constraint.
#![no_main]

use version::{Constraint, Scheme, SemanticVersion};

const SCHEMES: [Scheme; 13] = [
    Scheme::Apk,
    Scheme::Composer,
    Scheme::Cran,
    Scheme::Deb,
    Scheme::Gem,
    Scheme::Golang,
    Scheme::Hackage,
    Scheme::Maven,
    Scheme::Nuget,
    Scheme::Pub,
    Scheme::Pypi,
    Scheme::Rpm,
    Scheme::Semver,
];

libfuzzer_sys::fuzz_target!(|pair: (&str, &str)| {
    let (a, b) = pair;
    for scheme in SCHEMES {
        let there = scheme.compare(a, b).ok();
        assert_eq!(there, scheme.compare(b, a).ok().map(|order| order.reverse()), "{scheme:?}");
    }
    if let (Ok(wanted), Ok(version)) = (a.parse::<Constraint>(), b.parse::<SemanticVersion>()) {
        assert!(!wanted.allows(&version, false) || wanted.allows(&version, true));
    }
});
