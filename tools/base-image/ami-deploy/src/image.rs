//! Validates that an AMI can be deployed to the launch templates.

use cli::Context;
use records::{Finding, Rule, Severity, Status};
use serde::Deserialize;
use serde_json::{Value, json};

use crate::disk::{BlockDeviceMapping, undersized_disks};
use crate::fleet::Fleet;

const USABLE_RULE: Rule =
    Rule::new("ami-deploy", "image-usable", Severity::High, "no machine could start from it")
        .fix("wait until it is available, or use another one");
const DEPRECATED_RULE: Rule =
    Rule::new("ami-deploy", "image-deprecated", Severity::High, "its owner has deprecated it")
        .fix("use a newer one");
const ARCHITECTURE_RULE: Rule =
    Rule::new("ami-deploy", "image-architecture", Severity::High, "the template's machines cannot run it")
        .fix("use the image for the other architecture");
const DISK_RULE: Rule =
    Rule::new("ami-deploy", "image-disk", Severity::High, "the template's disk is too small for it")
        .fix("make the disk larger in the default version of the template");

#[derive(Debug, Deserialize)]
struct DescribeImagesResponse {
    #[serde(rename = "imagesSet", default, deserialize_with = "aws::empty_as_default")]
    images: Vec<Image>,
}

/// An AMI, as EC2 returns it.
#[derive(Debug, Deserialize)]
#[serde(rename_all = "camelCase")]
pub(crate) struct Image {
    #[serde(rename = "imageState")]
    state: String,
    #[serde(default, deserialize_with = "aws::empty_as_default")]
    architecture: Option<String>,
    #[serde(default, deserialize_with = "aws::empty_as_default")]
    deprecation_time: Option<String>,
    pub(crate) root_device_name: Option<String>,
    #[serde(default, deserialize_with = "aws::empty_as_default")]
    pub(crate) block_device_mapping: Vec<BlockDeviceMapping>,
}

/// Returns the findings that prevent deploying `image_id` to `templates`: state, deprecation, disk size and
/// architecture.
pub(crate) fn validate(fleet: &mut Fleet, image_id: &str, templates: &[String]) -> cli::Result<Vec<Finding>> {
    let Some(image) = describe_image(fleet, image_id)? else {
        return Ok(vec![
            USABLE_RULE.pass_if(image_id, false).with_current("not in this region, or not for this account"),
        ]);
    };
    let mut findings =
        check_availability(image_id, &image, &cli::rfc3339(std::time::SystemTime::now()).to_string());
    for name in templates {
        let default_version = fleet.default_version(name)?;
        for (device, actual_gib, required_gib) in undersized_disks(&default_version.data, &image) {
            findings.push(
                DISK_RULE
                    .pass_if(name, false)
                    .with_current(format!("{device}: {actual_gib} GiB"))
                    .with_expected(format!("{required_gib} GiB")),
            );
        }
        match (&image.architecture, &supported_architectures(fleet, &default_version.data)?[..]) {
            (None, _) => cli::warn(format!("{image_id}: architecture unknown")),
            (_, []) => cli::warn(format!("{name}: architecture of its machines unknown")),
            (Some(architecture), supported) if supported.contains(architecture) => {}
            (Some(architecture), supported) => {
                findings.push(
                    ARCHITECTURE_RULE
                        .pass_if(name, false)
                        .with_current(architecture)
                        .with_expected(supported.join(" or ")),
                );
            }
        }
    }
    Ok(findings)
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
    const OPERATION: &str = "DescribeImages";
    let response = fleet.ec2.call(OPERATION, &json!({"ImageId": [image_id], "IncludeDeprecated": true}));
    match response.and_then(|response| aws::parse_response(OPERATION, response)) {
        Ok(DescribeImagesResponse { images }) => Ok(images.into_iter().next()),
        Err(error) if error.code.ends_with("NotFound") => Ok(None),
        Err(error) => Err(error).context(format!("looking for {image_id}")),
    }
}

/// Returns the architectures that a template's instances support, according to its instance type or else its
/// current image.
fn supported_architectures(fleet: &mut Fleet, template_data: &Value) -> cli::Result<Vec<String>> {
    if let Some(instance_type) = template_data["instanceType"].as_str() {
        let request = json!({"InstanceType": [instance_type]});
        let response = fleet
            .ec2
            .call("DescribeInstanceTypes", &request)
            .context(format!("asking for {instance_type}"))?;
        let architectures =
            response["instanceTypeSet"][0]["processorInfo"]["supportedArchitectures"].as_array();
        let architectures: Vec<_> =
            architectures.into_iter().flatten().filter_map(Value::as_str).map(str::to_owned).collect();
        if !architectures.is_empty() {
            return Ok(architectures);
        }
    }
    let Some(image_id) = template_data["imageId"].as_str().filter(|image_id| image_id.starts_with("ami-"))
    else {
        return Ok(Vec::new());
    };
    let image = describe_image(fleet, image_id)?;
    Ok(image.and_then(|image| image.architecture).into_iter().collect())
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
