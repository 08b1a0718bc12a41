//! Any bytes are an entry of a feed or none; what is one can be in the database.
#![no_main]

use advisories::Builder;
use advisories::feed::{self, Content, Item};
use image_records::VulnerabilityFeed;

libfuzzer_sys::fuzz_target!(|bytes: &[u8]| {
    let mut items: Vec<Item> = feed::osv_json(bytes).into_iter().collect();
    items.extend(feed::secdb_json(bytes).into_iter().flatten());
    let _ = feed::tracker(bytes, |item| items.push(item));
    if let Ok(text) = std::str::from_utf8(bytes) {
        items.extend(feed::osv_yaml(text));
        items.extend(feed::rustsec(text));
        feed::dsa_list(text, |_, _, item| items.extend(item));
        let _ = feed::kev(text);
        let _ = feed::epss(text, |_| ());
    }
    let mut builder = Builder::default();
    builder.begin(VulnerabilityFeed { name: "any".into(), date: None, sha256: String::new(), records: 0 }, false);
    for item in items {
        if let Content::Advisory(advisory) = item.content {
            let _ = builder.add(*advisory);
        }
    }
    let _ = builder.build();
});
