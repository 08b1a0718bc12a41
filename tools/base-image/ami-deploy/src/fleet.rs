//! Presents launch templates, groups and their instances as named objects for plan, apply and undo.
//!
//! The names are `template/NAME`, `group/NAME`, and `machines/NAME` for the instances of a group.
//!
//! A template or a group is an object with `image` and `version`. A group also has `override_images` if it launches
//! some instance types from other images. The object of the instances has `images`, the list of those that they run,
//! and `refreshing` during an instance refresh.

use std::collections::{BTreeMap, BTreeSet};
use std::time::SystemTime;

use aws::ServiceClient;
use aws_options::AccountArgs;
use cli::{Error, RunContext};
use plan_apply::{DesiredObject, ObjectServer, RefusedChange, ServerIdentity};
use serde_json::{Value, json};

use crate::group::is_version_number;
use crate::template::TemplateVersions;

/// The prefix of an image ID that EC2 resolves from an SSM parameter.
const SSM_PARAMETER_PREFIX: &str = "resolve:ssm:";

/// The EC2 and Auto Scaling clients, and the templates and groups that were read through them.
pub(crate) struct Fleet {
    pub(crate) ec2: ServiceClient,
    pub(crate) autoscaling: ServiceClient,
    /// An undo restores recorded versions, and cancels a running instance refresh.
    pub(crate) is_undo: bool,
    /// The versions of each template that was read, by `template/NAME`.
    templates: BTreeMap<String, TemplateVersions>,
    /// The template ID of each group that was read, by `group/NAME`.
    group_templates: BTreeMap<String, String>,
}

impl Fleet {
    pub(crate) fn new(account: &AccountArgs, run_context: &RunContext, is_undo: bool) -> cli::Result<Self> {
        let ec2 = account.client(aws::EC2, run_context)?;
        let autoscaling = account.client(aws::AUTOSCALING, run_context)?;
        Ok(Self { ec2, autoscaling, is_undo, templates: BTreeMap::new(), group_templates: BTreeMap::new() })
    }

    /// Returns the number that a template's default version will have once it has `image`.
    fn planned_version(&self, template_id: &str, image: &str) -> Option<String> {
        self.templates
            .values()
            .find(|versions| versions.default.template_id == template_id)?
            .planned_default(image)
    }

    /// Whether a refresh of a group would end with exactly these images.
    fn launches_images(&mut self, name: &str, images: &Value) -> cli::Result<bool> {
        let group = self.group(name)?;
        Ok(*images == json!([self.group_version(&group)?.image()]))
    }
}

/// Builds the object for a group's instances. It names a `launch_image` that comes from an SSM parameter,
/// so that the instances are left alone, as their template is.
fn instances_object(running_images: Value, launch_image: &str) -> Value {
    let mut object = json!({});
    object["images"] = running_images;
    if launch_image.starts_with(SSM_PARAMETER_PREFIX) {
        object["image"] = launch_image.into();
    }
    object
}

/// Returns the desired state: templates first, then groups, then their instances.
pub(crate) fn desired_state(
    image: &str,
    templates: &[String],
    groups: &[String],
    refresh: bool,
) -> Vec<DesiredObject> {
    let desired_object = |kind: &str, name: &String, object| DesiredObject {
        name: format!("{kind}/{name}"),
        object: Some(object),
    };
    let templates = templates.iter().collect::<BTreeSet<_>>().into_iter();
    let groups: BTreeSet<_> = groups.iter().collect();
    let mut entries: Vec<_> =
        templates.map(|name| desired_object("template", name, json!({"image": image}))).collect();
    entries.extend(groups.iter().map(|name| desired_object("group", name, json!({"image": image}))));

    if refresh {
        entries
            .extend(groups.iter().map(|name| desired_object("machines", name, json!({"images": [image]}))));
    }
    entries
}

impl ObjectServer for Fleet {
    fn target(&mut self) -> cli::Result<ServerIdentity> {
        Ok(aws::change::server_identity(&self.ec2, self.is_undo))
    }

    fn read(&mut self, reference: &str) -> cli::Result<Option<Value>> {
        let (kind, name) = reference.split_once('/').unwrap_or_default();
        if kind == "template" {
            let versions = self.default_and_latest(name)?;
            let object = json!({"image": versions.default.image(), "version": versions.default.number});
            self.templates.insert(reference.to_owned(), versions);
            return Ok(Some(object));
        }

        let group = self.group(name)?;
        let version = self.group_version(&group)?;
        if kind == "group" {
            let mut object = json!({"image": version.image(), "version": group.version()});
            let override_images = self.override_images(&group, version.image())?;
            if !override_images.is_empty() {
                object["override_images"] = json!(override_images);
            }
            self.group_templates.insert(reference.to_owned(), version.template_id);
            return Ok(Some(object));
        }

        // Until it has ended, a refresh can fail or roll back, even if all machines are new.
        let is_refreshing = self.newest_refresh(name)?.is_some_and(|refresh| refresh.is_running());
        let mut object = instances_object(self.running_images(name)?, version.image());
        if is_refreshing {
            object["refreshing"] = true.into();
        }
        Ok(Some(object))
    }

    fn is_up_to_date(&self, live: &Value, desired: &Value) -> bool {
        if desired["images"].is_array() {
            // A group without machines has none that runs another image.
            let is_empty = live["images"].as_array().is_some_and(Vec::is_empty);
            let is_replaced =
                is_empty || live["image"] == desired["image"] && live["images"] == desired["images"];
            // An undo accepts any mix of images: a failed or running refresh leaves one, so it is not a
            // change by another user.
            return self.is_undo || is_replaced && live["refreshing"].is_null();
        }

        // A later version with the same image has settings that undo would lose.
        let is_later_version =
            self.is_undo && desired["version"].is_string() && live["version"] != desired["version"];
        live["image"] == desired["image"]
            && !is_later_version
            && (self.is_undo || live["override_images"].is_null())
    }

    fn merge(&self, name: &str, live: Option<&Value>, desired: &Value) -> Result<Value, RefusedChange> {
        let Some((image, live)) = desired["image"].as_str().zip(live) else { return Ok(desired.clone()) };
        let version = live["version"].as_str().unwrap_or_default();
        let template = self.templates.get(name).map(|versions| &versions.default.template_id);
        let template = template.or(self.group_templates.get(name)).filter(|_| is_version_number(version));
        let planned_version = template.and_then(|template| self.planned_version(template, image));
        Ok(json!({"image": image, "version": planned_version.as_deref().unwrap_or(version)}))
    }

    /// Whether ami-deploy created the template's default version, as it does for every version that an apply
    /// selects.
    fn is_original(&mut self, reference: &str, _live: &Value, _applied_at: SystemTime) -> cli::Result<bool> {
        Ok(self.templates.get(reference).is_none_or(|versions| versions.default.is_created_by_ami_deploy()))
    }

    fn skip_reason(&self, name: &str, live: &Value) -> Option<RefusedChange> {
        let parameter = live["image"].as_str()?.strip_prefix(SSM_PARAMETER_PREFIX)?;
        Some(RefusedChange {
            name: name.to_owned(),
            reason: format!("its image comes from the parameter {parameter}"),
            fix: Some("change the parameter with ssm-params".to_owned()),
        })
    }

    /// Does nothing, like `remove`: all changes go through `apply_batch`.
    fn write(&mut self, _name: &str, _object: &Value) -> cli::Result<()> {
        Ok(())
    }

    fn remove(&mut self, _name: &str) -> cli::Result<()> {
        Ok(())
    }

    fn batch_size(&self) -> usize {
        usize::MAX
    }

    /// Changes templates, then groups, then instances, also for an undo: instances launch from templates.
    fn apply_batch(&mut self, changes: &[DesiredObject]) -> cli::Result<Vec<RefusedChange>> {
        let mut refused_changes = Vec::new();
        let is_refresh_only = changes.iter().all(|change| change.name.starts_with("machines/"));
        for prefix in ["template/", "group/", "machines/"] {
            for change in changes {
                let Some(name) = change.name.strip_prefix(prefix) else { continue };
                let object = change.object.clone().unwrap_or_default();
                let no_image = || Error::invalid(format!("changing {}", change.name), "no image is recorded");
                let image = object["image"].as_str().ok_or_else(no_image);
                let restored_version = if self.is_undo { object["version"].as_str() } else { None };

                match prefix {
                    "template/" => self.update_template(name, image?, restored_version)?,
                    "group/" => self.update_group(name, image?, restored_version)?,
                    _ if self.is_undo
                        && is_refresh_only
                        && !self.launches_images(name, &object["images"])? =>
                    {
                        refused_changes.push(RefusedChange {
                            name: change.name.clone(),
                            reason: "the last apply only replaced machines; the group keeps its image"
                                .to_owned(),
                            fix: Some("apply the previous image with --refresh".to_owned()),
                        });
                    }
                    _ => refused_changes.extend(self.refresh(name, &object)?),
                }
            }
        }

        Ok(refused_changes)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn names_are_deduplicated_and_instances_come_last() {
        let names = |names: &[&str]| names.iter().map(|name| (*name).to_owned()).collect::<Vec<_>>();
        let entries = desired_state("ami-1", &names(&["t", "t"]), &names(&["b", "a"]), true);
        let entries: Vec<_> = entries.iter().map(|entry| &*entry.name).collect();
        assert_eq!(entries, ["template/t", "group/a", "group/b", "machines/a", "machines/b"]);
    }

    #[test]
    fn the_instances_object_names_only_an_image_from_a_parameter() {
        assert_eq!(instances_object(json!(["ami-1"]), "ami-2"), json!({"images": ["ami-1"]}));
        assert_eq!(instances_object(json!(["ami-1"]), "resolve:ssm:/a")["image"], "resolve:ssm:/a");
    }
}
