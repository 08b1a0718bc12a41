//! Rotations on simulated control planes, interrupted and redirected at random.

use proptest::prelude::*;

use super::*;

fn settings(provider: EncryptionProvider, key_generation: u32) -> Encryption {
    Encryption { provider, key_generation }
}

/// Returns each step of an uninterrupted rotation.
fn steps(from: Option<Encryption>, to: Option<Encryption>) -> Vec<String> {
    let mut keyring = from.map_or_default(|from| Keyring::generate(from).unwrap());
    let mut steps = Vec::new();
    while let Some(Step::Add(next) | Step::Promote(next) | Step::Prune(next)) =
        next_step(&[keyring], to).unwrap()
    {
        steps.push(next.to_string());
        keyring = next;
    }
    steps
}

#[test]
fn switching_on_rotating_and_switching_off_take_the_documented_steps() {
    let first = Some(settings(EncryptionProvider::Secretbox, 1));
    let second = Some(settings(EncryptionProvider::Aescbc, 2));
    assert_eq!(
        steps(None, first),
        ["identity, secretbox:key1", "secretbox:key1, identity", "secretbox:key1"]
    );
    assert_eq!(
        steps(first, second),
        ["secretbox:key1, aescbc:key2", "aescbc:key2, secretbox:key1", "aescbc:key2"]
    );
    assert_eq!(steps(second, None), ["aescbc:key2, identity", "identity, aescbc:key2", "identity"]);
    assert!(steps(first, first).is_empty() && steps(None, None).is_empty());
}

#[test]
fn refuses_control_planes_that_cannot_read_each_other() {
    let first = settings(EncryptionProvider::Secretbox, 1);
    let keyrings = [Keyring::generate(first).unwrap(), Keyring::generate(first).unwrap()];
    assert!(next_step(&keyrings, Some(first)).unwrap_err().to_string().contains("another cannot read"));
}

#[test]
fn reads_a_file_with_several_keys_per_provider_and_never_shows_them() {
    let text = "kind: EncryptionConfiguration\nresources:\n- resources: [secrets]\n  providers:\n  \
                - aescbc: {keys: [{name: b, secret: c2VjcmV0}, {name: a, secret: b2xk}]}\n  - identity: {}\n";
    let keyring = Keyring::parse(text).unwrap();
    assert_eq!(format!("{keyring:?}"), "Keyring(aescbc:b, aescbc:a, identity)");
    assert_eq!(Keyring::parse(&keyring.to_yaml()).unwrap(), keyring);

    for (from, to) in
        [("[secrets]", "[secrets, configmaps]"), ("aescbc", "kms"), ("name: b, ", ""), ("}]}", "")]
    {
        let error = Keyring::parse(&text.replace(from, to)).unwrap_err().to_string();
        assert!(!error.contains("c2VjcmV0"), "{error}");
    }
}

proptest! {
    /// Each run has a target of its own, and ends after its step has reached some of three control planes.
    #[test]
    fn every_api_server_can_always_read_every_secret(runs in prop::collection::vec((0..3_u32, 0..8_usize), 0..24)) {
        let target = |generation| (generation > 0).then(|| settings(EncryptionProvider::Secretbox, generation));
        let mut keyrings = vec![Keyring::default(); 3];
        let mut stored = vec![Provider::Identity];
        for (generation, reached) in runs.into_iter().chain([(2, 7); 3]) {
            let next = match next_step(&keyrings, target(generation)).unwrap() {
                None => continue,
                Some(Step::Add(next) | Step::Promote(next)) => next,
                Some(Step::Prune(next)) => {
                    stored = vec![keyrings[0].0[0].clone()];
                    next
                }
            };
            for index in (0..3).filter(|index| reached >> index & 1 == 1) {
                prop_assert!(next.can_read(&keyrings[index]) && keyrings[index].can_read(&next));
                keyrings[index] = next.clone();
                stored.extend(keyrings.iter().map(|keyring| keyring.0[0].clone()));
                prop_assert!(keyrings.iter().all(|keyring| stored.iter().all(|used| keyring.0.contains(used))));
            }
        }
        prop_assert!(keyrings.iter().all(|keyring| keyring.is_final(target(2))));
    }
}
