//! Adapts the saved objects of a space to the plan/apply engine.

use std::collections::{BTreeMap, BTreeSet};
use std::time::SystemTime;

use cli::{Error, Result};
use plan_apply::{DesiredObject, ObjectServer, RefusedChange, ServerIdentity};
use records::{Finding, Rule, Severity, Status};
use serde_json::{Value, json};

use crate::client::Client;
use crate::document::Document;
use crate::import::{self, LiveObjects};
use crate::object::{CHART_TYPE, DASHBOARD_TYPE, Mark, SEARCH_TYPE, VIEW_TYPE, name, references, str_field};
use crate::{compare, render};

/// The types that can refer to a view, a search or a chart.
const REFERRING_TYPES: [&str; 5] = [DASHBOARD_TYPE, SEARCH_TYPE, CHART_TYPE, "lens", "map"];
const LEFTOVER_OBJECT_RULE: Rule =
    Rule::new(env!("CARGO_PKG_NAME"), "left-over", Severity::Low, "the document no longer has it")
        .fix("remove it with --prune");

/// Recognises the objects of one document in one space.
#[derive(Debug)]
pub(crate) struct Owner {
    token: String,
    id_affixes: (String, String),
}

impl Owner {
    pub(crate) fn new(document: &Document, space: Option<&str>) -> Self {
        Self {
            token: render::document_token(document, space),
            id_affixes: render::id_affixes(document, space),
        }
    }

    /// Checks both the ID and the mark, because a copy that a user saves has the mark too, but another ID.
    fn owns(&self, object: &Value) -> bool {
        let id = str_field(object, "id");
        let (prefix, suffix) = &self.id_affixes;
        id.starts_with(prefix)
            && id.ends_with(suffix)
            && Mark::from_object(object).is_some_and(|mark| mark.token == self.token)
    }
}

#[derive(Debug)]
pub(crate) struct Store {
    client: Client,
    /// Identifies the document's objects; `None` for an export file, and during `undo`.
    owner: Option<Owner>,
    /// Whether to replace objects that users have changed.
    overwrite: bool,
    /// Whether to delete objects that are no longer in the document.
    prune: bool,
    cache: LiveObjects,
    /// The objects that cannot be imported because of a copy.
    blocked_by_copies: Vec<RefusedChange>,
    /// The objects that are no longer in the document, and stay because `prune` is off.
    unpruned_names: Vec<String>,
    /// The live data views that `undo` replaces from a journal written by an early release.
    legacy_views: BTreeMap<String, Value>,
}

impl Store {
    pub(crate) fn open(
        client: Client,
        objects: &[Value],
        owner: Option<Owner>,
        overwrite: bool,
        prune: bool,
    ) -> Result<Self> {
        let objects: Vec<_> = objects.iter().collect();
        let cache = import::read_live_objects(&client, &objects)?;
        let blocked_by_copies = import::refuse_copied(&client, &objects, &cache)?;

        Ok(Self {
            client,
            owner,
            overwrite,
            prune,
            cache,
            blocked_by_copies,
            unpruned_names: Vec::new(),
            legacy_views: BTreeMap::new(),
        })
    }

    /// Deletes objects, except those that a remaining object refers to.
    fn delete_unused(&self, names: &[&str]) -> Result<Vec<RefusedChange>> {
        let mut referring_objects = Vec::new();
        for kind in REFERRING_TYPES {
            referring_objects.extend(self.client.list_objects(kind)?);
        }

        let mut unused_names: BTreeSet<_> = names.iter().map(|name| (*name).to_owned()).collect();
        let mut refused_changes = Vec::new();
        while let Some((used_name, referrer)) = referring_objects
            .iter()
            .filter(|object| !unused_names.contains(&name(object)))
            .find_map(|object| {
                Some((references(object).find(|reference| unused_names.contains(reference))?, object))
            })
        {
            unused_names.remove(&used_name);
            let reason =
                format!("{} ({}) refers to it", name(referrer), str_field(&referrer["attributes"], "title"));
            refused_changes.push(RefusedChange {
                name: used_name,
                reason,
                fix: Some("change or delete that object first".to_owned()),
            });
        }

        for name in names.iter().filter(|name| unused_names.contains(**name)) {
            self.client.delete(name)?;
        }
        Ok(refused_changes)
    }
}

fn needs_overwrite(name: &str, reason: &str) -> RefusedChange {
    let fix = Some("save it with `export`, or replace it with --overwrite".to_owned());
    RefusedChange { name: name.to_owned(), reason: reason.to_owned(), fix }
}

impl ObjectServer for Store {
    /// Identifies the target by its URL, because the UUID in Kibana's status differs for each process of a
    /// deployment.
    fn target(&mut self) -> Result<ServerIdentity> {
        let Client { api, space, tenant } = &self.client;
        let target =
            ServerIdentity::new("url", api.url_of("")).with("space", space.as_deref().unwrap_or("default"));
        Ok(target.with("tenant", tenant.as_deref().unwrap_or("default")))
    }

    fn read(&mut self, name: &str) -> Result<Option<Value>> {
        if let Some(cached) = self.cache.get(name) {
            return Ok(cached.clone());
        }
        let object = self.client.find_object(name)?;
        self.cache.insert(name.to_owned(), object.clone());
        Ok(object)
    }

    fn invalidate_cache(&mut self) {
        self.cache.clear();
    }

    fn write(&mut self, name: &str, object: &Value) -> Result<()> {
        match import::run(&self.client, &[object])?.pop() {
            None => Ok(()),
            Some(refused) => Err(Error::invalid(format!("writing {name}"), refused.reason)),
        }
    }

    fn remove(&mut self, name: &str) -> Result<()> {
        self.client.delete(name)
    }

    fn is_up_to_date(&self, live: &Value, desired: &Value) -> bool {
        compare::is_same(live, desired)
    }

    fn merge(
        &self,
        name: &str,
        live: Option<&Value>,
        desired: &Value,
    ) -> std::result::Result<Value, RefusedChange> {
        match self.blocked_by_copies.iter().find(|rejection| rejection.name == name) {
            Some(refused) => Err(refused.clone()),
            None => Ok(live.map_or_else(|| desired.clone(), |live| compare::merge(live, desired))),
        }
    }

    fn skip_reason(&self, name: &str, live: &Value) -> Option<RefusedChange> {
        let reason = match Mark::from_object(live) {
            _ if self.overwrite => return None,
            Some(mark) if !mark.matches(live) => "it was changed since kibana-objects wrote it",
            Some(_) if self.owner.as_ref().is_none_or(|owner| owner.owns(live)) => return None,
            Some(_) => "it was written from an export, or from another document",
            None if str_field(live, "type") == VIEW_TYPE => {
                "it differs, and a view does not record who changed it"
            }
            None => "not managed here: its description has no mark of kibana-objects",
        };
        Some(needs_overwrite(name, reason))
    }

    fn is_edited(&self, live: &Value, read_back: &Value) -> bool {
        compare::is_edited(live, read_back)
    }

    /// A journal of an early release does not show which formats users have added to a view since, so all of
    /// them are kept.
    fn is_original(&mut self, name: &str, live: &Value, _applied_at: SystemTime) -> Result<bool> {
        if str_field(live, "type") == VIEW_TYPE {
            self.legacy_views.insert(name.to_owned(), live.clone());
        }
        Ok(true)
    }

    fn batch_size(&self) -> usize {
        usize::MAX
    }

    fn apply_batch(&mut self, changes: &[DesiredObject]) -> Result<Vec<RefusedChange>> {
        let object_to_write = |change: &DesiredObject| {
            let object = change.object.as_ref()?;
            Some(
                self.legacy_views
                    .get(&change.name)
                    .map_or_else(|| object.clone(), |live| compare::merge(live, object)),
            )
        };

        let objects_to_write: Vec<_> = changes.iter().filter_map(object_to_write).collect();
        let names_to_remove: Vec<_> = changes
            .iter()
            .filter(|change| change.object.is_none())
            .map(|change| change.name.as_str())
            .collect();

        let mut refused_changes = import::run(&self.client, &objects_to_write.iter().collect::<Vec<_>>())?;
        if !refused_changes.is_empty() {
            // The old versions of the rejected objects may still refer to the objects that would be removed.
            let reason = "not removed, since others are refused";
            refused_changes.extend(names_to_remove.iter().map(|name| RefusedChange {
                name: (*name).to_owned(),
                reason: reason.to_owned(),
                fix: None,
            }));
        } else if !names_to_remove.is_empty() {
            refused_changes = self.delete_unused(&names_to_remove)?;
        }

        Ok(refused_changes)
    }

    fn list_orphans(&mut self, desired: &[DesiredObject]) -> Result<Vec<String>> {
        let Some(owner) = &self.owner else { return Ok(Vec::new()) };
        let query = json!({"type": [DASHBOARD_TYPE, SEARCH_TYPE, CHART_TYPE], "search": owner.token, "excludeExportDetails": true});
        let matching_objects = self.client.export(&query)?.unwrap_or_default();
        let owned_objects = matching_objects.iter().filter(|object| owner.owns(object));
        let desired_names: BTreeSet<_> = desired.iter().map(|object| &object.name).collect();
        let mut names: Vec<_> =
            owned_objects.map(name).filter(|name| !desired_names.contains(name)).collect();

        // Sorting by name puts dashboards before the searches and visualizations that they show.
        names.sort();
        if !self.prune && !names.is_empty() {
            cli::warn_with_hint(
                format!("the document no longer has {}", names.join(", ")),
                "remove them with --prune",
            );
            self.unpruned_names = std::mem::take(&mut names);
        }
        Ok(names)
    }

    fn unresolved_findings(&mut self, _desired: &[DesiredObject]) -> Result<Vec<Finding>> {
        Ok(self.unpruned_names.iter().map(|name| LEFTOVER_OBJECT_RULE.finding(name, Status::Warn)).collect())
    }
}
