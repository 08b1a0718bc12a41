//! Reads, caches and writes the parameters below a prefix for plan, apply and undo.

mod write;

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::time::{Duration, SystemTime};

use aws::ApiError;
use aws::ServiceClient;
use aws::change::{WriteTimes, parse_epoch_time, refuse_owned, ssm_tags};
use cli::{Context, Error, Result};
use plan_apply::{DesiredObject, ObjectServer, RefusedChange, ServerIdentity};
use records::{Finding, Rule, Severity, Status};
use serde_json::{Value, json};

use crate::api::{Parameter, ParameterMetadata};
use crate::document::Secret;
use crate::name::Prefix;
use crate::parameter::{ADVANCED_TIER, SECURE_STRING};
use crate::settings::{
    default_value, has_fields, is_stuck_in_tier, is_up_to_date, merge, with_ownership_tags,
};
use crate::tags::{OWNER_TAG, RESETTABLE_FIELDS, other_owner};

const TIER_RULE: Rule =
    Rule::new("ssm-params", "tier", Severity::Low, "AWS cannot make an advanced parameter standard")
        .fix("add `tier: advanced`, or delete it and apply again; its versions go with it");
const ORPHAN_RULE: Rule =
    Rule::new("ssm-params", "in-document", Severity::Low, "the document no longer names it")
        .fix("remove it with --prune");

const MAX_NAMES_PER_REQUEST: usize = 10;
/// The maximum number of polls until a write becomes visible.
const MAX_POLLS: u32 = 8;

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
        self.written_versions.iter().all(|(name, written)| match written {
            Some(written) => versions.get(name).is_some_and(|listed| listed >= written),
            None => !versions.contains_key(name),
        })
    }

    /// Returns the schedule of reads that wait for a write to appear.
    fn polls(&self) -> process::Retry {
        self.client.retry(Duration::from_millis(100), Duration::from_secs(2)).max_attempts(MAX_POLLS + 1)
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
            if let Some(time) = parse_epoch_time(&metadata.last_modified_date) {
                self.modified_at.insert(metadata.name.clone(), time);
            }
            let settings = live_settings(&metadata);
            live_parameters.insert(metadata.name, settings);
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
    ///
    /// A desired secret has its source, such as `env:NAME`, in the field `Secret`. A live parameter with an equal value
    /// gets the same field, so that the two compare as equal without holding the value.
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
                if let Some(secret) = secrets.get(&parameter.name)
                    && secret.value == parameter.value
                    && let Some(live) = self.live_parameters.get_mut(&parameter.name)
                {
                    live["Secret"] = (&*secret.source).into();
                }
            }
        }

        self.desired_parameters = desired;
        self.secrets = secrets;
        Ok(())
    }

    /// Returns the value that the document gives a secret.
    fn secret_value(&self, name: &str) -> Option<&str> {
        self.secrets.get(name).map(|secret| secret.value.as_str())
    }

    fn secret_version(&self, name: &str) -> Option<u64> {
        self.live_parameters.get(name)?["Version"].as_u64()
    }

    /// Loads the tags of a live parameter, but only if they can affect the plan: each parameter costs a
    /// request.
    fn load_tags(&mut self, name: &str) -> Result<()> {
        let Some(live) = self.live_parameters.get_mut(name).filter(|live| live["Tags"].is_null()) else {
            return Ok(());
        };

        // Only the tags tell whether an earlier document has set what this one omits.
        let mut omitted_fields = Vec::new();
        if let Some(desired) = self.desired_parameters.get(name) {
            let is_omitted = |field: &str| desired[field].is_null() && !live[field].is_null();
            omitted_fields.extend(RESETTABLE_FIELDS.into_iter().filter(|field| is_omitted(field)));
            let is_tier_omitted = is_omitted("Tier") && live["Tier"] == ADVANCED_TIER;
            if omitted_fields.is_empty() && !is_tier_omitted && is_up_to_date(live, desired) {
                return Ok(());
            }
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

    /// Returns those of the names that no other document owns, and warns of the rest.
    fn prunable_names(&mut self, names: Vec<String>) -> Result<Vec<String>> {
        let prefix = self.prefix.to_string();
        let mut prunable = Vec::new();
        for name in names {
            let live = self.read(&name)?;
            match live.and_then(|live| other_owner(&live, &prefix)) {
                Some(owner) => cli::warn(format!("{name} is kept: it belongs to {owner}")),
                None => prunable.push(name),
            }
        }
        Ok(prunable)
    }

    /// Reports the advanced parameters that the document would have standard.
    fn tier_findings(&mut self, desired: &[DesiredObject]) -> Result<Vec<Finding>> {
        let mut findings = Vec::new();
        for DesiredObject { name, object } in desired {
            let is_advanced =
                self.live_parameters.get(name).is_some_and(|live| live["Tier"] == ADVANCED_TIER);
            if !is_advanced {
                continue;
            }

            let Some(live) = self.read(name)? else { continue };
            let Some(object) = object else { continue };
            if is_stuck_in_tier(&live, object, self.secret_value(name)) {
                findings
                    .push(TIER_RULE.pass_if(name, false).with_current("advanced").with_expected("standard"));
            }
        }
        Ok(findings)
    }

    /// Reports the parameters that an earlier version of the document has created, and that it no longer names.
    fn orphan_findings(&mut self, desired: &[DesiredObject]) -> Result<Vec<Finding>> {
        let undeclared_names = self.undeclared_names(desired);
        if undeclared_names.is_empty() {
            return Ok(Vec::new());
        }

        let prefix = self.prefix.to_string();
        let filter = json!({"Key": format!("tag:{OWNER_TAG}"), "Values": [prefix]});
        let listing = self.describe_parameters(Some(filter));
        let owned = aws::change::optional_tags(listing, &prefix)?.unwrap_or_default();
        let owned_names: BTreeSet<_> = owned.into_iter().map(|metadata| metadata.name).collect();

        let orphans = undeclared_names.iter().filter(|name| owned_names.contains(name.as_str()));
        Ok(orphans.map(|name| ORPHAN_RULE.finding(name, Status::Warn)).collect())
    }
}

/// Returns the settings of a parameter that differ from their defaults, and the version of a secret.
fn live_settings(metadata: &ParameterMetadata) -> Value {
    let mut settings = json!(metadata).as_object().cloned().unwrap_or_default();
    settings.retain(|field, value| !value.is_null() && *value != default_value(field));
    if metadata.r#type == SECURE_STRING {
        settings.insert("Version".to_owned(), metadata.version.into());
    }
    Value::Object(settings)
}

impl ObjectServer for Store {
    fn target(&mut self) -> Result<ServerIdentity> {
        let is_undo = self.options.mode == Mode::Undo;
        let target = aws::change::server_identity(&self.client, is_undo);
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
        if let Some(live_parameter) = &mut live_parameter
            && let Some(version) = self.restored_versions.get(name)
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

            if let Some(refusal) = self.put_tagged(name, object)? {
                refusals.push(refusal);
            } else if self.options.mode == Mode::Undo
                && let Some(version) = object["Version"].as_u64()
            {
                self.restored_versions.insert(name.clone(), version);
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
        match merge(live, desired, self.secret_value(name)) {
            Ok(merged) => Ok(with_ownership_tags(merged, live, desired, &self.prefix.to_string())),
            Err((reason, fix)) => {
                Err(RefusedChange { name: name.to_owned(), reason, fix: fix.map(str::to_owned) })
            }
        }
    }

    fn list_orphans(&mut self, desired: &[DesiredObject]) -> Result<Vec<String>> {
        let undeclared_names = self.undeclared_names(desired);
        if self.options.prune {
            return self.prunable_names(undeclared_names);
        }

        if self.options.mode == Mode::Inspect && !undeclared_names.is_empty() {
            warn_of_undeclared(&undeclared_names);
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
        let mut findings = self.tier_findings(desired)?;
        if !self.options.prune {
            findings.extend(self.orphan_findings(desired)?);
        }
        Ok(findings)
    }

    fn is_original(&mut self, name: &str, _live: &Value, applied_at: SystemTime) -> Result<bool> {
        Ok(self.write_times.accept(name, self.modified_at.get(name).copied(), applied_at))
    }
}

fn warn_of_undeclared(names: &[String]) {
    const MAX_EXAMPLES: usize = 5;

    let count = names.len();
    let subject = if count == 1 { "1 parameter is".to_owned() } else { format!("{count} parameters are") };
    let examples = names[..count.min(MAX_EXAMPLES)].join(", ");
    let ellipsis = if count > MAX_EXAMPLES { ", …" } else { "" };
    cli::warn_with_hint(
        format!("{subject} not in the document: {examples}{ellipsis}"),
        "remove them with --prune",
    );
}
