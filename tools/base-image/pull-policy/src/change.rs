//! What plan shows and apply makes.

use cli::{Answer, Context, Error, Out, Result};
use manifest_options::{FileEdit, ManifestArgs, ManifestFile};
use manifests::{Editor, ResolvedDocument, is_placeholder};
use oci::Digest;
use records::{Finding, Status};
use yaml_edit::{Node, Stream};

use crate::image::{Chooser, Image, Name, Said};
use crate::pin::Pins;
use crate::rules::{self, Policy, Rules};
use crate::sight::{self, Sight};
use crate::target::Target;
use crate::templates::Templates;

/// What is to change, and where.
#[derive(clap::Args)]
pub(crate) struct Job {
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

impl Job {
    /// Edits all files, hands them over, and tells what is still not as it should be.
    pub(crate) fn run(&self, out: &mut Out, hand_over: fn(&[FileEdit], &mut Out) -> Result) -> Result {
        if self.rules.policy.is_none() && !self.pin {
            return Err(Error::invalid("reading arguments", "nothing to change: use --policy or --pin"));
        }
        let texts = self.files.read_to_edit()?;
        // Nothing is asked of a registry, and nothing changed, if a file makes no sense.
        for text in &texts {
            Sight::of(&text.name, text.body(), &self.rules)?;
        }
        crate::look(&texts, &self.rules)?;
        let mut pins = if self.pin { Some(Pins::new(&self.registries)?) } else { None };
        let (mut edited, mut refused, mut well) = (Vec::new(), Vec::new(), true);
        for text in &texts {
            let body = self.edit(text, &mut pins, &mut refused)?;
            well &= tell_rest(&text.name, &Sight::of(&text.name, &body, &self.rules)?.findings);
            edited.extend(text.edit(&body));
        }
        let answer = hand_over(&edited, out)?;
        well &= manifest_options::report_refused(&refused, out)? == Answer::Yes;
        Ok(if well { answer } else { Answer::No })
    }

    /// Returns the text of a file as it should be, and adds the changes that it leaves out to `refused`.
    fn edit(
        &self,
        text: &ManifestFile,
        pins: &mut Option<Pins>,
        refused: &mut Vec<Finding>,
    ) -> Result<String> {
        let doing = format!("editing {}", text.name);
        let Ok(stream) = Stream::parse(text.body()) else {
            let line = (1..).zip(text.body().lines()).find(|(_, line)| line.contains("image:"));
            let why = "a template cannot be edited: name only the chart's values";
            refused.extend(line.map(|(line, _)| rules::refused(&text.name, line, &text.name, why)));
            return Ok(text.body().to_owned());
        };
        let protection = text.protection();
        let mut templates = text.path().filter(|_| self.pin).map(Templates::beside).unwrap_or_default();
        templates.add(&text.name, text.body(), None);
        let mut editor = Editor::new(&stream);
        for document in &stream.documents {
            let values = ResolvedDocument::new(&document.root);
            let images = sight::find(&values, &self.rules).images;
            for image in &images {
                let refusal = |why: &str| rules::refused(&text.name, image.line, &image.field, why);
                let unpinned = match image.said() {
                    Said::Image(reference) if self.pin && reference.digest.is_none() => Some(reference),
                    _ => None,
                };
                if let Some((why, fix)) = protection {
                    if unpinned.is_some() || self.new_policy(image, None).is_some() {
                        refused.push(Finding { fix: Some(fix.to_owned()), ..refusal(why) });
                    }
                    continue;
                }
                let mut pinned = None;
                if let (Some(reference), Some(pins)) = (unpinned, pins.as_mut()) {
                    let target =
                        reference.tag.as_ref().map(|_| Target::of(image, &images, &values, &templates));
                    match target.unwrap_or_else(|| Err("no tag is written here".to_owned())) {
                        Ok(target) => {
                            let digest = pins.digest(&reference)?;
                            editor.set_scalar(target.node, &target.text(&digest)).context(&doing)?;
                            pinned = Some(digest);
                            if target.is_unchecked {
                                let why = "the digest is added to the tag, whose templates were not found";
                                let hint =
                                    "if the chart also uses the tag in a label, the API server refuses it";
                                cli::warn_with_hint(
                                    format!("{} line {}: {why}", text.name, image.line),
                                    hint,
                                );
                            }
                        }
                        Err(why) => refused.push(refusal(&format!("not pinned: {why}"))),
                    }
                }
                match self.new_policy(image, pinned.as_ref()) {
                    Some(_) if image.written.is_some_and(is_placeholder) => {
                        refused.push(refusal("a template fills in the policy: change the template's values"));
                    }
                    Some(policy) => set(&mut editor, image, policy).context(&doing)?,
                    None => {}
                }
            }
        }
        if editor.is_empty() { Ok(text.body().to_owned()) } else { editor.finish().context(&doing) }
    }

    /// Returns the policy to write. In a chart's values, only a key that exists is read.
    fn new_policy(&self, image: &Image, pinned: Option<&Digest>) -> Option<Policy> {
        let policy =
            self.rules.policy.filter(|_| image.written.is_some() || image.chooser != Chooser::Chart)?;
        (image.effect(pinned).policy.as_deref() != Some(policy.word())).then_some(policy)
    }
}

/// Says what is still not as it should be; no if that is something the options ask for.
fn tell_rest(file: &str, findings: &[Finding]) -> bool {
    let is_open = |finding: &&Finding| finding.status == Status::Unknown && finding.check == "policy";
    let (open, bad): (Vec<_>, Vec<_>) =
        findings.iter().filter(|finding| finding.is_failing()).partition(is_open);
    bad.iter().for_each(|finding| manifest_options::warn_finding(finding));
    // Charts have dozens of these.
    if !open.is_empty() {
        let lines: Vec<_> =
            open.iter().filter_map(|finding| finding.line).map(|line| line.to_string()).collect();
        cli::warn(format!("{file} line {}: no policy written here: it is set elsewhere", lines.join(", ")));
    }
    let is_asked_for = |finding: &&Finding| finding.status == Status::Fail && finding.check != "moving-tag";
    !bad.iter().any(is_asked_for)
}

/// Writes a policy where there is one, or where a pod may have one.
fn set(editor: &mut Editor, image: &Image, policy: Policy) -> std::result::Result<(), yaml_edit::Error> {
    let named = match &image.name {
        Name::Whole(node) => Some(*node),
        _ => None,
    };
    if let Some(node) = image.written {
        return editor.set_scalar(node, policy.word());
    }
    // Behind the image, unless that came from elsewhere.
    let own = |node: &&Node| image.map.entries().iter().any(|(_, value)| value.range == node.range);
    let entry = (image.key.to_owned(), policy.word().to_owned());
    editor.add_entries(image.map, named.filter(own), &[], &[entry])
}
