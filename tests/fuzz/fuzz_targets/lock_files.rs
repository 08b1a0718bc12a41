//! Fuzzes the lock file parsers of all supported package managers.
#![no_main]

const FILE_NAMES: [&str; 20] = [
    "Manifest.toml",
    "packages.config",
    "conda-meta/a.json",
    "library/a/DESCRIPTION",
    "jdk/release",
    "bin/node",
    "bin/python3.12",
    "bin/redis-server",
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
    for name in FILE_NAMES {
        let contents = image_packages::scan_file(name, bytes);
        assert!(contents.packages.iter().all(|package| package.location == name));
    }
});
