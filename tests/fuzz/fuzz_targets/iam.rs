//! Fuzzes the IAM policy parser, and the size calculation of each parsed policy.
#![no_main]

libfuzzer_sys::fuzz_target!(|bytes: &[u8]| {
    if let Ok(text) = std::str::from_utf8(bytes)
        && let Ok(found_policies) = iam::find_policies(text)
    {
        found_policies.policies.iter().for_each(|policy| _ = policy.character_count());
    }
});
