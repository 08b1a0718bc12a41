//! Fuzzes version comparison, which must be antisymmetric in every scheme, and the constraint parser.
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
        let forward_order = scheme.compare(a, b).ok();
        assert_eq!(forward_order, scheme.compare(b, a).ok().map(|order| order.reverse()), "{scheme:?}");
    }
    if let (Ok(constraint), Ok(version)) = (a.parse::<Constraint>(), b.parse::<SemanticVersion>()) {
        assert!(!constraint.allows(&version, false) || constraint.allows(&version, true));
    }
});
