//! Fuzzes the release log: a parsed log is written with the same events, and its last withdrawal holds.
#![no_main]

use app_files::release_log::{Action, Log, Timeline};

libfuzzer_sys::fuzz_target!(|bytes: &[u8]| {
    let Ok(log) = Log::parse(&String::from_utf8_lossy(bytes)) else { return };
    let written = Log::parse(&log.to_string()).expect("the written log parses");
    for image in log.images() {
        let events = log.events(image);
        assert_eq!(written.events(image), events);
        let timeline = Timeline::new(image, &log, Vec::new());
        if let Some(last) = events.last().filter(|event| event.action == Action::Withdrawn) {
            assert!(timeline.withdrawal_of(&last.release).is_some());
        }
    }
});
