//! Detects a file's format from its path, sets its size limit, and dispatches to its parser.
#![expect(
    clippy::case_sensitive_file_extension_comparisons,
    reason = "package managers compare these names case-sensitively too"
)]

use std::borrow::Cow;

use delivery_records::{PackageType, UnreadableFile};

use crate::file_scan::FileScan;
use crate::owners::FileOwners;
use crate::{
    apk, bitnami, bun, chisel, composer, conda, cran, dpkg, gem, gomod, gradle, java, julia, node, nuget,
    python, release, rpm, runtime, toml_lock, unsupported,
};

/// The format of a file that describes packages or the distribution.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Format {
    /// A file that identifies the distribution, such as `os-release`.
    Release,
    /// The dpkg status of all packages, or of one.
    Dpkg,
    /// The file list of a dpkg package.
    DpkgFiles,
    /// The manifest of a chiselled Ubuntu.
    Chisel,
    /// The apk database.
    Apk,
    /// The RPM database.
    Rpm,
    /// The `SQLite` write-ahead log of the RPM database.
    RpmWal,
    /// A text list of RPM packages, in images without a database.
    RpmList,
    /// The SPDX document of a Bitnami component.
    Bitnami,
    /// The list of all Bitnami components.
    BitnamiList,
    /// The metadata of an installed Python distribution.
    Python,
    /// A zipped Python egg.
    Egg,
    /// The record of an installed conda package.
    Conda,
    /// The `DESCRIPTION` of an R package.
    Cran,
    /// Julia's `Manifest.toml`.
    JuliaManifest,
    /// A TOML lock file of a Python or Rust project.
    TomlLock(PackageType),
    /// Pipenv's `Pipfile.lock`.
    Pipfile,
    /// A pip requirements file.
    Requirements,
    /// Go's `go.mod`.
    GoMod,
    /// Go's `go.sum`.
    GoSum,
    /// A Gradle lock file.
    GradleLock,
    /// The `package.json` of a Node.js package.
    Npm,
    /// npm's `package-lock.json` or `npm-shrinkwrap.json`.
    NpmLock,
    /// Yarn's `yarn.lock`.
    YarnLock,
    /// pnpm's `pnpm-lock.yaml`.
    PnpmLock,
    /// Bun's `bun.lock` or `bun.lockb`.
    BunLock,
    /// The specification of an installed Ruby gem.
    Gem,
    /// Bundler's `Gemfile.lock` or `gems.locked`.
    GemLock,
    /// Composer's `installed.json`.
    Composer,
    /// Composer's `composer.lock`.
    ComposerLock,
    /// The `.deps.json` of a .NET program.
    Nuget,
    /// The `packages.lock.json` of a .NET project.
    NugetLock,
    /// The `packages.config` or `Directory.Packages.props` of a .NET project.
    NugetXml,
    /// A Java archive.
    Java,
    /// A ZIP archive, which may contain Java archives.
    Zip,
    /// A file named `release`, as at the top of a Java runtime.
    JavaRelease,
    /// A lock file of the named unsupported package manager.
    UnsupportedLock(&'static str),
}

/// Directories of third-party packages. Lock files in them belong to those packages' authors and are ignored.
const DEPENDENCY_DIRS: [&str; 6] =
    ["node_modules", "site-packages", "dist-packages", "gems", "vendor", "registry"];
/// The opening delimiters of template placeholders.
const TEMPLATE_MARKERS: [&str; 3] = ["{{", "<%", "{%"];

impl Format {
    /// Detects the format of a file; `None` if its path matches no known format.
    pub(crate) fn from_path(path: &str) -> Option<Self> {
        let (dir, name) = path.rsplit_once('/').unwrap_or(("", path));
        let format = match (dir, name) {
            ("etc" | "usr/lib", _)
                if release::OS_RELEASE_PATHS.contains(&path)
                    || release::LEGACY_RELEASE_PATHS.contains(&path) =>
            {
                Self::Release
            }
            ("var/lib/dpkg/status.d", _) if name.ends_with(".md5sums") => Self::DpkgFiles,
            ("var/lib/dpkg", "status") | ("var/lib/dpkg/status.d", _) => Self::Dpkg,
            ("var/lib/dpkg/info", _) if name.ends_with(".list") => Self::DpkgFiles,
            ("var/lib/chisel", "manifest.wall") => Self::Chisel,
            ("lib/apk/db" | "usr/lib/apk/db", "installed") => Self::Apk,
            (
                "var/lib/rpm" | "usr/lib/sysimage/rpm" | "usr/share/rpm",
                "Packages" | "Packages.db" | "rpmdb.sqlite",
            ) => Self::Rpm,
            ("var/lib/rpm" | "usr/lib/sysimage/rpm" | "usr/share/rpm", "rpmdb.sqlite-wal") => Self::RpmWal,
            ("var/lib/rpmmanifest", "container-manifest-2") => Self::RpmList,
            ("opt/bitnami", ".bitnami_components.json") => Self::BitnamiList,
            _ if path.starts_with("opt/bitnami/") && name.starts_with(".spdx-") => Self::Bitnami,
            _ => return Self::detect_language_file(dir, name),
        };
        Some(format)
    }

    fn detect_language_file(dir: &str, name: &str) -> Option<Self> {
        let format = match name {
            "METADATA" if dir.ends_with(".dist-info") => Self::Python,
            "PKG-INFO" if dir.ends_with(".egg-info") || dir.ends_with("EGG-INFO") => Self::Python,
            "package.json" if is_node_package_root(dir) => Self::Npm,
            "DESCRIPTION" if dir.contains("library/") => Self::Cran,
            "release" => Self::JavaRelease,
            _ if dir.ends_with("conda-meta") && name.ends_with(".json") => Self::Conda,
            "installed.json" if dir.ends_with("vendor/composer") => Self::Composer,
            _ if let Some(lock) = Self::detect_lock_file(dir, name) => {
                let is_third_party = dir.split('/').any(|part| DEPENDENCY_DIRS.contains(&part))
                    || dir.contains("go/pkg/mod/")
                    || lock == Self::JuliaManifest && ["julia/packages/", "share/julia"].iter().any(|depot| dir.contains(depot))
                    // Go's standard library and its vendored modules.
                    || matches!(lock, Self::GoMod | Self::GoSum)
                        && ["usr/local/go/", "usr/lib/go", "usr/share/go"].iter().any(|go| dir.starts_with(go));
                return if is_third_party { None } else { Some(lock) };
            }
            _ => match name.rsplit_once('.')? {
                (_, "egg-info") => Self::Python,
                (_, "gemspec") if dir.split('/').any(|part| part == "specifications") => Self::Gem,
                (program, "json") if program.ends_with(".deps") => Self::Nuget,
                (_, "egg") => Self::Egg,
                _ if java::is_plain_zip(name) => Self::Zip,
                _ if java::is_archive(name) => Self::Java,
                _ => return None,
            },
        };
        Some(format)
    }

    /// Detects lock files and other lists of a project's dependencies.
    fn detect_lock_file(dir: &str, name: &str) -> Option<Self> {
        Some(match name {
            "package-lock.json" | "npm-shrinkwrap.json" => Self::NpmLock,
            "yarn.lock" => Self::YarnLock,
            "pnpm-lock.yaml" => Self::PnpmLock,
            "bun.lock" | "bun.lockb" => Self::BunLock,
            "Gemfile.lock" | "gems.locked" => Self::GemLock,
            "composer.lock" => Self::ComposerLock,
            "packages.lock.json" => Self::NugetLock,
            "packages.config" => Self::NugetXml,
            _ if name.ends_with("Packages.props") || name.ends_with("packages.props") => Self::NugetXml,
            "Manifest.toml" | "JuliaManifest.toml" => Self::JuliaManifest,
            _ if name.starts_with("Manifest-v1.") && name.ends_with(".toml") => Self::JuliaManifest,
            "Cargo.lock" => Self::TomlLock(PackageType::Cargo),
            "poetry.lock" | "uv.lock" | "pdm.lock" => Self::TomlLock(PackageType::Pypi),
            "Pipfile.lock" => Self::Pipfile,
            "go.mod" => Self::GoMod,
            "go.sum" => Self::GoSum,
            "gradle.lockfile" => Self::GradleLock,
            _ if name.starts_with("pylock.") && name.ends_with(".toml") => Self::TomlLock(PackageType::Pypi),
            _ if name.ends_with(".lockfile") && dir.ends_with("dependency-locks") => Self::GradleLock,
            _ if is_requirements(dir, name) => Self::Requirements,
            _ => return unsupported::lock_file_tool(name).map(Self::UnsupportedLock),
        })
    }

    /// Whether the file lists the installed packages of a distribution.
    pub(crate) fn is_database(self) -> bool {
        matches!(self, Self::Dpkg | Self::Chisel | Self::Apk | Self::Rpm | Self::RpmList)
    }

    /// Whether the file lists a project's dependencies, as opposed to installed packages.
    pub(crate) fn is_lock(self) -> bool {
        self.locked_package_type().is_some() || matches!(self, Self::UnsupportedLock(_))
    }

    /// Returns the type of the listed packages, if this is a supported lock file.
    pub(crate) fn locked_package_type(self) -> Option<PackageType> {
        Some(match self {
            Self::TomlLock(kind) => kind,
            Self::Pipfile | Self::Requirements => PackageType::Pypi,
            Self::GoMod | Self::GoSum => PackageType::Golang,
            Self::GradleLock => PackageType::Maven,
            Self::NpmLock | Self::YarnLock | Self::PnpmLock | Self::BunLock => PackageType::Npm,
            Self::GemLock => PackageType::Gem,
            Self::ComposerLock => PackageType::Composer,
            Self::NugetLock | Self::NugetXml => PackageType::Nuget,
            Self::JuliaManifest => PackageType::Julia,
            _ => return None,
        })
    }

    /// Returns the size of the largest file of this format that is read.
    pub(crate) fn max_file_bytes(self) -> u64 {
        match self {
            Self::Java | Self::Rpm | Self::RpmWal => 1 << 30,
            Self::Zip => 512 << 20,
            Self::JavaRelease => 16 << 10,
            _ => 128 << 20,
        }
    }

    /// Extracts the packages from a file, tolerating empty files and templates. Release files and RPM
    /// databases are parsed elsewhere.
    pub(crate) fn scan(self, path: &str, content: &[u8], owners: &mut FileOwners) -> FileScan {
        let content = &*decode_bom(content);
        // Project files only declare dependencies; they do not prove that a package is installed.
        let is_project_file = self.is_lock() || self == Self::Npm && !path.contains("node_modules/");
        if content.trim_ascii().is_empty() && (is_project_file || matches!(self, Self::Java | Self::Egg)) {
            return FileScan::default();
        }

        let mut scan = self.parse(path, content, owners);
        let is_template = || {
            TEMPLATE_MARKERS.iter().any(|marker| memchr::memmem::find(content, marker.as_bytes()).is_some())
        };
        if is_project_file && !scan.unread.is_empty() && (self == Self::Npm || is_template()) {
            scan.harmless = std::mem::take(&mut scan.unread);
        }

        let parsed_count = scan.packages.len();
        scan.packages.retain(|package| !has_placeholder(&package.name) && !has_placeholder(&package.version));
        if scan.packages.len() < parsed_count {
            let reason = "a template without names or versions".to_owned();
            scan.harmless.push(UnreadableFile { location: path.to_owned(), why: reason });
        }
        scan
    }

    fn parse(self, path: &str, content: &[u8], owners: &mut FileOwners) -> FileScan {
        let content_text = || -> Cow<'_, str> { String::from_utf8_lossy(content) };
        let parsed_packages = match self {
            Self::Java | Self::Zip => return java::scan_archive(path, content),
            Self::JavaRelease => return runtime::parse_java_release(path, &content_text()),
            Self::Egg => python::parse_egg(path, content),
            Self::Conda => conda::parse_record(path, content),
            Self::Cran => Ok(cran::parse_description(path, &content_text())),
            Self::JuliaManifest => julia::parse_manifest(path, &content_text()),
            Self::NugetXml => nuget::parse_xml_list(path, &content_text()),
            Self::DpkgFiles => {
                dpkg::record_files(path, &content_text(), owners);
                Ok(Vec::new())
            }
            Self::Release | Self::Rpm | Self::RpmWal => Ok(Vec::new()),
            Self::RpmList => return rpm::parse_manifest(path, &content_text()),
            Self::Dpkg => return dpkg::parse_status(path, &content_text()),
            Self::Apk => return apk::parse_installed(path, &content_text(), owners),
            Self::Chisel => chisel::parse_manifest(path, content, owners),
            Self::Bitnami => bitnami::parse_spdx(path, content),
            Self::BitnamiList => bitnami::parse_component_list(path, content),
            Self::Python => python::parse_metadata(path, &content_text()),
            Self::TomlLock(kind) => return toml_lock::parse(kind, path, &content_text()),
            Self::Pipfile => python::parse_pipfile_lock(path, content),
            Self::Requirements => Ok(python::parse_requirements(path, &content_text())),
            Self::GoMod => gomod::parse_go_mod(path, &content_text()),
            Self::GoSum => gomod::parse_go_sum(path, &content_text()),
            Self::GradleLock => return gradle::parse_lock(path, &content_text()),
            Self::Npm => node::parse_package_json(path, content),
            Self::NpmLock => return node::parse_npm_lock(path, content),
            Self::YarnLock => node::parse_yarn_lock(path, &content_text()),
            Self::PnpmLock => node::parse_pnpm_lock(path, &content_text()),
            Self::BunLock => bun::parse_lock(path, &content_text()),
            Self::Gem => gem::parse_gemspec(path, &content_text()),
            Self::GemLock => gem::parse_lock(path, &content_text()),
            Self::Composer => return composer::parse_installed(path, content),
            Self::ComposerLock => return composer::parse_lock(path, content),
            Self::Nuget => nuget::parse_deps_json(path, content),
            Self::NugetLock => nuget::parse_lock(path, content),
            Self::UnsupportedLock(tool) => Err(format!("a lock file of {tool}, which is not supported")),
        };
        FileScan::from_result(path, parsed_packages)
    }
}

/// Converts text that starts with a byte order mark to plain UTF-8.
fn decode_bom(content: &[u8]) -> Cow<'_, [u8]> {
    if files::text::Encoding::for_bom(content).is_some() {
        Cow::Owned(files::text::decode_text_lossy(content).into_owned().into_bytes())
    } else {
        Cow::Borrowed(content)
    }
}

/// Whether a name or version contains a template placeholder.
fn has_placeholder(text: &str) -> bool {
    TEMPLATE_MARKERS.iter().any(|marker| text.contains(marker)) || text.contains("${")
}

/// Matches `requirements.txt`, `requirements-prod.txt`, `prod-requirements.txt` and `requirements/prod.txt`,
/// but not files of development dependencies.
fn is_requirements(dir: &str, name: &str) -> bool {
    let Some(stem) = name.strip_suffix(".txt") else { return false };
    let has_matching_name =
        stem.starts_with("requirements") || stem.ends_with("requirements") || dir.ends_with("requirements");
    has_matching_name && !stem.split(['-', '_', '.']).any(|part| toml_lock::DEV_GROUPS.contains(&part))
}

/// Whether a directory can be the root of a Node.js package. Below `node_modules`, only `NAME` and
/// `@SCOPE/NAME` are; deeper directories are parts of a package.
fn is_node_package_root(dir: &str) -> bool {
    let Some((_, name)) = dir.rsplit_once("node_modules/") else {
        return !dir.ends_with("node_modules");
    };
    name.split('/').count() == if name.starts_with('@') { 2 } else { 1 }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn detects_the_format_from_the_path() {
        for (path, format) in [
            ("etc/os-release", Some(Format::Release)),
            ("app/etc/os-release", None),
            ("var/lib/dpkg/status.d/libpython3.11-minimal", Some(Format::Dpkg)),
            ("var/lib/dpkg/status-old", None),
            ("var/lib/dpkg/info/libc6:amd64.list", Some(Format::DpkgFiles)),
            ("usr/lib/sysimage/rpm/Packages.db", Some(Format::Rpm)),
            ("x/jinja2-3.1.2.dist-info/METADATA", Some(Format::Python)),
            ("x/six.egg-info", Some(Format::Python)),
            ("x/METADATA", None),
            ("app/node_modules/a/package.json", Some(Format::Npm)),
            ("app/node_modules/@s/a/package.json", Some(Format::Npm)),
            ("app/node_modules/a/dist/esm/package.json", None),
            ("app/node_modules/a/node_modules/b/package.json", Some(Format::Npm)),
            ("opt/yarn-v1.22.19/package.json", Some(Format::Npm)),
            ("app/node_modules/a/yarn.lock", None),
            ("yarn.lock", Some(Format::YarnLock)),
            ("app/requirements/prod.txt", Some(Format::Requirements)),
            ("app/requirements-dev.txt", None),
            ("usr/lib/python3/dist-packages/a/requirements.txt", None),
            ("app/Cargo.lock", Some(Format::TomlLock(PackageType::Cargo))),
            ("src/go.mod", Some(Format::GoMod)),
            ("usr/local/go/src/go.mod", None),
            ("root/go/pkg/mod/example.com/a@v1.0.0/go.sum", None),
            ("app/mix.lock", Some(Format::UnsupportedLock("Mix for Elixir"))),
            ("opt/conda/conda-meta/history", None),
            ("opt/conda/conda-meta/zlib-1.3.1-hb9d3cd8_2.json", Some(Format::Conda)),
            ("var/lib/rpmmanifest/container-manifest-2", Some(Format::RpmList)),
            ("opt/bitnami/redis/.spdx-redis.spdx", Some(Format::Bitnami)),
            ("usr/lib/ruby/gems/3.1.0/specifications/default/json-2.6.1.gemspec", Some(Format::Gem)),
            ("usr/lib/ruby/gems/3.1.0/gems/a-1/a.gemspec", None),
            ("app/app.deps.json", Some(Format::Nuget)),
            ("app/lib/x.jar", Some(Format::Java)),
            ("jar", None),
        ] {
            assert_eq!(Format::from_path(path), format, "{path}");
        }
    }

    fn scan_file(path: &str, content: &[u8]) -> FileScan {
        Format::from_path(path).unwrap().scan(path, content, &mut FileOwners::default())
    }

    #[test]
    fn tolerates_empty_project_files_and_templates() {
        for path in [
            "app/package.json",
            "app/yarn.lock",
            "app/Cargo.lock",
            "app/composer.lock",
            "app/a.jar",
            "app/mix.lock",
        ] {
            assert_eq!(scan_file(path, b" \n"), FileScan::default(), "{path}");
        }

        for (path, content) in [
            ("app/package.json", "{ \"name\": <%= name %> }"),
            ("app/package.json", "{ \"name\": \"{{name}}\", \"version\": \"1.0.0\" }"),
            ("app/composer.lock", "{% if php %}{}{% endif %}"),
            ("app/go.mod", "module {{ .Module }}\nrequire example.com/a {{ .Version }}\n"),
        ] {
            let scan = scan_file(path, content.as_bytes());
            assert_eq!((scan.packages.len(), scan.unread.len(), scan.harmless.len()), (0, 0, 1), "{content}");
        }

        for (path, content) in [
            ("app/node_modules/a/package.json", "{ \"name\": "),
            ("app/node_modules/a/package.json", ""),
            ("app/package-lock.json", "{ \"packages\": "),
            ("lib/apk/db/installed", "{{ hello }}"),
        ] {
            assert_eq!(scan_file(path, content.as_bytes()).unread.len(), 1, "{path}: {content}");
        }
    }

    #[test]
    fn parses_text_with_a_byte_order_mark() {
        let requirements_text = "idna==3.6\r\n";
        let utf16: Vec<u8> =
            format!("\u{feff}{requirements_text}").encode_utf16().flat_map(u16::to_le_bytes).collect();
        for content in
            [requirements_text.as_bytes(), format!("\u{feff}{requirements_text}").as_bytes(), &utf16]
        {
            assert_eq!(scan_file("requirements.txt", content).packages[0].purl, "pkg:pypi/idna@3.6");
        }
    }
}
