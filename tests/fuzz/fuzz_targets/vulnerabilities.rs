//! Fuzzes the vulnerability database reader: opening and querying any file ends with a result or an error.
//!
//! The file gets correct checksums, so that the fuzzer reaches the code after their verification.
#![no_main]

use advisories::Database;
use delivery_records::{Confidence, Package, PackageType};

libfuzzer_sys::fuzz_target!(|parts: (&[u8], &[u8])| {
    let file = tempfile::NamedTempFile::new().expect("a file");
    std::fs::write(file.path(), advisories::assemble(parts.0, parts.1)).expect("the file is written");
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
