//! Parses the SPDX 2 tag-value format, which has one `Tag: value` pair per line.

use super::{ExternalRef, InputDocument, Package};

/// Returns whether the first line that is not blank or a comment is `SPDXVersion:`.
pub(crate) fn matches_format(text: &str) -> bool {
    let mut lines = text.lines().map(str::trim).filter(|line| !line.is_empty() && !line.starts_with('#'));
    lines.next().is_some_and(|line| line.starts_with("SPDXVersion:"))
}

pub(super) fn read(text: &str) -> InputDocument {
    let mut input = InputDocument::default();
    // An `SPDXID` tag belongs to a package only if it follows that package's `PackageName`.
    let mut in_package = false;
    let mut lines = text.lines();
    while let Some(line) = lines.next() {
        let Some((tag, value)) = line.split_once(':').filter(|_| !line.starts_with('#')) else { continue };
        let mut value = value.trim().to_owned();
        if let Some(multiline) = value.strip_prefix("<text>") {
            let mut multiline = multiline.to_owned();
            while !multiline.contains("</text>") {
                let Some(line) = lines.next() else { break };
                multiline = format!("{multiline}\n{line}");
            }
            multiline.split("</text>").next().unwrap_or_default().clone_into(&mut value);
        }
        match tag.trim() {
            "DocumentName" => input.name = value,
            "Creator" => input.creation_info.creators.push(value),
            "Relationship" => {
                let mut fields = value.split_whitespace();
                if let (Some(_), Some("DESCRIBES"), Some(id)) = (fields.next(), fields.next(), fields.next())
                {
                    input.document_describes.push(id.to_owned());
                }
            }
            "PackageName" => {
                in_package = true;
                input.packages.push(Package { name: value, ..Package::default() });
            }
            "FileName" | "SnippetSPDXID" | "LicenseID" => in_package = false,
            tag => {
                if let Some(package) = input.packages.last_mut().filter(|_| in_package) {
                    package.set_tag(tag, value);
                }
            }
        }
    }
    input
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
                let mut fields = value.split_whitespace().map(str::to_owned);
                if let (Some(category), Some(kind), Some(locator)) =
                    (fields.next(), fields.next(), fields.next())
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
