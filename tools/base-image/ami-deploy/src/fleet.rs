//! Launch templates, groups and their machines, as places where things stand by name.

use std::collections::{BTreeMap, BTreeSet};
use std::time::SystemTime;

use aws_change::{foreign_owner, optional_tags, parse_tags};
use aws_options::{Account, Site};
use plan_apply::{Objects, Refused, Target, Wanted};
use cli::{Context, Error, Look};
use serde_json::{Map, Value, json};

use crate::disk::{disks, repeated};
use crate::image::describe;

/// How the description of each version starts that ami-deploy creates.
const DESCRIPTION: &str = "ami-deploy: ";

/// How an image begins that a parameter names.
const PARAMETER: &str = "resolve:ssm:";

pub(crate) struct Fleet {
    pub(crate) ec2: Site,
    pub(crate) groups: Site,
    /// Whether things are put back: then a refresh that runs is broken off.
    pub(crate) undoes: bool,
    /// The default and the newest version of each template that was read, by `template/NAME`.
    templates: BTreeMap<String, (Version, Version)>,
    /// The template ID of each group that was read, by `group/NAME`.
    group_templates: BTreeMap<String, String>,
}

/// A version of a launch template.
#[derive(Clone, Debug)]
pub(crate) struct Version {
    pub(crate) template: String,
    pub(crate) number: String,
    description: String,
    pub(crate) data: Value,
}

impl Version {
    pub(crate) fn image(&self) -> &str {
        self.data["imageId"].as_str().unwrap_or_default()
    }

    /// The settings that its machines would lose with a copy of an older default.
    pub(crate) fn ahead_of(&self, default: &Self) -> Vec<String> {
        if self.number.parse::<u64>().ok() <= default.number.parse::<u64>().ok() {
            return Vec::new();
        }
        let (ours, theirs) = (settings(&self.data), settings(&default.data));
        let names: BTreeSet<_> = ours.keys().chain(theirs.keys()).collect();
        names.into_iter().filter(|name| ours.get(*name) != theirs.get(*name)).cloned().collect()
    }

    /// The description of its copy with another image.
    fn with(&self, image: &str) -> String {
        format!("{DESCRIPTION}{image} in place of that of {}", self.number)
    }

    /// Whether it is the copy of `source` that a killed or undone apply has made.
    fn is_copy_of(&self, source: &Self, image: &str) -> bool {
        self.description == source.with(image) && self.image() == image
    }
}

/// The data of a version without what changes with its image.
fn settings(data: &Value) -> Map<String, Value> {
    let mut all = data.as_object().cloned().unwrap_or_default();
    all.remove("imageId");
    for disk in all.get_mut("blockDeviceMappingSet").and_then(Value::as_array_mut).into_iter().flatten() {
        if let Some(Value::Object(ebs)) = disk.get_mut("ebs") {
            ebs.remove("snapshotId");
        }
    }
    all
}

/// How a group names its template.
#[derive(Clone, Debug)]
pub(crate) struct Group {
    /// The policy of mixed instances, where that names it.
    policy: Option<Value>,
    pub(crate) template: Value,
    machines: Vec<String>,
    /// So many of them a refresh does not replace.
    pub(crate) held: usize,
    /// The other tool that manages it.
    pub(crate) owner: Option<String>,
}

impl Group {
    /// Whether it follows the template by itself.
    fn follows(version: &str) -> bool {
        version.is_empty() || version.starts_with('$')
    }

    /// Whether a new image changes the group itself.
    pub(crate) fn is_pinned(&self) -> bool {
        !Self::follows(self.version())
    }

    /// The version it names by its number, if it does anywhere: kinds of machines may have one of their own.
    fn version(&self) -> &str {
        let of_all = self.template["Version"].as_str().unwrap_or_default();
        if !Self::follows(of_all) {
            return of_all;
        }
        let mut own = self.policy.iter().flat_map(overrides).filter_map(|one| one["Version"].as_str());
        own.find(|version| !Self::follows(version)).unwrap_or(of_all)
    }

    /// The policy of mixed instances with another version wherever it names one by its number.
    fn pinned(mut policy: Value, number: &str) -> Value {
        let launch = &mut policy["LaunchTemplate"];
        let (of_all, own) = (launch["LaunchTemplateSpecification"].take(), launch["Overrides"].take());
        let pin = |mut template: Value| {
            if template["Version"].as_str().is_some_and(|version| !Self::follows(version)) {
                template["Version"] = number.into();
            }
            // Answers have the id and the name; a request must have one of them.
            if let Some(fields) = template.as_object_mut().filter(|it| it.contains_key("LaunchTemplateId")) {
                fields.remove("LaunchTemplateName");
            }
            template
        };
        launch["LaunchTemplateSpecification"] = pin(of_all);
        if let Value::Array(mut own) = own {
            for one in own.iter_mut().filter(|one| one["LaunchTemplateSpecification"].is_object()) {
                one["LaunchTemplateSpecification"] = pin(one["LaunchTemplateSpecification"].take());
            }
            launch["Overrides"] = own.into();
        }
        policy
    }
}

/// Whether a refresh waits for somebody to release a machine: for an hour, and then it fails.
fn is_held(machine: &Value) -> bool {
    machine["ProtectedFromScaleIn"] == "true" || machine["LifecycleState"] == "Standby"
}

/// The templates that kinds of machines have in the place of the group's.
fn overrides(policy: &Value) -> impl Iterator<Item = &Value> {
    let own = policy["LaunchTemplate"]["Overrides"].as_array().into_iter().flatten();
    own.map(|one| &one["LaunchTemplateSpecification"]).filter(|template| template.is_object())
}

impl Fleet {
    pub(crate) fn new(account: &Account, look: &Look, undoes: bool) -> cli::Result<Self> {
        let (ec2, groups) = (account.site(aws::EC2, look)?, account.site(aws::AUTOSCALING, look)?);
        Ok(Self { ec2, groups, undoes, templates: BTreeMap::new(), group_templates: BTreeMap::new() })
    }

    fn versions(&mut self, by: Value, versions: &[&str]) -> cli::Result<Vec<Version>> {
        let doing = format!(
            "looking for the launch template {}",
            by.as_object().and_then(|by| by.values().next()).and_then(Value::as_str).unwrap_or_default()
        );
        let mut asked = by;
        asked["LaunchTemplateVersion"] = json!(versions);
        let found = self.ec2.pages("DescribeLaunchTemplateVersions", &asked, "launchTemplateVersionSet");
        let text = |value: &Value| value.as_str().unwrap_or_default().to_owned();
        let version = |one: &Value| Version {
            template: text(&one["launchTemplateId"]),
            number: text(&one["versionNumber"]),
            description: text(&one["versionDescription"]),
            data: one["launchTemplateData"].clone(),
        };
        let all: Vec<_> = found.doing(&doing)?.iter().map(version).collect();
        if all.is_empty() { Err(Error::invalid(doing, "none found")) } else { Ok(all) }
    }

    /// The version that a template's name alone stands for.
    pub(crate) fn default_of(&mut self, name: &str) -> cli::Result<Version> {
        Ok(self.versions(json!({"LaunchTemplateName": name}), &["$Default"])?.remove(0))
    }

    /// The other tool that manages a template.
    pub(crate) fn template_owner(&mut self, name: &str) -> cli::Result<Option<String>> {
        let reply = self.ec2.call("DescribeLaunchTemplates", &json!({"LaunchTemplateName": [name]}));
        let reply = optional_tags(reply, name)?.unwrap_or_default();
        Ok(foreign_owner(&parse_tags(&reply["launchTemplates"][0]["tagSet"])))
    }

    /// The number of a template's default version once it has this image.
    fn planned_version(&self, template_id: &str, image: &str) -> Option<String> {
        let (default, newest) =
            self.templates.values().find(|(default, _)| default.template == template_id)?;
        if default.image() == image {
            Some(default.number.clone())
        } else if newest.is_copy_of(default, image) {
            Some(newest.number.clone())
        } else {
            newest.number.parse::<u64>().ok().map(|number| (number + 1).to_string())
        }
    }

    /// The images other than `image` with which a group starts some instance types.
    fn override_images(&mut self, group: &Group, image: &str) -> cli::Result<BTreeSet<String>> {
        let specifications = group.policy.iter().flat_map(overrides).chain([&group.template]);
        let versions = specifications.filter_map(|one| one["Version"].as_str());
        let versions: BTreeSet<_> = versions.filter(|it| !it.is_empty() && *it != group.version()).collect();
        let mut images = BTreeSet::new();
        for version in versions {
            let by = json!({"LaunchTemplateId": group.template["LaunchTemplateId"]});
            images.insert(self.versions(by, &[version])?.remove(0).image().to_owned());
        }
        images.remove(image);
        Ok(images)
    }

    pub(crate) fn group(&mut self, name: &str) -> cli::Result<Group> {
        let doing = format!("looking for the group {name}");
        let asked = json!({"AutoScalingGroupNames": [name]});
        let answer = self.groups.call("DescribeAutoScalingGroups", &asked).doing(&doing)?;
        let mut found = answer["AutoScalingGroups"][0].clone();
        if found.is_null() {
            return Err(Error::invalid(doing, "none found"));
        }
        // Replaced machines stay in the list while their lifecycle hooks run.
        let is_leaving =
            |one: &Value| one["LifecycleState"].as_str().is_some_and(|it| it.starts_with("Terminat"));
        let machines = found["Instances"].as_array().into_iter().flatten().filter(|one| !is_leaving(one));
        let held = machines.clone().filter(|one| is_held(one)).count();
        let machines = machines.filter_map(|one| one["InstanceId"].as_str()).map(str::to_owned).collect();
        let policy = Some(found["MixedInstancesPolicy"].take()).filter(Value::is_object);
        let template = match &policy {
            Some(policy) => policy["LaunchTemplate"]["LaunchTemplateSpecification"].clone(),
            None => found["LaunchTemplate"].take(),
        };
        if !template.is_object() {
            let hint = "move it to a launch template first: a launch configuration cannot be changed";
            return Err(Error::invalid(doing, "it has no launch template").hint(hint));
        }
        let id = &template["LaunchTemplateId"];
        if let Some(other) = policy.iter().flat_map(overrides).find(|one| one["LaunchTemplateId"] != *id) {
            let other = other["LaunchTemplateName"].as_str().or(other["LaunchTemplateId"].as_str());
            let why = format!(
                "it starts some machines from another launch template, {}",
                other.unwrap_or_default()
            );
            let hint = "two templates have two images: give each a group of its own";
            return Err(Error::invalid(doing, why).hint(hint));
        }
        Ok(Group { policy, template, machines, held, owner: foreign_owner(&parse_tags(&found["Tags"])) })
    }

    /// The version with which a group starts machines.
    pub(crate) fn version_of(&mut self, group: &Group) -> cli::Result<Version> {
        let version = if group.version().is_empty() { "$Default" } else { group.version() };
        let by = json!({"LaunchTemplateId": group.template["LaunchTemplateId"]});
        Ok(self.versions(by, &[version])?.remove(0))
    }

    /// How many machines of a group run which image.
    pub(crate) fn machines(&mut self, name: &str) -> cli::Result<BTreeMap<String, usize>> {
        let machines = self.group(name)?.machines;
        let mut images = BTreeMap::new();
        if machines.is_empty() {
            return Ok(images);
        }
        let asked = json!({"InstanceId": machines});
        let found = self.ec2.pages("DescribeInstances", &asked, "reservationSet");
        for reservation in found.doing(format!("looking for the machines of {name}"))? {
            for machine in reservation["instancesSet"].as_array().into_iter().flatten() {
                *images.entry(machine["imageId"].as_str().unwrap_or_default().to_owned()).or_default() += 1;
            }
        }
        Ok(images)
    }

    /// The number of a version that differs from the default in its image alone.
    fn new_version(&mut self, name: &str, image: &str) -> cli::Result<String> {
        let default = self.default_of(name)?;
        let newest = self.versions(json!({"LaunchTemplateName": name}), &["$Latest"])?.remove(0);
        if newest.is_copy_of(&default, image) {
            return Ok(newest.number);
        }
        self.copy(&default, image, &format!("changing the launch template {name}"))
    }

    /// Makes a version that differs from another in its image alone, and tells its number.
    fn copy(&mut self, source: &Version, image: &str, doing: &str) -> cli::Result<String> {
        let mut data = json!({"ImageId": image});
        if disks(&source.data["blockDeviceMappingSet"]).any(|disk| disk["ebs"]["snapshotId"].is_string()) {
            let found = describe(self, image)?.unwrap_or_default();
            data["BlockDeviceMapping"] = repeated(&source.data, &found);
        }
        let asked = json!({
            "LaunchTemplateId": source.template,
            "SourceVersion": source.number,
            "VersionDescription": source.with(image),
            "LaunchTemplateData": data,
        });
        let made = self.ec2.call_once("CreateLaunchTemplateVersion", &asked).doing(doing)?;
        Ok(made["launchTemplateVersion"]["versionNumber"].as_str().unwrap_or_default().to_owned())
    }

    /// Makes a version with the image the default, or the one that was it before.
    fn template(&mut self, name: &str, object: &Value) -> cli::Result<()> {
        let number = if let Some(before) = object["version"].as_str().filter(|_| self.undoes) {
            before.to_owned()
        } else {
            self.new_version(name, object["image"].as_str().unwrap_or_default())?
        };
        let asked = json!({"LaunchTemplateName": name, "SetDefaultVersion": number});
        self.ec2
            .call("ModifyLaunchTemplate", &asked)
            .doing(format!("changing the launch template {name}"))
            .map(drop)
    }

    /// Lets a group that names a version by its number name another one.
    fn pin(&mut self, name: &str, object: &Value) -> cli::Result<()> {
        let group = self.group(name)?;
        // It does not follow the default: after an undo, the newest version still has the new image.
        if group.version() == "$Latest" {
            let (newest, image) = (self.version_of(&group)?, object["image"].as_str().unwrap_or_default());
            if newest.image() != image {
                self.copy(&newest, image, &format!("changing the group {name}"))?;
            }
        }
        if Group::follows(group.version()) {
            return Ok(());
        }
        let number = if let Some(before) = object["version"].as_str().filter(|_| self.undoes) {
            before.to_owned()
        } else {
            let by = json!({"LaunchTemplateId": group.template["LaunchTemplateId"]});
            self.versions(by, &["$Default"])?.remove(0).number
        };
        let mut asked = json!({"AutoScalingGroupName": name});
        match group.policy {
            Some(policy) => asked["MixedInstancesPolicy"] = Group::pinned(policy, &number),
            None => {
                asked["LaunchTemplate"] =
                    json!({"LaunchTemplateId": group.template["LaunchTemplateId"], "Version": number});
            }
        }
        self.groups
            .call("UpdateAutoScalingGroup", &asked)
            .doing(format!("changing the group {name}"))
            .map(drop)
    }

    /// Whether a refresh of a group ends with these images.
    fn starts(&mut self, name: &str, images: &Value) -> cli::Result<bool> {
        let group = self.group(name)?;
        Ok(*images == json!([self.version_of(&group)?.image()]))
    }

    /// The images that run, as an object has them.
    pub(crate) fn running(&mut self, name: &str) -> cli::Result<Value> {
        Ok(self.machines(name)?.into_keys().collect::<Vec<_>>().into())
    }
}

/// What stands for a group's machines. Those that start from a parameter are spared, as their template is.
fn of_machines(images: Value, starts: &str) -> Value {
    let mut object = json!({});
    object["images"] = images;
    if starts.starts_with(PARAMETER) {
        object["image"] = starts.into();
    }
    object
}

/// What should stand everywhere: templates first, then groups, then their machines.
pub(crate) fn wanted(image: &str, templates: &[String], groups: &[String], refresh: bool) -> Vec<Wanted> {
    let one =
        |kind: &str, name: &String, object| Wanted { name: format!("{kind}/{name}"), object: Some(object) };
    let templates = templates.iter().collect::<BTreeSet<_>>().into_iter();
    let groups: BTreeSet<_> = groups.iter().collect();
    let mut all: Vec<_> = templates.map(|name| one("template", name, json!({"image": image}))).collect();
    all.extend(groups.iter().map(|name| one("group", name, json!({"image": image}))));
    if refresh {
        all.extend(groups.iter().map(|name| one("machines", name, json!({"images": [image]}))));
    }
    all
}

impl Objects for Fleet {
    fn target(&mut self) -> cli::Result<Target> {
        Ok(aws_change::target(&self.ec2, self.undoes))
    }

    fn read(&mut self, reference: &str) -> cli::Result<Option<Value>> {
        let (kind, name) = reference.split_once('/').unwrap_or_default();
        if kind == "template" {
            let default = self.default_of(name)?;
            let newest = self.versions(json!({"LaunchTemplateName": name}), &["$Latest"])?.remove(0);
            let object = json!({"image": default.image(), "version": default.number});
            self.templates.insert(reference.to_owned(), (default, newest));
            return Ok(Some(object));
        }
        let group = self.group(name)?;
        let version = self.version_of(&group)?;
        if kind == "group" {
            let mut object = json!({"image": version.image(), "version": group.version()});
            let override_images = self.override_images(&group, version.image())?;
            if !override_images.is_empty() {
                object["override_images"] = json!(override_images);
            }
            self.group_templates.insert(reference.to_owned(), version.template);
            return Ok(Some(object));
        }
        // Until it has ended, a refresh can fail or roll back, even if all machines are new.
        let is_refreshing = self.newest_refresh(name)?.is_some_and(|refresh| refresh.runs());
        let mut object = of_machines(self.running(name)?, version.image());
        if is_refreshing {
            object["refreshing"] = true.into();
        }
        Ok(Some(object))
    }

    fn same(&self, there: &Value, wanted: &Value) -> bool {
        if wanted["images"].is_array() {
            // A group without machines has none that runs another image.
            let is_empty = there["images"].as_array().is_some_and(Vec::is_empty);
            let is_replaced =
                is_empty || there["image"] == wanted["image"] && there["images"] == wanted["images"];
            // A refresh that failed or goes on leaves some of both, which no one else did.
            return self.undoes || is_replaced && there["refreshing"].is_null();
        }
        // A later version with the same image has settings that undo would lose.
        let is_later = self.undoes && wanted["version"].is_string() && there["version"] != wanted["version"];
        there["image"] == wanted["image"] && !is_later && (self.undoes || there["override_images"].is_null())
    }

    fn merged(&self, name: &str, live: Option<&Value>, wanted: &Value) -> Result<Value, Refused> {
        let Some((image, live)) = wanted["image"].as_str().zip(live) else { return Ok(wanted.clone()) };
        let version = live["version"].as_str().unwrap_or_default();
        let of_template = self.templates.get(name).map(|(default, _)| &default.template);
        let template = of_template.or(self.group_templates.get(name)).filter(|_| !Group::follows(version));
        let planned = template.and_then(|template| self.planned_version(template, image));
        Ok(json!({"image": image, "version": planned.as_deref().unwrap_or(version)}))
    }

    /// The versions that an apply selects are ones that it has created.
    fn is_original(&mut self, reference: &str, _live: &Value, _applied_at: SystemTime) -> cli::Result<bool> {
        let default = self.templates.get(reference).map(|(default, _)| default);
        Ok(default.is_none_or(|default| default.description.starts_with(DESCRIPTION)))
    }

    fn spared(&self, name: &str, there: &Value) -> Option<Refused> {
        let parameter = there["image"].as_str()?.strip_prefix(PARAMETER)?;
        Some(Refused {
            name: name.to_owned(),
            by: format!("its image comes from the parameter {parameter}"),
            fix: Some("change the parameter with ssm-params".to_owned()),
        })
    }

    fn write(&mut self, _name: &str, _object: &Value) -> cli::Result<()> {
        Ok(())
    }

    fn remove(&mut self, _name: &str) -> cli::Result<()> {
        Ok(())
    }

    fn at_once(&self) -> usize {
        usize::MAX
    }

    /// In their order, whichever way they go: machines start from what stands in templates.
    fn make(&mut self, changes: &[Wanted]) -> cli::Result<Vec<Refused>> {
        let mut left = Vec::new();
        let is_refresh_alone = changes.iter().all(|one| one.name.starts_with("machines/"));
        for kind in ["template", "group", "machines"] {
            for one in changes {
                let Some((of, name)) = one.name.split_once('/').filter(|(of, _)| *of == kind) else {
                    continue;
                };
                let object = one.object.clone().unwrap_or_default();
                match of {
                    "template" => self.template(name, &object)?,
                    "group" => self.pin(name, &object)?,
                    _ if self.undoes && is_refresh_alone && !self.starts(name, &object["images"])? => {
                        left.push(Refused {
                            name: one.name.clone(),
                            by: "the last apply only replaced machines; the group keeps its image".to_owned(),
                            fix: Some("apply the previous image with --refresh".to_owned()),
                        });
                    }
                    _ => left.extend(self.refresh(name, &object)?),
                }
            }
        }
        Ok(left)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    // druids/terraform-aws-asg-instance-refresh#15
    #[test]
    fn kinds_of_machines_that_name_a_version_get_the_new_one() {
        let named = |version: &str| json!({"LaunchTemplateId": "lt-1", "Version": version});
        let policy = |of_all: &str, own: &str| {
            json!({"LaunchTemplate": {"LaunchTemplateSpecification": named(of_all),
                "Overrides": [{"InstanceType": "a"}, {"InstanceType": "b", "LaunchTemplateSpecification": named(own)}]}})
        };
        let group = |policy: Value| Group {
            template: named("$Default"),
            policy: Some(policy),
            machines: Vec::new(),
            held: 0,
            owner: None,
        };
        assert_eq!(group(policy("$Default", "3")).version(), "3");
        assert_eq!(group(policy("$Default", "$Latest")).version(), "$Default");
        assert_eq!(Group::pinned(policy("$Default", "3"), "4"), policy("$Default", "4"));
        assert_eq!(Group::pinned(policy("2", "$Latest"), "4"), policy("4", "$Latest"));
    }

    #[test]
    fn each_name_counts_once_and_machines_come_last() {
        let names = |names: &[&str]| names.iter().map(|name| (*name).to_owned()).collect::<Vec<_>>();
        let all = wanted("ami-1", &names(&["t", "t"]), &names(&["b", "a"]), true);
        let all: Vec<_> = all.iter().map(|one| &*one.name).collect();
        assert_eq!(all, ["template/t", "group/a", "group/b", "machines/a", "machines/b"]);
    }

    // aws/aws-cli#7281
    #[test]
    fn a_policy_is_sent_back_without_the_name_of_its_template() {
        let policy = |template: Value| json!({"LaunchTemplate": {"LaunchTemplateSpecification": template}});
        let told = policy(json!({"LaunchTemplateId": "lt-1", "LaunchTemplateName": "web", "Version": "1"}));
        let sent = Group::pinned(told, "2");
        let template = &sent["LaunchTemplate"]["LaunchTemplateSpecification"];
        assert_eq!(*template, json!({"LaunchTemplateId": "lt-1", "Version": "2"}));
    }

    // aws-cloudformation/cloudformation-coverage-roadmap#1518
    #[test]
    fn a_default_that_stayed_behind_lacks_the_later_settings() {
        let version = |number: &str, kind: &str| Version {
            template: "lt-1".to_owned(),
            number: number.to_owned(),
            description: String::new(),
            data: json!({"imageId": number, "instanceType": kind}),
        };
        let default = version("9", "small");
        assert_eq!(version("10", "large").ahead_of(&default), ["instanceType"]);
        assert!(version("10", "small").ahead_of(&default).is_empty());
        assert!(version("8", "large").ahead_of(&default).is_empty());
    }

    #[test]
    fn machines_tell_of_the_parameter_they_start_from() {
        assert_eq!(of_machines(json!(["ami-1"]), "ami-2"), json!({"images": ["ami-1"]}));
        assert_eq!(of_machines(json!(["ami-1"]), "resolve:ssm:/a")["image"], "resolve:ssm:/a");
    }

    // hashicorp/terraform-provider-aws#29827
    #[test]
    fn protection_and_standby_hold_a_machine() {
        let held = |protected: &str, state: &str| {
            is_held(&json!({"ProtectedFromScaleIn": protected, "LifecycleState": state}))
        };
        assert!(held("true", "InService") && held("false", "Standby") && !held("false", "InService"));
    }
}
