//! Whatever is given as a policy, it is read or refused, and told how long it is.
#![no_main]

libfuzzer_sys::fuzz_target!(|bytes: &[u8]| {
    if let Ok(text) = std::str::from_utf8(bytes)
        && let Ok(found) = iam::find_policies(text)
    {
        found.policies.iter().for_each(|policy| _ = policy.character_count());
    }
});
