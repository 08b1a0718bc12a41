//! Identifies runtimes and servers that no package manager installed, by the version string in their
//! executable or, for Java, by the `release` file.

use delivery_records::{Confidence, PackageType, UnreadableFile};
use memchr::memmem;
use sbom::Runtime;

use crate::file_scan::FileScan;
use crate::new_package;

/// The most bytes around a marker that a [`Probe`] reads.
pub(crate) const CONTEXT_BYTES: usize = 256;

/// The search for the version of the runtime that a file's name suggests.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Probe<'a> {
    pub(crate) runtime: Runtime,
    /// Python's major and minor version, from the file name.
    series: &'a str,
    is_library: bool,
}

impl<'a> Probe<'a> {
    /// Returns the probe for a file; `None` if no runtime has an executable of this name.
    pub(crate) fn for_path(path: &'a str) -> Option<Self> {
        let name = path.rsplit('/').next()?;
        let (runtime, series) = match name {
            "nginx" => (Runtime::Nginx, ""),
            "node" | "nodejs" => (Runtime::Node, ""),
            _ if name.starts_with("libnode.so") => (Runtime::Node, ""),
            "redis-server" => (Runtime::Redis, ""),
            "postgres" => (Runtime::Postgresql, ""),
            _ if is_named(name, &["php", "php-cgi", "php-fpm", "libphp"]) => (Runtime::Php, ""),
            _ if is_named(name, &["ruby", "libruby"]) => (Runtime::Ruby, ""),
            _ => {
                let suffix = name.trim_prefix("lib").strip_prefix("python")?;
                let end = suffix.find(|c: char| !c.is_ascii_digit() && c != '.').unwrap_or(suffix.len());
                let series = suffix[..end].trim_end_matches('.');
                (Runtime::Python, series.contains('.').then_some(series)?)
            }
        };
        Some(Self { runtime, series, is_library: name.starts_with("lib") })
    }

    /// Whether a part of the file shows that it only starts the runtime's shared library, which has the version.
    pub(crate) fn is_launcher(self, bytes: &[u8]) -> bool {
        let library = match self.runtime {
            Runtime::Node => "\0libnode.so",
            Runtime::Ruby => "\0libruby",
            _ => return false,
        };
        !self.is_library && memmem::find(bytes, library.as_bytes()).is_some()
    }

    /// Searches a part of the file. A string that the part cuts off is not accepted.
    pub(crate) fn find_version(self, bytes: &[u8]) -> Option<String> {
        let after = |marker: &str| {
            memmem::find_iter(bytes, marker).find_map(|index| leading_version(&bytes[index + marker.len()..]))
        };
        let version = match self.runtime {
            Runtime::Nginx => after("nginx version: nginx/").or_else(|| after("nginx version: openresty/")),
            // In 0.12 the version appears only after the option that prints it.
            Runtime::Node => {
                ["node.js/v", "/download/release/v", "\0node v", "\0-v\0v"].into_iter().find_map(after)
            }
            Runtime::Redis => after("Redis version ").or_else(|| redis_build_version(bytes)),
            Runtime::Php => after("X-Powered-By: PHP/"),
            Runtime::Postgresql => postgres_version(bytes),
            Runtime::Ruby => after("\0ruby "),
            Runtime::Python => python_version(bytes, self.series),
            Runtime::Java => None,
        };
        version.map(str::to_owned)
    }
}

/// Whether a file has one of these names, with any version and `.so`, as in `libruby-3.1.so.3.1.2`.
fn is_named(file: &str, names: &[&str]) -> bool {
    let stem = file.split(".so").next().unwrap_or(file);
    names.contains(&stem.trim_end_matches(|c: char| c.is_ascii_digit() || c == '.' || c == '-'))
}

/// Finds the output of `postgres --version`. Versions have two parts since 10.
fn postgres_version(bytes: &[u8]) -> Option<&str> {
    const MARKER: &str = "postgres (PostgreSQL) ";
    memmem::find_iter(bytes, MARKER).find_map(|index| {
        let rest = &bytes[index + MARKER.len()..];
        let end = rest.iter().take(16).position(|byte| !byte.is_ascii_digit() && *byte != b'.')?;
        str::from_utf8(&rest[..end]).ok().filter(|version| version.contains('.'))
    })
}

/// Returns the `MAJOR.MINOR.PATCH` at the start of `bytes`, if something follows it.
fn leading_version(bytes: &[u8]) -> Option<&str> {
    let mut end = 0;
    for part in 0..3 {
        let digits = bytes.get(end..)?.iter().take(8).position(|byte| !byte.is_ascii_digit())?;
        if digits == 0 || part < 2 && bytes[end + digits] != b'.' {
            return None;
        }
        end += digits + 1;
    }
    str::from_utf8(&bytes[..end - 1]).ok()
}

/// Finds a C string that is a version of this series, such as `3.13.1` or `3.14.0rc2`.
fn python_version<'a>(bytes: &'a [u8], series: &str) -> Option<&'a str> {
    memmem::find_iter(bytes, format!("\0{series}.").as_bytes()).find_map(|index| {
        let rest = &bytes[index + 1..];
        let text = str::from_utf8(&rest[..rest.iter().take(16).position(|byte| *byte == 0)?]).ok()?;
        let suffix = text.get(leading_version(rest)?.len()..)?;
        let level = suffix.trim_end_matches(|c: char| c.is_ascii_digit() || c == '+');
        if matches!(level, "" | "a" | "b" | "rc") { Some(text.trim_end_matches('+')) } else { None }
    })
}

/// Finds the version in Redis's build ID, which has no separators: the version, the build host and a hyphen
/// (except in a reproducible build), the time, and zeros for a build from a release archive.
fn redis_build_version(bytes: &[u8]) -> Option<&str> {
    const DOCKER_HOSTNAME_BYTES: usize = 12;
    const TIME_DIGITS: usize = 10;

    let is_version = |text: &&str| text.split('.').map(|part| part.parse::<u8>().is_ok()).eq([true; 3]);
    memmem::find_iter(bytes, b"000000000\0").find_map(|index| {
        let before = &bytes[index.saturating_sub(CONTEXT_BYTES / 2)..index];
        let text = str::from_utf8(before.rsplit(|byte| !byte.is_ascii_graphic()).next()?).ok()?;
        let (text, time) = text.split_at(text.len().checked_sub(TIME_DIGITS)?);
        time.parse::<u64>().ok()?;
        let text = &text[text.find('.')?.checked_sub(1)?..];
        let Some(with_host) = text.strip_suffix('-') else { return Some(text).filter(is_version) };
        // A container's hostname is hexadecimal, so its first digits would read as part of the version.
        let (version, host) = with_host.split_at(with_host.len().saturating_sub(DOCKER_HOSTNAME_BYTES));
        if is_version(&version) && host.bytes().all(|byte| byte.is_ascii_hexdigit()) {
            return Some(version);
        }
        leading_version(text.as_bytes())
    })
}

/// Returns the runtime as a package, or a note if its version was not found.
pub(crate) fn scan_result(runtime: Runtime, version: Option<&str>, path: &str) -> FileScan {
    let mut scan = FileScan::default();
    if let Some(version) = version {
        let mut package = new_package(PackageType::Generic, runtime.name(), version, path);
        package.confidence = Confidence::Low;
        scan.packages.push(package);
    } else if runtime != Runtime::Python {
        // Python's executable has no version if it is linked to the library, which has.
        let why = format!("it may be {}, but has no version string", runtime.name());
        scan.harmless.push(UnreadableFile { location: path.to_owned(), why });
    }

    scan
}

/// Parses the `release` file at the top of a Java runtime. Other files of this name yield nothing.
pub(crate) fn parse_java_release(path: &str, text: &str) -> FileScan {
    let version = text.lines().find_map(|line| line.strip_prefix("JAVA_VERSION="));
    let packages = version.map(|version| {
        new_package(PackageType::Generic, Runtime::Java.name(), version.trim().trim_matches('"'), path)
    });
    FileScan { packages: packages.into_iter().collect(), ..FileScan::default() }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn finds_the_version_string_of_each_runtime() {
        for (path, content, expected) in [
            ("usr/local/bin/node", "\0node.js/v22.11.0\0", Some("22.11.0")),
            ("usr/local/bin/node", "\0node.js/v22.11.1", None),
            ("bin/node", "\0https://nodejs.org/download/release/v4.9.1/node-v4.9.1.tar.gz\0", Some("4.9.1")),
            ("bin/node", "\0--debug-port=\0-v\0v0.12.18\0--enable-ssl2\0", Some("0.12.18")),
            ("opt/nginx/sbin/nginx", "\0nginx version: nginx/1.27.3\n\0", Some("1.27.3")),
            ("opt/nginx/sbin/nginx", "\0nginx version: openresty/1.25.3.2\n\0", Some("1.25.3")),
            ("lib/libpython3.12.so.1.0", "\x003.11.2\0\x003.12.\0\x003.12.8\0", Some("3.12.8")),
            ("usr/sbin/php-fpm8.2", "\0X-Powered-By: PHP/8.2.37\0", Some("8.2.37")),
            ("lib/libruby-3.1.so.3.1.2", "\0ruby %s\0ruby 3.1.2p20 (2022-04-12", Some("3.1.2")),
            ("bin/postgres", "\0postgres (PostgreSQL) 15.20 (Debian", Some("15.20")),
            ("bin/python3.14", "\x003.14.0rc2\0", Some("3.14.0rc2")),
            ("bin/python3.1", "\x003.1.4 is old\0", None),
            ("bin/redis-server", "\x007.4.1buildkitsandbox-1728000000000000000\0", Some("7.4.1")),
            ("bin/redis-server", "\x006.2.1412ab34cd56ef-1700000000000000000\0", Some("6.2.14")),
            ("bin/redis-server", "\0A7.0.151700000000000000000\0", Some("7.0.15")),
            ("bin/redis-server", "\x001000000000\0", None),
        ] {
            let version = Probe::for_path(path).unwrap().find_version(content.as_bytes());
            assert_eq!(version.as_deref(), expected, "{content:?}");
        }

        assert!(
            ["bin/python3", "lib/libpython3.so", "bin/nodemon", "bin/phpize"]
                .iter()
                .all(|path| Probe::for_path(path).is_none())
        );
    }
}
