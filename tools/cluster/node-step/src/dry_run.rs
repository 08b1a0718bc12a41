//! Tries an add-on's objects against the API server, without changing any.

use crate::addon::Addon;
use crate::addon_record::{FIELD_MANAGER, Kind};
use crate::chart;
use crate::objects::{has_objects, use_namespace};
use crate::step::{Result, text};

/// The refusals that an earlier step of the same run may end.
const PREMATURE: [&str; 4] =
    ["no matches for kind", "ensure CRDs", "failed calling webhook", "violates PodSecurity"];
const MAX_LINES: usize = 6;

/// Returns the lines of kubectl's messages that the apply would get too.
fn refusals(messages: &str) -> Vec<&str> {
    let is_premature = |line: &str| {
        let lacks_namespace = line.contains("namespaces \"") && line.ends_with("not found");
        lacks_namespace || PREMATURE.iter().any(|words| line.contains(words))
    };
    let lines = messages.lines().filter(|line| !line.trim().is_empty() && !line.starts_with("Warning:"));
    lines.filter(|line| !is_premature(line)).take(MAX_LINES).collect()
}

impl Addon<'_, '_> {
    /// Refuses the add-on if the API server would refuse one of its objects.
    pub(crate) fn dry_run(&self, wanted: &str) -> Result {
        if self.step.succeeds(&["kubectl", "get", "namespace", self.namespace]) {
            return self.try_objects(wanted);
        }

        // The server validates no object of a namespace that is yet to come.
        let elsewhere = Addon { namespace: "default", ..*self };
        use_namespace(self.step, elsewhere.namespace)?;
        let result = elsewhere.try_objects(&elsewhere.wanted()?);
        use_namespace(self.step, self.namespace)?;
        result
    }

    /// Refuses a new chart whose definitions would replace those of another tool.
    pub(crate) fn check_definitions(&self) -> Result {
        let definitions = chart::definitions(self.step, &self.file("tgz"))?;
        let messages = self.messages_of(&definitions, &["--field-manager", FIELD_MANAGER])?;
        match messages.lines().find(|line| line.contains("Apply failed with")) {
            Some(conflict) => {
                let why = "its definitions exist, and belong to another tool";
                Err(self.refuse("addon-owner", conflict, why, "remove that tool, or leave the add-on out"))
            }
            None => Ok(()),
        }
    }

    fn try_objects(&self, manifest: &str) -> Result {
        let manager = match self.kind() {
            Kind::Manifest => FIELD_MANAGER,
            Kind::Chart => "helm",
        };
        let messages = self.messages_of(manifest, &["--field-manager", manager, "--force-conflicts"])?;
        let refusals = refusals(&messages);
        if refusals.is_empty() {
            return Ok(());
        }

        let fix =
            "correct it; an object whose field cannot change needs a new name, or must be deleted first";
        Err(self.refuse("addon-invalid", &refusals.join("; "), "the API server refuses it", fix))
    }

    /// Returns kubectl's messages if the dry run fails.
    fn messages_of(&self, manifest: &str, options: &[&str]) -> Result<String> {
        if !has_objects(manifest) {
            return Ok(String::new());
        }
        let apply = ["kubectl", "apply", "--dry-run=server", "--server-side", "-f", "-"];
        let output = self.step.run(&[&apply, options].concat(), manifest)?;
        Ok(if output.exit.success() { String::new() } else { text(&output.stderr) })
    }
}

#[cfg(test)]
mod tests {
    #[test]
    fn what_the_run_itself_brings_is_no_refusal() {
        let messages = "Warning: spec.template: deprecated\n\
            Error from server (NotFound): namespaces \"shop\" not found\n\
            resource mapping not found for name: \"a\": no matches for kind \"Kafka\"\nensure CRDs are installed first\n\
            The Job \"migrate\" is invalid: spec.template: field is immutable\n";
        assert_eq!(
            super::refusals(messages),
            ["The Job \"migrate\" is invalid: spec.template: field is immutable"]
        );
    }
}
