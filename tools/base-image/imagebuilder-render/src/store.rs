//! EC2 Image Builder, as a place where things stand by name.

use std::collections::BTreeMap;
use std::time::{Duration, SystemTime, UNIX_EPOCH};

use aws::Refusal;
use aws_options::Site;
use change_options::{Objects, Wanted, contains};
use cli::{Context, Error};
use serde_json::{Map, Value, json};

/// What of each kind can be read, and is given again with every change: what is not repeated is gone.
struct Kind {
    word: &'static str,
    /// As operations call it, and as their answers do.
    name: &'static str,
    field: &'static str,
    /// In ARNs.
    slug: &'static str,
    /// How the others refer to it, and its answers call it.
    arn: &'static str,
    /// Fields of an update.
    fields: &'static [&'static str],
}

const KINDS: [Kind; 5] = [
    Kind {
        word: "component",
        name: "Component",
        field: "component",
        slug: "component",
        arn: "componentBuildVersionArn",
        fields: &[],
    },
    Kind {
        word: "recipe",
        name: "ImageRecipe",
        field: "imageRecipe",
        slug: "image-recipe",
        arn: "imageRecipeArn",
        fields: &[],
    },
    Kind {
        word: "infrastructure",
        name: "InfrastructureConfiguration",
        field: "infrastructureConfiguration",
        slug: "infrastructure-configuration",
        arn: "infrastructureConfigurationArn",
        fields: &[
            "description",
            "instanceMetadataOptions",
            "instanceProfileName",
            "instanceTypes",
            "keyPair",
            "logging",
            "placement",
            "resourceTags",
            "securityGroupIds",
            "snsTopicArn",
            "subnetId",
            "terminateInstanceOnFailure",
        ],
    },
    Kind {
        word: "distribution",
        name: "DistributionConfiguration",
        field: "distributionConfiguration",
        slug: "distribution-configuration",
        arn: "distributionConfigurationArn",
        fields: &["description", "distributions"],
    },
    Kind {
        word: "pipeline",
        name: "ImagePipeline",
        field: "imagePipeline",
        slug: "image-pipeline",
        arn: "imagePipelineArn",
        fields: &[
            "description",
            "distributionConfigurationArn",
            "enhancedImageMetadataEnabled",
            "executionRole",
            "imageRecipeArn",
            "imageScanningConfiguration",
            "imageTags",
            "imageTestsConfiguration",
            "infrastructureConfigurationArn",
            "loggingConfiguration",
            "schedule",
            "status",
            "workflows",
        ],
    },
];

/// What is gone when the document no longer names it; all else that somebody set stays.
const OURS: [&str; 5] = ["instanceTypes", "logging", "schedule", "securityGroupIds", "subnetId"];

/// The tag that knows a content again.
const HASH: &str = "bareplane-sha256";

/// `component/harden@3f5a9c1b2d4e`: its kind, its name, the hash of what cannot be changed.
fn parts(reference: &str) -> Option<(&'static Kind, &str, Option<&str>)> {
    let (word, name) = reference.split_once('/')?;
    let kind = KINDS.iter().find(|kind| kind.word == word)?;
    let (name, hash) = name.split_once('@').map_or((name, None), |(name, hash)| (name, Some(hash)));
    Some((kind, name, hash))
}

/// Where things of an account stand.
#[derive(Clone, Debug)]
pub(crate) struct Place {
    pub(crate) region: String,
    pub(crate) account: String,
}

impl Place {
    fn arn(&self, kind: &Kind, name: &str) -> String {
        // China and the government's regions have names of their own.
        let partition = match &*self.region {
            region if region.starts_with("cn-") => "aws-cn",
            region if region.starts_with("us-gov-") => "aws-us-gov",
            _ => "aws",
        };
        format!("arn:{partition}:imagebuilder:{}:{}:{}/{name}", self.region, self.account, kind.slug)
    }
}

/// A request as it is sent, but for its token. `arn` tells what a reference stands for.
fn request(object: &Value, version: Option<&str>, arn: &dyn Fn(&str) -> Option<String>) -> Value {
    let mut request = resolved(object, arn);
    if let Some(version) = version {
        request["semanticVersion"] = version.into();
    }
    request
}

fn resolved(value: &Value, arn: &dyn Fn(&str) -> Option<String>) -> Value {
    match value {
        Value::Object(fields) => {
            let field = |(name, value): (&String, &Value)| {
                let reference = value.as_str().filter(|_| name.ends_with("Arn")).and_then(arn);
                (name.clone(), reference.map_or_else(|| resolved(value, arn), Value::String))
            };
            Value::Object(fields.iter().map(field).collect())
        }
        Value::Array(items) => items.iter().map(|item| resolved(item, arn)).collect(),
        other => other.clone(),
    }
}

/// The requests that make all of it in an account that has nothing yet.
pub(crate) fn requests(wanted: &[Wanted], place: &Place) -> Vec<base_image_records::ImageBuilderRequest> {
    const FIRST: &str = "1.0.0";
    let arn = |reference: &str| {
        let (kind, name, hash) = parts(reference)?;
        Some(place.arn(
            kind,
            &match hash {
                None => name.to_owned(),
                // Its first build.
                Some(_) if kind.word == "component" => format!("{name}/{FIRST}/1"),
                Some(_) => format!("{name}/{FIRST}"),
            },
        ))
    };
    let one = |one: &Wanted| {
        let (kind, _, hash) = parts(&one.name)?;
        let request = request(one.object.as_ref()?, hash.map(|_| FIRST), &arn);
        Some(base_image_records::ImageBuilderRequest {
            name: one.name.clone(),
            operation: format!("Create{}", kind.name),
            request,
        })
    };
    wanted.iter().filter_map(one).collect()
}

/// A version of something that cannot be changed.
#[derive(Clone, Debug)]
struct Version {
    number: [u64; 3],
    arn: String,
    hash: Option<String>,
}

/// The service, and what is known of it.
pub(crate) struct Store {
    site: Site,
    /// Where the document says that all of it is; an undo has no document.
    place: Option<Place>,
    versions: BTreeMap<String, Vec<Version>>,
    /// ARNs of what can be changed, by kind and name.
    arns: BTreeMap<String, String>,
    /// Tells the calls of this run from those of others.
    run: String,
}

impl Store {
    pub(crate) fn new(site: Site, place: Option<Place>) -> Self {
        let now = SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default().as_nanos();
        Self {
            site,
            place,
            versions: BTreeMap::new(),
            arns: BTreeMap::new(),
            run: format!("{now} {}", std::process::id()),
        }
    }

    fn get(&mut self, kind: &Kind, arn: &str) -> cli::Result<Option<Value>> {
        match self.site.call(&format!("GET /Get{}", kind.name), &json!({kind.arn: arn})) {
            Ok(mut answer) => Ok(Some(answer[kind.field].take())),
            Err(refusal) if is_missing(&refusal) => Ok(None),
            Err(refusal) => Err(refusal).doing(format!("reading {arn}")),
        }
    }

    /// Fails if something is elsewhere than the document says.
    fn checked(&self, arn: &str) -> cli::Result<()> {
        let is_there = |place: &Place| arn.contains(&format!(":{}:{}:", place.region, place.account));
        match &self.place {
            Some(place) if !is_there(place) => {
                let why =
                    format!("the document is for {} in {}, but this is {arn}", place.account, place.region);
                Err(Error::invalid("comparing", why)
                    .hint("use --region, or the credentials of the other account"))
            }
            _ => Ok(()),
        }
    }

    /// The ARN of what can be changed; none if it is not there.
    fn named(&mut self, kind: &Kind, name: &str) -> cli::Result<Option<String>> {
        let key = format!("{}/{name}", kind.word);
        if !self.arns.contains_key(&key) {
            let list = if kind.word == "pipeline" {
                "imagePipelineList".to_owned()
            } else {
                format!("{}SummaryList", kind.field)
            };
            let asked = json!({"filters": [{"name": "name", "values": [name]}]});
            let found = self.site.pages(&format!("POST /List{}s", kind.name), &asked, &list);
            let found = found.doing(format!("looking for {key}"))?;
            let Some(arn) = found.iter().find(|one| one["name"] == name).and_then(|one| one["arn"].as_str())
            else {
                return Ok(None);
            };
            self.checked(arn)?;
            self.arns.insert(key.clone(), arn.to_owned());
        }
        Ok(self.arns.get(&key).cloned())
    }

    /// All versions, the newest first.
    fn versions(&mut self, kind: &Kind, name: &str) -> cli::Result<&mut Vec<Version>> {
        let key = format!("{}/{name}", kind.word);
        if !self.versions.contains_key(&key) {
            let (operation, list) = match kind.word {
                "component" => ("POST /ListComponents", "componentVersionList"),
                _ => ("POST /ListImageRecipes", "imageRecipeSummaryList"),
            };
            let asked = json!({"owner": "Self", "filters": [{"name": "name", "values": [name]}]});
            let found =
                self.site.pages(operation, &asked, list).doing(format!("looking for versions of {key}"))?;
            let mut versions: Vec<_> = found.iter().filter_map(|one| version(one, name)).collect();
            versions.sort_by_key(|version| std::cmp::Reverse(version.number));
            self.versions.insert(key.clone(), versions);
        }
        Ok(self.versions.entry(key).or_default())
    }

    /// The version that holds a content. A list may not tell what a version holds: it is asked itself.
    fn version_of(&mut self, kind: &Kind, name: &str, hash: &str) -> cli::Result<Option<Version>> {
        let count = self.versions(kind, name)?.len();
        for at in 0..count {
            let mut version = self.versions(kind, name)?[at].clone();
            if version.hash.is_none() {
                let found = self.get(kind, &version.arn)?.unwrap_or_default();
                version.hash = Some(found["tags"][HASH].as_str().unwrap_or_default().to_owned());
                self.versions(kind, name)?[at] = version.clone();
            }
            if version.hash.as_deref() == Some(hash) {
                return Ok(Some(version));
            }
        }
        Ok(None)
    }

    /// What a reference stands for.
    fn arn(&mut self, reference: &str) -> cli::Result<Option<String>> {
        Ok(match parts(reference) {
            None => None,
            Some((kind, name, None)) => self.named(kind, name)?,
            Some((kind, name, Some(hash))) => self.version_of(kind, name, hash)?.map(|version| version.arn),
        })
    }

    /// The names that stand for the ARNs of an answer, where they are ours.
    fn referred(&mut self, object: &mut Map<String, Value>) -> cli::Result<()> {
        for (field, value) in object.iter_mut().filter(|(field, _)| field.ends_with("Arn")) {
            let Some(kind) = KINDS.iter().find(|kind| kind.arn == field) else { continue };
            let arn = value.as_str().unwrap_or_default().to_owned();
            let Some(name) = arn.split('/').nth(1) else { continue };
            if !kind.fields.is_empty() {
                if self.named(kind, name)?.as_ref() == Some(&arn) {
                    *value = format!("{}/{name}", kind.word).into();
                }
            } else if let Some(one) = self.get(kind, &arn)?
                && let Some(hash) = one["tags"][HASH].as_str()
            {
                *value = format!("{}/{name}@{hash}", kind.word).into();
            }
        }
        Ok(())
    }

    /// Sends a change. What was made just before may not be known everywhere yet.
    fn send(&mut self, operation: &str, mut request: Value, name: &str) -> cli::Result<Value> {
        let token = files::sha256_hex(format!("{} {operation} {name} {request}", self.run).as_bytes());
        request["clientToken"] = token.into();
        let doing = format!("making {name}");
        let mut tries = 1..6;
        loop {
            match self.site.call(operation, &request) {
                Err(refusal)
                    if is_early(&refusal)
                        && tries.next().is_some()
                        && self.site.wait(Duration::from_secs(1)) => {}
                answer => return answer.doing(doing),
            }
        }
    }

    fn create(
        &mut self,
        kind: &'static Kind,
        name: &str,
        hash: Option<&str>,
        object: &Value,
        reference: &str,
    ) -> cli::Result<()> {
        let number = match hash {
            Some(_) => self.versions(kind, name)?.first().map_or([1, 0, 0], |newest| {
                let [major, minor, patch] = newest.number;
                [major, minor, patch + 1]
            }),
            None => [0; 3],
        };
        let version = hash.map(|_| number.map(|part| part.to_string()).join("."));
        let request = self.request(object, version.as_deref())?;
        let made = self.send(&format!("PUT /Create{}", kind.name), request, reference)?;
        let arn = made[kind.arn].as_str().unwrap_or_default().to_owned();
        self.checked(&arn)?;
        if let Some(hash) = hash {
            self.versions(kind, name)?.insert(0, Version { number, arn, hash: Some(hash.to_owned()) });
        } else {
            self.arns.insert(reference.to_owned(), arn);
        }
        Ok(())
    }

    fn request(&mut self, object: &Value, version: Option<&str>) -> cli::Result<Value> {
        let mut arns = BTreeMap::new();
        for reference in references(object) {
            let arn = self.arn(&reference)?;
            let missing = || Error::invalid(format!("looking for {reference}"), "it no longer exists");
            arns.insert(reference.clone(), arn.ok_or_else(missing)?);
        }
        Ok(request(object, version, &|reference| arns.get(reference).cloned()))
    }
}

/// What is wanted, with what somebody set besides at any depth: a schedule's time zone, a region's key.
fn over(there: &Value, wanted: &Value) -> Value {
    match (there, wanted) {
        (Value::Object(there), Value::Object(wanted)) => {
            let mut all = there.clone();
            if let Some(Value::Object(shared)) = all.get_mut("launchPermission") {
                shared.remove("userIds");
            }
            all.retain(|field, value| field != "arn" && !OURS.contains(&&**field) && *value != json!({}));
            for (field, value) in wanted {
                all.insert(field.clone(), over(there.get(field).unwrap_or(&Value::Null), value));
            }
            all.into()
        }
        (Value::Array(there), Value::Array(wanted)) => {
            let one = |one: &Value| {
                let old =
                    there.iter().find(|old| one["region"].is_string() && old["region"] == one["region"]);
                over(old.unwrap_or(&Value::Null), one)
            };
            wanted.iter().map(one).collect()
        }
        _ => wanted.clone(),
    }
}

/// Who may use the images of a distribution, region by region.
fn accounts(object: &Value) -> Vec<&Value> {
    let mut all = Vec::new();
    for region in object["distributions"].as_array().into_iter().flatten() {
        let shared = &region["amiDistributionConfiguration"]["launchPermission"];
        all.extend(shared["userIds"].as_array().into_iter().flatten());
    }
    all
}

/// The names of others in an object.
fn references(value: &Value) -> Vec<String> {
    match value {
        Value::Object(fields) => {
            let named = fields
                .iter()
                .filter(|(name, _)| name.ends_with("Arn"))
                .filter_map(|(_, value)| value.as_str());
            let named = named.filter(|text| parts(text).is_some()).map(str::to_owned);
            named.chain(fields.values().flat_map(references)).collect()
        }
        Value::Array(items) => items.iter().flat_map(references).collect(),
        _ => Vec::new(),
    }
}

fn is_missing(refusal: &Refusal) -> bool {
    refusal.name == "ResourceNotFoundException"
}

/// Whether a request names what may not be known everywhere yet. A new instance profile is a wrong value.
fn is_early(refusal: &Refusal) -> bool {
    is_missing(refusal) || refusal.message.contains("instance profile does not exist")
}

/// One of a list: `…:component/harden/1.0.2/1`, where a recipe has no number of its build.
fn version(one: &Value, name: &str) -> Option<Version> {
    let arn = one["arn"].as_str()?;
    let mut parts = arn.split('/').skip(1);
    if parts.next()? != name {
        return None;
    }
    let mut number = parts.next()?.split('.').map(str::parse);
    let mut next = || number.next()?.ok();
    let hash = one["tags"][HASH].as_str().map(str::to_owned);
    Some(Version { number: [next()?, next()?, next()?], arn: arn.to_owned(), hash })
}

impl Objects for Store {
    fn read(&mut self, reference: &str) -> cli::Result<Option<Value>> {
        let Some((kind, name, hash)) = parts(reference) else { return Ok(None) };
        if let Some(hash) = hash {
            let version = self.version_of(kind, name, hash)?;
            return Ok(version.map(|version| json!({"arn": version.arn})));
        }
        let Some(arn) = self.named(kind, name)? else { return Ok(None) };
        let Some(Value::Object(mut found)) = self.get(kind, &arn)? else { return Ok(None) };
        found.retain(|field, value| kind.fields.contains(&&**field) && !value.is_null());
        self.referred(&mut found)?;
        found.insert("arn".to_owned(), arn.into());
        Ok(Some(found.into()))
    }

    /// What cannot be changed is as wanted if it is there. Tags and names are given when it is made.
    fn same(&self, there: &Value, wanted: &Value) -> bool {
        let mut wanted = wanted.clone();
        if wanted["tags"][HASH].is_string() {
            return true;
        }
        if let Value::Object(wanted) = &mut wanted {
            wanted.retain(|field, _| !matches!(&**field, "name" | "tags"));
        }
        let is_said = |object: &Value, field: &str| !object[field].is_null() && object[field] != json!([]);
        contains(there, &wanted)
            && accounts(there) == accounts(&wanted)
            && !OURS.iter().any(|field| is_said(there, field) && !is_said(&wanted, field))
    }

    fn write(&mut self, reference: &str, object: &Value) -> cli::Result<()> {
        let Some((kind, name, hash)) = parts(reference) else { return Ok(()) };
        let there = if hash.is_some() { None } else { self.read(reference)? };
        let Some(there) = there else { return self.create(kind, name, hash, object, reference) };
        let mut given = object.clone();
        if let Value::Object(given) = &mut given {
            given.retain(|field, _| kind.fields.contains(&&**field));
        }
        // What somebody set besides stays, unless it is put back as it was.
        let after = if object["arn"].is_string() { given } else { over(&there, &given) };
        let mut request = json!({kind.arn: self.named(kind, name)?});
        if let (Value::Object(request), Value::Object(fields)) = (&mut request, self.request(&after, None)?) {
            request.extend(fields);
        }
        self.send(&format!("PUT /Update{}", kind.name), request, reference).map(drop)
    }

    fn remove(&mut self, reference: &str) -> cli::Result<()> {
        let Some(mut arn) = self.arn(reference)? else { return Ok(()) };
        let Some((kind, name, _)) = parts(reference) else { return Ok(()) };
        // Lists leave out the number of the build, which is always the first of ours.
        if kind.word == "component" && arn.split('/').count() == 3 {
            arn += "/1";
        }
        match self.site.call(&format!("DELETE /Delete{}", kind.name), &json!({kind.arn: arn})) {
            Err(refusal) if !is_missing(&refusal) => Err(refusal).doing(format!("removing {reference}")),
            _ => {
                self.versions.remove(&format!("{}/{name}", kind.word));
                self.arns.remove(reference);
                Ok(())
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn references_become_arns_and_nothing_else_does() {
        let object = json!({"name": "recipe/x", "components": [{"componentArn": "component/a@1"}, {"componentArn": "arn:x"}]});
        assert_eq!(references(&object), ["component/a@1"]);
        let made =
            request(&object, Some("1.0.0"), &|name| (name == "component/a@1").then(|| "arn:a".to_owned()));
        let arns = json!([{"componentArn": "arn:a"}, {"componentArn": "arn:x"}]);
        assert_eq!(made, json!({"name": "recipe/x", "components": arns, "semanticVersion": "1.0.0"}));
    }

    #[test]
    fn a_version_is_known_by_its_arn() {
        let one =
            |arn: &str| version(&json!({"arn": arn, "tags": {HASH: "abc"}}), "harden").map(|one| one.number);
        assert_eq!(one("arn:aws:imagebuilder:r:1:component/harden/1.0.12/1"), Some([1, 0, 12]));
        assert_eq!(one("arn:aws:imagebuilder:r:1:component/harden-more/1.0.12/1"), None);
    }

    // aws/aws-cdk#29688
    #[test]
    fn an_update_keeps_the_time_zone_of_a_schedule() {
        let there = json!({"arn": "a", "schedule": {"scheduleExpression": "old", "timezone": "Asia/Tokyo"}});
        let after = over(&there, &json!({"schedule": {"scheduleExpression": "new"}}));
        assert_eq!(after, json!({"schedule": {"scheduleExpression": "new", "timezone": "Asia/Tokyo"}}));
        assert_eq!(over(&there, &json!({})), json!({}));
    }

    #[test]
    fn a_region_keeps_its_key_but_not_accounts_that_the_document_dropped() {
        let region = |name: &str, ami: Value| json!({"region": name, "amiDistributionConfiguration": ami});
        let shared = json!({"name": "n", "kmsKeyId": "k", "launchPermission": {"userIds": ["210987654321"]}});
        let there = json!({"distributions": [region("a", shared)]});
        let new = region("b", json!({"name": "n"}));
        let wanted = json!({"distributions": [new, region("a", json!({"name": "n"}))]});
        assert_ne!(accounts(&there), accounts(&wanted));
        let kept = region("a", json!({"name": "n", "kmsKeyId": "k"}));
        assert_eq!(over(&there, &wanted), json!({"distributions": [new, kept]}));
    }

    // aws/aws-cdk#11441
    #[test]
    fn a_new_instance_profile_is_waited_for() {
        let refusal = |message: &str| Refusal {
            why: aws::Why::Refused,
            name: "InvalidParameterValueException".to_owned(),
            message: message.to_owned(),
            status: 400,
            retry_after: None,
            answer: Box::default(),
        };
        assert!(is_early(&refusal("this instance profile does not exist")));
        assert!(!is_early(&refusal("no such subnet")));
    }
}
