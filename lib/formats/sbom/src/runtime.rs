//! The runtimes and servers that are recognized outside of any package manager.

use delivery_records::{Package, PackageType};

/// A runtime or server that images commonly unpack or compile instead of installing a package.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Runtime {
    /// A Java runtime or development kit.
    Java,
    /// nginx, also as part of `OpenResty`.
    Nginx,
    /// Node.js.
    Node,
    /// PHP.
    Php,
    /// The PostgreSQL server.
    Postgresql,
    /// `CPython`.
    Python,
    /// The Redis server.
    Redis,
    /// Ruby.
    Ruby,
}

impl Runtime {
    /// Looks up a runtime by the name that img-sbom, Syft or conda gives it.
    pub fn from_name(name: &str) -> Option<Self> {
        Some(match name.rsplit('/').next()? {
            "java" | "jdk" | "jre" | "openjdk" => Self::Java,
            "nginx" => Self::Nginx,
            "node" | "nodejs" => Self::Node,
            "php" | "php-cli" | "php-fpm" => Self::Php,
            "postgresql" => Self::Postgresql,
            "ruby" => Self::Ruby,
            "python" => Self::Python,
            "redis" | "redis-server" => Self::Redis,
            _ => return None,
        })
    }

    /// Returns the name in package records, which is also that of Bitnami's advisories.
    pub fn name(self) -> &'static str {
        match self {
            Self::Java => "java",
            Self::Nginx => "nginx",
            Self::Node => "node",
            Self::Php => "php",
            Self::Postgresql => "postgresql",
            Self::Ruby => "ruby",
            Self::Python => "python",
            Self::Redis => "redis",
        }
    }

    /// Converts a version to the form that advisories use: Java's `1.8.0_452-b09` becomes `8.0.452`, and PostgreSQL's
    /// `16.4` becomes `16.4.0`.
    pub fn advisory_version(self, version: &str) -> String {
        match self {
            Self::Java => {
                let version = version.split(['+', '-']).next().unwrap_or_default();
                version.trim_prefix("1.").replace('_', ".")
            }
            Self::Postgresql if version.matches('.').count() == 1 => format!("{version}.0"),
            _ => version.to_owned(),
        }
    }

    /// Removes the runtimes that a distribution's or Bitnami's package accounts for, by name and directory.
    /// Distributions backport fixes, so only their own advisories apply.
    pub fn remove_packaged(packages: &mut Vec<Package>) {
        let runtimes = [
            Self::Java,
            Self::Nginx,
            Self::Node,
            Self::Php,
            Self::Postgresql,
            Self::Python,
            Self::Redis,
            Self::Ruby,
        ];

        let packaged = |is_source: fn(PackageType) -> bool| -> Vec<Self> {
            let names = || packages.iter().filter(|package| is_source(package.kind));
            let is_packaged = |runtime: &Self| names().any(|package| runtime.is_package_name(&package.name));
            runtimes.into_iter().filter(is_packaged).collect()
        };
        let by_distro = packaged(PackageType::is_distro);
        let by_bitnami = packaged(|kind| kind == PackageType::Bitnami);

        packages.retain(|package| {
            let runtime =
                if package.kind == PackageType::Generic { Self::from_name(&package.name) } else { None };
            let Some(runtime) = runtime else { return true };
            let is_below = |dir: &str| package.location.starts_with(dir);
            let is_system_file =
                ["usr/bin/", "usr/sbin/", "usr/lib/", "usr/lib64/"].into_iter().any(is_below);
            let is_from_distro = is_system_file && by_distro.contains(&runtime);
            let is_from_bitnami = is_below("opt/bitnami/") && by_bitnami.contains(&runtime);
            package.owner.is_none() && !is_from_distro && !is_from_bitnami
        });
    }

    fn is_package_name(self, name: &str) -> bool {
        match self {
            Self::Java => {
                name == "java" || name == "jre" || name.contains("openjdk") || name.contains("corretto")
            }
            Self::Node => name == "node" || name.starts_with("nodejs"),
            _ => name.trim_start_matches("lib").starts_with(self.name()),
        }
    }
}
