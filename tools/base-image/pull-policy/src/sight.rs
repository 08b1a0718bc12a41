//! All that a file tells of images.

use std::collections::BTreeSet;

use base_image_records::PodImage;
use cli::{Context, Result};
use manifests::{ResolvedDocument, first_template_line};
use records::Finding;
use yaml_edit::{Node, Stream};

use crate::image::{Image, Said};
use crate::pods::Strange;
use crate::rules::{self, Rules};
use crate::{pods, values};

/// What is in a file.
#[derive(Debug, Default)]
pub(crate) struct Sight {
    pub(crate) images: Vec<PodImage>,
    pub(crate) findings: Vec<Finding>,
    /// The kinds of its objects.
    pub(crate) kinds: BTreeSet<String>,
}

/// The images of one document, and what may hold more.
pub(crate) struct Found<'n> {
    pub(crate) images: Vec<Image<'n>>,
    pub(crate) strange: Vec<Strange>,
}

/// Finds the images of a document: of its objects, or of a chart's values.
pub(crate) fn find<'n>(values: &ResolvedDocument<'n>, rules: &Rules) -> Found<'n> {
    match pods::images(values, &rules.places) {
        Some((images, strange)) => Found { images, strange },
        None if replaced(values).is_some() => Found { images: Vec::new(), strange: Vec::new() },
        None => Found { images: values::images(values), strange: Vec::new() },
    }
}

/// The images that Kustomize puts in the place of those that manifests name.
fn replaced<'n>(values: &ResolvedDocument<'n>) -> Option<&'n Node> {
    let images = values.get(values.root, "images")?;
    let is_other = |item: &Node| ["newTag", "newName", "digest"].iter().any(|key| item.get(key).is_some());
    images.items().iter().any(is_other).then_some(images)
}

impl Sight {
    /// Reads and judges a file. One that is a template is told, not judged.
    pub(crate) fn of(name: &str, text: &str, rules: &Rules) -> Result<Self> {
        let stream = match Stream::parse(text) {
            Ok(stream) => stream,
            Err(error) => {
                let Some(line) = first_template_line(text) else {
                    return Err(error).context(format!("reading {name}"));
                };
                let why = "a template: only its rendered output is a manifest";
                return Ok(Self { findings: vec![rules::template(name, line, why)], ..Self::default() });
            }
        };
        let mut sight = Self::default();
        for (number, document) in stream.documents.iter().enumerate() {
            let values = ResolvedDocument::new(&document.root);
            sight.kinds.extend(manifests::objects(&values).iter().map(|object| object.kind.to_owned()));
            if let Some(images) = replaced(&values) {
                let why = "Kustomize replaces images in manifests with these";
                sight.findings.push(rules::template(name, images.line, why));
            }
            let found = find(&values, rules);
            for image in &found.images {
                sight.images.push(record(name, number, image));
                sight.findings.extend(rules.judge(name, image));
            }
            sight.findings.extend(found.strange.iter().map(|strange| rules::strange(name, strange)));
        }
        Ok(sight)
    }

    /// What there is to say of a file that is no YAML.
    pub(crate) fn broken(name: &str, error: &cli::Error) -> Self {
        Self { findings: vec![rules::broken(name, error)], ..Self::default() }
    }

    /// Whether it says nothing of images.
    pub(crate) fn is_empty(&self) -> bool {
        self.images.is_empty() && self.findings.is_empty()
    }

    /// Whether there may be images that were not seen.
    pub(crate) fn is_partial(&self) -> bool {
        self.findings.iter().any(|finding| finding.check == "read")
    }
}

fn record(file: &str, document: usize, image: &Image) -> PodImage {
    let reference = if let Said::Image(reference) = image.said() { Some(reference) } else { None };
    let effect = image.effect(None);
    PodImage {
        file: file.to_owned(),
        document: u32::try_from(document + 1).unwrap_or(u32::MAX),
        line: image.line,
        object: image.object.clone(),
        field: image.field.clone(),
        image: image.written_name(),
        registry: reference.as_ref().map(|image| image.registry.clone()),
        repository: reference.as_ref().map(|image| image.repository.clone()),
        tag: reference.as_ref().and_then(|image| image.tag.clone()),
        digest: reference.and_then(|image| image.digest).map(|digest| digest.to_string()),
        pull_policy: effect.policy,
        why: effect.why,
    }
}
