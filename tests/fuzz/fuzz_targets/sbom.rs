//! Fuzzes the SBOM parser: a parsed document can be written as `CycloneDX` and SPDX, and parsed again.
#![no_main]

libfuzzer_sys::fuzz_target!(|bytes: &[u8]| {
    if let Ok(bom) = sbom::read(bytes) {
        assert!(sbom::read(&sbom::cyclonedx(&bom, None)).is_ok());
        assert!(sbom::read(&sbom::spdx(&bom, None)).is_ok());
    }
});
