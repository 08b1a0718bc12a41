//! Finds the ARNs and versions of existing resources, and caches them in the store.

use cli::Context;
use serde_json::{Map, Value, json};

use super::Store;
use crate::kind::{KINDS, Kind, parse_reference};
use crate::response::{Resource, ResourceSummary, Version, is_not_found};

impl Store {
    /// Fetches a resource; `None` if it does not exist.
    pub(super) fn get_resource(&mut self, kind: &Kind, arn: &str) -> cli::Result<Option<Resource>> {
        let operation = format!("GET /Get{}", kind.api_name);
        match self.client.fetch(&operation, &json!({kind.arn_field: arn}), kind.response_field) {
            Err(error) if is_not_found(&error) => Ok(None),
            resource => resource.map(Some).context(format!("reading {arn}")),
        }
    }

    /// Returns the ARN of a mutable resource; `None` if it does not exist.
    pub(super) fn find_by_name(&mut self, kind: &Kind, name: &str) -> cli::Result<Option<String>> {
        let cache_key = format!("{}/{name}", kind.prefix);
        if !self.arns.contains_key(&cache_key) {
            let suffix = if kind.prefix == "pipeline" { "List" } else { "SummaryList" };
            let list_field = format!("{}{suffix}", kind.response_field);
            let request = json!({"filters": [{"name": "name", "values": [name]}]});
            let summaries =
                self.client.call_paginated(&format!("POST /List{}s", kind.api_name), &request, &list_field);
            let summaries: Vec<ResourceSummary> = summaries.context(format!("looking for {cache_key}"))?;
            let Some(summary) = summaries.into_iter().find(|summary| summary.name == name) else {
                return Ok(None);
            };
            self.check_arn(&summary.arn)?;
            self.arns.insert(cache_key.clone(), summary.arn);
        }

        Ok(self.arns.get(&cache_key).cloned())
    }

    /// Returns all versions of a component or recipe, the newest first.
    pub(super) fn versions(&mut self, kind: &Kind, name: &str) -> cli::Result<&mut Vec<Version>> {
        let cache_key = format!("{}/{name}", kind.prefix);
        if !self.versions.contains_key(&cache_key) {
            let list_field =
                if kind.prefix == "component" { "componentVersionList" } else { "imageRecipeSummaryList" };
            let request = json!({"owner": "Self", "filters": [{"name": "name", "values": [name]}]});
            let summaries =
                self.client.call_paginated(&format!("POST /List{}s", kind.api_name), &request, list_field);
            let summaries = summaries.context(format!("looking for versions of {cache_key}"))?;
            let mut versions: Vec<_> =
                summaries.iter().filter_map(|summary| Version::from_summary(summary, name)).collect();
            versions.sort_by_key(|version| std::cmp::Reverse(version.number));
            self.versions.insert(cache_key.clone(), versions);
        }

        Ok(self.versions.entry(cache_key).or_default())
    }

    /// Returns the newest version whose hash satisfies `predicate`. A version is fetched if the list did
    /// not include its hash tag.
    pub(super) fn find_version(
        &mut self,
        kind: &Kind,
        name: &str,
        predicate: impl Fn(&str) -> bool,
    ) -> cli::Result<Option<Version>> {
        let version_count = self.versions(kind, name)?.len();
        for index in 0..version_count {
            let mut version = self.versions(kind, name)?[index].clone();
            if version.hash.is_none() {
                let resource = self.get_resource(kind, &version.arn)?;
                version.hash = Some(resource.as_ref().and_then(Resource::hash).cloned().unwrap_or_default());
                self.versions(kind, name)?[index] = version.clone();
            }
            if version.hash.as_deref().is_some_and(&predicate) {
                return Ok(Some(version));
            }
        }

        Ok(None)
    }

    /// Resolves a reference to an ARN; `None` if the resource does not exist.
    pub(super) fn find_arn(&mut self, reference: &str) -> cli::Result<Option<String>> {
        Ok(match parse_reference(reference) {
            None => None,
            Some((kind, name, None)) => self.find_by_name(kind, name)?,
            Some((kind, name, Some(hash))) => {
                self.find_version(kind, name, |own| own == hash)?.map(|version| version.arn)
            }
        })
    }

    /// Replaces each ARN in a resource's fields by the reference that resolves to it, if there is one.
    pub(super) fn replace_arns_with_references(
        &mut self,
        fields: &mut Map<String, Value>,
    ) -> cli::Result<()> {
        for (field, value) in fields {
            let Some(kind) = KINDS.iter().find(|kind| kind.arn_field == field) else { continue };
            let Some(arn) = value.as_str().map(str::to_owned) else { continue };
            let Some(name) = arn.split('/').nth(1) else { continue };
            if !kind.update_fields.is_empty() {
                if self.find_by_name(kind, name)?.as_ref() == Some(&arn) {
                    *value = format!("{}/{name}", kind.prefix).into();
                }
            } else if let Some(resource) = self.get_resource(kind, &arn)?
                && let Some(hash) = resource.hash()
            {
                *value = format!("{}/{name}@{hash}", kind.prefix).into();
            }
        }

        Ok(())
    }
}
