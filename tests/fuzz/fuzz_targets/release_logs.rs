//! Fuzzes the release log: a parsed log is written with the same events, and its running release is not withdrawn.
#![no_main]

use release_log::{Action, Log, Timeline};

libfuzzer_sys::fuzz_target!(|bytes: &[u8]| {
    let Ok(log) = Log::parse(&String::from_utf8_lossy(bytes)) else { return };
    let written = Log::parse(&log.to_string()).expect("the written log parses");
    for image in log.images() {
        let events = log.events(image);
        assert_eq!(written.events(image), events);
        let mut timeline = Timeline::new(image);
        timeline.read(events);
        if let Some(last) = events.last().filter(|event| !matches!(event.action, Action::Withdrawn | Action::Superseded)) {
            assert!(timeline.withdrawal_of(&last.release).is_none());
        }
    }
});
