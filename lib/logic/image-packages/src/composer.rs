//! Parsers for PHP Composer's `vendor/composer/installed.json` and `composer.lock`.

use delivery_records::{Confidence, PackageType};
use serde::Deserialize;
use serde_json::Value;

use crate::file_scan::FileScan;
use crate::new_package;

#[derive(Deserialize)]
struct ComposerPackage {
    name: String,
    version: String,
}

/// The top level of the file. Composer 1 wrote a bare array.
#[derive(Deserialize)]
#[serde(untagged)]
enum PackageList {
    Object { packages: Vec<Value> },
    Array(Vec<Value>),
}

pub(crate) fn parse_installed(path: &str, text: &[u8]) -> FileScan {
    let packages = match serde_json::from_slice(text) {
        Ok(PackageList::Object { packages } | PackageList::Array(packages)) => packages,
        Err(error) => return FileScan::unreadable(path, error.to_string()),
    };
    let parse_entry = |entry| serde_json::from_value(entry).map_err(|error| error.to_string());
    let package =
        |entry: ComposerPackage| new_package(PackageType::Composer, &entry.name, &entry.version, path);
    FileScan::from_entries(path, packages.into_iter().map(|entry| parse_entry(entry).map(package)))
}

/// Returns the locked packages, without development dependencies.
pub(crate) fn parse_lock(path: &str, text: &[u8]) -> FileScan {
    let mut scan = parse_installed(path, text);
    for package in &mut scan.packages {
        package.confidence = Confidence::Low;
    }
    scan
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn parses_composer_1_and_2_formats() {
        let entries = r#"[{"name":"symfony/console","version":"v5.4.0","type":"library"}]"#;
        for text in [entries.to_owned(), format!(r#"{{"packages":{entries},"dev":true,"packages-dev":[]}}"#)]
        {
            assert_eq!(
                parse_installed("x", text.as_bytes()).packages[0].purl,
                "pkg:composer/symfony/console@v5.4.0"
            );
        }

        assert_eq!(parse_installed("x", b"{}").unread.len(), 1);
        assert_eq!(parse_lock("x", entries.as_bytes()).packages[0].confidence, Confidence::Low);
        let partial_scan = parse_installed("x", br#"[{"name":"a/b","version":"1.0.0"},{"name":"a/c"}]"#);
        assert_eq!((partial_scan.packages.len(), partial_scan.unread.len()), (1, 1));
    }
}
