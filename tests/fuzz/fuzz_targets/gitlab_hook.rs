//! Fuzzes the GitLab webhook parser.
#![no_main]

use gitlab_hook::{BuildAction, Webhook};

libfuzzer_sys::fuzz_target!(|bytes: &[u8]| {
    if let Ok(hook) = Webhook::parse(bytes)
        && hook.action == BuildAction::Build
    {
        // A commit event must identify the source to build.
        assert!(hook.git_ref.is_some());
    }
});
