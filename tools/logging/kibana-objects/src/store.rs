//! The saved objects of a space, as objects of the change engine.

use std::collections::{BTreeMap, BTreeSet};
use std::time::SystemTime;

use cli::{Error, Result};
use plan_apply::{DesiredObject, ObjectServer, RefusedChange, ServerIdentity};
use records::{Finding, Rule, Severity, Status};
use serde_json::{Value, json};

use crate::client::Client;
use crate::document::Document;
use crate::import::{self, Live};
use crate::object::{CHART, DASHBOARD, Mark, SEARCH, VIEW, name, references, text};
use crate::{compare, render};

/// The types that can refer to a view, a search or a chart.
const REFERRING_TYPES: [&str; 5] = [DASHBOARD, SEARCH, CHART, "lens", "map"];
const LEFT_OVER: Rule =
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
        Self { token: render::token(document, space), id_affixes: render::id_affixes(document, space) }
    }

    /// A copy that a user saves has the mark too, but an ID of its own.
    fn owns(&self, object: &Value) -> bool {
        let (id, (prefix, suffix)) = (text(object, "id"), &self.id_affixes);
        id.starts_with(prefix)
            && id.ends_with(suffix)
            && Mark::of(object).is_some_and(|it| it.token == self.token)
    }
}

#[derive(Debug)]
pub(crate) struct Store {
    client: Client,
    /// None for a file of objects, and for undo.
    owner: Option<Owner>,
    /// Replace what others have changed.
    overwrite: bool,
    /// Remove what the document no longer has.
    prune: bool,
    cache: Live,
    /// The objects that cannot be imported because of a copy.
    copied: Vec<RefusedChange>,
    /// The objects that stay without `prune`.
    unpruned: Vec<String>,
    /// The live data views that undo replaces by a journal of an early release.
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
        let cache = import::read_all(&client, &objects)?;
        let copied = import::refuse_copied(&client, &objects, &cache)?;
        Ok(Self {
            client,
            owner,
            overwrite,
            prune,
            cache,
            copied,
            unpruned: Vec::new(),
            legacy_views: BTreeMap::new(),
        })
    }

    /// Deletes objects, except those that a remaining object refers to.
    fn delete_unused(&self, names: &[&str]) -> Result<Vec<RefusedChange>> {
        let mut referring = Vec::new();
        for kind in REFERRING_TYPES {
            referring.extend(self.client.list(kind)?);
        }
        let mut unused: BTreeSet<_> = names.iter().map(|it| (*it).to_owned()).collect();
        let mut refused = Vec::new();
        while let Some((used, user)) = referring
            .iter()
            .filter(|object| !unused.contains(&name(object)))
            .find_map(|object| Some((references(object).find(|it| unused.contains(it))?, object)))
        {
            unused.remove(&used);
            let by = format!("{} ({}) refers to it", name(user), text(&user["attributes"], "title"));
            refused.push(RefusedChange {
                name: used,
                reason: by,
                fix: Some("change or delete that object first".to_owned()),
            });
        }
        names.iter().filter(|it| unused.contains(**it)).try_for_each(|it| self.client.delete(it))?;
        Ok(refused)
    }
}

fn needs_overwrite(name: &str, reason: &str) -> RefusedChange {
    let fix = Some("save it with `export`, or replace it with --overwrite".to_owned());
    RefusedChange { name: name.to_owned(), reason: reason.to_owned(), fix }
}

impl ObjectServer for Store {
    /// The UUID in Kibana's status belongs to one process of a deployment, so the URL has to do.
    fn target(&mut self) -> Result<ServerIdentity> {
        let Client { site, space, tenant } = &self.client;
        let target =
            ServerIdentity::new("url", site.at("")).with("space", space.as_deref().unwrap_or("default"));
        Ok(target.with("tenant", tenant.as_deref().unwrap_or("default")))
    }

    fn read(&mut self, name: &str) -> Result<Option<Value>> {
        if let Some(cached) = self.cache.get(name) {
            return Ok(cached.clone());
        }
        let object = self.client.find(name)?;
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

    fn is_up_to_date(&self, live: &Value, wanted: &Value) -> bool {
        compare::is_same(live, wanted)
    }

    fn merge(
        &self,
        name: &str,
        live: Option<&Value>,
        wanted: &Value,
    ) -> std::result::Result<Value, RefusedChange> {
        match self.copied.iter().find(|it| it.name == name) {
            Some(refused) => Err(refused.clone()),
            None => Ok(live.map_or_else(|| wanted.clone(), |live| compare::merge(live, wanted))),
        }
    }

    fn skip_reason(&self, name: &str, live: &Value) -> Option<RefusedChange> {
        let reason = match Mark::of(live) {
            _ if self.overwrite => return None,
            Some(mark) if !mark.fits(live) => "it was changed since kibana-objects wrote it",
            Some(_) if self.owner.as_ref().is_none_or(|owner| owner.owns(live)) => return None,
            Some(_) => "it was written from an export, or from another document",
            None if text(live, "type") == VIEW => "it differs, and a view does not record who changed it",
            None => "not managed here: its description has no mark of kibana-objects",
        };
        Some(needs_overwrite(name, reason))
    }

    fn is_edited(&self, live: &Value, read_back: &Value) -> bool {
        compare::is_edited(live, read_back)
    }

    /// Such a journal cannot tell which formats users have added to a view since, so `make` keeps them all.
    fn is_original(&mut self, name: &str, live: &Value, _applied_at: SystemTime) -> Result<bool> {
        if text(live, "type") == VIEW {
            self.legacy_views.insert(name.to_owned(), live.clone());
        }
        Ok(true)
    }

    fn batch_size(&self) -> usize {
        usize::MAX
    }

    fn apply_batch(&mut self, changes: &[DesiredObject]) -> Result<Vec<RefusedChange>> {
        let to_write = |one: &DesiredObject| {
            let object = one.object.as_ref()?;
            Some(
                self.legacy_views
                    .get(&one.name)
                    .map_or_else(|| object.clone(), |live| compare::merge(live, object)),
            )
        };
        let written: Vec<_> = changes.iter().filter_map(to_write).collect();
        let removed: Vec<_> =
            changes.iter().filter(|one| one.object.is_none()).map(|one| one.name.as_str()).collect();
        let mut refused = import::run(&self.client, &written.iter().collect::<Vec<_>>())?;
        if !refused.is_empty() {
            // What was refused may still show them.
            let by = "not removed, since others are refused";
            refused.extend(removed.iter().map(|it| RefusedChange {
                name: (*it).to_owned(),
                reason: by.to_owned(),
                fix: None,
            }));
        } else if !removed.is_empty() {
            refused = self.delete_unused(&removed)?;
        }
        Ok(refused)
    }

    fn list_orphans(&mut self, wanted: &[DesiredObject]) -> Result<Vec<String>> {
        let Some(owner) = &self.owner else { return Ok(Vec::new()) };
        let question =
            json!({"type": [DASHBOARD, SEARCH, CHART], "search": owner.token, "excludeExportDetails": true});
        let found = self.client.export(&question)?.unwrap_or_default();
        let ours = found.iter().filter(|it| owner.owns(it));
        let mut names: Vec<_> =
            ours.map(name).filter(|it| wanted.iter().all(|one| one.name != *it)).collect();
        // By their names dashboards go before what they show.
        names.sort();
        if !self.prune && !names.is_empty() {
            cli::warn_with_hint(
                format!("the document no longer has {}", names.join(", ")),
                "remove them with --prune",
            );
            self.unpruned = std::mem::take(&mut names);
        }
        Ok(names)
    }

    fn unresolved_findings(&mut self, _wanted: &[DesiredObject]) -> Result<Vec<Finding>> {
        Ok(self.unpruned.iter().map(|name| LEFT_OVER.finding(name, Status::Warn)).collect())
    }
}
