//! Whether an image may be deployed.

use cli::Context;
use records::{Finding, Rule, Severity, Status};
use serde::Deserialize;
use serde_json::{Value, json};

use crate::disk::{BlockDeviceMapping, too_small};
use crate::fleet::Fleet;

const USABLE: Rule =
    Rule::new("ami-deploy", "image-usable", Severity::High, "no machine could start from it")
        .fix("wait until it is available, or use another one");
const DEPRECATED: Rule =
    Rule::new("ami-deploy", "image-deprecated", Severity::High, "its owner has deprecated it")
        .fix("use a newer one");
const ARCHITECTURE: Rule =
    Rule::new("ami-deploy", "image-architecture", Severity::High, "the template's machines cannot run it")
        .fix("use the image for the other architecture");
const DISK: Rule =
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

/// What speaks against an image for these templates.
pub(crate) fn judge(fleet: &mut Fleet, image: &str, templates: &[String]) -> cli::Result<Vec<Finding>> {
    let Some(found) = describe(fleet, image)? else {
        return Ok(vec![
            USABLE.pass_if(image, false).with_current("not in this region, or not for this account"),
        ]);
    };
    let mut findings = of_itself(image, &found, &cli::rfc3339(std::time::SystemTime::now()).to_string());
    for name in templates {
        let default = fleet.default_version(name)?;
        for (device, has, needs) in too_small(&default.data, &found) {
            findings.push(
                DISK.pass_if(name, false)
                    .with_current(format!("{device}: {has} GiB"))
                    .with_expected(format!("{needs} GiB")),
            );
        }
        match (&found.architecture, &architectures(fleet, &default.data)?[..]) {
            (None, _) => cli::warn(format!("{image}: architecture unknown")),
            (_, []) => cli::warn(format!("{name}: architecture of its machines unknown")),
            (Some(architecture), supported) if supported.contains(architecture) => {}
            (Some(architecture), supported) => {
                findings.push(
                    ARCHITECTURE
                        .pass_if(name, false)
                        .with_current(architecture)
                        .with_expected(supported.join(" or ")),
                );
            }
        }
    }
    Ok(findings)
}

fn of_itself(image: &str, found: &Image, now: &str) -> Vec<Finding> {
    let mut findings = Vec::new();
    let state = found.state.as_str();
    if state != "available" {
        findings.push(USABLE.finding(image, Status::Fail).with_current(state).with_expected("available"));
    }
    // Both are RFC 3339 in UTC: they compare as texts.
    if let Some(since) = found.deprecation_time.as_deref().filter(|since| *since <= now) {
        findings
            .push(DEPRECATED.finding(image, Status::Fail).with_current(format!("deprecated since {since}")));
    }
    findings
}

pub(crate) fn describe(fleet: &mut Fleet, image: &str) -> cli::Result<Option<Image>> {
    const OPERATION: &str = "DescribeImages";
    let response = fleet.ec2.call(OPERATION, &json!({"ImageId": [image], "IncludeDeprecated": true}));
    match response.and_then(|response| aws::parse_response(OPERATION, response)) {
        Ok(DescribeImagesResponse { images }) => Ok(images.into_iter().next()),
        Err(refusal) if refusal.code.ends_with("NotFound") => Ok(None),
        Err(refusal) => Err(refusal).context(format!("looking for {image}")),
    }
}

/// What the machines of a template can run: as their type says, or else their image now.
fn architectures(fleet: &mut Fleet, data: &Value) -> cli::Result<Vec<String>> {
    if let Some(kind) = data["instanceType"].as_str() {
        let asked = json!({"InstanceType": [kind]});
        let answer = fleet.ec2.call("DescribeInstanceTypes", &asked).context(format!("asking for {kind}"))?;
        let all = answer["instanceTypeSet"][0]["processorInfo"]["supportedArchitectures"].as_array();
        let all: Vec<_> = all.into_iter().flatten().filter_map(Value::as_str).map(str::to_owned).collect();
        if !all.is_empty() {
            return Ok(all);
        }
    }
    let Some(image) = data["imageId"].as_str().filter(|image| image.starts_with("ami-")) else {
        return Ok(Vec::new());
    };
    let found = describe(fleet, image)?;
    Ok(found.and_then(|found| found.architecture).into_iter().collect())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_image_is_deprecated_from_its_day_on() {
        let parse = |image: Value| Image::deserialize(image).unwrap();
        let image = parse(json!({"imageState": "available", "deprecationTime": "2026-06-01T00:00:00.000Z"}));
        let checks = |now| of_itself("ami-1", &image, now).len();
        assert_eq!((checks("2026-05-31T23:59:59.999Z"), checks("2026-06-01T00:00:00.000Z")), (0, 1));
        assert_eq!(of_itself("ami-1", &parse(json!({"imageState": "pending"})), "2026").len(), 1);
    }
}
