//! EC2 Image Builder, as a place where things stand by name.

use std::collections::BTreeMap;
use std::time::{Duration, SystemTime, UNIX_EPOCH};

use aws::Refusal;
use aws_change::{Tags, WriteTimes, foreign_owner, parse_tags, refuse_owned};
use aws_options::Site;
use plan_apply::{Objects, Refused, Target, Wanted};
use cli::{Context, Error};
use serde_json::{Map, Value, json};

use crate::settings::{dropped_tags, merged, same_settings, same_tags, settings};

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
            "parentInstance",
            "placement",
            "resourceTags",
            "securityGroupIds",
            "snsTopicArn",
            "subnetId",
            "terminateInstanceOnCompletion",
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
    fn mismatch(&self, actual: &str) -> Error {
        let why = format!("the document is for {} in {}, but this is {actual}", self.account, self.region);
        Error::invalid("comparing", why).hint("use --region, or the credentials of the other account")
    }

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
    /// The other owner of a name in the document, if there is one.
    owner: Option<String>,
    write_times: WriteTimes,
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
            owner: None,
            write_times: WriteTimes::default(),
        }
    }

    /// Fails if the login is for another account or region than the document.
    pub(crate) fn check_place(&self) -> cli::Result<()> {
        let Some(place) = &self.place else { return Ok(()) };
        let account = self.site.account_id().unwrap_or_else(|| place.account.clone());
        let region = &self.site.options().region;
        if account == place.account && *region == place.region {
            return Ok(());
        }
        Err(place.mismatch(&format!("{account} in {region}")))
    }

    /// Looks for another owner of any name. The parts refer to each other, so one conflict blocks all.
    pub(crate) fn find_owner(&mut self, wanted: &[Wanted]) -> cli::Result<()> {
        // The recipe is created before the pipeline and its configurations, and deleted after them.
        let mut has_recipe = false;
        for one in wanted {
            let Some((kind, name, hash)) = parts(&one.name) else { continue };
            let arn = match hash {
                Some(hash) if kind.word == "component" && self.version_of(kind, name, hash)?.is_some() => {
                    None
                }
                Some(_) => self.versions(kind, name)?.first().map(|newest| newest.arn.clone()),
                None => self.named(kind, name)?,
            };
            let Some(arn) = arn else { continue };
            has_recipe |=
                kind.word == "recipe" && self.find_version(kind, name, |hash| !hash.is_empty())?.is_some();
            let mut tags = parse_tags(&self.get(kind, &arn)?.unwrap_or_default()["tags"]);
            let is_ours = tags.contains_key(HASH);
            // The tags of this and earlier documents may name any tool.
            let wanted_tags =
                one.object.as_ref().map(|wanted| parse_tags(&wanted["tags"])).unwrap_or_default();
            let claimed = dropped_tags(&tags, &Tags::new());
            tags.retain(|key, value| wanted_tags.get(key) != Some(value) && !claimed.contains(key));
            let unknown = || (hash.is_none() && !has_recipe).then(|| "another creator".to_owned());
            if !is_ours && let Some(owner) = foreign_owner(&tags).or_else(unknown) {
                self.owner = Some(format!("{owner}, which has {}/{name}", kind.word));
                break;
            }
        }
        Ok(())
    }

    /// Sets the wanted tags, and removes those that the document has dropped.
    fn update_tags(&mut self, live: &Value, wanted: &Value) -> cli::Result<()> {
        let arn = live["arn"].as_str().unwrap_or_default();
        let path = format!("/tags/{}", arn.replace(':', "%3A").replace('/', "%2F"));
        let doing = format!("tagging {arn}");
        let (live, mut wanted) = (parse_tags(&live["tags"]), parse_tags(&wanted["tags"]));
        // First, while the old claims still name them.
        let dropped = dropped_tags(&live, &wanted);
        if !dropped.is_empty() {
            self.site.call(&format!("DELETE {path}"), &json!({"tagKeys": dropped})).doing(&doing)?;
        }
        wanted.retain(|key, value| live.get(key) != Some(value));
        if !wanted.is_empty() {
            self.site.call(&format!("POST {path}"), &json!({"tags": wanted})).doing(&doing)?;
        }
        Ok(())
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
            Some(place) if !is_there(place) => Err(place.mismatch(arn)),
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

    /// The version that holds a content.
    fn version_of(&mut self, kind: &Kind, name: &str, hash: &str) -> cli::Result<Option<Version>> {
        self.find_version(kind, name, |found| found == hash)
    }

    /// The newest version whose hash fits. A list may not tell what a version holds: it is asked itself.
    fn find_version(
        &mut self,
        kind: &Kind,
        name: &str,
        fits: impl Fn(&str) -> bool,
    ) -> cli::Result<Option<Version>> {
        let count = self.versions(kind, name)?.len();
        for at in 0..count {
            let mut version = self.versions(kind, name)?[at].clone();
            if version.hash.is_none() {
                let found = self.get(kind, &version.arn)?.unwrap_or_default();
                version.hash = Some(found["tags"][HASH].as_str().unwrap_or_default().to_owned());
                self.versions(kind, name)?[at] = version.clone();
            }
            if version.hash.as_deref().is_some_and(&fits) {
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
    fn target(&mut self) -> cli::Result<Target> {
        Ok(aws_change::target(&self.site, self.place.is_none()))
    }

    fn is_original(&mut self, reference: &str, live: &Value, applied_at: SystemTime) -> cli::Result<bool> {
        let Some((kind, ..)) = parts(reference) else { return Ok(false) };
        let found = self.get(kind, live["arn"].as_str().unwrap_or_default())?.unwrap_or_default();
        let dates = ["dateUpdated", "dateCreated"].into_iter().filter_map(|field| found[field].as_str());
        let modified_at =
            dates.filter_map(|date| date.parse::<cli::Timestamp>().ok()).map(SystemTime::from).max();
        Ok(self.write_times.accept(reference, modified_at, applied_at))
    }

    fn merged(&self, reference: &str, live: Option<&Value>, wanted: &Value) -> Result<Value, Refused> {
        match &self.owner {
            Some(owner) => Err(refuse_owned(reference, owner)),
            None => Ok(live.map_or_else(|| wanted.clone(), |live| merged(live, wanted))),
        }
    }

    fn read(&mut self, reference: &str) -> cli::Result<Option<Value>> {
        let Some((kind, name, hash)) = parts(reference) else { return Ok(None) };
        if let Some(hash) = hash {
            let version = self.version_of(kind, name, hash)?;
            // Lists leave out the number of a component's build, and other replies have it.
            let arn = |version: Version| version.arn.split('/').take(3).collect::<Vec<_>>().join("/");
            return Ok(version.map(|version| json!({"arn": arn(version)})));
        }
        let Some(arn) = self.named(kind, name)? else { return Ok(None) };
        let Some(Value::Object(mut found)) = self.get(kind, &arn)? else { return Ok(None) };
        let tags = found.get("tags").map(parse_tags).unwrap_or_default();
        found.retain(|field, value| kind.fields.contains(&&**field) && !value.is_null());
        if !tags.is_empty() {
            found.insert("tags".to_owned(), json!(tags));
        }
        self.referred(&mut found)?;
        found.insert("arn".to_owned(), arn.into());
        Ok(Some(found.into()))
    }

    /// What cannot be changed is as wanted if it is there.
    fn same(&self, there: &Value, wanted: &Value) -> bool {
        wanted["tags"][HASH].is_string() || (same_settings(there, wanted) && same_tags(there, wanted))
    }

    fn write(&mut self, reference: &str, object: &Value) -> cli::Result<()> {
        let Some((kind, name, hash)) = parts(reference) else { return Ok(()) };
        let there = if hash.is_some() { None } else { self.read(reference)? };
        let Some(there) = there else { return self.create(kind, name, hash, object, reference) };
        if settings(&there) != settings(object) {
            // An update replaces all settings; `object` has the foreign ones too.
            let mut request = self.request(&settings(object), None)?;
            request[kind.arn] = there["arn"].clone();
            self.send(&format!("PUT /Update{}", kind.name), request, reference)?;
        }
        self.update_tags(&there, object)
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
