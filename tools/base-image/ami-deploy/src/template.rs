//! Reads launch templates, and creates versions that differ from another only in the image.

use std::collections::BTreeSet;

use aws::change::{Tag, foreign_owner, optional_tags, tag_map};
use cli::{Context, Error};
use serde::Deserialize;
use serde_json::{Map, Value, json};

use crate::disk::{disks, mappings_for_request};
use crate::fleet::Fleet;
use crate::image::describe_image;

/// The start of the description of each version that ami-deploy creates.
const DESCRIPTION_PREFIX: &str = "ami-deploy: ";

/// Identifies a launch template in a request.
#[derive(Clone, Copy, Debug)]
pub(crate) enum TemplateRef<'a> {
    Id(&'a str),
    Name(&'a str),
}

/// A version of a launch template, as EC2 returns it.
#[derive(Clone, Debug, Deserialize)]
pub(crate) struct LaunchTemplateVersion {
    #[serde(rename = "launchTemplateId")]
    pub(crate) template_id: String,
    #[serde(rename = "versionNumber")]
    pub(crate) number: String,
    #[serde(rename = "versionDescription")]
    description: Option<String>,
    /// Untyped, so that settings unknown to ami-deploy are compared too.
    #[serde(rename = "launchTemplateData", default)]
    pub(crate) data: Value,
}

#[derive(Debug, Deserialize)]
struct LaunchTemplate {
    #[serde(rename = "tagSet", default)]
    tags: Vec<Tag>,
}

impl LaunchTemplateVersion {
    /// Returns the AMI ID. A template need not have one; plans and journals then hold an empty string.
    pub(crate) fn image(&self) -> &str {
        self.data["imageId"].as_str().unwrap_or_default()
    }

    /// Returns the names of the settings that differ from `default`, if this version is the newer one.
    /// Its instances would lose them by switching to a copy of the default.
    pub(crate) fn settings_changed_since(&self, default: &Self) -> Vec<String> {
        if self.number.parse::<u64>().ok() <= default.number.parse::<u64>().ok() {
            return Vec::new();
        }

        let newer_settings = without_image(&self.data);
        let older_settings = without_image(&default.data);
        let names: BTreeSet<_> = newer_settings.keys().chain(older_settings.keys()).collect();
        names
            .into_iter()
            .filter(|name| newer_settings.get(*name) != older_settings.get(*name))
            .cloned()
            .collect()
    }

    pub(crate) fn is_created_by_ami_deploy(&self) -> bool {
        self.description.as_ref().is_some_and(|description| description.starts_with(DESCRIPTION_PREFIX))
    }

    /// Returns the description for a copy of this version that has `image`.
    fn copy_description(&self, image: &str) -> String {
        format!("{DESCRIPTION_PREFIX}{image} in place of that of {}", self.number)
    }

    /// Whether this version is the copy of `source` that a killed or undone apply has created.
    fn is_copy_of(&self, source: &Self, image: &str) -> bool {
        self.description == Some(source.copy_description(image)) && self.image() == image
    }
}

/// Returns launch template data without the image and its snapshots.
fn without_image(data: &Value) -> Map<String, Value> {
    let mut settings = data.as_object().cloned().unwrap_or_default();
    settings.remove("imageId");
    for disk in settings.get_mut("blockDeviceMappingSet").and_then(Value::as_array_mut).into_iter().flatten()
    {
        if let Some(Value::Object(ebs)) = disk.get_mut("ebs") {
            ebs.remove("snapshotId");
        }
    }
    settings
}

/// The `$Default` and `$Latest` versions of a launch template.
#[derive(Debug)]
pub(crate) struct TemplateVersions {
    pub(crate) default: LaunchTemplateVersion,
    latest: LaunchTemplateVersion,
}

impl TemplateVersions {
    /// Returns the number that the default version will have once it has `image`.
    pub(crate) fn planned_default(&self, image: &str) -> Option<String> {
        if self.default.image() == image {
            Some(self.default.number.clone())
        } else if self.latest.is_copy_of(&self.default, image) {
            Some(self.latest.number.clone())
        } else {
            self.latest.number.parse::<u64>().ok().map(|number| (number + 1).to_string())
        }
    }
}

impl Fleet {
    /// Fetches one version of a template; `version` is a number, `$Default` or `$Latest`.
    pub(crate) fn template_version(
        &mut self,
        template: TemplateRef,
        version: &str,
    ) -> cli::Result<LaunchTemplateVersion> {
        const OPERATION: &str = "DescribeLaunchTemplateVersions";
        let (id_field, id_or_name) = match template {
            TemplateRef::Id(id) => ("LaunchTemplateId", id),
            TemplateRef::Name(name) => ("LaunchTemplateName", name),
        };
        let context = format!("looking for the launch template {id_or_name}");
        let request = json!({id_field: id_or_name, "LaunchTemplateVersion": [version]});
        let versions =
            self.ec2.call_paginated(OPERATION, &request, "launchTemplateVersionSet").context(&context)?;
        versions.into_iter().next().ok_or_else(|| Error::invalid(context, "none found"))
    }

    pub(crate) fn default_version(&mut self, name: &str) -> cli::Result<LaunchTemplateVersion> {
        self.template_version(TemplateRef::Name(name), "$Default")
    }

    pub(crate) fn default_and_latest(&mut self, name: &str) -> cli::Result<TemplateVersions> {
        let default = self.default_version(name)?;
        Ok(TemplateVersions { default, latest: self.template_version(TemplateRef::Name(name), "$Latest")? })
    }

    /// Returns the other tool that manages a template, according to its tags.
    pub(crate) fn template_owner(&mut self, name: &str) -> cli::Result<Option<String>> {
        let request = json!({"LaunchTemplateName": [name]});
        let templates = self.ec2.call_paginated("DescribeLaunchTemplates", &request, "launchTemplates");
        let templates: Vec<LaunchTemplate> = optional_tags(templates, name)?.unwrap_or_default();
        Ok(templates.into_iter().find_map(|template| foreign_owner(&tag_map(template.tags))))
    }

    /// Creates a copy of `source` that has `image`, and returns its number.
    pub(crate) fn create_version(
        &mut self,
        source: &LaunchTemplateVersion,
        image: &str,
        context: &str,
    ) -> cli::Result<String> {
        const OPERATION: &str = "CreateLaunchTemplateVersion";

        let mut template_data = json!({"ImageId": image});
        if disks(&source.data["blockDeviceMappingSet"]).any(|disk| disk["ebs"]["snapshotId"].is_string()) {
            template_data["BlockDeviceMapping"] =
                mappings_for_request(&source.data, describe_image(self, image)?.as_ref());
        }

        let request = json!({
            "LaunchTemplateId": source.template_id,
            "SourceVersion": source.number,
            "VersionDescription": source.copy_description(image),
            "LaunchTemplateData": template_data,
        });
        let response = self.ec2.call_once(OPERATION, &request).context(context)?;
        aws::parse_field(OPERATION, &response["launchTemplateVersion"], "versionNumber").context(context)
    }

    /// Makes a version with `image` the default, or `restored_version` during an undo.
    pub(crate) fn update_template(
        &mut self,
        name: &str,
        image: &str,
        restored_version: Option<&str>,
    ) -> cli::Result<()> {
        let context = format!("changing the launch template {name}");
        let version_number = if let Some(version_number) = restored_version {
            version_number.to_owned()
        } else {
            let TemplateVersions { default, latest } = self.default_and_latest(name)?;
            if latest.is_copy_of(&default, image) {
                latest.number
            } else {
                self.create_version(&default, image, &context)?
            }
        };
        let request = json!({"LaunchTemplateName": name, "SetDefaultVersion": version_number});
        self.ec2.call("ModifyLaunchTemplate", &request).context(context).map(drop)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    // aws-cloudformation/cloudformation-coverage-roadmap#1518
    #[test]
    fn an_older_default_lacks_the_settings_of_later_versions() {
        let version = |number: &str, instance_type: &str| LaunchTemplateVersion {
            template_id: "lt-1".to_owned(),
            number: number.to_owned(),
            description: None,
            data: json!({"imageId": number, "instanceType": instance_type}),
        };
        let default_version = version("9", "small");
        assert_eq!(version("10", "large").settings_changed_since(&default_version), ["instanceType"]);
        assert!(version("10", "small").settings_changed_since(&default_version).is_empty());
        assert!(version("8", "large").settings_changed_since(&default_version).is_empty());
    }

    #[test]
    fn a_version_requires_a_number_but_no_description() {
        let parse = |item: Value| aws::parse_response::<LaunchTemplateVersion>("Describe", &item);
        assert!(parse(json!({"launchTemplateId": "lt-1", "versionNumber": "1"})).is_ok());
        let error = parse(json!({"launchTemplateId": "lt-1"})).unwrap_err();
        assert!(error.to_string().ends_with("missing field `versionNumber`"));
    }
}
