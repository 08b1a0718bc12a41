//! Fuzzes the VEX parser, and the lookup of a vulnerability in a parsed document.
#![no_main]

use delivery_records::{Package, PackageType};
use sbom::Bom;
use sbom::vex::{ScannedImage, Vex};

libfuzzer_sys::fuzz_target!(|bytes: &[u8]| {
    let Ok(vex) = Vex::parse(bytes) else { return };
    let scan = include_str!("../../fixtures/examples/scan.ndjson");
    let Some(vulnerability) = scan.lines().next().and_then(|line| serde_json::from_str(line).ok()) else {
        return;
    };
    let mut package = Package::new(PackageType::Golang, "example.org/a", "v1.0.0", "usr/bin/a");
    package.purl = "pkg:golang/example.org/a@v1.0.0".into();
    let bom = Bom { packages: vec![package], ..Bom::default() };
    let _ = vex.statement_for(&ScannedImage::new(&bom), &vulnerability);
});
