//! Reads Auto Scaling groups and their instances, and changes the launch template version of a group.

use std::collections::{BTreeMap, BTreeSet};

use aws::change::{Tag, foreign_owner, tag_map};
use cli::{Context, Error};
use serde::Deserialize;
use serde_json::{Value, json};

use crate::fleet::Fleet;
use crate::template::{LaunchTemplateVersion, TemplateRef};

const DESCRIBE_GROUPS: &str = "DescribeAutoScalingGroups";

/// A group as Auto Scaling returns it.
#[derive(Debug, Deserialize)]
#[serde(rename_all = "PascalCase")]
struct AutoScalingGroup {
    launch_template: Option<LaunchTemplateSpecification>,
    /// Untyped, because an update has to send all of it back.
    mixed_instances_policy: Option<Value>,
    #[serde(default)]
    instances: Vec<GroupInstance>,
    #[serde(default)]
    tags: Vec<Tag>,
}

/// The `LaunchTemplate` of a mixed instances policy, or one of its overrides.
#[derive(Clone, Debug, Default, Deserialize)]
#[serde(rename_all = "PascalCase", default)]
struct PolicyTemplate {
    launch_template_specification: Option<LaunchTemplateSpecification>,
    instance_type: Option<String>,
    overrides: Vec<Self>,
}

/// The launch template and version that a group uses.
#[derive(Clone, Debug, Deserialize)]
pub(crate) struct LaunchTemplateSpecification {
    #[serde(rename = "LaunchTemplateId")]
    pub(crate) id: String,
    #[serde(rename = "LaunchTemplateName")]
    pub(crate) name: Option<String>,
    #[serde(rename = "Version")]
    version: Option<String>,
}

/// The `Instance` of the Auto Scaling API.
#[derive(Debug, Deserialize)]
#[serde(rename_all = "PascalCase")]
struct GroupInstance {
    instance_id: String,
    lifecycle_state: String,
    /// Whether the instance has scale-in protection, as the string `true` or `false`.
    protected_from_scale_in: String,
}

impl GroupInstance {
    /// Whether an instance refresh waits for this instance to be released: for an hour, and then it fails.
    fn blocks_refresh(&self) -> bool {
        self.protected_from_scale_in == "true" || self.lifecycle_state == "Standby"
    }
}

/// An item of the response to `DescribeInstances`.
#[derive(Debug, Deserialize)]
struct Reservation {
    #[serde(rename = "instancesSet", default)]
    instances: Vec<Ec2Instance>,
}

#[derive(Debug, Deserialize)]
#[serde(rename_all = "camelCase")]
struct Ec2Instance {
    image_id: String,
}

/// An Auto Scaling group that uses exactly one launch template.
#[derive(Clone, Debug)]
pub(crate) struct Group {
    /// The mixed instances policy, if the group names its template there.
    policy: Option<Value>,
    pub(crate) template: LaunchTemplateSpecification,
    overrides: Vec<PolicyTemplate>,
    /// The IDs of the group's instances, without those that are terminating.
    instance_ids: Vec<String>,
    /// The number of instances that a refresh cannot replace.
    pub(crate) blocking_instances: usize,
    /// The other tool that manages the group.
    pub(crate) owner: Option<String>,
}

impl Group {
    /// Whether the group names a version by number, so that a new image changes the group itself.
    pub(crate) fn is_pinned(&self) -> bool {
        is_version_number(self.version())
    }

    /// Returns the first version that the group or one of its overrides names by number, or else the
    /// group's alias. It is empty if the group names no version, which means `$Default`.
    pub(crate) fn version(&self) -> &str {
        let number = self.versions().find(|version| is_version_number(version));
        number.or(self.template.version.as_deref()).unwrap_or_default()
    }

    /// Returns the instance types that a mixed instances policy uses in place of the template's.
    pub(crate) fn instance_types(&self) -> BTreeSet<&str> {
        self.overrides.iter().filter_map(|entry| entry.instance_type.as_deref()).collect()
    }

    /// Returns the version of the group, and then those of its overrides.
    fn versions(&self) -> impl Iterator<Item = &str> {
        let overrides = self.overrides.iter().flat_map(|entry| &entry.launch_template_specification);
        std::iter::once(&self.template).chain(overrides).filter_map(|template| template.version.as_deref())
    }
}

/// Whether `version` is a number, rather than empty, `$Default` or `$Latest`.
pub(crate) fn is_version_number(version: &str) -> bool {
    !version.is_empty() && !version.starts_with('$')
}

/// Returns a mixed instances policy for an update, with each version number replaced by `number`.
fn with_version(mut policy: Value, number: &str) -> Value {
    let set_version = |template: &mut Value| {
        if template["Version"].as_str().is_some_and(is_version_number) {
            template["Version"] = number.into();
        }
        // Responses have the ID and the name; a request must have only one of them.
        if let Some(fields) =
            template.as_object_mut().filter(|fields| fields.contains_key("LaunchTemplateId"))
        {
            fields.remove("LaunchTemplateName");
        }
    };

    let launch_template = &mut policy["LaunchTemplate"];
    set_version(&mut launch_template["LaunchTemplateSpecification"]);
    let overrides = launch_template.get_mut("Overrides").and_then(Value::as_array_mut).into_iter().flatten();
    overrides.filter_map(|entry| entry.get_mut("LaunchTemplateSpecification")).for_each(set_version);
    policy
}

/// Parses the response to `DescribeAutoScalingGroups`, and rejects a group without exactly one template.
fn parse_group(response: &Value, context: &str) -> cli::Result<Group> {
    let groups: Vec<AutoScalingGroup> =
        aws::parse_optional_field(DESCRIBE_GROUPS, response, "AutoScalingGroups").context(context)?;
    let mut group = groups.into_iter().next().ok_or_else(|| Error::invalid(context, "none found"))?;

    // Replaced instances stay in the list while their lifecycle hooks run.
    group.instances.retain(|instance| !instance.lifecycle_state.starts_with("Terminat"));
    let policy = group.mixed_instances_policy;
    let PolicyTemplate { launch_template_specification, overrides, .. } = match &policy {
        Some(policy) => aws::parse_field(DESCRIBE_GROUPS, policy, "LaunchTemplate").context(context)?,
        None => PolicyTemplate { launch_template_specification: group.launch_template, ..Default::default() },
    };
    let Some(template) = launch_template_specification else {
        let hint = "move it to a launch template first: a launch configuration cannot be changed";
        return Err(Error::invalid(context, "it has no launch template").hint(hint));
    };

    let mut override_templates = overrides.iter().flat_map(|entry| &entry.launch_template_specification);
    if let Some(other) = override_templates.find(|other| other.id != template.id) {
        let name = other.name.as_ref().unwrap_or(&other.id);
        let reason = format!("it starts some machines from another launch template, {name}");
        let hint = "two templates have two images: give each a group of its own";
        return Err(Error::invalid(context, reason).hint(hint));
    }

    Ok(Group {
        policy,
        template,
        overrides,
        blocking_instances: group.instances.iter().filter(|instance| instance.blocks_refresh()).count(),
        instance_ids: group.instances.into_iter().map(|instance| instance.instance_id).collect(),
        owner: foreign_owner(&tag_map(group.tags)),
    })
}

impl Fleet {
    pub(crate) fn group(&mut self, name: &str) -> cli::Result<Group> {
        let context = format!("looking for the group {name}");
        let request = json!({"AutoScalingGroupNames": [name]});
        parse_group(&self.autoscaling.call(DESCRIBE_GROUPS, &request).context(&context)?, &context)
    }

    pub(crate) fn group_version(&mut self, group: &Group) -> cli::Result<LaunchTemplateVersion> {
        let version = if group.version().is_empty() { "$Default" } else { group.version() };
        self.template_version(TemplateRef::Id(&group.template.id), version)
    }

    /// Returns the images other than `image` with which a group launches some instance types.
    pub(crate) fn override_images(&mut self, group: &Group, image: &str) -> cli::Result<BTreeSet<String>> {
        let versions: BTreeSet<_> = group.versions().filter(|version| *version != group.version()).collect();
        let mut images = BTreeSet::new();
        for version in versions {
            images.insert(
                self.template_version(TemplateRef::Id(&group.template.id), version)?.image().to_owned(),
            );
        }
        images.remove(image);
        Ok(images)
    }

    /// Counts the instances of a group by AMI ID.
    pub(crate) fn instances_by_image(&mut self, name: &str) -> cli::Result<BTreeMap<String, usize>> {
        let instance_ids = self.group(name)?.instance_ids;
        let mut counts_by_image = BTreeMap::new();
        if instance_ids.is_empty() {
            return Ok(counts_by_image);
        }

        let request = json!({"InstanceId": instance_ids});
        let reservations = self.ec2.call_paginated("DescribeInstances", &request, "reservationSet");
        let reservations: Vec<Reservation> =
            reservations.context(format!("looking for the machines of {name}"))?;
        for instance in reservations.into_iter().flat_map(|reservation| reservation.instances) {
            *counts_by_image.entry(instance.image_id).or_default() += 1;
        }
        Ok(counts_by_image)
    }

    /// Returns the AMI IDs of a group's instances as a sorted JSON array.
    pub(crate) fn running_images(&mut self, name: &str) -> cli::Result<Value> {
        Ok(self.instances_by_image(name)?.into_keys().collect::<Vec<_>>().into())
    }

    /// Makes a group launch `image`. A pinned group is switched to the template's default version, or to
    /// `restored_version` during an undo.
    pub(crate) fn update_group(
        &mut self,
        name: &str,
        image: &str,
        restored_version: Option<&str>,
    ) -> cli::Result<()> {
        let context = format!("changing the group {name}");
        let group = self.group(name)?;

        // `$Latest` does not follow the default: after an undo, the latest version still has the new image.
        if group.version() == "$Latest" {
            let latest_version = self.group_version(&group)?;
            if latest_version.image() != image {
                self.create_version(&latest_version, image, &context)?;
            }
        }
        if !group.is_pinned() {
            return Ok(());
        }

        let version_number = match restored_version {
            Some(version_number) => version_number.to_owned(),
            None => self.template_version(TemplateRef::Id(&group.template.id), "$Default")?.number,
        };
        let mut request = json!({"AutoScalingGroupName": name});
        match group.policy {
            Some(policy) => request["MixedInstancesPolicy"] = with_version(policy, &version_number),
            None => {
                request["LaunchTemplate"] =
                    json!({"LaunchTemplateId": group.template.id, "Version": version_number});
            }
        }

        self.autoscaling.call("UpdateAutoScalingGroup", &request).context(context).map(drop)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn parse(group: &Value) -> cli::Result<Group> {
        parse_group(&json!({"AutoScalingGroups": [group]}), "reading")
    }

    // druids/terraform-aws-asg-instance-refresh#15
    #[test]
    fn overrides_with_a_version_number_get_the_new_version() {
        let template = |version: &str| json!({"LaunchTemplateId": "lt-1", "Version": version});
        let policy = |version: &str, overridden: &str| {
            let overrides = json!([
                {"InstanceType": "a"},
                {"InstanceType": "b", "LaunchTemplateSpecification": template(overridden)}]);
            json!({"LaunchTemplate": {"LaunchTemplateSpecification": template(version), "Overrides": overrides}})
        };
        let group = |policy: Value| parse(&json!({"MixedInstancesPolicy": policy})).unwrap();
        assert_eq!(group(policy("$Default", "3")).version(), "3");
        assert_eq!(group(policy("$Default", "$Latest")).version(), "$Default");
        assert_eq!(with_version(policy("$Default", "3"), "4"), policy("$Default", "4"));
        assert_eq!(with_version(policy("2", "$Latest"), "4"), policy("4", "$Latest"));
    }

    // aws/aws-cli#7281
    #[test]
    fn a_policy_is_sent_back_without_the_name_of_its_template() {
        let template = json!({"LaunchTemplateId": "lt-1", "LaunchTemplateName": "web", "Version": "1"});
        let request_policy =
            with_version(json!({"LaunchTemplate": {"LaunchTemplateSpecification": template}}), "2");
        let template = &request_policy["LaunchTemplate"]["LaunchTemplateSpecification"];
        assert_eq!(*template, json!({"LaunchTemplateId": "lt-1", "Version": "2"}));
    }

    // hashicorp/terraform-provider-aws#29827
    #[test]
    fn protected_and_standby_instances_block_a_refresh() {
        let count_blocking = |protected: &str, state: &str| {
            let instance =
                json!({"InstanceId": "i-1", "ProtectedFromScaleIn": protected, "LifecycleState": state});
            let group = json!({"LaunchTemplate": {"LaunchTemplateId": "lt-1"}, "Instances": [instance]});
            parse(&group).unwrap().blocking_instances
        };
        assert_eq!(count_blocking("true", "InService"), 1);
        assert_eq!(count_blocking("false", "Standby"), 1);
        assert_eq!(count_blocking("false", "InService"), 0);
    }

    #[test]
    fn an_instance_without_an_id_fails_with_status_3() {
        let instance = json!({"ProtectedFromScaleIn": "false", "LifecycleState": "InService"});
        let error = parse(&json!({"Instances": [instance]})).unwrap_err();
        let message = error.to_string();
        assert!(
            message.contains("to DescribeAutoScalingGroups: ")
                && message.ends_with("missing field `InstanceId`")
        );
        assert_eq!(error.status(), 3);
    }
}
