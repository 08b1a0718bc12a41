//! What plan shows and apply makes.

use cli::{Answer, Context, Error, Out, Result};
use manifest_options::{Edited, Files, Text};
use manifests::{Editor, Values};
use records::{Finding, Status};
use yaml_edit::{Node, Stream};

use crate::image::{Chooser, Image, Name, Said};
use crate::pin::Pins;
use crate::rules::{Policy, Rules};
use crate::sight::{self, Sight};

/// What is to change, and where.
#[derive(clap::Args)]
pub(crate) struct Job {
    #[command(flatten)]
    rules: Rules,
    /// Add the current digest of the tag
    #[arg(long)]
    pin: bool,
    #[command(flatten)]
    files: Files,
    #[command(flatten)]
    registries: registry_options::Registries,
}

impl Job {
    /// Edits all files, hands them over, and tells what is still not as it should be.
    pub(crate) fn run(&self, out: &mut Out, hand_over: fn(&[Edited], &mut Out) -> Result) -> Result {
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
        let (mut edited, mut well) = (Vec::new(), true);
        for text in &texts {
            let body = self.edit(text, &mut pins)?;
            well &= tell_rest(&text.name, &Sight::of(&text.name, &body, &self.rules)?.findings);
            edited.extend(text.edited(&body));
        }
        let answer = hand_over(&edited, out)?;
        Ok(if well { answer } else { Answer::No })
    }

    /// The text of a file as it should be.
    fn edit(&self, text: &Text, pins: &mut Option<Pins>) -> Result<String> {
        let doing = format!("editing {}", text.name);
        // A template was told already.
        let Ok(stream) = Stream::parse(text.body()) else { return Ok(text.body().to_owned()) };
        let mut editor = Editor::of(&stream);
        for document in &stream.documents {
            let values = Values::of(&document.root);
            for image in sight::find(&values, &self.rules).images {
                let pinned = match (image.said(), pins.as_mut()) {
                    (Said::Image(reference), Some(pins))
                        if reference.digest.is_none() && reference.tag.is_some() =>
                    {
                        let digest = pins.digest(&reference)?;
                        pin(&mut editor, &image, &digest.to_string()).doing(&doing)?;
                        Some(digest)
                    }
                    (Said::Image(reference), Some(_)) if reference.digest.is_none() => {
                        cli::warn(format!(
                            "{} line {}: not pinned: no tag is written here",
                            text.name, image.line
                        ));
                        None
                    }
                    _ => None,
                };
                if let Some(policy) = self.rules.policy
                    && image.effect(pinned.as_ref()).policy.as_deref() != Some(policy.word())
                {
                    set(&mut editor, &image, policy).doing(&doing)?;
                }
            }
        }
        if editor.is_empty() { Ok(text.body().to_owned()) } else { editor.finish().doing(&doing) }
    }
}

/// Says what is still not as it should be; no if that is something the options ask for.
fn tell_rest(file: &str, findings: &[Finding]) -> bool {
    let is_open = |finding: &&Finding| finding.status == Status::Unknown && finding.check == "policy";
    let (open, bad): (Vec<_>, Vec<_>) = findings.iter().filter(|finding| finding.is_bad()).partition(is_open);
    bad.iter().for_each(|finding| manifest_options::warn_of(finding));
    // Charts have dozens of these.
    if !open.is_empty() {
        let lines: Vec<_> =
            open.iter().filter_map(|finding| finding.line).map(|line| line.to_string()).collect();
        cli::warn(format!("{file} line {}: no policy written here: it is set elsewhere", lines.join(", ")));
    }
    let is_asked_for = |finding: &&Finding| finding.status == Status::Fail && finding.check != "moving-tag";
    !bad.iter().any(is_asked_for)
}

/// Names an image by its digest as well.
fn pin(editor: &mut Editor, image: &Image, digest: &str) -> std::result::Result<(), yaml_edit::Error> {
    match &image.name {
        Name::Whole(node) => editor.set(node, &format!("{}@{digest}", node.text().unwrap_or_default())),
        Name::Parts { digest: Some(node), .. } => editor.set(node, digest),
        // Templates put `:` before a tag, and take what follows as it is.
        Name::Parts { tag: Some(node), .. } => {
            editor.set(node, &format!("{}@{digest}", node.text().unwrap_or_default()))
        }
        Name::Parts { .. } | Name::Elsewhere => Ok(()),
    }
}

/// Writes a policy where there is one, or where a pod may have one.
fn set(editor: &mut Editor, image: &Image, policy: Policy) -> std::result::Result<(), yaml_edit::Error> {
    let named = match &image.name {
        Name::Whole(node) => Some(*node),
        _ => None,
    };
    match image.written {
        Some(node) => editor.set(node, policy.word()),
        None if image.chooser == Chooser::Chart => Ok(()),
        None => {
            // Behind the image, unless that came from elsewhere.
            let own = |node: &&Node| image.map.entries().iter().any(|(_, value)| value.range == node.range);
            let entry = (image.key.to_owned(), policy.word().to_owned());
            editor.add(image.map, named.filter(own), &[], &[entry])
        }
    }
}
