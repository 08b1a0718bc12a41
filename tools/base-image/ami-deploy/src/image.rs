//! Validates that an AMI can be deployed to the launch templates.

use cli::Context;
use records::{Finding, Rule, Severity, Status};
use serde::Deserialize;
use serde_json::{Value, json};

use crate::disk::{BlockDeviceMapping, orphaned_root_device, undersized_disks, wrongly_unencrypted_disks};
use crate::fleet::Fleet;
use crate::instance_type::InstanceType;

const USABLE_RULE: Rule =
    Rule::new("ami-deploy", "image-usable", Severity::High, "no machine could start from it")
        .fix("wait until it is available, or use another one");
const DEPRECATED_RULE: Rule =
    Rule::new("ami-deploy", "image-deprecated", Severity::High, "its owner has deprecated it")
        .fix("use a newer one");
pub(crate) const ARCHITECTURE_RULE: Rule =
    Rule::new("ami-deploy", "image-architecture", Severity::High, "the template's machines cannot run it")
        .fix("use the image for the other architecture");
const DISK_RULE: Rule =
    Rule::new("ami-deploy", "image-disk", Severity::High, "the template's disk is too small for it")
        .fix("make the disk larger in the default version of the template");
const ROOT_DEVICE_RULE: Rule = Rule::new(
    "ami-deploy",
    "image-root-device",
    Severity::High,
    "its root device has another name, so the template's disk settings would go to a second, empty disk",
)
.fix("make a default version of the template that has the new image and its device name");
const ENCRYPTION_RULE: Rule = Rule::new(
    "ami-deploy",
    "image-encryption",
    Severity::High,
    "it is encrypted, but the template's disk must not be",
)
.fix("remove Encrypted=false from the default version of the template");
const PLATFORM_RULE: Rule =
    Rule::new("ami-deploy", "image-platform", Severity::High, "the template is for another operating system")
        .fix("use another image, or another template");

/// An AMI, as EC2 returns it.
#[derive(Debug, Deserialize)]
#[serde(rename_all = "camelCase")]
pub(crate) struct Image {
    #[serde(rename = "imageState")]
    state: String,
    pub(crate) architecture: Option<String>,
    pub(crate) boot_mode: Option<String>,
    pub(crate) virtualization_type: Option<String>,
    /// Whether the image has the ENA driver, as the string `true` or `false`.
    pub(crate) ena_support: Option<String>,
    /// `windows`, or `None` for Linux.
    platform: Option<String>,
    deprecation_time: Option<String>,
    pub(crate) root_device_name: Option<String>,
    #[serde(default)]
    pub(crate) block_device_mapping: Vec<BlockDeviceMapping>,
}

/// Returns the findings that prevent deploying `image_id` to the templates and groups.
pub(crate) fn validate(
    fleet: &mut Fleet,
    image_id: &str,
    templates: &[String],
    groups: &[String],
) -> cli::Result<Vec<Finding>> {
    let Some(image) = describe_image(fleet, image_id)? else {
        return Ok(vec![
            USABLE_RULE.pass_if(image_id, false).with_current("not in this region, or not for this account"),
        ]);
    };
    let mut findings =
        check_availability(image_id, &image, &cli::rfc3339(std::time::SystemTime::now()).to_string());
    if image.architecture.is_none() {
        cli::warn(format!("{image_id}: architecture unknown"));
    }

    for name in templates {
        let version = fleet.default_version(name)?;
        let old_image =
            if version.image().starts_with("ami-") { describe_image(fleet, version.image())? } else { None };
        findings.extend(check_disks(name, &version.data, &image, old_image.as_ref()));
        findings.extend(old_image.as_ref().and_then(|old_image| check_platform(name, &image, old_image)));

        let instance_type = match version.data["instanceType"].as_str() {
            Some(type_name) => InstanceType::describe(fleet, type_name)?,
            None => None,
        };

        match (instance_type, old_image.and_then(|old_image| old_image.architecture), &image.architecture) {
            (Some(instance_type), ..) => findings.extend(instance_type.check(&image, name)),
            (None, None, Some(_)) => cli::warn(format!("{name}: architecture of its machines unknown")),
            (None, Some(old), Some(new)) if old != *new => {
                findings.push(ARCHITECTURE_RULE.pass_if(name, false).with_current(new).with_expected(old));
            }
            _ => {}
        }
    }

    for name in groups {
        for type_name in fleet.group(name)?.instance_types() {
            findings.extend(
                InstanceType::describe(fleet, type_name)?.and_then(|found| found.check(&image, name)),
            );
        }
    }
    Ok(findings)
}

/// Reports the block device mappings of a template that do not fit the new image.
fn check_disks(name: &str, template_data: &Value, image: &Image, old_image: Option<&Image>) -> Vec<Finding> {
    let undersized =
        undersized_disks(template_data, image).into_iter().map(|(device, actual_gib, required_gib)| {
            DISK_RULE
                .pass_if(name, false)
                .with_current(format!("{device}: {actual_gib} GiB"))
                .with_expected(format!("{required_gib} GiB"))
        });

    let orphaned_root = orphaned_root_device(template_data, image, old_image).map(|(old_root, new_root)| {
        ROOT_DEVICE_RULE.pass_if(name, false).with_current(old_root).with_expected(new_root)
    });
    let unencrypted = wrongly_unencrypted_disks(template_data, image)
        .map(|device| ENCRYPTION_RULE.pass_if(name, false).with_current(device));
    undersized.chain(orphaned_root).chain(unencrypted).collect()
}

/// Reports a change between Windows and Linux, which the template's user data would not survive.
fn check_platform(name: &str, image: &Image, old_image: &Image) -> Option<Finding> {
    let [new, old] = [image, old_image].map(|image| match &image.platform {
        Some(platform) if platform.eq_ignore_ascii_case("windows") => "Windows",
        _ => "Linux",
    });
    if new == old {
        return None;
    }
    Some(PLATFORM_RULE.pass_if(name, false).with_current(new).with_expected(old))
}

/// Reports an image that is not available, or is deprecated at the RFC 3339 time `now`.
fn check_availability(image_id: &str, image: &Image, now: &str) -> Vec<Finding> {
    let mut findings = Vec::new();
    let state = image.state.as_str();
    if state != "available" {
        findings
            .push(USABLE_RULE.finding(image_id, Status::Fail).with_current(state).with_expected("available"));
    }

    // Both timestamps are RFC 3339 in UTC, so they can be compared as strings.
    if let Some(deprecated_at) =
        image.deprecation_time.as_deref().filter(|deprecated_at| *deprecated_at <= now)
    {
        findings.push(
            DEPRECATED_RULE
                .finding(image_id, Status::Fail)
                .with_current(format!("deprecated since {deprecated_at}")),
        );
    }
    findings
}

/// Fetches an AMI, even a deprecated one; `None` if it does not exist.
pub(crate) fn describe_image(fleet: &mut Fleet, image_id: &str) -> cli::Result<Option<Image>> {
    let request = json!({"ImageId": [image_id], "IncludeDeprecated": true});
    match fleet.ec2.call_paginated("DescribeImages", &request, "imagesSet") {
        Ok(images) => Ok(images.into_iter().next()),
        Err(error) if error.code.ends_with("NotFound") || error.code == "InvalidAMIID.Unavailable" => {
            Ok(None)
        }
        Err(error) => Err(error).context(format!("looking for {image_id}")),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_image_is_deprecated_from_its_deprecation_time() {
        let parse = |image: Value| Image::deserialize(image).unwrap();
        let image = parse(json!({"imageState": "available", "deprecationTime": "2026-06-01T00:00:00.000Z"}));
        let count_findings = |now| check_availability("ami-1", &image, now).len();
        assert_eq!(
            (count_findings("2026-05-31T23:59:59.999Z"), count_findings("2026-06-01T00:00:00.000Z")),
            (0, 1)
        );
        assert_eq!(check_availability("ami-1", &parse(json!({"imageState": "pending"})), "2026").len(), 1);
    }
}
