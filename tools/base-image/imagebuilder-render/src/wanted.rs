//! What has to be there, in the order in which one needs the other.
//!
//! Components and recipes cannot be changed: new content needs a new version. So they go by the hash
//! of what is in them, `component/harden@3f5a9c1b2d4e`, and references name them so until their version is known.

use std::path::Path;

use cli::{Context, Error};
use plan_apply::DesiredObject;
use serde_json::{Map, Value, json};

use crate::component::{self, CHARACTERS};
use crate::document::{Component, Image, Own, Source};
use crate::settings::claim_tags;

/// Far above what a component may hold.
const SCRIPT_BYTES: u64 = 1 << 20;

/// All of them; files are looked for in `folder`.
pub(crate) fn wanted(image: &Image, folder: &Path) -> cli::Result<Vec<DesiredObject>> {
    let mut all = Vec::new();
    let mut components = Vec::new();
    for one in &image.components {
        let reference = match one {
            Component::Arn(arn) => arn.clone(),
            Component::Own(own) => {
                let mut body = content(own, folder)?;
                body["name"] = own.name.clone().into();
                body["platform"] = "Linux".into();
                add(&mut all, "component", &own.name, with_tags(body, image))
            }
        };
        components.push(json!({"componentArn": reference}));
    }
    let mut recipe = json!({"name": image.name, "parentImage": image.parent, "components": components});
    if let Some(disk) = &image.disk {
        let ebs = json!({"volumeSize": disk.gib, "volumeType": disk.kind, "encrypted": disk.encrypted, "deleteOnTermination": true});
        recipe["blockDeviceMappings"] = json!([{"deviceName": disk.device, "ebs": ebs}]);
    }
    let recipe = add(&mut all, "recipe", &image.name, with_tags(recipe, image));
    let mut named = |kind: &str, body: Value| {
        let mut body = with_tags(body, image);
        claim_tags(&mut body);
        body["name"] = image.name.clone().into();
        let name = format!("{kind}/{}", image.name);
        all.push(DesiredObject { name: name.clone(), object: Some(body) });
        name
    };
    let infrastructure = named("infrastructure", infrastructure(image));
    let distribution = named("distribution", distribution(image));
    let mut pipeline = json!({
        "imageRecipeArn": recipe,
        "infrastructureConfigurationArn": infrastructure,
        "distributionConfigurationArn": distribution,
        "status": "ENABLED",
    });
    if let Some(schedule) = &image.schedule {
        pipeline["schedule"] = json!({"scheduleExpression": schedule});
    }
    named("pipeline", pipeline);
    Ok(all)
}

/// Adds what cannot be changed, under the hash of its content.
fn add(all: &mut Vec<DesiredObject>, kind: &str, name: &str, mut body: Value) -> String {
    let hash = files::sha256_hex(body.to_string().as_bytes());
    let reference = format!("{kind}/{name}@{}", &hash[..12]);
    body["tags"]["bareplane-sha256"] = hash[..12].into();
    all.push(DesiredObject { name: reference.clone(), object: Some(body) });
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

fn content(own: &Own, folder: &Path) -> cli::Result<Value> {
    let read = |name: &String| {
        let path = folder.join(name);
        let doing = format!("reading {}", path.display());
        let text = files::read(&path, SCRIPT_BYTES).context(&doing)?;
        String::from_utf8(text).invalid(doing)
    };
    let data = match &own.source {
        Source::Uri(uri) => return Ok(json!({"uri": uri})),
        Source::Document(file) => read(file)?,
        Source::Scripts { script, test } => {
            let script = script.as_ref().map(read).transpose()?;
            let test = test.as_ref().map(read).transpose()?;
            component::document(&own.name, script.as_deref(), test.as_deref())
        }
    };
    let long = data.chars().count();
    if long > CHARACTERS {
        let why = format!("its document has {long} characters; at most {CHARACTERS} can be sent directly");
        let hint = "put the document into S3 and use uri: s3://BUCKET/KEY, or split it into two components";
        return Err(Error::invalid(format!("making the component {}", own.name), why).hint(hint));
    }
    Ok(json!({"data": data}))
}

fn infrastructure(image: &Image) -> Value {
    let build = &image.build;
    let mut body = json!({
        "instanceProfileName": build.profile,
        "terminateInstanceOnFailure": true,
        "instanceMetadataOptions": {"httpTokens": "required"},
    });
    if !build.types.is_empty() {
        body["instanceTypes"] = json!(build.types);
    }
    if let Some(subnet) = &build.subnet {
        body["subnetId"] = json!(subnet);
        body["securityGroupIds"] = json!(build.security_groups);
    }
    if let Some(bucket) = &build.logs {
        body["logging"] = json!({"s3Logs": {"s3BucketName": bucket}});
    }
    body
}

fn distribution(image: &Image) -> Value {
    let mut ami = json!({"name": format!("{}-{{{{ imagebuilder:buildDate }}}}", image.name)});
    if !image.distribute.accounts.is_empty() {
        ami["launchPermission"] = json!({"userIds": image.distribute.accounts});
    }
    let of = |region: &String| json!({"region": region, "amiDistributionConfiguration": ami});
    json!({"distributions": image.distribute.regions.iter().map(of).collect::<Vec<_>>()})
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::document::{parse, tests::IMAGE};

    fn names(script: &str) -> Vec<String> {
        let folder = tempfile::tempdir().unwrap();
        std::fs::write(folder.path().join("harden.sh"), script).unwrap();
        std::fs::write(folder.path().join("audit.sh"), "true\n").unwrap();
        let all = wanted(&parse(IMAGE).unwrap(), folder.path()).unwrap();
        all.into_iter().map(|one| one.name).collect()
    }

    #[test]
    fn a_new_script_makes_a_new_component_and_a_new_recipe_and_an_equal_one_none() {
        let (one, same, other) = (names("a\n"), names("a\r\n"), names("b\n"));
        assert_eq!(one, same);
        assert_eq!((one[0] == other[0], one[1] == other[1], one[2..] == other[2..]), (false, false, true));
        let kinds: Vec<_> = one.iter().map(|name| name.split('/').next().unwrap()).collect();
        assert_eq!(kinds, ["component", "recipe", "infrastructure", "distribution", "pipeline"]);
    }

    #[test]
    fn a_script_that_is_too_long_is_refused_with_the_way_out() {
        let folder = tempfile::tempdir().unwrap();
        let own = Own { name: "abc".into(), source: Source::Document("x".into()) };
        std::fs::write(folder.path().join("x"), "é".repeat(CHARACTERS)).unwrap();
        assert!(content(&own, folder.path()).is_ok());
        std::fs::write(folder.path().join("x"), "é".repeat(CHARACTERS + 1)).unwrap();
        assert!(content(&own, folder.path()).unwrap_err().hint_text().unwrap().contains("s3://"));
    }
}
