//! Edits pull policies and pins digests for `plan` and `apply`.

use ci_options::manifests::{FileEdit, ManifestArgs, ManifestFile};
use cli::{Answer, Context, Error, Out, Result};
use oci::Digest;
use records::{Finding, Status};
use yaml::edit::Node;
use yaml::manifests::{Editor, ResolvedDocument, is_placeholder};

use crate::image::{DefaultedBy, Image, ImageName, ParsedName};
use crate::pin::DigestResolver;
use crate::report::{self, FileReport};
use crate::rules::{self, Policy, Rules};
use crate::target::DigestTarget;
use crate::templates::Templates;

/// Options of `plan` and `apply`.
#[derive(clap::Args)]
pub(crate) struct EditArgs {
    #[command(flatten)]
    rules: Rules,
    /// Add the current digest of the tag
    #[arg(long)]
    pin: bool,
    #[command(flatten)]
    files: ManifestArgs,
    #[command(flatten)]
    registries: registry_options::RegistryArgs,
}

impl EditArgs {
    /// Edits all files in memory, passes them to `plan_or_apply`, and reports the remaining problems.
    pub(crate) fn run(&self, out: &mut Out, plan_or_apply: fn(&[FileEdit], &mut Out) -> Result) -> Result {
        if self.rules.policy.is_none() && !self.pin {
            return Err(Error::invalid("reading arguments", "nothing to change: use --policy or --pin"));
        }

        let manifest_files = self.files.read_to_edit()?;
        // Fail on an invalid file before querying a registry or changing anything.
        for manifest in &manifest_files {
            FileReport::from_text(&manifest.name, manifest.body(), &self.rules)?;
        }

        crate::check_files(&manifest_files, &self.rules)?;
        let mut resolver = if self.pin { Some(DigestResolver::new(&self.registries)?) } else { None };
        let mut file_edits = Vec::new();
        let mut refusals = Vec::new();
        let mut is_compliant = true;
        for manifest in &manifest_files {
            let body = self.edit(manifest, &mut resolver, &mut refusals)?;
            is_compliant &= warn_about_remaining(
                &manifest.name,
                &FileReport::from_text(&manifest.name, &body, &self.rules)?.findings,
            );
            file_edits.extend(manifest.edit(&body));
        }

        let edit_status = plan_or_apply(&file_edits, out)?;
        is_compliant &= ci_options::manifests::report_refused(&refusals, out)? == Answer::Yes;
        Ok(if is_compliant { edit_status } else { Answer::No })
    }

    /// Returns the edited text of a file, and appends the changes that it refuses to `refusals`.
    fn edit(
        &self,
        manifest: &ManifestFile,
        resolver: &mut Option<DigestResolver>,
        refusals: &mut Vec<Finding>,
    ) -> Result<String> {
        let context = format!("editing {}", manifest.name);
        let Ok(stream) = yaml::manifests::parse(manifest.body()) else {
            let line = yaml::manifests::first_template_line(manifest.body()).unwrap_or(1);
            let reason = "a template cannot be edited: name only the chart's values";
            refusals.push(rules::refused_change(&manifest.name, line, &manifest.name, reason));
            return Ok(manifest.body().to_owned());
        };

        let protection = manifest.protection();
        let mut templates = manifest.path().filter(|_| self.pin).map_or_default(Templates::for_values_file);
        templates.add(&manifest.name, manifest.body(), None);

        let mut editor = Editor::new(&stream);
        for document in &stream.documents {
            let resolved_document = ResolvedDocument::new(&document.root);
            let images = report::find_images(&resolved_document, &self.rules).images;
            for image in &images {
                let refusal = |reason: &str| {
                    rules::refused_change(&manifest.name, image.line, &image.field_path, reason)
                };
                let unpinned_reference = match image.parse_name() {
                    ParsedName::Valid(reference) if self.pin && reference.digest.is_none() => Some(reference),
                    ParsedName::Placeholder if self.pin => {
                        refusals.push(refusal("not pinned: a template fills in the image"));
                        None
                    }
                    _ => None,
                };

                if let Some((reason, fix)) = protection {
                    if unpinned_reference.is_some() || self.new_policy(image, None).is_some() {
                        refusals.push(Finding { fix: Some(fix.to_owned()), ..refusal(reason) });
                    }
                    continue;
                }

                let mut pinned_digest = None;
                if let (Some(reference), Some(resolver)) = (unpinned_reference, resolver.as_mut()) {
                    let target = reference
                        .tag
                        .as_ref()
                        .map(|_| DigestTarget::find(image, &images, &resolved_document, &templates));

                    match target.unwrap_or_else(|| Err("no tag is written here".to_owned())) {
                        Ok(target) => {
                            let digest = resolver.digest(&reference)?;
                            editor
                                .set_scalar(target.node, &target.text_with_digest(&digest))
                                .context(&context)?;
                            pinned_digest = Some(digest);

                            if target.is_unchecked {
                                let warning =
                                    "the digest is added to the tag, whose templates were not found";
                                let hint =
                                    "if the chart also uses the tag in a label, the API server refuses it";
                                cli::warn_with_hint(
                                    format!("{} line {}: {warning}", manifest.name, image.line),
                                    hint,
                                );
                            }
                        }
                        Err(reason) => refusals.push(refusal(&format!("not pinned: {reason}"))),
                    }
                }

                match self.new_policy(image, pinned_digest.as_ref()) {
                    Some(_) if image.policy_node.is_some_and(is_placeholder) => {
                        refusals
                            .push(refusal("a template fills in the policy: change the template's values"));
                    }
                    Some(policy) => write_policy(&mut editor, image, policy).context(&context)?,
                    None => {}
                }
            }
        }

        if editor.is_empty() { Ok(manifest.body().to_owned()) } else { editor.finish().context(&context) }
    }

    /// Returns the policy to write, if any. A chart reads only keys that already exist in its values.
    fn new_policy(&self, image: &Image, pinned: Option<&Digest>) -> Option<Policy> {
        let policy = self
            .rules
            .policy
            .filter(|_| image.policy_node.is_some() || image.defaulted_by != DefaultedBy::Chart)?;
        if image.effective_policy(pinned).policy.as_deref() == Some(policy.as_str()) {
            return None;
        }
        Some(policy)
    }
}

/// Warns about the problems that remain after an edit. Returns false if one violates a requested rule, or
/// if images may have been overlooked.
fn warn_about_remaining(file: &str, findings: &[Finding]) -> bool {
    let is_unknown_policy =
        |finding: &&Finding| finding.status == Status::Unknown && finding.check == "policy";
    let (unknown_policies, problems): (Vec<_>, Vec<_>) =
        findings.iter().filter(|finding| finding.is_failing()).partition(is_unknown_policy);
    for finding in &problems {
        ci_options::manifests::warn_finding(finding);
    }

    // Combine these into one warning, because a chart can have dozens.
    if !unknown_policies.is_empty() {
        let lines: Vec<_> =
            unknown_policies.iter().filter_map(|finding| finding.line).map(|line| line.to_string()).collect();
        cli::warn(format!("{file} line {}: no policy written here: it is set elsewhere", lines.join(", ")));
    }

    let violates_options = |finding: &&Finding| {
        finding.check == "read" || finding.status == Status::Fail && finding.check != "moving-tag"
    };
    !problems.iter().any(violates_options)
}

/// Replaces the image's policy, or adds the key if there is none.
fn write_policy(
    editor: &mut Editor,
    image: &Image,
    policy: Policy,
) -> std::result::Result<(), yaml::edit::Error> {
    let name_node = match &image.name {
        ImageName::Single(node) => Some(*node),
        _ => None,
    };
    if let Some(node) = image.policy_node {
        return editor.set_scalar(node, policy.as_str());
    }

    // Insert after the image's key, unless that key was merged in from another mapping.
    let is_in_this_map =
        |node: &&Node| image.mapping.entries().iter().any(|(_, value)| value.range == node.range);
    let entry = (image.policy_key.to_owned(), policy.as_str().to_owned());
    editor.add_entries(image.mapping, name_node.filter(is_in_this_map), &[], &[entry])
}
