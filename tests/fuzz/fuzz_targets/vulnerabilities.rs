//! Any file is a database or none: opening and asking it ends, with an answer or an error.
//!
//! Its checksums are put right first, so that what is behind them is reached.
#![no_main]

use advisories::Database;
use image_records::{Confidence, Package};
use records::PackageType;

libfuzzer_sys::fuzz_target!(|parts: (&[u8], &[u8])| {
    let file = tempfile::NamedTempFile::new().expect("a file");
    std::fs::write(file.path(), advisories::assemble(parts.0, parts.1)).expect("it is written");
    let Ok(database) = Database::open(file.path()) else { return };
    for (kind, distro) in [(PackageType::Deb, Some("debian-12")), (PackageType::Npm, None)] {
        let _ = database.find_vulnerabilities(&Package {
            purl: String::new(),
            kind,
            name: "a".into(),
            version: "1".into(),
            source_name: None,
            source_version: None,
            owner: None,
            replace: None,
            distro: distro.map(Into::into),
            location: String::new(),
            layer: None,
            confidence: Confidence::High,
        });
    }
});
