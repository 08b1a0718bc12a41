//! Collects the images and findings of one file.

use std::collections::BTreeSet;

use cli::{Context, Result};
use cluster_records::PodImage;
use records::Finding;
use yaml::edit::Node;
use yaml::manifests::{ResolvedDocument, first_template_line};

use crate::image::{Image, ParsedName};
use crate::pods::UncheckedContainers;
use crate::rules::{self, Rules};
use crate::{pods, values};

#[derive(Debug, Default)]
pub(crate) struct FileReport {
    pub(crate) images: Vec<PodImage>,
    pub(crate) findings: Vec<Finding>,
    pub(crate) kinds: BTreeSet<String>,
}

pub(crate) struct DocumentImages<'n> {
    pub(crate) images: Vec<Image<'n>>,
    pub(crate) unchecked_containers: Vec<UncheckedContainers>,
}

/// Finds the images of a document, which holds either Kubernetes objects or Helm values.
pub(crate) fn find_images<'n>(values: &ResolvedDocument<'n>, rules: &Rules) -> DocumentImages<'n> {
    match pods::images(values, &rules.places) {
        Some((images, unchecked)) => DocumentImages { images, unchecked_containers: unchecked },
        None if kustomize_overrides(values).is_some() => {
            DocumentImages { images: Vec::new(), unchecked_containers: Vec::new() }
        }
        None => DocumentImages { images: values::images(values), unchecked_containers: Vec::new() },
    }
}

/// Returns the `images` list of a Kustomize file, if it overrides images of the manifests.
fn kustomize_overrides<'n>(values: &ResolvedDocument<'n>) -> Option<&'n Node> {
    let images = values.get(values.root, "images")?;
    let is_override = |item: &Node| ["newTag", "newName", "digest"].iter().any(|key| item.get(key).is_some());
    if images.items().iter().any(is_override) { Some(images) } else { None }
}

impl FileReport {
    /// Parses and checks a file. A template yields a single `read` finding instead.
    pub(crate) fn from_text(name: &str, text: &str, rules: &Rules) -> Result<Self> {
        let stream = match yaml::manifests::parse(text) {
            Ok(stream) => stream,
            Err(error) => {
                let is_syntax_error = matches!(error, yaml::edit::Error::Syntax { .. });
                let Some(line) = first_template_line(text).filter(|_| is_syntax_error) else {
                    return Err(error).context(format!("reading {name}"));
                };
                let reason = "a template: only its rendered output is a manifest";
                return Ok(Self {
                    findings: vec![rules::unrendered_template(name, line, reason)],
                    ..Self::default()
                });
            }
        };

        let mut report = Self::default();
        for (index, document) in stream.documents.iter().enumerate() {
            let resolved_document = ResolvedDocument::new(&document.root);
            report.kinds.extend(
                yaml::manifests::objects(&resolved_document).iter().map(|object| object.kind.to_owned()),
            );
            if let Some(images) = kustomize_overrides(&resolved_document) {
                let reason = "Kustomize replaces images in manifests with these";
                report.findings.push(rules::unrendered_template(name, images.line, reason));
            }

            let document_images = find_images(&resolved_document, rules);
            for image in &document_images.images {
                report.images.push(image_record(name, index, image));
                report.findings.extend(rules.check(name, image));
            }

            report.findings.extend(
                document_images
                    .unchecked_containers
                    .iter()
                    .map(|unchecked| rules::unchecked_finding(name, unchecked)),
            );
        }

        Ok(report)
    }

    /// Returns the report for a file that is not valid YAML.
    pub(crate) fn from_error(name: &str, error: &cli::Error) -> Self {
        Self { findings: vec![rules::unparsable_file(name, error)], ..Self::default() }
    }

    /// Returns whether the file has neither images nor findings.
    pub(crate) fn is_empty(&self) -> bool {
        self.images.is_empty() && self.findings.is_empty()
    }

    /// Returns whether the file may have images that were not found.
    pub(crate) fn is_partial(&self) -> bool {
        self.findings.iter().any(|finding| finding.check == "read")
    }
}

fn image_record(file: &str, document: usize, image: &Image) -> PodImage {
    let reference =
        if let ParsedName::Valid(reference) = image.parse_name() { Some(reference) } else { None };
    let effective_policy = image.effective_policy(None);

    PodImage {
        file: file.to_owned(),
        document: u32::try_from(document + 1).unwrap_or(u32::MAX),
        line: image.line,
        object: image.object.clone(),
        field: image.field_path.clone(),
        image: image.written_name(),
        registry: reference.as_ref().map(|image| image.registry.clone()),
        repository: reference.as_ref().map(|image| image.repository.clone()),
        tag: reference.as_ref().and_then(|image| image.tag.clone()),
        digest: reference.and_then(|image| image.digest).map(|digest| digest.to_string()),
        pull_policy: effective_policy.policy,
        why: effective_policy.reason,
    }
}
