//! Maps secrets to GitLab's project variables.
//!
//! A project variable has one value for a name, while Jenkins binds any credential to any name. So if stages
//! take one name from different secrets, each secret is stored under its ID, and the job copies it.

use std::collections::{BTreeMap, BTreeSet};

use crate::pipeline::{Pipeline, Secret, Stage};

pub(crate) struct ProjectVariables {
    /// The variable names that different secrets set.
    ambiguous_names: BTreeSet<String>,
    names: BTreeSet<String>,
}

impl ProjectVariables {
    /// Fails with the reason if two secrets would need the same project variable.
    pub(crate) fn new(pipeline: &Pipeline) -> Result<Self, String> {
        let secrets = || pipeline.stages().flat_map(|stage| &stage.secrets);
        let is_same = |a: &Secret, b: &Secret| (&a.id, a.kind) == (&b.id, b.kind);
        let mut variables = Self { ambiguous_names: BTreeSet::new(), names: BTreeSet::new() };
        let mut first_users = BTreeMap::new();
        for secret in secrets() {
            for name in secret.variables() {
                if !is_same(first_users.entry(name.clone()).or_insert(secret), secret) {
                    variables.ambiguous_names.insert(name);
                }
            }
        }

        let mut owners = BTreeMap::new();
        for secret in secrets() {
            for source in variables.sources(secret) {
                let owner = *owners.entry(source.clone()).or_insert(secret);
                if !is_same(owner, secret) {
                    return Err(format!(
                        "the secrets {} and {} both need the project variable {source}",
                        owner.id, secret.id
                    ));
                }
            }
        }

        variables.names = owners.into_keys().collect();
        Ok(variables)
    }

    pub(crate) fn contains(&self, name: &str) -> bool {
        self.names.contains(name)
    }

    /// Returns the project variables of a secret, in the order of [`Secret::variables`].
    fn sources(&self, secret: &Secret) -> Vec<String> {
        let names = secret.variables();
        if !names.iter().any(|name| self.ambiguous_names.contains(name)) {
            return names;
        }
        let stem = secret.id.to_ascii_uppercase().replace(|c: char| !c.is_ascii_alphanumeric(), "_");
        let prefix = if stem.starts_with(|c: char| c.is_ascii_digit()) { "_" } else { "" };
        secret.suffixes().iter().map(|suffix| format!("{prefix}{stem}{suffix}")).collect()
    }

    /// Returns the shell commands that check a stage's secrets and give them their names.
    pub(crate) fn import_commands(&self, stage: &Stage) -> Vec<String> {
        let mut commands = Vec::new();
        let mut copies = String::new();
        for secret in &stage.secrets {
            for (name, source) in secret.variables().into_iter().zip(self.sources(secret)) {
                // The shell's error names the missing variable, and never prints a secret's value.
                commands.push(format!(
                    "test \"${{{source}:?is no variable of this project, or a protected one}}\""
                ));
                if name != source {
                    copies += &format!(" {name}=\"${source}\"");
                }
            }
        }

        // One command, so that all values are read before any is overwritten.
        if !copies.is_empty() {
            commands.push(format!("export{copies}"));
        }
        commands
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Returns the last import command of each of two stages.
    fn imports(first: &str, second: &str) -> Result<Vec<String>, String> {
        let document = format!(
            "stages: [{{name: a, run: x, secrets: {first}}}, {{name: b, run: x, secrets: {second}}}]"
        );
        let pipeline = crate::document::parse(&document).unwrap();
        let variables = ProjectVariables::new(&pipeline)?;
        Ok(pipeline.stages().map(|stage| variables.import_commands(stage).pop().unwrap()).collect())
    }

    #[test]
    fn a_name_with_one_secret_is_the_project_variable() {
        assert!(
            imports("{A: x}", "{A: x}").unwrap().iter().all(|command| command.starts_with("test \"${A:?"))
        );
    }

    #[test]
    fn a_name_with_two_secrets_is_copied_from_their_ids() {
        assert_eq!(
            imports("{KUBECONFIG: {file: kube-test}}", "{KUBECONFIG: {file: 7f.live}}").unwrap(),
            [r#"export KUBECONFIG="$KUBE_TEST""#, r#"export KUBECONFIG="$_7F_LIVE""#]
        );
        assert_eq!(
            imports("{DB: {login: test}}", "{DB_USER: admin}").unwrap(),
            [r#"export DB_USER="$TEST_USER" DB_PASSWORD="$TEST_PASSWORD""#, r#"export DB_USER="$ADMIN""#]
        );
    }

    #[test]
    fn two_secrets_never_share_a_project_variable() {
        assert!(imports("{A: a-b}", "{A: a.b}").unwrap_err().ends_with("variable A_B"));
        assert!(imports("{A: b, B: other}", "{A: c}").unwrap_err().ends_with("variable B"));
    }
}
