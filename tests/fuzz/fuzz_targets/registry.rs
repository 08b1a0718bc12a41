//! Whatever a registry asks of who comes is answered or left; any config.json gives logins or none.
#![no_main]

#[path = "../../../lib/clients/registry/src/challenge.rs"]
#[allow(dead_code)]
mod challenge;

use std::time::Duration;

use challenge::Challenge;
use registry::login::Logins;

libfuzzer_sys::fuzz_target!(|text: &str| {
    if let Some(Challenge::Bearer { realm, .. }) = Challenge::among(text.lines()) {
        assert!(text.replace('\\', "").contains(&realm.replace('\\', "")), "{realm} is not in it");
    }
    // A helper that is named there would be run.
    if let Ok(logins) = Logins::parse(text.as_bytes())
        && !text.contains("cred")
    {
        let _ = logins.lookup("registry.lan", "team/app", Duration::from_secs(1));
    }
});
