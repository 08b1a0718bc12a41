//! Who wants which file, by its path, and what it is worth in memory.
#![expect(clippy::case_sensitive_file_extension_comparisons, reason = "so do those who look for these files")]

use std::borrow::Cow;
use std::io::Read;

use image_records::UnreadableFile;
use records::PackageType;

use crate::owners::Owners;
use crate::told::Told;
use crate::{
    apk, bitnami, bun, composer, dpkg, foreign, gem, gomod, gradle, java, lock, node, nuget, python, release,
    rpm,
};

/// What a file is by its path.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Format {
    /// The distribution's name.
    Release,
    /// dpkg's packages, all or one.
    Dpkg,
    /// The files of one of dpkg's packages.
    DpkgFiles,
    /// apk's packages.
    Apk,
    /// rpm's packages.
    Rpm,
    /// What `SQLite` has not yet written into rpm's packages.
    RpmLog,
    /// rpm's packages as a list, where there is no database.
    RpmList,
    /// A component of Bitnami's.
    Bitnami,
    /// All components of Bitnami's.
    BitnamiList,
    /// A distribution of Python.
    Python,
    /// What a project of Python wants, or one of Rust.
    TomlLock(PackageType),
    /// The same for Python by Pipenv.
    Pipfile,
    /// The same by pip.
    Requirements,
    /// What a project of Go wants.
    GoMod,
    /// What it has fetched.
    GoSum,
    /// What a project of Gradle wants.
    GradleLock,
    /// A package of Node.
    Npm,
    /// What a project of Node wants.
    NpmLock,
    /// The same by yarn.
    YarnLock,
    /// The same by pnpm.
    PnpmLock,
    /// The same by Bun.
    BunLock,
    /// A gem of Ruby.
    Gem,
    /// What a project of Ruby wants.
    GemLock,
    /// Packages of PHP.
    Composer,
    /// What a project of PHP wants.
    ComposerLock,
    /// Packages of a program of .NET.
    Nuget,
    /// What a project of .NET wants.
    NugetLock,
    /// An archive of Java.
    Java,
    /// A lock file of a tool that is not known here.
    ForeignLock(&'static str),
    /// What a tool that is not known here has installed.
    Foreign(&'static str),
}

/// Who has these folders has packages in them, which carry the lock files of those who made them.
const OF_OTHERS: [&str; 6] = ["node_modules", "site-packages", "dist-packages", "gems", "vendor", "registry"];
/// What stands in a template where its reader puts something.
const BLANKS: [&str; 3] = ["{{", "<%", "{%"];

impl Format {
    /// What a file is; `None` if its path does not say.
    pub(crate) fn of(path: &str) -> Option<Self> {
        let (folder, name) = path.rsplit_once('/').unwrap_or(("", path));
        let format = match (folder, name) {
            ("etc" | "usr/lib", _)
                if release::OS_RELEASE.contains(&path) || release::LEGACY.contains(&path) =>
            {
                Self::Release
            }
            ("var/lib/dpkg/status.d", _) if name.ends_with(".md5sums") => Self::DpkgFiles,
            ("var/lib/dpkg", "status") | ("var/lib/dpkg/status.d", _) => Self::Dpkg,
            ("var/lib/dpkg/info", _) if name.ends_with(".list") => Self::DpkgFiles,
            ("lib/apk/db" | "usr/lib/apk/db", "installed") => Self::Apk,
            (
                "var/lib/rpm" | "usr/lib/sysimage/rpm" | "usr/share/rpm",
                "Packages" | "Packages.db" | "rpmdb.sqlite",
            ) => Self::Rpm,
            ("var/lib/rpm" | "usr/lib/sysimage/rpm" | "usr/share/rpm", "rpmdb.sqlite-wal") => Self::RpmLog,
            ("var/lib/rpmmanifest", "container-manifest-2") => Self::RpmList,
            ("opt/bitnami", ".bitnami_components.json") => Self::BitnamiList,
            _ if path.starts_with("opt/bitnami/") && name.starts_with(".spdx-") => Self::Bitnami,
            _ => match foreign::installer(path) {
                Some(whose) => Self::Foreign(whose),
                None => return Self::of_language(folder, name),
            },
        };
        Some(format)
    }

    fn of_language(folder: &str, name: &str) -> Option<Self> {
        let format = match name {
            "METADATA" if folder.ends_with(".dist-info") => Self::Python,
            "PKG-INFO" if folder.ends_with(".egg-info") || folder.ends_with("EGG-INFO") => Self::Python,
            "package.json" if is_package(folder) => Self::Npm,
            "installed.json" if folder.ends_with("vendor/composer") => Self::Composer,
            _ if let Some(lock) = Self::of_lock(folder, name) => {
                let is_of_others = folder.split('/').any(|part| OF_OTHERS.contains(&part))
                    || folder.contains("go/pkg/mod/")
                    // Go's own library, with what it has of others.
                    || matches!(lock, Self::GoMod | Self::GoSum)
                        && ["usr/local/go/", "usr/lib/go", "usr/share/go"].iter().any(|go| folder.starts_with(go));
                return (!is_of_others).then_some(lock);
            }
            _ => match name.rsplit_once('.')? {
                (_, "egg-info") => Self::Python,
                (_, "gemspec") if folder.split('/').any(|part| part == "specifications") => Self::Gem,
                (program, "json") if program.ends_with(".deps") => Self::Nuget,
                (_, ending) if java::ENDINGS.contains(&ending) => Self::Java,
                _ => return None,
            },
        };
        Some(format)
    }

    /// What says what a project wants.
    fn of_lock(folder: &str, name: &str) -> Option<Self> {
        Some(match name {
            "package-lock.json" | "npm-shrinkwrap.json" => Self::NpmLock,
            "yarn.lock" => Self::YarnLock,
            "pnpm-lock.yaml" => Self::PnpmLock,
            "bun.lock" | "bun.lockb" => Self::BunLock,
            "Gemfile.lock" | "gems.locked" => Self::GemLock,
            "composer.lock" => Self::ComposerLock,
            "packages.lock.json" => Self::NugetLock,
            "Cargo.lock" => Self::TomlLock(PackageType::Cargo),
            "poetry.lock" | "uv.lock" | "pdm.lock" => Self::TomlLock(PackageType::Pypi),
            "Pipfile.lock" => Self::Pipfile,
            "go.mod" => Self::GoMod,
            "go.sum" => Self::GoSum,
            "gradle.lockfile" => Self::GradleLock,
            _ if name.starts_with("pylock.") && name.ends_with(".toml") => Self::TomlLock(PackageType::Pypi),
            _ if name.ends_with(".lockfile") && folder.ends_with("dependency-locks") => Self::GradleLock,
            _ if is_requirements(folder, name) => Self::Requirements,
            _ => return foreign::lock(name).map(Self::ForeignLock),
        })
    }

    /// Whether it is the list of all a distribution has installed.
    pub(crate) fn is_database(self) -> bool {
        matches!(self, Self::Dpkg | Self::Apk | Self::Rpm | Self::RpmList)
    }

    /// Whether it says what was wanted, not what is there.
    pub(crate) fn is_lock(self) -> bool {
        self.locks().is_some() || matches!(self, Self::ForeignLock(_))
    }

    /// The kind of packages it wants, if it is a lock file that is known here.
    pub(crate) fn locks(self) -> Option<PackageType> {
        Some(match self {
            Self::TomlLock(kind) => kind,
            Self::Pipfile | Self::Requirements => PackageType::Pypi,
            Self::GoMod | Self::GoSum => PackageType::Golang,
            Self::GradleLock => PackageType::Maven,
            Self::NpmLock | Self::YarnLock | Self::PnpmLock | Self::BunLock => PackageType::Npm,
            Self::GemLock => PackageType::Gem,
            Self::ComposerLock => PackageType::Composer,
            Self::NugetLock => PackageType::Nuget,
            _ => return None,
        })
    }

    /// The largest one that is read.
    pub(crate) fn limit_bytes(self) -> u64 {
        match self {
            Self::Java | Self::Rpm | Self::RpmLog => 1 << 30,
            _ => 128 << 20,
        }
    }

    /// What a file tells. Releases and what rpm has are read elsewhere.
    pub(crate) fn read(self, path: &str, content: &[u8], owners: &mut Owners) -> Told {
        let content = &*plain(content);
        // What names a project and what it wants: no package is here by it.
        let is_plan = self.is_lock() || self == Self::Npm && !path.contains("node_modules/");
        if content.trim_ascii().is_empty() && (is_plan || self == Self::Java) {
            return Told::default();
        }
        let mut told = self.told(path, content, owners);
        let is_template =
            || BLANKS.iter().any(|blank| memchr::memmem::find(content, blank.as_bytes()).is_some());
        if is_plan && !told.unread.is_empty() && (self == Self::Npm || is_template()) {
            told.harmless = std::mem::take(&mut told.unread);
        }
        let found = told.packages.len();
        told.packages.retain(|package| !is_blank(&package.name) && !is_blank(&package.version));
        if told.packages.len() < found {
            let why = "a template without names or versions".to_owned();
            told.harmless.push(UnreadableFile { location: path.to_owned(), why });
        }
        told
    }

    fn told(self, path: &str, content: &[u8], owners: &mut Owners) -> Told {
        let text = || -> Cow<'_, str> { String::from_utf8_lossy(content) };
        let read = match self {
            Self::Java => return java::packages(path, content),
            Self::DpkgFiles => {
                dpkg::files(path, &text(), owners);
                Ok(Vec::new())
            }
            Self::Release | Self::Rpm | Self::RpmLog => Ok(Vec::new()),
            Self::RpmList => return rpm::list(path, &text()),
            Self::Dpkg => return dpkg::packages(path, &text()),
            Self::Apk => return apk::packages(path, &text(), owners),
            Self::Bitnami => bitnami::described(path, content),
            Self::BitnamiList => bitnami::listed(path, content),
            Self::Python => python::packages(path, &text()),
            Self::TomlLock(kind) => return lock::packages(kind, path, &text()),
            Self::Pipfile => python::pipfile_lock(path, content),
            Self::Requirements => Ok(python::requirements(path, &text())),
            Self::GoMod => gomod::required(path, &text()),
            Self::GoSum => gomod::fetched(path, &text()),
            Self::GradleLock => return gradle::lock(path, &text()),
            Self::Npm => node::manifest(path, content),
            Self::NpmLock => return node::npm_lock(path, content),
            Self::YarnLock => node::yarn_lock(path, &text()),
            Self::PnpmLock => node::pnpm_lock(path, &text()),
            Self::BunLock => bun::lock(path, &text()),
            Self::Gem => gem::specification(path, &text()),
            Self::GemLock => gem::lock(path, &text()),
            Self::Composer => return composer::installed(path, content),
            Self::ComposerLock => return composer::lock(path, content),
            Self::Nuget => nuget::dependencies(path, content),
            Self::NugetLock => nuget::lock(path, content),
            Self::ForeignLock(whose) => Err(format!("a lock file of {whose}, which is not supported")),
            Self::Foreign(whose) => Err(format!("packages installed by {whose}, which are not supported")),
        };
        Told::whole(path, read)
    }
}

/// Text as UTF-8, however an editor saved it.
fn plain(content: &[u8]) -> Cow<'_, [u8]> {
    let marks = [&b"\xef\xbb\xbf"[..], b"\xff\xfe", b"\xfe\xff"];
    let mut text = Vec::new();
    if marks.iter().any(|mark| content.starts_with(mark))
        && text_input::InputReader::text(content).read_to_end(&mut text).is_ok()
    {
        return Cow::Owned(text);
    }
    Cow::Borrowed(content)
}

/// Whether a template's reader has something to put there.
fn is_blank(word: &str) -> bool {
    BLANKS.iter().any(|blank| word.contains(blank)) || word.contains("${")
}

/// `requirements.txt`, `requirements-prod.txt`, `prod-requirements.txt`, `requirements/prod.txt`;
/// not those that only who works on the project installs.
fn is_requirements(folder: &str, name: &str) -> bool {
    let Some(stem) = name.strip_suffix(".txt") else { return false };
    let is_one = stem.starts_with("requirements")
        || stem.ends_with("requirements")
        || folder.ends_with("requirements");
    is_one && !stem.split(['-', '_', '.']).any(|part| lock::FOR_DEVELOPERS.contains(&part))
}

/// Whether a folder is that of a package of Node: below `node_modules` only one
/// named as such is, deeper ones are parts of it.
fn is_package(folder: &str) -> bool {
    let Some((_, name)) = folder.rsplit_once("node_modules/") else {
        return !folder.ends_with("node_modules");
    };
    name.split('/').count() == if name.starts_with('@') { 2 } else { 1 }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_path_says_what_a_file_is() {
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
            ("app/mix.lock", Some(Format::ForeignLock("Mix for Elixir"))),
            ("opt/conda/conda-meta/history", Some(Format::Foreign("conda"))),
            ("var/lib/rpmmanifest/container-manifest-2", Some(Format::RpmList)),
            ("opt/bitnami/redis/.spdx-redis.spdx", Some(Format::Bitnami)),
            ("usr/lib/ruby/gems/3.1.0/specifications/default/json-2.6.1.gemspec", Some(Format::Gem)),
            ("usr/lib/ruby/gems/3.1.0/gems/a-1/a.gemspec", None),
            ("app/app.deps.json", Some(Format::Nuget)),
            ("app/lib/x.jar", Some(Format::Java)),
            ("jar", None),
        ] {
            assert_eq!(Format::of(path), format, "{path}");
        }
    }

    fn read(path: &str, content: &[u8]) -> Told {
        Format::of(path).unwrap().read(path, content, &mut Owners::default())
    }

    #[test]
    fn what_could_not_have_told_of_a_package_is_harmless() {
        for path in [
            "app/package.json",
            "app/yarn.lock",
            "app/Cargo.lock",
            "app/composer.lock",
            "app/a.jar",
            "app/mix.lock",
        ] {
            assert_eq!(read(path, b" \n"), Told::default(), "{path}");
        }
        for (path, content) in [
            ("app/package.json", "{ \"name\": <%= name %> }"),
            ("app/package.json", "{ \"name\": \"{{name}}\", \"version\": \"1.0.0\" }"),
            ("app/composer.lock", "{% if php %}{}{% endif %}"),
            ("app/go.mod", "module {{ .Module }}\nrequire example.com/a {{ .Version }}\n"),
        ] {
            let told = read(path, content.as_bytes());
            assert_eq!((told.packages.len(), told.unread.len(), told.harmless.len()), (0, 0, 1), "{content}");
        }
        for (path, content) in [
            ("app/node_modules/a/package.json", "{ \"name\": "),
            ("app/node_modules/a/package.json", ""),
            ("app/package-lock.json", "{ \"packages\": "),
            ("lib/apk/db/installed", "{{ hello }}"),
        ] {
            assert_eq!(read(path, content.as_bytes()).unread.len(), 1, "{path}: {content}");
        }
    }

    #[test]
    fn a_list_is_the_same_however_an_editor_saved_it() {
        let text = "idna==3.6\r\n";
        let wide: Vec<u8> = format!("\u{feff}{text}").encode_utf16().flat_map(u16::to_le_bytes).collect();
        for content in [text.as_bytes(), format!("\u{feff}{text}").as_bytes(), &wide] {
            assert_eq!(read("requirements.txt", content).packages[0].purl, "pkg:pypi/idna@3.6");
        }
    }
}
