//! Reads and writes SSM documents and associations for plan, apply and undo.

use std::cell::RefCell;
use std::time::{Duration, SystemTime};

use aws::ErrorClass;
use aws::ServiceClient;
use aws::change::{WriteTimes, foreign_owner, parse_epoch_time, refuse_owned, ssm_tags};
use cli::{Context, Error, Result};
use plan_apply::{DesiredObject, ObjectServer, RefusedChange, ServerIdentity};
use serde::de::DeserializeOwned;
use serde_json::{Value, json};

use crate::api::{Association, GetDocumentResult};
use crate::settings::{is_up_to_date, merge, updatable_fields};

/// The maximum number of retries while a new document or association propagates.
const MAX_RETRIES: u32 = 6;

/// An account's documents and associations, by `document/NAME` and `association/NAME`.
///
/// The document must be read or written before its association. That sets `target_version`, with which the association
/// is then compared, merged and written.
#[derive(Debug)]
pub(crate) struct Store {
    pub(crate) client: ServiceClient,
    /// Whether to warn that applying the change runs the script, and on how many instances.
    pub(crate) should_warn: bool,
    /// The desired content of the SSM document; `None` during an undo.
    pub(crate) desired_content: Option<Value>,
    /// The number of the SSM document version that was read last; 0 if the document does not exist.
    latest_version: u64,
    /// The SSM document version that the association should run.
    target_version: String,
    /// The changed association, if writing it starts an execution at once.
    triggered_association: RefCell<Option<Value>>,
    /// The conflict that blocks changes to both the document and the association.
    conflict: Option<RefusedChange>,
    /// The content that undo has restored. Old versions are never deleted, so it need not be the latest
    /// version.
    restored_content: Option<Value>,
    /// The modification time of the document or association that was read last.
    modified_at: Option<SystemTime>,
    write_times: WriteTimes,
}

/// A parsed object name: `document/NAME` or `association/NAME`.
enum ObjectRef<'a> {
    Document(&'a str),
    Association(&'a str),
}

impl<'a> ObjectRef<'a> {
    fn parse(name: &'a str) -> Self {
        match name.strip_prefix("document/") {
            Some(name) => Self::Document(name),
            None => Self::Association(name.trim_prefix("association/")),
        }
    }
}

/// Formats the error message for a name that several associations share.
pub(crate) fn ambiguous_name_message(ids: &[String]) -> String {
    format!("{} associations have this name: {}", ids.len(), ids.join(", "))
}

impl Store {
    pub(crate) fn new(client: ServiceClient) -> Self {
        Self {
            client,
            should_warn: false,
            desired_content: None,
            latest_version: 0,
            target_version: String::new(),
            triggered_association: RefCell::new(None),
            conflict: None,
            restored_content: None,
            modified_at: None,
            write_times: WriteTimes::default(),
        }
    }

    /// Looks for another owner of the name. The association runs the document, so a conflict over either
    /// blocks both.
    pub(crate) fn find_conflict(&mut self, name: &str, adopt: bool) -> Result<()> {
        let Some(content) = self.desired_content.clone() else { return Ok(()) };
        let mut resources = Vec::new();
        let mut live_and_desired = Vec::new();
        if let Some(document) = self.read_document(name)? {
            live_and_desired.push((document, content));
            resources.push(("Document", name.to_owned()));
        }
        for id in self.find_association_ids(name)? {
            let document =
                aws::parse_field::<String>("DescribeAssociation", &self.describe_association(&id)?, "Name");
            let document = document.context(format!("reading the association {id}"))?;
            live_and_desired.push((json!({"Name": document}), json!({"Name": name})));
            resources.push(("Association", id));
        }

        let merge_error =
            live_and_desired.iter().find_map(|(live, desired)| merge(Some(live), desired, "").err());
        self.conflict = merge_error.map(|(reason, fix)| RefusedChange {
            name: name.to_owned(),
            reason,
            fix: Some(fix.to_owned()),
        });

        for (kind, id) in resources {
            if self.conflict.is_none() && !adopt {
                let owner = ssm_tags(&mut self.client, kind, &id)?.as_ref().and_then(foreign_owner);
                self.conflict = owner.map(|owner| refuse_owned(name, &owner));
            }
        }
        Ok(())
    }

    /// Fetches an association's settings. Its tags are included so that undo does not delete an association
    /// that others use.
    fn read_association(&mut self, id: &str) -> Result<Value> {
        let description = Value::Object(self.describe_association(id)?);
        self.modified_at = parse_epoch_time(&description["LastUpdateAssociationDate"])
            .or(parse_epoch_time(&description["Date"]));
        let mut object = updatable_fields(&description);
        if let Some(tags) = ssm_tags(&mut self.client, "Association", id)?.filter(|tags| !tags.is_empty()) {
            object["Tags"] = json!(tags);
        }
        Ok(object)
    }

    /// Returns the IDs of the associations with this name, which need not be unique.
    pub(crate) fn find_association_ids(&mut self, name: &str) -> Result<Vec<String>> {
        let request = json!({"AssociationFilterList": [{"key": "AssociationName", "value": name}]});
        let associations =
            self.client.call_paginated::<Association>("ListAssociations", &request, "Associations");
        let associations = associations.context(format!("looking for {name}"))?;
        // The filter may also match a substring of a name.
        let named_associations =
            associations.into_iter().filter(|association| association.name.as_deref() == Some(name));
        Ok(named_associations.map(|association| association.id).collect())
    }

    pub(crate) fn describe_association<T: DeserializeOwned>(&mut self, id: &str) -> Result<T> {
        let description =
            self.client.fetch("DescribeAssociation", &json!({"AssociationId": id}), "AssociationDescription");
        description.context(format!("reading the association {id}"))
    }

    /// Fetches the content and number of the SSM document version whose `field` equals `version`; `None` if
    /// there is no such version.
    fn get_document_version(
        &mut self,
        name: &str,
        field: &str,
        version: &str,
    ) -> Result<Option<(Value, u64)>> {
        let request = json!({"Name": name, field: version, "DocumentFormat": "JSON"});
        let response = match self.client.call("GetDocument", &request) {
            Err(error) if matches!(&*error.code, "InvalidDocument" | "InvalidDocumentVersion") => {
                return Ok(None);
            }
            response => response.and_then(|body| aws::parse_response("GetDocument", &body)),
        };
        let document: GetDocumentResult = response.context(format!("reading the document {name}"))?;
        self.modified_at = parse_epoch_time(&document.created_date);
        let content = serde_json::from_str(&document.content).unwrap_or_else(|_| document.content.into());
        Ok(Some((content, document.document_version)))
    }

    /// Returns the content of the version that has the desired script, because SSM rejects a second version
    /// with the same content. Without such a version, returns the content of the latest one.
    fn read_document(&mut self, name: &str) -> Result<Option<Value>> {
        if let Some(wanted_content) =
            self.desired_content.as_ref().or(self.restored_content.as_ref()).cloned()
            && let Some((content, number)) =
                self.get_document_version(name, "VersionName", &version_name(&wanted_content))?
        {
            self.latest_version = number;
            self.target_version = number.to_string();
            return Ok(Some(content));
        }

        let latest_document = self.get_document_version(name, "DocumentVersion", "$LATEST")?;
        self.latest_version = latest_document.as_ref().map_or(0, |(_, number)| *number);
        self.target_version = (self.latest_version + 1).to_string();
        Ok(latest_document.map(|(content, _)| content))
    }

    fn write_document(&mut self, name: &str, content: &Value) -> Result<()> {
        let version = version_name(content);
        let mut body = json!({"Name": name, "Content": content.to_string(), "VersionName": version,
            "DocumentFormat": "JSON", "TargetType": "/"});
        let operation = if self.latest_version == 0 {
            body["DocumentType"] = "Command".into();
            "CreateDocument"
        } else {
            body["DocumentVersion"] = "$LATEST".into();
            "UpdateDocument"
        };

        let description = self.client.fetch(operation, &body, "DocumentDescription");
        self.target_version =
            match description.and_then(|body| aws::parse_field(operation, &body, "DocumentVersion")) {
                Ok(version_number) => version_number,
                // A version with this content may exist already, or an earlier attempt succeeded and its response
                // was lost.
                Err(error) => match self.get_document_version(name, "VersionName", &version)? {
                    Some((_, version_number)) => version_number.to_string(),
                    None => return Err(error).context(format!("writing the document {name}")),
                },
            };
        self.restored_content = if self.desired_content.is_none() { Some(content.clone()) } else { None };
        Ok(())
    }

    fn write_association(&mut self, name: &str, object: &Value) -> Result<()> {
        let context = format!("writing the association {name}");
        let mut object = object.clone();
        if self.desired_content.is_some() {
            object["DocumentVersion"] = self.target_version.as_str().into();
        }

        let mut body = object.clone();
        if let Some(body_fields) = body.as_object_mut() {
            body_fields.remove("Tags");
        }

        let operation = match self.find_association_ids(name)?.as_slice() {
            [] => "CreateAssociation",
            [id] => {
                body["AssociationId"] = id.as_str().into();
                "UpdateAssociation"
            }
            ids => return Err(Error::invalid(context, ambiguous_name_message(ids))),
        };

        let mut retry = self.retry();
        loop {
            let Err(error) = self.client.call_once(operation, &body) else { return Ok(()) };
            // A document that was just created may not have propagated yet.
            let is_propagating = matches!(&*error.code, "InvalidDocument" | "InvalidDocumentVersion");
            let is_response_lost = error.class == ErrorClass::Network;
            if !(is_propagating || is_response_lost) || retry.wait(None).is_err() {
                return Err(error).context(context);
            }

            if is_response_lost {
                if self.is_written(name, &object)? {
                    return Ok(());
                }
                // If the first association appears later, a retry would have created a duplicate.
                if operation == "CreateAssociation" {
                    return Err(error).context(context);
                }
            }
        }
    }

    /// Polls to find out whether a write whose response was lost took effect. Reads are eventually
    /// consistent.
    fn is_written(&mut self, name: &str, object: &Value) -> Result<bool> {
        let mut retry = self.retry();
        loop {
            if let [id] = self.find_association_ids(name)?.as_slice()
                && is_up_to_date(&self.describe_association(id)?, object)
            {
                return Ok(true);
            }
            if retry.wait(None).is_err() {
                return Ok(false);
            }
        }
    }

    fn retry(&self) -> process::Retry {
        self.client.retry(Duration::from_millis(200), Duration::from_secs(3)).max_attempts(MAX_RETRIES + 1)
    }

    /// Counts the instances that match `targets`, and those of them that are online; `None` if they cannot be
    /// determined.
    fn count_instances(&mut self, targets: &Value) -> Option<(usize, usize)> {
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

        let request = json!({"Filters": filters, "MaxResults": 50});
        let response =
            self.client.call_paginated("DescribeInstanceInformation", &request, "InstanceInformationList");
        let instances: Vec<Value> = response.ok()?;
        let online_count = instances.iter().filter(|instance| instance["PingStatus"] == "Online").count();
        Some((instances.len(), online_count))
    }

    fn warn_about_execution(&mut self, association: &Value) {
        let instances = match self.count_instances(&association["Targets"]) {
            None => "an unknown number of machines".to_owned(),
            Some((1, 1)) => "1 machine".to_owned(),
            Some((total, connected)) if total == connected => format!("{total} machines"),
            Some((total, connected)) => format!("{total} machines, {connected} of them connected,"),
        };
        let name = association["AssociationName"].as_str().unwrap_or_default();
        cli::warn(format!("{name} runs on {instances} as soon as this is applied"));
    }
}

/// Returns the `VersionName` for this content: a hash that does not depend on the order of the fields.
fn version_name(content: &Value) -> String {
    let mut content = content.clone();
    content.sort_all_objects();
    format!("sha256-{}", files::sha256_hex(content.to_string().as_bytes()))
}

impl ObjectServer for Store {
    fn target(&mut self) -> Result<ServerIdentity> {
        Ok(aws::change::server_identity(&self.client, self.desired_content.is_none()))
    }

    fn is_original(&mut self, name: &str, _live: &Value, applied_at: SystemTime) -> Result<bool> {
        self.read(name)?;
        Ok(self.write_times.accept(name, self.modified_at, applied_at))
    }

    fn read(&mut self, name: &str) -> Result<Option<Value>> {
        match ObjectRef::parse(name) {
            ObjectRef::Document(name) => self.read_document(name),
            ObjectRef::Association(name) => match self.find_association_ids(name)?.as_slice() {
                [] => Ok(None),
                [id] => self.read_association(id).map(Some),
                ids => Ok(Some(json!({"AssociationIds": ids}))),
            },
        }
    }

    fn write(&mut self, name: &str, object: &Value) -> Result<()> {
        match ObjectRef::parse(name) {
            ObjectRef::Document(name) => self.write_document(name, object),
            ObjectRef::Association(name) => self.write_association(name, object),
        }
    }

    fn remove(&mut self, name: &str) -> Result<()> {
        let delete_result = match ObjectRef::parse(name) {
            ObjectRef::Document(name) => self.client.call("DeleteDocument", &json!({"Name": name})),
            ObjectRef::Association(association_name) => match self
                .find_association_ids(association_name)?
                .as_slice()
            {
                [] => return Ok(()),
                [id] => self.client.call("DeleteAssociation", &json!({"AssociationId": id})),
                ids => return Err(Error::invalid(format!("removing {name}"), ambiguous_name_message(ids))),
            },
        };

        match delete_result {
            Err(error) if !matches!(&*error.code, "InvalidDocument" | "AssociationDoesNotExist") => {
                Err(error).context(format!("removing {name}"))
            }
            _ => Ok(()),
        }
    }

    fn is_up_to_date(&self, live: &Value, desired: &Value) -> bool {
        // An SSM document has to be equal; an association may also have unmanaged fields.
        if desired["schemaVersion"].is_string() {
            return live == desired;
        }
        is_up_to_date(live, desired)
            && (self.desired_content.is_none() || live["DocumentVersion"] == *self.target_version)
    }

    fn merge(
        &self,
        name: &str,
        live: Option<&Value>,
        desired: &Value,
    ) -> std::result::Result<Value, RefusedChange> {
        if let Some(conflict) = &self.conflict {
            return Err(RefusedChange { name: name.to_owned(), ..conflict.clone() });
        }
        let merged_object = merge(live, desired, &self.target_version).map_err(|(reason, fix)| {
            RefusedChange { name: name.to_owned(), reason, fix: Some(fix.to_owned()) }
        })?;
        if merged_object["AssociationName"].is_string() && merged_object["ApplyOnlyAtCronInterval"] != true {
            self.triggered_association.replace(Some(merged_object.clone()));
        }
        Ok(merged_object)
    }

    /// There are no orphans. This only warns of the execution that `merge` has noted: counting the instances needs a
    /// request, which `merge` cannot make through `&self`.
    fn list_orphans(&mut self, _: &[DesiredObject]) -> Result<Vec<String>> {
        if let Some(association) = self.triggered_association.take()
            && self.should_warn
        {
            self.warn_about_execution(&association);
        }
        Ok(Vec::new())
    }
}
