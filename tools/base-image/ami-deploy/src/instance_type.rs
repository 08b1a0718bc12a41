//! Checks that an instance type can boot an AMI.

use cli::Context;
use records::{Finding, Rule, Severity};
use serde::Deserialize;
use serde_json::json;

use crate::fleet::Fleet;
use crate::image::{ARCHITECTURE_RULE, Image};

const BOOT_RULE: Rule =
    Rule::new("ami-deploy", "image-boot", Severity::High, "the template's machines cannot boot it")
        .fix("use another image, or another instance type");

/// An instance type, as EC2 returns it. An empty list means that the response does not say.
#[derive(Debug, Default, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub(crate) struct InstanceType {
    #[serde(rename = "instanceType")]
    name: String,
    processor_info: ProcessorInfo,
    network_info: NetworkInfo,
    supported_boot_modes: Vec<String>,
    supported_virtualization_types: Vec<String>,
}

#[derive(Debug, Default, Deserialize)]
#[serde(rename_all = "camelCase", default)]
struct ProcessorInfo {
    supported_architectures: Vec<String>,
}

#[derive(Debug, Default, Deserialize)]
#[serde(rename_all = "camelCase", default)]
struct NetworkInfo {
    /// `unsupported`, `supported` or `required`.
    ena_support: String,
}

impl InstanceType {
    /// Fetches an instance type. Returns `None` if EC2 does not report its architectures.
    pub(crate) fn describe(fleet: &mut Fleet, name: &str) -> cli::Result<Option<Self>> {
        let request = json!({"InstanceType": [name]});
        let instance_types =
            fleet.ec2.call_paginated::<Self>("DescribeInstanceTypes", &request, "instanceTypeSet");
        let mut instance_types = instance_types.context(format!("asking for {name}"))?.into_iter();
        Ok(instance_types.find(|found| !found.processor_info.supported_architectures.is_empty()))
    }

    /// Returns the first reason why this type cannot boot the image, as a finding about `target`.
    pub(crate) fn check(&self, image: &Image, target: &str) -> Option<Finding> {
        let check_supported = |rule: &Rule, needed: Option<&str>, supported: &[String]| {
            let needed = needed
                .filter(|needed| !supported.is_empty() && !supported.iter().any(|one| one == needed))?;
            Some(rule.pass_if(target, false).with_current(needed).with_expected(supported.join(" or ")))
        };

        let boot_mode = image.boot_mode.as_deref().filter(|mode| *mode != "uefi-preferred");
        let lacks_ena =
            self.network_info.ena_support == "required" && image.ena_support.as_deref() == Some("false");
        let architectures = &self.processor_info.supported_architectures;
        let finding = check_supported(&ARCHITECTURE_RULE, image.architecture.as_deref(), architectures)
            .or_else(|| check_supported(&BOOT_RULE, boot_mode, &self.supported_boot_modes))
            .or_else(|| {
                check_supported(
                    &BOOT_RULE,
                    image.virtualization_type.as_deref(),
                    &self.supported_virtualization_types,
                )
            })
            .or_else(|| {
                if lacks_ena {
                    Some(BOOT_RULE.pass_if(target, false).with_current("no ENA support"))
                } else {
                    None
                }
            })?;
        Some(Finding { why: format!("{}: {}", finding.why, self.name), ..finding })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_image_needs_a_supported_boot_mode_and_the_required_network_driver() {
        let instance_type = InstanceType::deserialize(json!({"instanceType": "m5.metal",
            "supportedBootModes": ["legacy-bios"], "networkInfo": {"enaSupport": "required"}}))
        .unwrap();
        let problem = |field: &str, value: &str| {
            let image = Image::deserialize(json!({"imageState": "available", field: value})).unwrap();
            instance_type.check(&image, "web").and_then(|finding| finding.current)
        };
        assert_eq!(problem("bootMode", "uefi").as_deref(), Some("uefi"));
        assert_eq!(problem("enaSupport", "false").as_deref(), Some("no ENA support"));
        assert_eq!((problem("bootMode", "uefi-preferred"), problem("enaSupport", "true")), (None, None));
    }
}
