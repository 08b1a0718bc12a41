//! Reads, caches and writes the parameters below a prefix for plan, apply and undo.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::time::{Duration, SystemTime};

use aws::{ApiError, ErrorClass};
use aws_options::ServiceClient;
use aws_options::change::{WriteTimes, parse_epoch_time, parse_tags, refuse_owned, ssm_tags};
use cli::{Context, Error, Result};
use plan_apply::{DesiredObject, ObjectServer, RefusedChange, ServerIdentity};
use records::{Finding, Rule, Severity, Status};
use serde_json::{Value, json};

use crate::api::{Parameter, ParameterMetadata};
use crate::document::Secret;
use crate::name::Prefix;
use crate::parameter::{ADVANCED_TIER, SECURE_STRING};
use crate::settings::{
    default_value, has_fields, is_stuck_in_tier, is_up_to_date, merge, put_request, source_version,
    with_ownership_tags,
};
use crate::tags::{self, OWNER_TAG, RESETTABLE_FIELDS, other_owner};

const TIER_RULE: Rule =
    Rule::new("ssm-params", "tier", Severity::Low, "AWS cannot make an advanced parameter standard")
        .fix("add `tier: advanced`, or delete it and apply again; its versions go with it");
const ORPHAN_RULE: Rule =
    Rule::new("ssm-params", "in-document", Severity::Low, "the document no longer names it")
        .fix("remove it with --prune");

const MAX_NAMES_PER_REQUEST: usize = 10;
/// The maximum number of attempts for a write whose response is lost.
const MAX_WRITE_ATTEMPTS: u32 = 4;
/// The maximum number of polls until a write becomes visible.
const MAX_POLLS: u32 = 8;
/// The data type whose values AWS validates asynchronously, by looking up the AMI.
const IMAGE_DATA_TYPE: &str = "aws:ec2:image";

/// The subcommand that a store serves.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) enum Mode {
    #[default]
    Inspect,
    Apply,
    Undo,
}

/// The subcommand and the flags that decide which parameters a [`Store`] may change or delete.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Options {
    pub(crate) mode: Mode,
    pub(crate) prune: bool,
    pub(crate) prune_secrets: bool,
    pub(crate) adopt: bool,
}

/// The parameters below a prefix, with the API's field names. A `SecureString` holds its version instead of
/// its value.
pub(crate) struct Store {
    client: ServiceClient,
    prefix: Prefix,
    options: Options,
    live_parameters: BTreeMap<String, Value>,
    modified_at: BTreeMap<String, SystemTime>,
    /// Set when `live_parameters` predates a write.
    is_stale: bool,
    /// The document's parameters, by full name.
    desired_parameters: BTreeMap<String, Value>,
    /// The document's secrets, by full name.
    secrets: BTreeMap<String, Secret>,
    /// The version that each write of this run created, if the response reported it; `None` for a deletion.
    written_versions: BTreeMap<String, Option<u64>>,
    /// For each secret that undo has restored, the version whose value it has again.
    restored_versions: BTreeMap<String, u64>,
    write_times: WriteTimes,
}

impl fmt::Debug for Store {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "Store({})", self.prefix)
    }
}

impl Store {
    /// Loads the parameters below the prefix, without the values of secrets.
    pub(crate) fn open(client: ServiceClient, prefix: Prefix, options: Options) -> Result<Self> {
        let mut store = Self {
            client,
            prefix,
            options,
            live_parameters: BTreeMap::new(),
            modified_at: BTreeMap::new(),
            is_stale: false,
            desired_parameters: BTreeMap::new(),
            secrets: BTreeMap::new(),
            written_versions: BTreeMap::new(),
            restored_versions: BTreeMap::new(),
            write_times: WriteTimes::default(),
        };
        store.load_parameters()?;
        Ok(store)
    }

    /// Describes the parameters below the prefix that also match `filter`.
    fn describe_parameters(
        &mut self,
        filter: Option<Value>,
    ) -> std::result::Result<Vec<ParameterMetadata>, ApiError> {
        let path = json!({"Key": "Path", "Option": "Recursive", "Values": [self.prefix.to_string()]});
        let filters: Vec<_> = std::iter::once(path).chain(filter).collect();
        let request = json!({"ParameterFilters": filters, "MaxResults": 50});
        self.client.call_paginated("DescribeParameters", &request, "Parameters")
    }

    fn get_parameter(&mut self, request: &Value) -> std::result::Result<Parameter, ApiError> {
        self.client.fetch("GetParameter", request, "Parameter")
    }

    /// Whether a listing, which is eventually consistent, includes the writes of this run.
    fn is_current(&self, listing: &[ParameterMetadata]) -> bool {
        let versions: BTreeMap<_, _> =
            listing.iter().map(|metadata| (&metadata.name, metadata.version)).collect();
        self.written_versions.iter().all(|(name, written)| match versions.get(name) {
            Some(listed) => written.is_some_and(|written| *listed >= written),
            None => written.is_none(),
        })
    }

    fn load_parameters(&mut self) -> Result<()> {
        let context = format!("reading the parameters of {}", self.prefix);
        let mut listing = self.describe_parameters(None).context(&context)?;
        let mut polls = self.polls();
        while !self.is_current(&listing) && polls.wait(None).is_ok() {
            listing = self.describe_parameters(None).context(&context)?;
        }

        let mut live_parameters = BTreeMap::new();
        for metadata in listing {
            let mut object = json!(metadata).as_object().cloned().unwrap_or_default();
            object.retain(|field, value| !value.is_null() && *value != default_value(field));
            if metadata.r#type == SECURE_STRING {
                object.insert("Version".to_owned(), metadata.version.into());
            }
            let modified_at = parse_epoch_time(&metadata.last_modified_date);
            self.modified_at.extend(modified_at.map(|time| (metadata.name.clone(), time)));
            live_parameters.insert(metadata.name, Value::Object(object));
        }

        let request = json!({"Path": self.prefix.to_string(), "Recursive": true, "MaxResults": 10});
        let parameters =
            self.client.call_paginated::<Parameter>("GetParametersByPath", &request, "Parameters");
        for parameter in parameters.context(&context)? {
            // A parameter that was created between the two calls is picked up by the next run.
            if let Some(object) = live_parameters.get_mut(&parameter.name)
                && parameter.r#type != SECURE_STRING
            {
                object["Value"] = parameter.value.into();
            }
        }

        self.live_parameters = live_parameters;
        self.is_stale = false;
        Ok(())
    }

    /// Iterates over the live parameters, with names relative to the prefix.
    pub(crate) fn parameters(&self) -> impl Iterator<Item = (&str, &Value)> {
        self.live_parameters.iter().filter_map(|(name, live)| Some((self.prefix.strip(name)?, live)))
    }

    /// Sets the desired state and compares its secrets with the stored ones. No other secrets are decrypted.
    pub(crate) fn set_desired(
        &mut self,
        desired: BTreeMap<String, Value>,
        secrets: BTreeMap<String, Secret>,
    ) -> Result<()> {
        let names: Vec<_> =
            secrets.keys().filter(|name| self.secret_version(name).is_some()).cloned().collect();
        for batch in names.chunks(MAX_NAMES_PER_REQUEST) {
            let request = json!({"Names": batch, "WithDecryption": true});
            let parameters = self.client.call_paginated::<Parameter>("GetParameters", &request, "Parameters");
            for parameter in parameters.context("comparing secrets")? {
                let secret = secrets.get(&parameter.name).filter(|secret| parameter.value == secret.value);
                if let (Some(live), Some(secret)) = (self.live_parameters.get_mut(&parameter.name), secret) {
                    live["Secret"] = (&*secret.source).into();
                }
            }
        }

        self.desired_parameters = desired;
        self.secrets = secrets;
        Ok(())
    }

    fn secret_version(&self, name: &str) -> Option<u64> {
        self.live_parameters.get(name)?["Version"].as_u64()
    }

    fn read_secret_version(&mut self, name: &str, version: u64) -> Result<String> {
        let request = json!({"Name": format!("{name}:{version}"), "WithDecryption": true});
        Ok(self.get_parameter(&request).context(format!("reading version {version} of {name}"))?.value)
    }

    /// Writes a parameter and its tags.
    fn put_tagged(&mut self, name: &str, object: &Value) -> Result<Option<RefusedChange>> {
        let Some(live) = self
            .live_parameters
            .get(name)
            .filter(|live| live["Tags"].is_object() && object["Tags"].is_object())
        else {
            return self.put_parameter(name, object);
        };

        let context = format!("tagging {name}");
        let old_tags = parse_tags(&live["Tags"]);
        let transitional_tags = tags::transitional_tags(live, object);
        tags::update(&mut self.client, name, &old_tags, &transitional_tags).context(&context)?;

        let refusal = self.put_parameter(name, object)?;
        let new_tags = if refusal.is_some() { old_tags } else { parse_tags(&object["Tags"]) };
        tags::update(&mut self.client, name, &transitional_tags, &new_tags).context(&context)?;
        Ok(refusal)
    }

    /// Writes a parameter. After a lost response it reads the value back before retrying, because each write
    /// creates a version.
    fn put_parameter(&mut self, name: &str, object: &Value) -> Result<Option<RefusedChange>> {
        let context = format!("writing {name}");
        let is_secret = object["Type"] == SECURE_STRING;
        let new_value = match self.secrets.get(name) {
            Some(secret) if is_secret => secret.value.clone(),
            None if is_secret => {
                self.read_secret_version(name, source_version(object, self.live_parameters.get(name)))?
            }
            _ => object["Value"].as_str().unwrap_or_default().to_owned(),
        };

        let mut body = put_request(name, object, &new_value, self.live_parameters.get(name));
        let tags = tags::for_creation(object);
        if !self.live_parameters.contains_key(name) && !tags.is_empty() {
            body["Tags"] = tags.into();
        }

        let mut attempts = 0;
        loop {
            let error = match self.client.call_once("PutParameter", &body) {
                Ok(_) if object["DataType"] == IMAGE_DATA_TYPE => {
                    return self.wait_for_image_validation(name, &new_value);
                }
                Ok(response) => {
                    self.written_versions
                        .extend(response["Version"].as_u64().map(|version| (name.to_owned(), Some(version))));
                    return Ok(None);
                }
                Err(error) => error,
            };

            if error.code.starts_with("AccessDenied")
                && body.as_object_mut().and_then(|fields| fields.remove("Tags")).is_some()
            {
                tags::warn_untagged(name, &error);
                continue;
            }

            attempts += 1;
            match error.class {
                ErrorClass::Network if attempts < MAX_WRITE_ATTEMPTS => {
                    let request = json!({"Name": name, "WithDecryption": is_secret});
                    match self.get_parameter(&request) {
                        Ok(current) if current.value == new_value => return Ok(None),
                        Err(read_error) if read_error.retry_reason().is_some() => {
                            return Err(read_error).context(&context);
                        }
                        _ => {}
                    }
                }
                ErrorClass::Rejected => return Ok(Some(rejection(name, &error, is_secret))),
                _ if error.code.starts_with("AccessDenied") => {
                    return Ok(Some(rejection(name, &error, is_secret)));
                }
                _ => return Err(error).context(&context),
            }
        }
    }
}

impl Store {
    /// Returns the schedule of reads that wait for a write to appear.
    fn polls(&self) -> process::Retry {
        self.client.retry(Duration::from_millis(100), Duration::from_secs(2)).max_attempts(MAX_POLLS + 1)
    }

    /// Loads the tags of a live parameter, but only if they can affect the plan: each parameter costs a
    /// request.
    fn load_tags(&mut self, name: &str) -> Result<()> {
        let Some(live) = self.live_parameters.get_mut(name).filter(|live| live["Tags"].is_null()) else {
            return Ok(());
        };

        let desired_parameter = self.desired_parameters.get(name);
        let is_omitted = |field: &str| {
            desired_parameter.is_some_and(|desired_parameter| desired_parameter[field].is_null())
                && !live[field].is_null()
        };
        let omitted_fields: Vec<_> =
            RESETTABLE_FIELDS.into_iter().filter(|field| is_omitted(field)).collect();
        let has_omitted = !omitted_fields.is_empty() || (is_omitted("Tier") && live["Tier"] == ADVANCED_TIER);

        if !has_omitted
            && desired_parameter.is_some_and(|desired_parameter| is_up_to_date(live, desired_parameter))
        {
            return Ok(());
        }

        match ssm_tags(&mut self.client, "Parameter", name)? {
            Some(tags) => live["Tags"] = json!(tags),
            None if omitted_fields.is_empty() => {}
            None => cli::warn_with_hint(
                format!("{name} keeps {}, which the document does not name", omitted_fields.join(", ")),
                "allow ssm:ListTagsForResource, to reset what an earlier document has set",
            ),
        }
        Ok(())
    }

    /// Returns the names of the live parameters that the document does not declare.
    fn undeclared_names(&self, desired: &[DesiredObject]) -> Vec<String> {
        let declared_names: BTreeSet<_> = desired.iter().map(|entry| &entry.name).collect();
        self.live_parameters.keys().filter(|name| !declared_names.contains(name)).cloned().collect()
    }

    /// Polls until an `aws:ec2:image` value is visible, because `PutParameter` succeeds before AWS has
    /// validated the AMI. Returns a rejection if it never appears.
    fn wait_for_image_validation(&mut self, name: &str, value: &str) -> Result<Option<RefusedChange>> {
        let mut polls = self.polls();
        loop {
            match self.get_parameter(&json!({"Name": name})) {
                Ok(current) if current.value == value => return Ok(None),
                Err(error) if error.code != "ParameterNotFound" => {
                    return Err(error).context(format!("reading {name}"));
                }
                _ => {}
            }
            if polls.wait(None).is_err() {
                break;
            }
        }

        let reason = format!("{value} was not taken: no such image, or none of this account");
        // Without this permission, AWS silently drops the value in the same way: boto/boto3#3588.
        let fix = Some("check the image, and that the credentials allow ec2:DescribeImages".to_owned());
        Ok(Some(RefusedChange { name: name.to_owned(), reason, fix }))
    }
}

/// Converts an API error into a rejected change. For a secret, only the error code is reported, because the
/// message may quote the value.
fn rejection(name: &str, error: &ApiError, is_secret: bool) -> RefusedChange {
    let reason = if is_secret { error.code.clone() } else { error.to_string() };
    let fix = match &*error.code {
        "ParameterMaxVersionLimitExceeded" => Some("move the label away from its oldest version".to_owned()),
        _ => None,
    };
    RefusedChange { name: name.to_owned(), reason, fix }
}

impl ObjectServer for Store {
    fn target(&mut self) -> Result<ServerIdentity> {
        let is_undo = self.options.mode == Mode::Undo;
        let target = aws_options::change::server_identity(&self.client, is_undo);
        // Any prefix above the parameters can undo, but only the same one resumes an apply.
        Ok(if is_undo { target } else { target.with("prefix", self.prefix.to_string()) })
    }

    fn read(&mut self, name: &str) -> Result<Option<Value>> {
        if self.options.mode == Mode::Undo && self.prefix.strip(name).is_none() {
            let reason = format!("it is not below {}", self.prefix);
            return Err(
                Error::invalid(format!("reading {name}"), reason).hint("the last apply had another --prefix")
            );
        }
        if self.is_stale {
            self.load_parameters()?;
        }

        self.load_tags(name)?;
        let mut live_parameter = self.live_parameters.get(name).cloned();
        if let (Some(live_parameter), Some(version)) = (&mut live_parameter, self.restored_versions.get(name))
        {
            live_parameter["Version"] = (*version).into();
        }
        Ok(live_parameter)
    }

    fn invalidate_cache(&mut self) {
        self.is_stale = true;
        // The journal needs the tags of every parameter that is read back.
        self.desired_parameters.clear();
    }

    fn write(&mut self, name: &str, object: &Value) -> Result<()> {
        match self.put_tagged(name, object)? {
            None => Ok(()),
            Some(refused) => Err(Error::invalid(format!("writing {name}"), refused.reason)),
        }
    }

    fn remove(&mut self, name: &str) -> Result<()> {
        self.written_versions.insert(name.to_owned(), None);
        match self.client.call("DeleteParameter", &json!({"Name": name})) {
            Err(error) if error.code != "ParameterNotFound" => Err(error).context(format!("removing {name}")),
            _ => Ok(()),
        }
    }

    fn apply_batch(&mut self, changes: &[DesiredObject]) -> Result<Vec<RefusedChange>> {
        let mut refusals = Vec::new();
        for DesiredObject { name, object } in changes {
            let Some(object) = object else {
                self.remove(name)?;
                continue;
            };
            match (self.put_tagged(name, object)?, object["Version"].as_u64()) {
                (Some(refused), _) => refusals.push(refused),
                (None, Some(version)) if self.options.mode == Mode::Undo => {
                    self.restored_versions.insert(name.clone(), version);
                }
                (None, _) => {}
            }
        }

        Ok(refusals)
    }

    fn is_up_to_date(&self, live: &Value, desired: &Value) -> bool {
        // An undo has no document, so it compares secrets only by their versions.
        let is_undo = self.options.mode == Mode::Undo;
        is_up_to_date(live, desired)
            || (is_undo && desired["Secret"].is_string() && has_fields(live, desired, &["Secret"]))
    }

    /// Keeps the settings that no document has set. For a secret, the result holds the next version number.
    fn merge(
        &self,
        name: &str,
        live: Option<&Value>,
        desired: &Value,
    ) -> std::result::Result<Value, RefusedChange> {
        let secret = self.secrets.get(name);
        match merge(live, desired, secret.map(|secret| &*secret.value)) {
            Ok(merged) => Ok(with_ownership_tags(merged, live, desired, &self.prefix.to_string())),
            Err((reason, fix)) => {
                Err(RefusedChange { name: name.to_owned(), reason, fix: fix.map(str::to_owned) })
            }
        }
    }

    fn list_orphans(&mut self, desired: &[DesiredObject]) -> Result<Vec<String>> {
        let undeclared_names = self.undeclared_names(desired);
        if self.options.prune {
            let mut names_to_prune = Vec::new();
            for name in undeclared_names {
                match self.read(&name)?.and_then(|live| other_owner(&live, &self.prefix.to_string())) {
                    Some(owner) => cli::warn(format!("{name} is kept: it belongs to {owner}")),
                    None => names_to_prune.push(name),
                }
            }
            return Ok(names_to_prune);
        }

        if self.options.mode == Mode::Inspect && !undeclared_names.is_empty() {
            let examples: Vec<_> = undeclared_names.iter().take(5).map(String::as_str).collect();
            let ellipsis = if undeclared_names.len() > examples.len() { ", …" } else { "" };
            cli::warn_with_hint(
                format!(
                    "{} not in the document: {}{ellipsis}",
                    count_phrase(undeclared_names.len()),
                    examples.join(", ")
                ),
                "remove them with --prune",
            );
        }

        Ok(Vec::new())
    }

    fn skip_reason(&self, name: &str, live: &Value) -> Option<RefusedChange> {
        if self.desired_parameters.contains_key(name) {
            if self.options.adopt {
                return None;
            }
            let owner = other_owner(live, &self.prefix.to_string())?;
            return Some(refuse_owned(name, &owner));
        }
        if live["Type"] != SECURE_STRING || self.options.prune_secrets {
            return None;
        }

        Some(RefusedChange {
            name: name.to_owned(),
            reason: "a secret that the document does not name, and undo could not bring back".to_owned(),
            fix: Some("--prune-secrets removes it".to_owned()),
        })
    }

    fn unresolved_findings(&mut self, desired: &[DesiredObject]) -> Result<Vec<Finding>> {
        let mut findings = Vec::new();
        for DesiredObject { name, object } in desired {
            let is_advanced =
                self.live_parameters.get(name).is_some_and(|live| live["Tier"] == ADVANCED_TIER);
            if is_advanced
                && let (Some(live), Some(object)) = (self.read(name)?, object)
                && is_stuck_in_tier(&live, object, self.secrets.get(name).map(|secret| &*secret.value))
            {
                findings
                    .push(TIER_RULE.pass_if(name, false).with_current("advanced").with_expected("standard"));
            }
        }

        let undeclared_names = self.undeclared_names(desired);
        if !self.options.prune && !undeclared_names.is_empty() {
            let filter = json!({"Key": format!("tag:{OWNER_TAG}"), "Values": [self.prefix.to_string()]});
            let owned = aws_options::change::optional_tags(
                self.describe_parameters(Some(filter)),
                &self.prefix.to_string(),
            )?;
            let owned_names: BTreeSet<_> =
                owned.into_iter().flatten().map(|metadata| metadata.name).collect();
            let orphans = undeclared_names.iter().filter(|name| owned_names.contains(name.as_str()));
            findings.extend(orphans.map(|name| ORPHAN_RULE.finding(name, Status::Warn)));
        }

        Ok(findings)
    }

    fn is_original(&mut self, name: &str, _live: &Value, applied_at: SystemTime) -> Result<bool> {
        Ok(self.write_times.accept(name, self.modified_at.get(name).copied(), applied_at))
    }
}

fn count_phrase(count: usize) -> String {
    if count == 1 { "1 parameter is".to_owned() } else { format!("{count} parameters are") }
}
