//! The arguments that all kubeadm-* commands of a run get.

use std::fs;

use serde_json::Value;

use super::Up;
use super::parts::{Packages, Runtime};
use crate::remote::{Arg, HostFile, Remote};
use crate::run::Run;

/// The time limit of a step that pulls images.
pub(super) const PULL_TIMEOUT: &str = "45m";

pub(super) struct Kubeadm {
    extra: Vec<HostFile>,
    /// The arguments for kubeadm itself.
    passed_on: Vec<String>,
}

impl Kubeadm {
    /// Takes a snapshot of the extra documents. The command line replaces the document's keys.
    pub(super) fn stage(run: &mut Run, mut paths: Vec<String>) -> Self {
        let settings = run.platform().cluster.kubeadm.clone();
        if paths.is_empty() {
            paths = settings.extra;
        }

        let mut extra = Vec::new();
        for (index, path) in paths.iter().enumerate() {
            let file = run.stage_copy(&format!("kubeadm-{index}.yaml"), path);
            extra.extend(run.or_local_problem(file));
        }

        let passed_on =
            if run.options.trailing.is_empty() { settings.args } else { run.options.trailing.clone() };
        Self { extra, passed_on }
    }

    pub(super) fn files(&self) -> &[HostFile] {
        &self.extra
    }

    fn documents(&self, run: &Run) -> Vec<Value> {
        let texts = self.extra.iter().filter_map(|file| fs::read_to_string(run.local_path(file)).ok());
        texts
            .flat_map(|text| yaml::parse_all(&text).unwrap_or_default())
            .map(|document| document.value.to_json())
            .collect()
    }

    /// Whether an extra document names the cluster's endpoint.
    pub(super) fn has_endpoint(&self, run: &Run) -> bool {
        self.documents(run).iter().any(|document| document["controlPlaneEndpoint"].is_string())
    }

    /// Whether kubeadm is told to pass over this check of its preflight.
    pub(super) fn ignores(&self, run: &Run, check: &str) -> bool {
        let documents = self.documents(run);
        let lists = documents
            .iter()
            .filter_map(|document| document["nodeRegistration"]["ignorePreflightErrors"].as_array());
        let words = self.passed_on.iter().flat_map(|word| word.split(['=', ',']));
        words
            .chain(lists.flatten().filter_map(Value::as_str))
            .any(|name| name.eq_ignore_ascii_case(check) || name == "all")
    }

    /// Returns the arguments that give a command its host and documents.
    pub(super) fn node_args(&self) -> impl Iterator<Item = Arg> {
        let extra = self.extra.iter().map(|file| Arg::File("--extra=", file.clone()));
        ["--host", "{name}"].map(Arg::from).into_iter().chain(extra).chain([Arg::document()])
    }

    /// Returns `--` and the arguments for kubeadm, if there are any.
    pub(super) fn trailing_args(&self) -> Vec<String> {
        if self.passed_on.is_empty() {
            return Vec::new();
        }
        [&["--".to_owned()], &self.passed_on[..]].concat()
    }
}

fn warns_of(message: &str, start: &str) -> bool {
    ["kubeadm-init: ", "kubeadm-join: "]
        .iter()
        .filter_map(|tool| message.strip_prefix(tool))
        .any(|text| text.starts_with(start))
}

/// Whether the message only counts findings, which the flow reports itself.
pub(super) fn is_finding_count(message: &str) -> bool {
    warns_of(message, "0 fixed, ")
}

/// Hides the messages of a plan that only ask for what earlier parts of the run would do.
pub(super) fn hiding_planned_steps(command: Remote, up: &Up) -> Remote {
    let gets_packages = up.selects(&Packages);
    let gets_runtime = up.selects(&Runtime);
    command.hiding_messages(move |message| {
        let names_step =
            ["`repo-setup apply`", "`runtime-config apply`"].iter().any(|step| message.contains(step));
        (message.starts_with("hint: ") && names_step)
            || (gets_packages
                && (warns_of(message, "kubeadm-version: ") || warns_of(message, "kubelet-version: ")))
            || (gets_runtime && warns_of(message, "runtime: "))
    })
}
