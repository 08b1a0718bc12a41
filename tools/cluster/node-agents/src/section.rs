//! The files of one section of the document.

use std::path::Path;

use cli::Context;
use file_transaction::DesiredEntry;
use platform::{Host, Maintenance, Packages, Platform};
use serde_json::{Value, json};

use crate::sources::Sources;

/// A section of the platform document.
#[derive(Clone, Copy, Debug, PartialEq, Eq, clap::ValueEnum)]
pub(crate) enum Kind {
    Monitoring,
    Logging,
    Backup,
    Volumes,
    Renewal,
    Approver,
    Spread,
}

impl Kind {
    pub(crate) const ALL: [Self; 7] = [
        Self::Monitoring,
        Self::Logging,
        Self::Backup,
        Self::Volumes,
        Self::Renewal,
        Self::Approver,
        Self::Spread,
    ];
}

pub(crate) struct Setting<'a> {
    pub(crate) platform: &'a Platform,
    pub(crate) host: &'a Host,
    pub(crate) root: &'a Path,
    pub(crate) tools_dir: &'a str,
    pub(crate) sources: &'a Sources<'a>,
}

impl Setting<'_> {
    /// Returns the path of one of Bareplane's commands on the host.
    pub(crate) fn tool(&self, name: &str) -> String {
        format!("{}/{name}", self.tools_dir)
    }

    /// Returns the assignment of the search path for a unit.
    pub(crate) fn search_path(&self) -> String {
        format!("PATH={}:/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin", self.tools_dir)
    }
}

/// The mode of files whose content is secret.
const SECRET_MODE: u32 = 0o600;

/// The files that a section wants on a host.
pub(crate) struct Section {
    /// Every path that the section can have. Those without a file must not exist.
    paths: Vec<String>,
    files: Vec<(String, Vec<u8>, u32)>,
}

impl Section {
    pub(crate) fn new(paths: &[&str]) -> Self {
        Self { paths: paths.iter().map(|path| (*path).to_owned()).collect(), files: Vec::new() }
    }

    /// Adds a path whose name depends on the document.
    pub(crate) fn add_path(&mut self, path: &str) {
        if self.paths.iter().all(|known| known != path) {
            self.paths.push(path.to_owned());
        }
    }

    pub(crate) fn add(&mut self, path: &str, content: impl Into<Vec<u8>>) {
        self.files.push((path.to_owned(), content.into(), 0o644));
    }

    pub(crate) fn add_script(&mut self, path: &str, content: &str) {
        self.files.push((path.to_owned(), content.into(), 0o755));
    }

    pub(crate) fn add_secret(&mut self, path: &str, content: Vec<u8>) {
        self.files.push((path.to_owned(), content, SECRET_MODE));
    }

    /// Adds a staged file under its own name, if the document has it. Returns whether it does.
    pub(crate) fn add_source(&mut self, path: &str, sources: &Sources) -> cli::Result<bool> {
        let Some(content) = sources.read(path)? else { return Ok(false) };
        self.add_secret(path, content);
        Ok(true)
    }

    /// Adds the document for a timer's command, without the sections whose free text may hold a secret.
    pub(crate) fn add_document(&mut self, path: &str, platform: &Platform) -> cli::Result<()> {
        let maintenance = Maintenance::default();
        let packages = Packages::default();
        let document = Platform { maintenance, packages, image_updates: None, ..platform.without_addons() };
        self.add(path, serde_json::to_string_pretty(&document).invalid("printing the document")? + "\n");
        Ok(())
    }

    /// Adds a document with little more than the hosts and their network, so that most edits leave it as it is.
    pub(crate) fn add_hosts(&mut self, path: &str, platform: &Platform) -> cli::Result<()> {
        self.add(
            path,
            serde_json::to_string_pretty(&hosts_document(platform)).invalid("printing the document")? + "\n",
        );
        Ok(())
    }

    pub(crate) fn has_file(&self, path: &str) -> bool {
        self.files.iter().any(|(own_path, ..)| *own_path == path)
    }

    pub(crate) fn entries(&self) -> impl Iterator<Item = DesiredEntry> {
        debug_assert!(
            self.files.iter().all(|(path, ..)| self.paths.contains(path)),
            "every file can be removed"
        );

        self.paths.iter().map(|path| match self.files.iter().find(|(own_path, ..)| own_path == path) {
            Some((_, content, SECRET_MODE)) => {
                DesiredEntry::file(path, content.clone(), SECRET_MODE).secret()
            }
            Some((_, content, mode)) => DesiredEntry::file(path, content.clone(), *mode),
            // The old content may be a secret.
            None => DesiredEntry::absent(path).secret(),
        })
    }
}

fn hosts_document(platform: &Platform) -> Value {
    let mut hosts = Vec::new();
    for Host { name, roles, ip, ip6, interface, .. } in &platform.hosts {
        hosts.push(json!({"name": name, "roles": roles, "ip": ip, "ip6": ip6, "interface": interface}));
    }

    let balancing = platform.load_balancing.as_ref();
    json!({
        "version": platform.version,
        "cluster": {"name": platform.cluster.name, "kubernetes": platform.cluster.kubernetes},
        "network": platform.network,
        "load_balancing": balancing.map(|settings| json!({"vrid": settings.vrid, "port": settings.port})),
        "hosts": hosts,
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_document_of_the_hosts_is_valid_with_all_hosts_and_networks() {
        let platform =
            platform::parse(include_str!("../../../../tests/fixtures/examples/platform.yaml")).unwrap();
        let reduced = platform::parse(&hosts_document(&platform).to_string()).unwrap();
        assert_eq!(reduced.network, platform.network);
        assert_eq!(reduced.hosts.len(), platform.hosts.len());
    }
}
