//! The tree as Systems Manager has it.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::time::{Duration, SystemTime};

use aws::{ApiError, ErrorClass};
use aws_change::{WriteTimes, parse_epoch_time, parse_tags, refuse_owned, ssm_tags};
use aws_options::ServiceClient;
use cli::{Context, Error, Result};
use plan_apply::{DesiredObject, ObjectServer, RefusedChange, ServerIdentity};
use records::{Finding, Rule, Severity, Status};
use serde_json::{Map, Value, json};

use crate::api::{self, ParameterMetadata};
use crate::document::Secret;
use crate::name::Prefix;
use crate::parameter::{ADVANCED, SECURE};
use crate::settings::{has_fields, is_stuck_in_tier, marked, merged, request, same, source, unsaid};
use crate::tags::{self, OWNER_TAG, RESETTABLE, other_owner};

const TIER: Rule =
    Rule::new("ssm-params", "tier", Severity::Low, "AWS cannot make an advanced parameter standard")
        .fix("add `tier: advanced`, or delete it and apply again; its versions go with it");
const ORPHAN: Rule = Rule::new("ssm-params", "in-document", Severity::Low, "the document no longer names it")
    .fix("remove it with --prune");

/// So many names are asked for at a time.
const NAMES: usize = 10;
/// So often a write whose answer was lost is looked after.
const TRIES: u32 = 4;
/// So often a new image is looked for.
const LOOKS: u32 = 8;
/// What Amazon itself looks for before it takes a value.
const IMAGE: &str = "aws:ec2:image";

/// The subcommand that a store serves.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) enum Mode {
    #[default]
    Inspect,
    Apply,
    Undo,
}

/// The options of a run.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Options {
    pub(crate) mode: Mode,
    pub(crate) prune: bool,
    pub(crate) prune_secrets: bool,
    pub(crate) adopt: bool,
}

/// A tree of parameters, in the service's words. A `SecureString` has its version in the place of its value.
pub(crate) struct Store {
    site: ServiceClient,
    prefix: Prefix,
    options: Options,
    there: BTreeMap<String, Value>,
    modified_at: BTreeMap<String, SystemTime>,
    /// Set when `there` predates a write.
    is_stale: bool,
    /// The document's parameters.
    wanted: BTreeMap<String, Value>,
    /// The secrets that the document wants, each with its place.
    secrets: BTreeMap<String, Secret>,
    /// The version that each write of this run made, as far as known; `None` for a deletion.
    written: BTreeMap<String, Option<u64>>,
    /// For each secret that undo has restored, the version whose value it has again.
    restored: BTreeMap<String, u64>,
    write_times: WriteTimes,
}

impl fmt::Debug for Store {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "Store({})", self.prefix)
    }
}

impl Store {
    /// Reads the tree, without its secrets.
    pub(crate) fn open(site: ServiceClient, prefix: Prefix, options: Options) -> Result<Self> {
        let mut store = Self {
            site,
            prefix,
            options,
            there: BTreeMap::new(),
            modified_at: BTreeMap::new(),
            is_stale: false,
            wanted: BTreeMap::new(),
            secrets: BTreeMap::new(),
            written: BTreeMap::new(),
            restored: BTreeMap::new(),
            write_times: WriteTimes::default(),
        };
        store.load()?;
        Ok(store)
    }

    /// Describes the parameters below the prefix that also match `filter`.
    fn describe(&mut self, filter: Option<Value>) -> std::result::Result<Vec<ParameterMetadata>, ApiError> {
        let path = json!({"Key": "Path", "Option": "Recursive", "Values": [self.prefix.to_string()]});
        let filters: Vec<_> = std::iter::once(path).chain(filter).collect();
        api::describe_parameters(&mut self.site, &json!({"ParameterFilters": filters, "MaxResults": 50}))
    }

    /// Whether a listing, which is eventually consistent, has the writes of this run.
    fn is_current(&self, described: &[ParameterMetadata]) -> bool {
        let versions: BTreeMap<_, _> =
            described.iter().map(|metadata| (&metadata.name, metadata.version)).collect();
        self.written.iter().all(|(name, written)| match versions.get(name) {
            Some(listed) => written.is_some_and(|written| *listed >= written),
            None => written.is_none(),
        })
    }

    fn load(&mut self) -> Result<()> {
        let doing = format!("reading the parameters of {}", self.prefix);
        let mut described = self.describe(None).context(&doing)?;
        for number in 1..=LOOKS {
            if self.is_current(&described) || !self.pause(number) {
                break;
            }
            described = self.describe(None).context(&doing)?;
        }
        let mut there = BTreeMap::new();
        for metadata in described {
            let settings = metadata.settings().filter(|(field, value)| *value != unsaid(field));
            let mut object: Map<_, _> =
                settings.map(|(field, value)| (field.to_owned(), value.into())).collect();
            if metadata.r#type == SECURE {
                object.insert("Version".to_owned(), metadata.version.into());
            }
            let modified_at = parse_epoch_time(&metadata.last_modified_date);
            self.modified_at.extend(modified_at.map(|time| (metadata.name.clone(), time)));
            there.insert(metadata.name, Value::Object(object));
        }
        let request = json!({"Path": self.prefix.to_string(), "Recursive": true, "MaxResults": 10});
        for parameter in api::get_parameters_by_path(&mut self.site, &request).context(&doing)? {
            // A parameter that was created between the two calls is picked up by the next run.
            if let Some(object) = there.get_mut(&parameter.name).filter(|_| parameter.r#type != SECURE) {
                object["Value"] = parameter.value.into();
            }
        }
        (self.there, self.is_stale) = (there, false);
        Ok(())
    }

    /// Parameters by the names that the document has for them.
    pub(crate) fn tree(&self) -> impl Iterator<Item = (&str, &Value)> {
        self.there.iter().filter_map(|(name, there)| Some((self.prefix.without(name)?, there)))
    }

    /// Takes the document and compares its secrets with the stored ones. No others are decrypted.
    pub(crate) fn compare(
        &mut self,
        wanted: BTreeMap<String, Value>,
        secrets: BTreeMap<String, Secret>,
    ) -> Result<()> {
        let names: Vec<_> = secrets.keys().filter(|name| self.version(name).is_some()).cloned().collect();
        for some in names.chunks(NAMES) {
            let request = json!({"Names": some, "WithDecryption": true});
            for parameter in api::get_parameters(&mut self.site, &request).context("comparing secrets")? {
                let wanted = secrets.get(&parameter.name).filter(|wanted| parameter.value == wanted.value);
                if let (Some(there), Some(wanted)) = (self.there.get_mut(&parameter.name), wanted) {
                    there["Secret"] = (&*wanted.place).into();
                }
            }
        }
        (self.wanted, self.secrets) = (wanted, secrets);
        Ok(())
    }

    /// The version of a secret that is there.
    fn version(&self, name: &str) -> Option<u64> {
        self.there.get(name)?["Version"].as_u64()
    }

    /// A secret as it was in a version.
    fn former(&mut self, name: &str, version: u64) -> Result<String> {
        let request = json!({"Name": format!("{name}:{version}"), "WithDecryption": true});
        let parameter = api::get_parameter(&mut self.site, &request);
        Ok(parameter.context(format!("reading version {version} of {name}"))?.value)
    }

    /// Writes a parameter and its tags.
    fn put_tagged(&mut self, name: &str, object: &Value) -> Result<Option<RefusedChange>> {
        let Some(live) =
            self.there.get(name).filter(|live| live["Tags"].is_object() && object["Tags"].is_object())
        else {
            return self.put(name, object);
        };
        let doing = format!("tagging {name}");
        let (old, transitional) = (parse_tags(&live["Tags"]), tags::transitional(live, object));
        tags::update(&mut self.site, name, &old, &transitional).context(&doing)?;
        let refused = self.put(name, object)?;
        let new = if refused.is_some() { old } else { parse_tags(&object["Tags"]) };
        tags::update(&mut self.site, name, &transitional, &new).context(&doing)?;
        Ok(refused)
    }

    /// Writes one. An answer that is lost leaves the question whether it was written: that is looked up,
    /// since each write makes a version.
    fn put(&mut self, name: &str, object: &Value) -> Result<Option<RefusedChange>> {
        let doing = format!("writing {name}");
        let is_secret = object["Type"] == SECURE;
        let value = match self.secrets.get(name) {
            Some(secret) if is_secret => secret.value.clone(),
            None if is_secret => self.former(name, source(object, self.there.get(name)))?,
            _ => object["Value"].as_str().unwrap_or_default().to_owned(),
        };
        let mut body = request(name, object, &value, self.there.get(name));
        let tags = tags::for_creation(object);
        if !self.there.contains_key(name) && !tags.is_empty() {
            body["Tags"] = tags.into();
        }
        let mut tried = 0;
        loop {
            let refusal = match self.site.call_once("PutParameter", &body) {
                Ok(_) if object["DataType"] == IMAGE => return self.seen(name, &value),
                Ok(reply) => {
                    self.written
                        .extend(reply["Version"].as_u64().map(|version| (name.to_owned(), Some(version))));
                    return Ok(None);
                }
                Err(refusal) => refusal,
            };
            if refusal.code.starts_with("AccessDenied")
                && body.as_object_mut().and_then(|fields| fields.remove("Tags")).is_some()
            {
                tags::warn_untagged(name, &refusal);
                continue;
            }
            tried += 1;
            match refusal.class {
                ErrorClass::Network if tried < TRIES => {
                    let question = json!({"Name": name, "WithDecryption": is_secret});
                    match api::get_parameter(&mut self.site, &question) {
                        Ok(now) if now.value == value => return Ok(None),
                        Err(again) if again.retry_reason().is_some() => return Err(again).context(&doing),
                        _ => {}
                    }
                }
                ErrorClass::Rejected => return Ok(Some(refused(name, &refusal, is_secret))),
                _ if refusal.code.starts_with("AccessDenied") => {
                    return Ok(Some(refused(name, &refusal, is_secret)));
                }
                _ => return Err(refusal).context(&doing),
            }
        }
    }
}

impl Store {
    fn pause(&self, number: u32) -> bool {
        self.site.wait(process::backoff_delay(Duration::from_millis(100), Duration::from_secs(2), number))
    }

    /// Adds its tags to a parameter if they can matter: they cost a request each.
    fn load_tags(&mut self, name: &str) -> Result<()> {
        let Some(live) = self.there.get_mut(name).filter(|live| live["Tags"].is_null()) else {
            return Ok(());
        };
        let wanted = self.wanted.get(name);
        let is_omitted = |field: &str| wanted.is_some_and(|it| it[field].is_null()) && !live[field].is_null();
        let omitted: Vec<_> = RESETTABLE.into_iter().filter(|field| is_omitted(field)).collect();
        let has_omitted = !omitted.is_empty() || (is_omitted("Tier") && live["Tier"] == ADVANCED);
        if !has_omitted && wanted.is_some_and(|wanted| same(live, wanted)) {
            return Ok(());
        }
        match ssm_tags(&mut self.site, "Parameter", name)? {
            Some(tags) => live["Tags"] = json!(tags),
            None if omitted.is_empty() => {}
            None => cli::warn_with_hint(
                format!("{name} keeps {}, which the document does not name", omitted.join(", ")),
                "allow ssm:ListTagsForResource, to reset what an earlier document has set",
            ),
        }
        Ok(())
    }

    /// The parameters that the document does not name.
    fn unnamed(&self, wanted: &[DesiredObject]) -> Vec<String> {
        let named: BTreeSet<_> = wanted.iter().map(|one| &one.name).collect();
        self.there.keys().filter(|name| !named.contains(name)).cloned().collect()
    }

    /// Whether an image's name was taken: the service says yes before it has looked for the image.
    fn seen(&mut self, name: &str, value: &str) -> Result<Option<RefusedChange>> {
        for number in 1..=LOOKS {
            match api::get_parameter(&mut self.site, &json!({"Name": name})) {
                Ok(now) if now.value == value => return Ok(None),
                Err(refusal) if refusal.code != "ParameterNotFound" => {
                    return Err(refusal).context(format!("reading {name}"));
                }
                _ => {}
            }
            if !self.pause(number) {
                break;
            }
        }
        let by = format!("{value} was not taken: no such image, or none of this account");
        // Without this right the service drops the value in the same way: boto/boto3#3588.
        let fix = Some("check the image, and that the credentials allow ec2:DescribeImages".to_owned());
        Ok(Some(RefusedChange { name: name.to_owned(), reason: by, fix }))
    }
}

/// What the service says of a secret may quote it: only the name of the refusal is told.
fn refused(name: &str, refusal: &ApiError, is_secret: bool) -> RefusedChange {
    let by = if is_secret { refusal.code.clone() } else { refusal.to_string() };
    let fix = match &*refusal.code {
        "ParameterMaxVersionLimitExceeded" => Some("move the label away from its oldest version".to_owned()),
        _ => None,
    };
    RefusedChange { name: name.to_owned(), reason: by, fix }
}

impl ObjectServer for Store {
    fn target(&mut self) -> Result<ServerIdentity> {
        let is_undo = self.options.mode == Mode::Undo;
        let target = aws_change::server_identity(&self.site, is_undo);
        // Any prefix above the parameters can undo, but only the same one resumes an apply.
        Ok(if is_undo { target } else { target.with("prefix", self.prefix.to_string()) })
    }

    fn read(&mut self, name: &str) -> Result<Option<Value>> {
        if self.options.mode == Mode::Undo && self.prefix.without(name).is_none() {
            let why = format!("it is not below {}", self.prefix);
            return Err(
                Error::invalid(format!("reading {name}"), why).hint("the last apply had another --prefix")
            );
        }
        if self.is_stale {
            self.load()?;
        }
        self.load_tags(name)?;
        let mut live = self.there.get(name).cloned();
        if let (Some(live), Some(version)) = (&mut live, self.restored.get(name)) {
            live["Version"] = (*version).into();
        }
        Ok(live)
    }

    fn invalidate_cache(&mut self) {
        self.is_stale = true;
        // The journal needs the tags of all that is read back.
        self.wanted.clear();
    }

    fn write(&mut self, name: &str, object: &Value) -> Result<()> {
        match self.put_tagged(name, object)? {
            None => Ok(()),
            Some(refused) => Err(Error::invalid(format!("writing {name}"), refused.reason)),
        }
    }

    fn remove(&mut self, name: &str) -> Result<()> {
        self.written.insert(name.to_owned(), None);
        match self.site.call("DeleteParameter", &json!({"Name": name})) {
            Err(refusal) if refusal.code != "ParameterNotFound" => {
                Err(refusal).context(format!("removing {name}"))
            }
            _ => Ok(()),
        }
    }

    fn apply_batch(&mut self, changes: &[DesiredObject]) -> Result<Vec<RefusedChange>> {
        let mut left = Vec::new();
        for DesiredObject { name, object } in changes {
            let Some(object) = object else {
                self.remove(name)?;
                continue;
            };
            match (self.put_tagged(name, object)?, object["Version"].as_u64()) {
                (Some(refused), _) => left.push(refused),
                (None, Some(version)) if self.options.mode == Mode::Undo => {
                    self.restored.insert(name.clone(), version);
                }
                (None, _) => {}
            }
        }
        Ok(left)
    }

    fn is_up_to_date(&self, there: &Value, wanted: &Value) -> bool {
        // undo has no document, and knows secrets by their versions alone.
        let is_undo = self.options.mode == Mode::Undo;
        same(there, wanted)
            || (is_undo && wanted["Secret"].is_string() && has_fields(there, wanted, &["Secret"]))
    }

    /// Settings that no document made stay; of a secret the next version is wanted.
    fn merge(
        &self,
        name: &str,
        there: Option<&Value>,
        wanted: &Value,
    ) -> std::result::Result<Value, RefusedChange> {
        let secret = self.secrets.get(name);
        match merged(there, wanted, secret.map(|secret| &*secret.value)) {
            Ok(merged) => Ok(marked(merged, there, wanted, &self.prefix.to_string())),
            Err((by, fix)) => {
                Err(RefusedChange { name: name.to_owned(), reason: by, fix: fix.map(str::to_owned) })
            }
        }
    }

    fn list_orphans(&mut self, wanted: &[DesiredObject]) -> Result<Vec<String>> {
        let others = self.unnamed(wanted);
        if self.options.prune {
            let mut pruned = Vec::new();
            for name in others {
                match self.read(&name)?.and_then(|live| other_owner(&live, &self.prefix.to_string())) {
                    Some(owner) => cli::warn(format!("{name} is kept: it belongs to {owner}")),
                    None => pruned.push(name),
                }
            }
            return Ok(pruned);
        }
        if self.options.mode == Mode::Inspect && !others.is_empty() {
            let some: Vec<_> = others.iter().take(5).map(String::as_str).collect();
            let rest = if others.len() > some.len() { ", …" } else { "" };
            cli::warn_with_hint(
                format!("{} not in the document: {}{rest}", count(others.len()), some.join(", ")),
                "remove them with --prune",
            );
        }
        Ok(Vec::new())
    }

    fn skip_reason(&self, name: &str, there: &Value) -> Option<RefusedChange> {
        if self.wanted.contains_key(name) {
            let owner = other_owner(there, &self.prefix.to_string()).filter(|_| !self.options.adopt)?;
            return Some(refuse_owned(name, &owner));
        }
        (there["Type"] == SECURE && !self.options.prune_secrets).then(|| RefusedChange {
            name: name.to_owned(),
            reason: "a secret that the document does not name, and undo could not bring back".to_owned(),
            fix: Some("--prune-secrets removes it".to_owned()),
        })
    }

    fn unresolved_findings(&mut self, wanted: &[DesiredObject]) -> Result<Vec<Finding>> {
        let mut findings = Vec::new();
        for DesiredObject { name, object } in wanted {
            let is_advanced = self.there.get(name).is_some_and(|live| live["Tier"] == ADVANCED);
            if is_advanced
                && let (Some(live), Some(object)) = (self.read(name)?, object)
                && is_stuck_in_tier(&live, object, self.secrets.get(name).map(|secret| &*secret.value))
            {
                findings.push(TIER.pass_if(name, false).with_current("advanced").with_expected("standard"));
            }
        }
        let unnamed = self.unnamed(wanted);
        if !self.options.prune && !unnamed.is_empty() {
            let filter = json!({"Key": format!("tag:{OWNER_TAG}"), "Values": [self.prefix.to_string()]});
            let ours = self
                .describe(Some(filter))
                .map(|owned| owned.into_iter().map(|metadata| metadata.name).collect());
            let ours = aws_change::optional_tags(ours, &self.prefix.to_string())?.unwrap_or_default();
            let ours: BTreeSet<_> = ours.as_array().into_iter().flatten().filter_map(Value::as_str).collect();
            let orphans = unnamed.iter().filter(|name| ours.contains(name.as_str()));
            findings.extend(orphans.map(|name| ORPHAN.finding(name, Status::Warn)));
        }
        Ok(findings)
    }

    fn is_original(&mut self, name: &str, _live: &Value, applied_at: SystemTime) -> Result<bool> {
        Ok(self.write_times.accept(name, self.modified_at.get(name).copied(), applied_at))
    }
}

fn count(parameters: usize) -> String {
    if parameters == 1 { "1 parameter is".to_owned() } else { format!("{parameters} parameters are") }
}
