//! Parses the SPDX 2 tag-value format, which has one `Tag: value` pair per line.

use super::{ExternalRef, InputDocument, Package};

/// Returns whether the first line that is not blank or a comment is `SPDXVersion:`.
pub(crate) fn matches_format(text: &str) -> bool {
    let mut lines = text.lines().map(str::trim).filter(|line| !line.is_empty() && !line.starts_with('#'));
    lines.next().is_some_and(|line| line.starts_with("SPDXVersion:"))
}

pub(super) fn read(text: &str) -> InputDocument {
    let mut input_document = InputDocument::default();
    // An `SPDXID` tag belongs to a package only if it follows that package's `PackageName`.
    let mut in_package = false;
    let mut lines = text.lines();
    while let Some(line) = lines.next() {
        if line.starts_with('#') {
            continue;
        }

        let Some((tag, value)) = line.split_once(':') else { continue };
        let mut tag_value = value.trim().to_owned();
        if let Some(multiline_text) = tag_value.strip_prefix("<text>") {
            let mut multiline_text = multiline_text.to_owned();
            while !multiline_text.contains("</text>") {
                let Some(line) = lines.next() else { break };
                multiline_text = format!("{multiline_text}\n{line}");
            }
            multiline_text.split("</text>").next().unwrap_or_default().clone_into(&mut tag_value);
        }

        match tag.trim() {
            "DocumentName" => input_document.name = tag_value,
            "Creator" => input_document.creation_info.creators.push(tag_value),
            "Relationship" => {
                let mut relationship_parts = tag_value.split_whitespace();
                if let (Some(_), Some("DESCRIBES"), Some(id)) =
                    (relationship_parts.next(), relationship_parts.next(), relationship_parts.next())
                {
                    input_document.document_describes.push(id.to_owned());
                }
            }
            "PackageName" => {
                in_package = true;
                input_document.packages.push(Package { name: tag_value, ..Package::default() });
            }
            "FileName" | "SnippetSPDXID" | "LicenseID" => in_package = false,
            tag => {
                if let Some(package) = input_document.packages.last_mut()
                    && in_package
                {
                    package.set_tag(tag, tag_value);
                }
            }
        }
    }

    input_document
}

impl Package {
    fn set_tag(&mut self, tag: &str, value: String) {
        match tag {
            "SPDXID" => self.id = value,
            "PackageVersion" => self.version_info = value,
            "PackageFileName" => self.package_file_name = value,
            "PrimaryPackagePurpose" => self.primary_package_purpose = value,
            "PackageSourceInfo" => self.source_info = value,
            "PackageAttributionText" => self.attribution_texts.push(value),
            "ExternalRef" => {
                let mut reference_parts = value.split_whitespace().map(str::to_owned);
                if let (Some(category), Some(kind), Some(locator)) =
                    (reference_parts.next(), reference_parts.next(), reference_parts.next())
                {
                    self.external_refs.push(ExternalRef {
                        reference_category: category,
                        reference_type: kind,
                        reference_locator: locator,
                    });
                }
            }
            _ => {}
        }
    }
}
