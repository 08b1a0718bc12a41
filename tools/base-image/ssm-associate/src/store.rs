//! SSM documents and associations as Systems Manager has them.

use std::cell::RefCell;
use std::time::{Duration, SystemTime};

use aws::ErrorClass;
use aws_change::{WriteTimes, foreign_owner, parse_epoch_time, refuse_owned, ssm_tags};
use aws_options::ServiceClient;
use cli::{Context, Error, Result};
use plan_apply::{DesiredObject, ObjectServer, RefusedChange, ServerIdentity};
use serde_json::{Value, json};

use crate::api;
use crate::settings::{kept, merged, same};

/// So often something new is looked for, until it can be seen everywhere.
const LOOKS: u32 = 6;
/// An account's documents and associations, by `document/NAME` and `association/NAME`.
#[derive(Debug)]
pub(crate) struct Store {
    pub(crate) site: ServiceClient,
    /// Whether it is told where the script will run.
    pub(crate) tells: bool,
    /// The SSM document that is wanted; none if the last apply is taken back.
    pub(crate) content: Option<Value>,
    /// The newest version of the SSM document that is there; 0 if there is none.
    latest: u64,
    /// The version that the association should run.
    runs_version: String,
    /// The association that changes, and so runs.
    runs: RefCell<Option<Value>>,
    /// Why neither the document nor the association may be changed.
    conflict: Option<RefusedChange>,
    /// The content that undo has restored. Versions stay, so it need not be the newest one.
    restored: Option<Value>,
    /// When the document or association that was read last was modified.
    modified_at: Option<SystemTime>,
    write_times: WriteTimes,
}

/// What is kept under a name.
enum Kind<'a> {
    Document(&'a str),
    Association(&'a str),
}

impl<'a> Kind<'a> {
    fn of(name: &'a str) -> Self {
        match name.strip_prefix("document/") {
            Some(name) => Self::Document(name),
            None => Self::Association(name.strip_prefix("association/").unwrap_or(name)),
        }
    }
}

/// Nobody can tell which one is meant.
pub(crate) fn twice(ids: &[String]) -> String {
    format!("{} associations have this name: {}", ids.len(), ids.join(", "))
}

impl Store {
    pub(crate) fn new(site: ServiceClient) -> Self {
        let (runs_version, runs) = (String::new(), RefCell::new(None));
        let (conflict, restored, modified_at, write_times) = (None, None, None, WriteTimes::default());
        Self {
            site,
            tells: false,
            content: None,
            latest: 0,
            runs_version,
            runs,
            conflict,
            restored,
            modified_at,
            write_times,
        }
    }

    /// Looks for another owner of the name. The association runs the document, so a conflict over either
    /// blocks both.
    pub(crate) fn find_conflict(&mut self, name: &str, adopt: bool) -> Result<()> {
        let Some(content) = self.content.clone() else { return Ok(()) };
        let mut resources = Vec::new();
        let mut pairs = Vec::new();
        if let Some(document) = self.document(name)? {
            pairs.push((document, content));
            resources.push(("Document", name.to_owned()));
        }
        for id in self.find(name)? {
            pairs.push((json!({"Name": self.describe(&id)?["Name"]}), json!({"Name": name})));
            resources.push(("Association", id));
        }
        let unusable = pairs.iter().find_map(|(live, wanted)| merged(Some(live), wanted, "").err());
        self.conflict = unusable.map(|(by, fix)| RefusedChange {
            name: name.to_owned(),
            reason: by,
            fix: Some(fix.to_owned()),
        });
        for (kind, id) in resources {
            if self.conflict.is_none() && !adopt {
                let owner = ssm_tags(&mut self.site, kind, &id)?.as_ref().and_then(foreign_owner);
                self.conflict = owner.map(|owner| refuse_owned(name, &owner));
            }
        }
        Ok(())
    }

    /// An association's settings. Its tags are included so that undo does not delete one that others use.
    fn association(&mut self, id: &str) -> Result<Value> {
        let described = self.describe(id)?;
        self.modified_at = parse_epoch_time(&described["LastUpdateAssociationDate"])
            .or(parse_epoch_time(&described["Date"]));
        let mut object = kept(&described);
        if let Some(tags) = ssm_tags(&mut self.site, "Association", id)?.filter(|tags| !tags.is_empty()) {
            object["Tags"] = json!(tags);
        }
        Ok(object)
    }

    /// The associations of a name: it need not be one alone.
    pub(crate) fn find(&mut self, name: &str) -> Result<Vec<String>> {
        let question = json!({"AssociationFilterList": [{"key": "AssociationName", "value": name}]});
        let found = api::list_associations(&mut self.site, &question);
        let found = found.context(format!("looking for {name}"))?;
        // The filter may take a part for the whole.
        let matching = found.into_iter().filter(|association| association.name.as_deref() == Some(name));
        Ok(matching.map(|association| association.id).collect())
    }

    pub(crate) fn describe(&mut self, id: &str) -> Result<Value> {
        api::describe_association(&mut self.site, id).context(format!("reading the association {id}"))
    }

    /// What a version of an SSM document holds, and its number; none if there is no such version.
    fn version(&mut self, name: &str, field: &str, version: &str) -> Result<Option<(Value, u64)>> {
        let question = json!({"Name": name, field: version, "DocumentFormat": "JSON"});
        let document = match api::get_document(&mut self.site, &question) {
            Err(refusal) if matches!(&*refusal.code, "InvalidDocument" | "InvalidDocumentVersion") => {
                return Ok(None);
            }
            response => response.context(format!("reading the document {name}"))?,
        };
        self.modified_at = parse_epoch_time(&document.created_date);
        let content = serde_json::from_str(&document.content).unwrap_or_else(|_| document.content.into());
        Ok(Some((content, document.document_version)))
    }

    /// The document with the wanted script, if one of its versions has that: no content makes a second
    /// version. Else the newest one.
    fn document(&mut self, name: &str) -> Result<Option<Value>> {
        if let Some(wanted) = self.content.as_ref().or(self.restored.as_ref()).cloned()
            && let Some((content, number)) = self.version(name, "VersionName", &named(&wanted))?
        {
            (self.latest, self.runs_version) = (number, number.to_string());
            return Ok(Some(content));
        }
        let found = self.version(name, "DocumentVersion", "$LATEST")?;
        self.latest = found.as_ref().map_or(0, |(_, number)| *number);
        self.runs_version = (self.latest + 1).to_string();
        Ok(found.map(|(content, _)| content))
    }

    fn write_document(&mut self, name: &str, content: &Value) -> Result<()> {
        let version = named(content);
        let mut body = json!({"Name": name, "Content": content.to_string(), "VersionName": version,
            "DocumentFormat": "JSON", "TargetType": "/"});
        let written = if self.latest == 0 {
            body["DocumentType"] = "Command".into();
            self.site.call("CreateDocument", &body)
        } else {
            body["DocumentVersion"] = "$LATEST".into();
            self.site.call("UpdateDocument", &body)
        };
        let number = match written {
            Ok(answer) => answer["DocumentDescription"]["DocumentVersion"].as_str().map(str::to_owned),
            // It had this content before, or an earlier try got there though its answer did not.
            Err(refusal) => match self.version(name, "VersionName", &version)? {
                Some((_, number)) => Some(number.to_string()),
                None => return Err(refusal).context(format!("writing the document {name}")),
            },
        };
        self.restored = self.content.is_none().then(|| content.clone());
        self.runs_version = number.unwrap_or_else(|| self.runs_version.clone());
        Ok(())
    }

    fn write_association(&mut self, name: &str, object: &Value) -> Result<()> {
        let doing = format!("writing the association {name}");
        let mut object = object.clone();
        if self.content.is_some() {
            object["DocumentVersion"] = self.runs_version.as_str().into();
        }
        let mut body = object.clone();
        if let Some(fields) = body.as_object_mut() {
            fields.remove("Tags");
        }
        let operation = match self.find(name)?.as_slice() {
            [] => "CreateAssociation",
            [id] => {
                body["AssociationId"] = id.as_str().into();
                "UpdateAssociation"
            }
            several => return Err(Error::invalid(doing, twice(several))),
        };
        let mut tried = 0;
        loop {
            let Err(refusal) = self.site.call_once(operation, &body) else { return Ok(()) };
            tried += 1;
            // A document that was just made is not seen everywhere yet.
            let is_new = matches!(&*refusal.code, "InvalidDocument" | "InvalidDocumentVersion");
            let is_lost = refusal.class == ErrorClass::Network;
            if !(is_new || is_lost) || tried > LOOKS || !self.pause(tried) {
                return Err(refusal).context(doing);
            }
            if is_lost {
                if self.is_written(name, &object)? {
                    return Ok(());
                }
                // One more would run beside the first, should that show later.
                if operation == "CreateAssociation" {
                    return Err(refusal).context(doing);
                }
            }
        }
    }

    /// Whether a call whose answer was lost did its work. It may take a while to show.
    fn is_written(&mut self, name: &str, object: &Value) -> Result<bool> {
        for looks in 1..=LOOKS {
            if let [id] = self.find(name)?.as_slice()
                && same(&self.describe(id)?, object)
            {
                return Ok(true);
            }
            if !self.pause(looks) {
                break;
            }
        }
        Ok(false)
    }

    fn pause(&self, number: u32) -> bool {
        self.site.wait(process::backoff_delay(Duration::from_millis(200), Duration::from_secs(3), number))
    }

    /// How many machines fit targets, and how many of them are connected; none if nobody can tell.
    fn machines(&mut self, targets: &Value) -> Option<(usize, usize)> {
        let mut filters = Vec::new();
        for target in targets.as_array()? {
            let key = target["Key"].as_str()?;
            if key != "InstanceIds" && !key.starts_with("tag:") {
                return None;
            }
            if target["Values"] != json!(["*"]) {
                filters.push(target.clone());
            }
        }
        let question = json!({"Filters": filters, "MaxResults": 50});
        let found = self
            .site
            .call_paginated("DescribeInstanceInformation", &question, "InstanceInformationList")
            .ok()?;
        let connected = found.iter().filter(|machine| machine["PingStatus"] == "Online").count();
        Some((found.len(), connected))
    }

    fn tell(&mut self, association: &Value) {
        let on = match self.machines(&association["Targets"]) {
            None => "an unknown number of machines".to_owned(),
            Some((1, 1)) => "1 machine".to_owned(),
            Some((all, connected)) if all == connected => format!("{all} machines"),
            Some((all, connected)) => format!("{all} machines, {connected} of them connected,"),
        };
        let name = association["AssociationName"].as_str().unwrap_or_default();
        cli::warn(format!("{name} runs on {on} as soon as this is applied"));
    }
}

/// What a version with this content is called, in whatever order its fields stand.
fn named(content: &Value) -> String {
    format!("sha256-{}", files::sha256_hex(sorted(content).to_string().as_bytes()))
}

fn sorted(value: &Value) -> Value {
    match value {
        Value::Object(fields) => {
            let mut fields: Vec<_> =
                fields.iter().map(|(name, value)| (name.clone(), sorted(value))).collect();
            fields.sort_by(|a, b| a.0.cmp(&b.0));
            Value::Object(fields.into_iter().collect())
        }
        Value::Array(items) => items.iter().map(sorted).collect(),
        other => other.clone(),
    }
}

impl ObjectServer for Store {
    fn target(&mut self) -> Result<ServerIdentity> {
        Ok(aws_change::server_identity(&self.site, self.content.is_none()))
    }

    fn is_original(&mut self, name: &str, _live: &Value, applied_at: SystemTime) -> Result<bool> {
        self.read(name)?;
        Ok(self.write_times.accept(name, self.modified_at, applied_at))
    }

    fn read(&mut self, name: &str) -> Result<Option<Value>> {
        match Kind::of(name) {
            Kind::Document(name) => self.document(name),
            Kind::Association(name) => match self.find(name)?.as_slice() {
                [] => Ok(None),
                [id] => self.association(id).map(Some),
                several => Ok(Some(json!({"AssociationIds": several}))),
            },
        }
    }

    fn write(&mut self, name: &str, object: &Value) -> Result<()> {
        match Kind::of(name) {
            Kind::Document(name) => self.write_document(name, object),
            Kind::Association(name) => self.write_association(name, object),
        }
    }

    fn remove(&mut self, name: &str) -> Result<()> {
        let removed = match Kind::of(name) {
            Kind::Document(name) => self.site.call("DeleteDocument", &json!({"Name": name})),
            Kind::Association(of) => match self.find(of)?.as_slice() {
                [] => return Ok(()),
                [id] => self.site.call("DeleteAssociation", &json!({"AssociationId": id})),
                several => return Err(Error::invalid(format!("removing {name}"), twice(several))),
            },
        };
        match removed {
            Err(refusal) if !matches!(&*refusal.code, "InvalidDocument" | "AssociationDoesNotExist") => {
                Err(refusal).context(format!("removing {name}"))
            }
            _ => Ok(()),
        }
    }

    fn is_up_to_date(&self, there: &Value, wanted: &Value) -> bool {
        // A script is the same as a whole; an association may have more than the document names.
        if wanted["schemaVersion"].is_string() {
            return there == wanted;
        }
        same(there, wanted) && (self.content.is_none() || there["DocumentVersion"] == *self.runs_version)
    }

    fn merge(
        &self,
        name: &str,
        there: Option<&Value>,
        wanted: &Value,
    ) -> std::result::Result<Value, RefusedChange> {
        if let Some(conflict) = &self.conflict {
            return Err(RefusedChange { name: name.to_owned(), ..conflict.clone() });
        }
        let merged = merged(there, wanted, &self.runs_version).map_err(|(by, fix)| RefusedChange {
            name: name.to_owned(),
            reason: by,
            fix: Some(fix.to_owned()),
        })?;
        if merged["AssociationName"].is_string() && merged["ApplyOnlyAtCronInterval"] != true {
            self.runs.replace(Some(merged.clone()));
        }
        Ok(merged)
    }

    fn list_orphans(&mut self, _: &[DesiredObject]) -> Result<Vec<String>> {
        if let Some(association) = self.runs.take().filter(|_| self.tells) {
            self.tell(&association);
        }
        Ok(Vec::new())
    }
}
