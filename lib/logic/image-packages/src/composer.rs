//! PHP's packages: `vendor/composer/installed.json`, and `composer.lock`, which
//! says what was wanted.

use image_records::Confidence;
use records::PackageType;
use serde::Deserialize;
use serde_json::Value;

use crate::package;
use crate::told::Told;

#[derive(Deserialize)]
struct Entry {
    name: String,
    version: String,
}

/// Composer 1 wrote the list alone.
#[derive(Deserialize)]
#[serde(untagged)]
enum List {
    Within { packages: Vec<Value> },
    Alone(Vec<Value>),
}

/// The packages that are installed.
pub(crate) fn installed(path: &str, text: &[u8]) -> Told {
    let packages = match serde_json::from_slice(text) {
        Ok(List::Within { packages } | List::Alone(packages)) => packages,
        Err(error) => return Told::unread(path, error.to_string()),
    };
    let read = |entry| serde_json::from_value(entry).map_err(|error| error.to_string());
    let package = |entry: Entry| package(PackageType::Composer, &entry.name, &entry.version, path);
    Told::listed(path, packages.into_iter().map(|entry| read(entry).map(package)))
}

/// The packages a lock file wants, but for those of developers.
pub(crate) fn lock(path: &str, text: &[u8]) -> Told {
    let mut told = installed(path, text);
    told.packages.iter_mut().for_each(|package| package.confidence = Confidence::Low);
    told
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn both_forms_are_read() {
        let entries = r#"[{"name":"symfony/console","version":"v5.4.0","type":"library"}]"#;
        for text in [entries.to_owned(), format!(r#"{{"packages":{entries},"dev":true,"packages-dev":[]}}"#)]
        {
            assert_eq!(
                installed("x", text.as_bytes()).packages[0].purl,
                "pkg:composer/symfony/console@v5.4.0"
            );
        }
        assert_eq!(installed("x", b"{}").unread.len(), 1);
        assert_eq!(lock("x", entries.as_bytes()).packages[0].confidence, Confidence::Low);
        let odd = installed("x", br#"[{"name":"a/b","version":"1.0.0"},{"name":"a/c"}]"#);
        assert_eq!((odd.packages.len(), odd.unread.len()), (1, 1));
    }
}
