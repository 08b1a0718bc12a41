//! Edits pull policies and pins digests for `plan` and `apply`.

use cli::{Answer, Context, Error, Out, Result};
use manifest_options::{FileEdit, ManifestArgs, ManifestFile};
use manifests::{Editor, ResolvedDocument, is_placeholder};
use oci::Digest;
use records::{Finding, Status};
use yaml_edit::{Node, Stream};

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
        let texts = self.files.read_to_edit()?;
        // Fail on an invalid file before querying a registry or changing anything.
        for text in &texts {
            FileReport::from_text(&text.name, text.body(), &self.rules)?;
        }
        crate::check_files(&texts, &self.rules)?;
        let mut resolver = if self.pin { Some(DigestResolver::new(&self.registries)?) } else { None };
        let (mut edited, mut refused, mut is_compliant) = (Vec::new(), Vec::new(), true);
        for text in &texts {
            let body = self.edit(text, &mut resolver, &mut refused)?;
            is_compliant &= warn_about_remaining(
                &text.name,
                &FileReport::from_text(&text.name, &body, &self.rules)?.findings,
            );
            edited.extend(text.edit(&body));
        }
        let answer = plan_or_apply(&edited, out)?;
        is_compliant &= manifest_options::report_refused(&refused, out)? == Answer::Yes;
        Ok(if is_compliant { answer } else { Answer::No })
    }

    /// Returns the edited text of a file, and appends the changes that it refuses to `refused`.
    fn edit(
        &self,
        text: &ManifestFile,
        resolver: &mut Option<DigestResolver>,
        refused: &mut Vec<Finding>,
    ) -> Result<String> {
        let context = format!("editing {}", text.name);
        let Ok(stream) = Stream::parse(text.body()) else {
            let line = (1..).zip(text.body().lines()).find(|(_, line)| line.contains("image:"));
            let reason = "a template cannot be edited: name only the chart's values";
            refused.extend(line.map(|(line, _)| rules::refused(&text.name, line, &text.name, reason)));
            return Ok(text.body().to_owned());
        };
        let protection = text.protection();
        let mut templates =
            text.path().filter(|_| self.pin).map(Templates::for_values_file).unwrap_or_default();
        templates.add(&text.name, text.body(), None);
        let mut editor = Editor::new(&stream);
        for document in &stream.documents {
            let values = ResolvedDocument::new(&document.root);
            let images = report::find_images(&values, &self.rules).images;
            for image in &images {
                let refusal = |reason: &str| rules::refused(&text.name, image.line, &image.field, reason);
                let unpinned = match image.parse_name() {
                    ParsedName::Valid(reference) if self.pin && reference.digest.is_none() => Some(reference),
                    _ => None,
                };
                if let Some((reason, fix)) = protection {
                    if unpinned.is_some() || self.new_policy(image, None).is_some() {
                        refused.push(Finding { fix: Some(fix.to_owned()), ..refusal(reason) });
                    }
                    continue;
                }
                let mut pinned = None;
                if let (Some(reference), Some(resolver)) = (unpinned, resolver.as_mut()) {
                    let target = reference
                        .tag
                        .as_ref()
                        .map(|_| DigestTarget::find(image, &images, &values, &templates));
                    match target.unwrap_or_else(|| Err("no tag is written here".to_owned())) {
                        Ok(target) => {
                            let digest = resolver.digest(&reference)?;
                            editor.set_scalar(target.node, &target.text(&digest)).context(&context)?;
                            pinned = Some(digest);
                            if target.is_unchecked {
                                let warning =
                                    "the digest is added to the tag, whose templates were not found";
                                let hint =
                                    "if the chart also uses the tag in a label, the API server refuses it";
                                cli::warn_with_hint(
                                    format!("{} line {}: {warning}", text.name, image.line),
                                    hint,
                                );
                            }
                        }
                        Err(reason) => refused.push(refusal(&format!("not pinned: {reason}"))),
                    }
                }
                match self.new_policy(image, pinned.as_ref()) {
                    Some(_) if image.policy_node.is_some_and(is_placeholder) => {
                        refused.push(refusal("a template fills in the policy: change the template's values"));
                    }
                    Some(policy) => write_policy(&mut editor, image, policy).context(&context)?,
                    None => {}
                }
            }
        }
        if editor.is_empty() { Ok(text.body().to_owned()) } else { editor.finish().context(&context) }
    }

    /// Returns the policy to write, if any. A chart reads only keys that already exist in its values.
    fn new_policy(&self, image: &Image, pinned: Option<&Digest>) -> Option<Policy> {
        let policy = self
            .rules
            .policy
            .filter(|_| image.policy_node.is_some() || image.defaulted_by != DefaultedBy::Chart)?;
        (image.effective_policy(pinned).policy.as_deref() != Some(policy.as_str())).then_some(policy)
    }
}

/// Warns about the problems that remain after an edit. Returns false if one violates a requested rule.
fn warn_about_remaining(file: &str, findings: &[Finding]) -> bool {
    let is_unknown_policy =
        |finding: &&Finding| finding.status == Status::Unknown && finding.check == "policy";
    let (unknown_policies, problems): (Vec<_>, Vec<_>) =
        findings.iter().filter(|finding| finding.is_failing()).partition(is_unknown_policy);
    problems.iter().for_each(|finding| manifest_options::warn_finding(finding));
    // Combine these into one warning, because a chart can have dozens.
    if !unknown_policies.is_empty() {
        let lines: Vec<_> =
            unknown_policies.iter().filter_map(|finding| finding.line).map(|line| line.to_string()).collect();
        cli::warn(format!("{file} line {}: no policy written here: it is set elsewhere", lines.join(", ")));
    }
    let violates_options =
        |finding: &&Finding| finding.status == Status::Fail && finding.check != "moving-tag";
    !problems.iter().any(violates_options)
}

/// Replaces the image's policy, or adds the key if there is none.
fn write_policy(
    editor: &mut Editor,
    image: &Image,
    policy: Policy,
) -> std::result::Result<(), yaml_edit::Error> {
    let name_node = match &image.name {
        ImageName::Single(node) => Some(*node),
        _ => None,
    };
    if let Some(node) = image.policy_node {
        return editor.set_scalar(node, policy.as_str());
    }
    // Insert after the image's key, unless that key was merged in from another mapping.
    let is_in_this_map =
        |node: &&Node| image.map.entries().iter().any(|(_, value)| value.range == node.range);
    let entry = (image.policy_key.to_owned(), policy.as_str().to_owned());
    editor.add_entries(image.map, name_node.filter(is_in_this_map), &[], &[entry])
}
