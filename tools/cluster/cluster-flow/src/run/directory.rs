//! The run's private directory on each host, and the files in it.

use std::collections::{BTreeMap, BTreeSet};
use std::fs;

use cli::Context;
use records::host_files::STATE_DIR;

use super::Run;
use super::programs::Programs;
use crate::hosts::Hosts;
use crate::outcome::Outcome;
use crate::remote::{Arg, HostFile, Remote, SHARED_DIR};
use crate::text::abridge;

/// The directories, files and programs that the run has put on the hosts.
pub(crate) struct HostDirs {
    pub(super) id: String,
    /// The hosts on which the directory may exist.
    created: BTreeSet<String>,
    /// The hosts that have each file.
    sent: BTreeMap<HostFile, BTreeSet<String>>,
    pub(super) programs: Programs,
}

impl HostDirs {
    pub(crate) fn new(id: String) -> Self {
        Self { id, created: BTreeSet::new(), sent: BTreeMap::new(), programs: Programs::default() }
    }

    /// Marks the directory as that of the lock's holder, so that the next holder may remove it.
    pub(crate) fn mark_locked(&mut self) {
        self.id += "-locked";
    }

    pub(super) fn mark_sent<'a>(&mut self, file: &HostFile, hosts: impl IntoIterator<Item = &'a str>) {
        self.sent.entry(file.clone()).or_default().extend(hosts.into_iter().map(str::to_owned));
    }

    pub(crate) fn path(&self) -> String {
        format!("{SHARED_DIR}/run-{}", self.id)
    }

    /// Returns the directory for files that are too large for /run. The caller creates it.
    pub(crate) fn disk_path(&self) -> String {
        format!("{STATE_DIR}/run-{}", self.id)
    }
}

impl Run {
    pub(crate) fn stage(&mut self, name: &str, content: impl AsRef<[u8]>) -> cli::Result<HostFile> {
        let file = HostFile(name.to_owned());
        self.work.write(&file.local_name(), content)?;
        self.host_dirs.sent.remove(&file);
        self.prefetched.forget_readers(&file);
        Ok(file)
    }

    /// Stages a snapshot of a local file.
    pub(crate) fn stage_copy(&mut self, name: &str, path: &str) -> cli::Result<HostFile> {
        let content = fs::read(path).invalid(format!("cannot read {path}"))?;
        let file = HostFile(name.to_owned());
        self.work.write_copy(&file.local_name(), &content, path)?;
        Ok(file)
    }

    pub(crate) fn local_path(&self, file: &HostFile) -> String {
        self.work.path(&file.local_name())
    }

    /// Returns a function of `host.sh` that first creates the run's directory on these hosts.
    pub(super) fn in_host_dir(&mut self, hosts: &Hosts, function: &str) -> Remote {
        self.host_dirs.created.extend(hosts.names().map(str::to_owned));
        Remote::host_script(function).arg(self.host_dirs.id.as_str())
    }

    pub(crate) fn create_host_dirs(&mut self, hosts: &Hosts) -> Outcome {
        let hosts = self.available(hosts).filter(|host| !self.host_dirs.created.contains(host.name()));
        let command = self.in_host_dir(&hosts, "create");
        self.step(&hosts, &command)
    }

    /// Sends the files to those of the hosts that lack one.
    pub(crate) fn send(&mut self, hosts: &Hosts, files: &[HostFile]) -> Outcome {
        // With -v each file has its own line, which can name the original.
        let is_batched = !self.options.verbose;
        for batch in files.chunk_by(|a, b| is_batched && a.parent() == b.parent()) {
            let has_file =
                |name: &str, file| self.host_dirs.sent.get(file).is_some_and(|names| names.contains(name));
            let hosts = hosts.filter(|host| !batch.iter().all(|file| has_file(host.name(), file)));
            self.create_host_dirs(&hosts)?;
            let sources: Vec<_> = batch.iter().map(|file| self.local_path(file)).collect();
            let target = if let [file] = batch { file.name() } else { batch[0].parent() };
            self.copy(&hosts, &sources, &format!("{}/{target}", self.host_dirs.path()))?;
            for file in batch {
                self.host_dirs.mark_sent(file, hosts.names());
            }
        }

        Ok(())
    }

    /// Sends the files that a command's arguments name.
    pub(crate) fn provide_files(&mut self, hosts: &Hosts, command: &Remote) -> Outcome {
        if command.args.iter().any(|arg| matches!(arg, Arg::InRunDir(_))) {
            self.create_host_dirs(hosts)?;
        }
        let files: Vec<_> = command.files().cloned().collect();
        self.send(hosts, &files)
    }

    /// Removes the directories, also from workers that were left out.
    pub(crate) fn remove_host_dirs(&mut self) -> Outcome {
        let hosts = self.inventory.named(self.host_dirs.created.iter().map(String::as_str));
        let command = Remote::host_script("remove").arg(self.host_dirs.id.as_str()).timeout("30s");
        let (verb, args) = self.fan_args(&hosts, &command)?;
        let results = self.ssh_fan(&hosts, verb, &args)?.wait()?.results()?;
        let failed: Vec<_> = results
            .iter()
            .filter(|result| result.error.is_some())
            .map(|result| result.host.as_str())
            .collect();

        if !failed.is_empty() {
            self.report.message(format!(
                "{}: {} may be left; a later run removes it",
                abridge(&failed),
                self.host_dirs.path()
            ));
        }
        Ok(())
    }
}
