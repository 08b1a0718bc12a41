//! Any bytes are a lock file of any tool, or are said to be none.
#![no_main]

const NAMES: [&str; 12] = [
    "Cargo.lock",
    "Pipfile.lock",
    "bun.lock",
    "composer.lock",
    "go.mod",
    "go.sum",
    "gradle.lockfile",
    "package-lock.json",
    "poetry.lock",
    "requirements.txt",
    "opt/bitnami/a/.spdx-a.spdx",
    "var/lib/rpmmanifest/container-manifest-2",
];

libfuzzer_sys::fuzz_target!(|bytes: &[u8]| {
    for name in NAMES {
        let told = image_packages::scan_file(name, bytes);
        assert!(told.packages.iter().all(|package| package.location == name));
    }
});
