//! Builds the desired Image Builder resources from the document, in dependency order.
//!
//! Components and recipes are immutable: new content needs a new version. Their names therefore include a
//! hash of their content, as in `component/harden@3f5a9c1b2d4e`, and other resources refer to them by that
//! name until their version is known.

use std::path::Path;

use cli::{Context, Error};
use plan_apply::DesiredObject;
use serde_json::{Map, Value, json};

use crate::component::{self, MAX_INLINE_CHARS};
use crate::document::{CustomComponent, Image, Origin, Source};
use crate::parameters;
use crate::settings::{claim_kms_keys, claim_tags};

/// The size limit for reading a script, far above what a component may hold.
const MAX_SCRIPT_BYTES: u64 = 1 << 20;

/// Returns all resources of an image. Script paths are relative to `base_dir`.
pub(crate) fn resources(image: &Image, base_dir: &Path) -> cli::Result<Vec<DesiredObject>> {
    let mut resources = Vec::new();
    let mut components = Vec::new();
    for entry in &image.components {
        let reference = match &entry.origin {
            Origin::Arn(arn) => arn.clone(),
            Origin::Custom(custom) => {
                let mut body = component_body(custom, base_dir)?;
                if let Some(reason) =
                    body["data"].as_str().and_then(|data| parameters::mismatch(&entry.parameters, data))
                {
                    return Err(Error::invalid(format!("making the component {}", custom.name), reason));
                }
                body["name"] = custom.name.clone().into();
                body["platform"] = "Linux".into();
                add_immutable(&mut resources, "component", &custom.name, with_tags(body, image))
            }
        };

        let mut configuration = json!({"componentArn": reference});
        if !entry.parameters.is_empty() {
            configuration["parameters"] = entry
                .parameters
                .iter()
                .map(|(name, value)| json!({"name": name, "value": [value]}))
                .collect();
        }
        components.push(configuration);
    }

    let mut recipe = json!({"name": image.name, "parentImage": image.parent, "components": components});
    if let Some(disk) = &image.disk {
        recipe["blockDeviceMappings"] = json!([disk.mapping(&image.region, &image.account)]);
    }

    let recipe = add_immutable(&mut resources, "recipe", &image.name, with_tags(recipe, image));
    let mut add_mutable = |kind: &str, body: Value| {
        let mut body = with_tags(body, image);
        claim_kms_keys(&mut body);
        claim_tags(&mut body);
        body["name"] = image.name.clone().into();
        let name = format!("{kind}/{}", image.name);
        resources.push(DesiredObject { name: name.clone(), object: Some(body) });
        name
    };

    let infrastructure = add_mutable("infrastructure", infrastructure_body(image));
    let distribution = add_mutable("distribution", distribution_body(image));
    let mut pipeline = json!({
        "imageRecipeArn": recipe,
        "infrastructureConfigurationArn": infrastructure,
        "distributionConfigurationArn": distribution,
        "status": "ENABLED",
    });

    if let Some(schedule) = &image.schedule {
        // The default of AWS is to wait for updates, which never come for a fixed AMI.
        let start_condition = if schedule.needs_updates {
            "EXPRESSION_MATCH_AND_DEPENDENCY_UPDATES_AVAILABLE"
        } else {
            "EXPRESSION_MATCH_ONLY"
        };
        pipeline["schedule"] = json!({"scheduleExpression": schedule.expression, "pipelineExecutionStartCondition": start_condition});
    }

    add_mutable("pipeline", pipeline);
    Ok(resources)
}

/// Adds an immutable resource under the hash of its content, and returns its reference.
fn add_immutable(resources: &mut Vec<DesiredObject>, kind: &str, name: &str, mut body: Value) -> String {
    let hash = files::sha256_hex(body.to_string().as_bytes());
    let reference = format!("{kind}/{name}@{}", &hash[..12]);
    body["tags"]["bareplane-sha256"] = hash[..12].into();
    resources.push(DesiredObject { name: reference.clone(), object: Some(body) });
    reference
}

fn with_tags(mut body: Value, image: &Image) -> Value {
    if !image.tags.is_empty() {
        let tags: Map<_, _> =
            image.tags.iter().map(|(name, value)| (name.clone(), value.as_str().into())).collect();
        body["tags"] = tags.into();
    }
    body
}

fn component_body(custom: &CustomComponent, base_dir: &Path) -> cli::Result<Value> {
    let read_file = |name: &String| {
        let path = base_dir.join(name);
        let context = format!("reading {}", path.display());
        let file_bytes = files::read(&path, MAX_SCRIPT_BYTES).context(&context)?;
        String::from_utf8(file_bytes).invalid(context)
    };
    let document_text = match &custom.source {
        Source::Uri(uri) => return Ok(json!({"uri": uri})),
        Source::Document(file) => read_file(file)?,
        Source::Scripts { script, test } => {
            let script = script.as_ref().map(read_file).transpose()?;
            let test = test.as_ref().map(read_file).transpose()?;
            component::render(&custom.name, script.as_deref(), test.as_deref())
        }
    };

    let length = document_text.chars().count();
    if length > MAX_INLINE_CHARS {
        let reason =
            format!("its document has {length} characters; at most {MAX_INLINE_CHARS} can be sent directly");
        let hint = "put the document into S3 and use uri: s3://BUCKET/KEY, or split it into two components";
        return Err(Error::invalid(format!("making the component {}", custom.name), reason).hint(hint));
    }
    Ok(json!({"data": document_text}))
}

fn infrastructure_body(image: &Image) -> Value {
    let build = &image.build;
    let mut body = json!({
        "instanceProfileName": build.instance_profile,
        "terminateInstanceOnFailure": true,
        "instanceMetadataOptions": {"httpTokens": "required"},
    });
    if !build.instance_types.is_empty() {
        body["instanceTypes"] = json!(build.instance_types);
    }

    if let Some(subnet) = &build.subnet {
        body["subnetId"] = json!(subnet);
        body["securityGroupIds"] = json!(build.security_groups);
    }
    if let Some(bucket) = &build.log_bucket {
        body["logging"] = json!({"s3Logs": {"s3BucketName": bucket}});
    }
    body
}

fn distribution_body(image: &Image) -> Value {
    let mut ami = json!({"name": format!("{}-{{{{ imagebuilder:buildDate }}}}", image.name)});
    if !image.distribution.accounts.is_empty() {
        ami["launchPermission"] = json!({"userIds": image.distribution.accounts});
    }

    let for_region = |region: &String| {
        let mut ami = ami.clone();
        if let Some(key) = image.distribution.kms_keys.get(region) {
            ami["kmsKeyId"] = key.arn(region, &image.account).into();
        }
        json!({"region": region, "amiDistributionConfiguration": ami})
    };
    json!({"distributions": image.distribution.regions.iter().map(for_region).collect::<Vec<_>>()})
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::document::{parse, tests::IMAGE};

    fn resource_names(script: &str) -> Vec<String> {
        let dir = tempfile::tempdir().unwrap();
        std::fs::write(dir.path().join("harden.sh"), script).unwrap();
        std::fs::write(dir.path().join("audit.sh"), "true\n").unwrap();
        let desired_resources = resources(&parse(IMAGE).unwrap(), dir.path()).unwrap();
        desired_resources.into_iter().map(|resource| resource.name).collect()
    }

    #[test]
    fn only_a_changed_script_changes_the_component_and_recipe() {
        let original_names = resource_names("a\n");
        let crlf_names = resource_names("a\r\n");
        let changed_names = resource_names("b\n");
        assert_eq!(original_names, crlf_names);
        assert_eq!(
            (
                original_names[0] == changed_names[0],
                original_names[1] == changed_names[1],
                original_names[2..] == changed_names[2..]
            ),
            (false, false, true)
        );
        let kinds: Vec<_> = original_names.iter().map(|name| name.split('/').next().unwrap()).collect();
        assert_eq!(kinds, ["component", "recipe", "infrastructure", "distribution", "pipeline"]);
    }

    #[test]
    fn rejects_an_oversized_document_with_a_hint() {
        let dir = tempfile::tempdir().unwrap();
        let custom = CustomComponent { name: "abc".into(), source: Source::Document("x".into()) };
        std::fs::write(dir.path().join("x"), "é".repeat(MAX_INLINE_CHARS)).unwrap();
        assert!(component_body(&custom, dir.path()).is_ok());
        std::fs::write(dir.path().join("x"), "é".repeat(MAX_INLINE_CHARS + 1)).unwrap();
        assert!(component_body(&custom, dir.path()).unwrap_err().hint_text().unwrap().contains("s3://"));
    }
}
