//! Any bytes are an event of GitLab or none.
#![no_main]

use gitlab_hook::{BuildAction, Webhook};

libfuzzer_sys::fuzz_target!(|bytes: &[u8]| {
    if let Ok(hook) = Webhook::parse(bytes)
        && hook.action == BuildAction::Build
    {
        // What is built has a place.
        assert!(hook.git_ref.is_some());
    }
});
