//! Fuzzes the advisory feed parsers, and the database builder with the items that they return.
#![no_main]

use advisories::Builder;
use advisories::feed::{self, EntryContent, FeedEntry};
use delivery_records::VulnerabilityFeed;

libfuzzer_sys::fuzz_target!(|bytes: &[u8]| {
    let mut feed_entries: Vec<FeedEntry> = feed::parse_osv_json(bytes).into_iter().collect();
    feed_entries.extend(feed::parse_secdb_json(bytes).into_iter().flatten());
    let _ = feed::parse_debian_tracker(bytes, |item| feed_entries.push(item));
    let _ = feed::parse_photon(bytes, |_, item| feed_entries.extend(item));
    let _ = feed::parse_nvd(bytes, |_, _| ());
    if let Ok(text) = std::str::from_utf8(bytes) {
        feed_entries.extend(feed::parse_osv_yaml(text));
        feed_entries.extend(feed::parse_rustsec(text));
        feed::parse_dsa_list(text, |_, _, item| feed_entries.extend(item));
        let _ = feed::parse_oval(text, |_, item| feed_entries.extend(item));
        let _ = feed::parse_updateinfo(text, |_, item| feed_entries.extend(item));
        let _ = feed::parse_kev(text);
        let _ = feed::parse_epss(text, |_| ());
    }
    let mut builder = Builder::default();
    builder.start_feed(
        VulnerabilityFeed { name: "any".into(), date: None, sha256: String::new(), records: 0 },
        false,
    );
    for item in feed_entries {
        if let EntryContent::Advisory(advisory) = item.content {
            let _ = builder.add(*advisory);
        }
    }
    let _ = builder.build();
});
