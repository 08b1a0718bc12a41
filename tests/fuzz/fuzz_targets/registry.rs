//! Fuzzes the parsers of a registry's authentication challenges and of Docker's `config.json`.
#![no_main]

#[path = "../../../lib/clients/registry/src/challenge.rs"]
#[allow(dead_code)]
mod challenge;

use std::time::Duration;

use challenge::Challenge;
use registry::login::Logins;

libfuzzer_sys::fuzz_target!(|text: &str| {
    if let Some(Challenge::Bearer { realm, .. }) = Challenge::select(text.lines()) {
        assert!(text.replace('\\', "").contains(&realm.replace('\\', "")), "{realm} is not in it");
    }
    // Skip inputs that name a credential helper, which the lookup would execute.
    if let Ok(logins) = Logins::parse(text.as_bytes())
        && !text.contains("cred")
    {
        let _ = logins.lookup("registry.lan", "team/app", Duration::from_secs(1));
    }
});
