//! The model of a CI pipeline, independent of the system that runs it.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use crate::script::Script;

/// The name and value of an environment variable.
pub(crate) type Variable = (String, String);
pub(crate) type Variables = Vec<Variable>;

#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Pipeline {
    pub(crate) agent: Option<String>,
    pub(crate) workspace: Workspace,
    pub(crate) environment: Variables,
    /// The ID of the login for each registry that the runner pulls from.
    pub(crate) pull_credentials: BTreeMap<String, String>,
    pub(crate) groups: Vec<Group>,
}

/// The working directories of the stages in Jenkins. GitLab's are always fresh.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Workspace {
    /// All stages of a build run in one directory.
    Shared,
    /// Each stage starts from a clean checkout and the artifacts of earlier stages.
    Fresh,
}

/// Stages that run at the same time.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Group {
    /// The name of a `parallel` item; `None` for a single stage.
    pub(crate) name: Option<String>,
    /// At least one stage.
    pub(crate) stages: Vec<Stage>,
}

/// A named list of commands, rendered as one Jenkins stage or one GitLab job.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Stage {
    pub(crate) name: String,
    pub(crate) script: Script,
    pub(crate) image: Option<String>,
    /// The container's `USER[:GROUP]`.
    pub(crate) user: Option<String>,
    /// Options of `docker run`.
    pub(crate) container_options: Option<String>,
    pub(crate) environment: Variables,
    pub(crate) secrets: Vec<Secret>,
    pub(crate) services: Vec<Service>,
    pub(crate) artifacts: Vec<String>,
    pub(crate) junit: Vec<String>,
    pub(crate) cache: Vec<String>,
    /// The time limit of one try.
    pub(crate) timeout: Duration,
    pub(crate) tries: u8,
    pub(crate) branches: Vec<String>,
    pub(crate) tags: Vec<String>,
    pub(crate) needs_approval: bool,
    /// The environment that the stage deploys to.
    pub(crate) deployment: Option<String>,
    /// The GitLab environment whose variables a stage gets without deploying to it.
    pub(crate) secret_scope: Option<String>,
}

/// A container that runs during a stage, such as a database.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Service {
    pub(crate) host: String,
    pub(crate) image: String,
    pub(crate) environment: Variables,
}

/// A secret that a stage needs: the name of its variable, and its ID in the credential store.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Secret {
    pub(crate) name: String,
    pub(crate) id: String,
    pub(crate) kind: SecretKind,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum SecretKind {
    Text,
    File,
    Login,
}

impl Pipeline {
    pub(crate) fn stages(&self) -> impl Iterator<Item = &Stage> {
        self.groups.iter().flat_map(|group| &group.stages)
    }

    /// Returns the variables in effect in a stage, without those that its secrets override.
    pub(crate) fn variables_of(&self, stage: &Stage) -> Variables {
        let secret_names: BTreeSet<_> = stage.secrets.iter().flat_map(Secret::variables).collect();
        let mut variables = merge(&[&self.environment, &stage.environment]);
        variables.retain(|(name, _)| !secret_names.contains(name));
        variables
    }
}

/// Merges lists of variables; a later value wins.
pub(crate) fn merge(lists: &[&[Variable]]) -> Variables {
    let mut seen = BTreeSet::new();
    let all = lists.iter().flat_map(|list| list.iter());
    let mut variables: Variables = all.rev().filter(|(name, _)| seen.insert(name)).cloned().collect();
    variables.reverse();
    variables
}

impl Group {
    pub(crate) fn name(&self) -> &str {
        self.name.as_ref().unwrap_or_else(|| &self.stages[0].name)
    }
}

impl Stage {
    pub(crate) fn is_unconditional(&self) -> bool {
        self.branches.is_empty() && self.tags.is_empty()
    }

    pub(crate) fn runs_as_root(&self) -> bool {
        matches!(self.user.as_ref().and_then(|user| user.split(':').next()), Some("root" | "0"))
    }
}

impl Secret {
    /// Returns the endings of the names of the secret's variables.
    pub(crate) fn suffixes(&self) -> &'static [&'static str] {
        match self.kind {
            SecretKind::Login => &["_USER", "_PASSWORD"],
            SecretKind::Text | SecretKind::File => &[""],
        }
    }

    /// Returns the names of the environment variables that hold the secret.
    pub(crate) fn variables(&self) -> Vec<String> {
        self.suffixes().iter().map(|suffix| format!("{}{suffix}", self.name)).collect()
    }
}
