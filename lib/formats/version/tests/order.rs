//! Tests that each scheme orders versions consistently and agrees with its published examples.

use std::cmp::Ordering;

use proptest::prelude::*;
use version::Scheme;

/// Generates versions of a scheme from a small alphabet, so that some compare equal.
fn versions(scheme: Scheme) -> impl Strategy<Value = Vec<String>> {
    let pattern = match scheme {
        Scheme::Apk => {
            r"[0-2](\.0?[0-2]){0,2}([ab][0-2]?)?(_(alpha|rc|p|git|odd)[0-2]?){0,2}(~[0a])?(-r[0-2])?"
        }
        Scheme::Composer => r"v?[0-2](\.[0-2]){0,2}(-?(dev|alpha|a|b|RC|rc|p|pl|odd)\.?[0-2]?)?",
        Scheme::Cran | Scheme::Hackage => r"[0-2]([.-][0-2]){0,3}",
        Scheme::Deb => r"([01]:)?[0-2]([.+~a-][0-2~+]){0,3}(-[0-2~a]{1,2})?",
        Scheme::Gem => r"[0-2](\.[0-2]){0,2}([.-]?[ab][0-2]?){0,2}(\.[0-2]){0,2}",
        Scheme::Golang => r"(v|go)?[0-2](\.[0-2]){0,2}((-0|rc|-rc\.)[0-2])?(\+incompatible)?",
        // Avoids a dot before a qualifier, where Maven's order has cycles.
        Scheme::Maven => r"[0-2](\.[0-2]){0,2}(-?(alpha|a|rc|cr|SNAPSHOT|final|sp|odd|[0-2])-?[0-2]?)?",
        Scheme::Nuget => r"[0-2](\.[0-2]){0,3}(-[aAbB0-1](\.[aA0-1]){0,2})?(\+x)?",
        Scheme::Pub | Scheme::Semver => r"[0-2](\.[0-2]){2}(-[aA0-1](\.[aA0-1]){0,2})?(\+[0-1a])?",
        Scheme::Pypi => {
            r"([01]!)?[0-2](\.[0-2]){0,2}((a|b|rc|c|-)[0-2])?(\.post[0-2]?)?(\.dev[0-2])?(\+[0-1a](\.[0-1a])?)?|[a-c]-[0-2]"
        }
        Scheme::Rpm => r"([0-1]:)?[0-2a]([.~^_]?[0-2ab]){0,4}(-[0-2a])?",
    };
    prop::collection::vec(pattern, 3..8)
}

const ALL_SCHEMES: [Scheme; 13] = [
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

proptest! {
    #![proptest_config(ProptestConfig::with_cases(400))]

    #[test]
    fn order_is_total((scheme, versions) in prop::sample::select(&ALL_SCHEMES[..]).prop_flat_map(|scheme| (Just(scheme), versions(scheme)))) {
        let order = |a: &String, b: &String| scheme.compare(a, b).unwrap();
        for a in &versions {
            prop_assert_eq!(order(a, a), Ordering::Equal);
            for b in &versions {
                prop_assert_eq!(order(a, b), order(b, a).reverse(), "{:?}: {} {}", scheme, a, b);
                for c in &versions {
                    if order(a, b).is_le() && order(b, c).is_le() {
                        let is_strict = order(a, b).is_lt() || order(b, c).is_lt();
                        let expected = if is_strict { Ordering::Less } else { Ordering::Equal };
                        prop_assert_eq!(order(a, c), expected, "{:?}: {} {} {}", scheme, a, b, c);
                    }
                }
            }
        }
    }

    #[test]
    fn comparison_is_antisymmetric_for_arbitrary_text(a in ".{0,40}", b in "[0-9a-zA-Z.~^+:_!#-]{0,30}") {
        for scheme in ALL_SCHEMES {
            let (forward, backward) = (scheme.compare(&a, &b), scheme.compare(&b, &a));
            prop_assert_eq!(forward.is_ok(), backward.is_ok());
            if let (Ok(forward), Ok(backward)) = (forward, backward) {
                prop_assert_eq!(forward, backward.reverse(), "{:?}: {:?} {:?}", scheme, a, b);
            }
        }
    }
}

#[test]
fn rejects_overlong_versions() {
    let overlong_version = "1.".repeat(2000);
    for scheme in ALL_SCHEMES {
        assert!(scheme.compare(&overlong_version, "1").is_err(), "{scheme:?}");
    }
}

/// Examples from each ecosystem's documentation, in ascending order.
#[test]
fn matches_the_published_examples() {
    let examples: [(Scheme, &[&str]); 9] = [
        // semver.org, section 11
        (
            Scheme::Semver,
            &[
                "1.0.0-alpha",
                "1.0.0-alpha.1",
                "1.0.0-alpha.beta",
                "1.0.0-beta",
                "1.0.0-beta.2",
                "1.0.0-beta.11",
                "1.0.0-rc.1",
                "1.0.0",
            ],
        ),
        // PEP 440, summary of permitted suffixes and relative ordering
        (
            Scheme::Pypi,
            &[
                "1.dev0",
                "1.0.dev456",
                "1.0a1",
                "1.0a2.dev456",
                "1.0a12.dev456",
                "1.0a12",
                "1.0b1.dev456",
                "1.0b2",
                "1.0b2.post345.dev456",
                "1.0b2.post345",
                "1.0rc1.dev456",
                "1.0rc1",
                "1.0",
                "1.0+abc.5",
                "1.0+abc.7",
                "1.0+5",
                "1.0.post456.dev34",
                "1.0.post456",
                "1.0.15",
                "1.1.dev1",
            ],
        ),
        // deb-version(7)
        (Scheme::Deb, &["1~~", "1~~a", "1~", "1", "1a", "1+", "1:0"]),
        // rpm-version(7)
        (Scheme::Rpm, &["1.0~rc1", "1.0", "1.0^20210501", "1.0.1", "1:0.1"]),
        // pseudo-versions of go.dev/ref/mod
        (
            Scheme::Golang,
            &[
                "v0.0.0-20191109021931-daa7c04131f5",
                "v1.2.3-pre.0.20191109021931-daa7c04131f5",
                "v1.2.3",
                "v1.2.4-0.20191109021931-daa7c04131f5",
                "v2.0.0+incompatible",
            ],
        ),
        (
            Scheme::Golang,
            &["go1.9.2", "go1.20", "go1.21rc2", "go1.21rc10", "1.21.0", "go1.22.1 X:boringcrypto"],
        ),
        // Maven's POM reference, version order specification
        (
            Scheme::Maven,
            &[
                "1-alpha",
                "1-beta",
                "1-milestone",
                "1-rc",
                "1-SNAPSHOT",
                "1",
                "1-sp",
                "1-foo2",
                "1-foo10",
                "1-1",
                "1.1",
            ],
        ),
        (Scheme::Gem, &["1.0.a.2", "1.0.b1", "1.0", "1.0.1", "1.1.a", "1.1"]),
        (Scheme::Composer, &["dev-main", "1.0-dev", "1.0-alpha3", "1.0-beta2", "1.0-RC5", "1.0", "1.0-pl1"]),
    ];

    for (scheme, ascending) in examples {
        for (i, lower) in ascending.iter().enumerate() {
            for higher in &ascending[i + 1..] {
                assert_eq!(scheme.compare(lower, higher), Ok(Ordering::Less), "{scheme:?}: {lower} {higher}");
            }
        }
    }
}
