//! SSM documents and associations as Systems Manager has them.

use std::cell::RefCell;
use std::time::Duration;

use aws::Why;
use aws_options::Site;
use change_options::{Objects, Refused, Wanted, contains};
use cli::{Context, Error, Result};
use serde_json::{Map, Value, json};

/// So often something new is looked for, until it can be seen everywhere.
const LOOKS: u32 = 6;
/// All of an association that an update sends: what it leaves out is taken away.
const KEPT: [&str; 19] = [
    "AlarmConfiguration",
    "ApplyOnlyAtCronInterval",
    "AssociationDispatchAssumeRole",
    "AssociationName",
    "AutomationTargetParameterName",
    "CalendarNames",
    "ComplianceSeverity",
    "DocumentVersion",
    "Duration",
    "MaxConcurrency",
    "MaxErrors",
    "Name",
    "OutputLocation",
    "Parameters",
    "ScheduleExpression",
    "ScheduleOffset",
    "SyncCompliance",
    "TargetLocations",
    "Targets",
];

/// An account's documents and associations, by `document/NAME` and `association/NAME`.
#[derive(Debug)]
pub(crate) struct Store {
    pub(crate) site: Site,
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
    pub(crate) fn new(site: Site) -> Self {
        let (runs_version, runs) = (String::new(), RefCell::new(None));
        Self { site, tells: false, content: None, latest: 0, runs_version, runs }
    }

    /// The associations of a name: it need not be one alone.
    pub(crate) fn find(&mut self, name: &str) -> Result<Vec<String>> {
        let question = json!({"AssociationFilterList": [{"key": "AssociationName", "value": name}]});
        let found = self.site.pages("ListAssociations", &question, "Associations");
        let found = found.doing(format!("looking for {name}"))?;
        // The filter may take a part for the whole.
        let ours = found.iter().filter(|it| it["AssociationName"] == name);
        Ok(ours.filter_map(|it| it["AssociationId"].as_str().map(str::to_owned)).collect())
    }

    pub(crate) fn describe(&mut self, id: &str) -> Result<Value> {
        let answer = self.site.call("DescribeAssociation", &json!({"AssociationId": id}));
        Ok(answer.doing(format!("reading the association {id}"))?["AssociationDescription"].take())
    }

    /// What a version of an SSM document holds, and its number; none if there is no such version.
    fn version(&mut self, name: &str, field: &str, version: &str) -> Result<Option<(Value, u64)>> {
        let question = json!({"Name": name, field: version, "DocumentFormat": "JSON"});
        let answer = match self.site.call("GetDocument", &question) {
            Err(refusal) if matches!(&*refusal.name, "InvalidDocument" | "InvalidDocumentVersion") => {
                return Ok(None);
            }
            answer => answer.doing(format!("reading the document {name}"))?,
        };
        let number = answer["DocumentVersion"].as_str().and_then(|number| number.parse().ok());
        let content = answer["Content"].as_str().unwrap_or_default();
        let content = serde_json::from_str(content).unwrap_or_else(|_| content.into());
        Ok(Some((content, number.unwrap_or_default())))
    }

    /// The document with the wanted script, if one of its versions has that: no content makes a second
    /// version. Else the newest one.
    fn document(&mut self, name: &str) -> Result<Option<Value>> {
        if let Some(wanted) = self.content.clone()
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
                None => return Err(refusal).doing(format!("writing the document {name}")),
            },
        };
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
            let is_new = matches!(&*refusal.name, "InvalidDocument" | "InvalidDocumentVersion");
            let is_lost = refusal.why == Why::Network;
            if !(is_new || is_lost) || tried > LOOKS || !self.pause(tried) {
                return Err(refusal).doing(doing);
            }
            if is_lost {
                if self.is_written(name, &object)? {
                    return Ok(());
                }
                // One more would run beside the first, should that show later.
                if operation == "CreateAssociation" {
                    return Err(refusal).doing(doing);
                }
            }
        }
    }

    /// Whether a call whose answer was lost did its work. It may take a while to show.
    fn is_written(&mut self, name: &str, object: &Value) -> Result<bool> {
        for looks in 1..=LOOKS {
            if let [id] = self.find(name)?.as_slice()
                && contains(&kept(&self.describe(id)?), object)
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
        self.site.wait(process::pause(Duration::from_millis(200), Duration::from_secs(3), number))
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
        let found =
            self.site.pages("DescribeInstanceInformation", &question, "InstanceInformationList").ok()?;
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

/// An output without a folder goes to the top of its bucket, not to the folder it had.
fn same_folder(there: &Value, wanted: &Value) -> bool {
    let [is, should] = [there, wanted].map(|of| &of["OutputLocation"]["S3Location"]["OutputS3KeyPrefix"]);
    wanted["OutputLocation"].is_null()
        || is.as_str().unwrap_or_default() == should.as_str().unwrap_or_default()
}

/// What of an association can be changed, with the values it has where nobody says any.
fn kept(there: &Value) -> Value {
    let mut object = Map::new();
    for (name, usual) in [("ApplyOnlyAtCronInterval", json!(false)), ("MaxConcurrency", json!("100%"))] {
        object.insert(name.to_owned(), usual);
    }
    for name in KEPT {
        if let Some(value) = there.get(name).filter(|value| !value.is_null() && **value != json!([])) {
            object.insert(name.to_owned(), value.clone());
        }
    }
    object.into()
}

impl Objects for Store {
    fn read(&mut self, name: &str) -> Result<Option<Value>> {
        match Kind::of(name) {
            Kind::Document(name) => self.document(name),
            Kind::Association(name) => match self.find(name)?.as_slice() {
                [] => Ok(None),
                [id] => Ok(Some(kept(&self.describe(id)?))),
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
            Err(refusal) if !matches!(&*refusal.name, "InvalidDocument" | "AssociationDoesNotExist") => {
                Err(refusal).doing(format!("removing {name}"))
            }
            _ => Ok(()),
        }
    }

    fn same(&self, there: &Value, wanted: &Value) -> bool {
        // A script is the same as a whole; an association may have more than the document names.
        if wanted["schemaVersion"].is_string() {
            return there == wanted;
        }
        // Without a schedule it runs once.
        contains(there, wanted)
            && same_folder(there, wanted)
            && there["ScheduleExpression"] == wanted["ScheduleExpression"]
            && (self.content.is_none() || there["DocumentVersion"] == *self.runs_version)
    }

    fn merged(
        &self,
        name: &str,
        there: Option<&Value>,
        wanted: &Value,
    ) -> std::result::Result<Value, Refused> {
        let merged = merged(there, wanted, &self.runs_version).map_err(|(by, fix)| Refused {
            name: name.to_owned(),
            by,
            fix: Some(fix.to_owned()),
        })?;
        if merged["AssociationName"].is_string() && merged["ApplyOnlyAtCronInterval"] != true {
            self.runs.replace(Some(merged.clone()));
        }
        Ok(merged)
    }

    fn left_over(&mut self, _: &[Wanted]) -> Result<Vec<String>> {
        if let Some(association) = self.runs.take().filter(|_| self.tells) {
            self.tell(&association);
        }
        Ok(Vec::new())
    }
}

/// What stands there afterwards: an update takes away what it does not repeat. Or why it cannot stand
/// there, and the way out.
fn merged(
    there: Option<&Value>,
    wanted: &Value,
    version: &str,
) -> std::result::Result<Value, (String, &'static str)> {
    const OTHER: &str = "choose another name";
    let nothing = json!({});
    let there = there.unwrap_or(&nothing);
    if wanted["schemaVersion"].is_string() {
        let is_ours = *there == nothing || there["description"] == wanted["description"];
        return if is_ours {
            Ok(wanted.clone())
        } else {
            Err(("a document that ssm-associate did not create".to_owned(), OTHER))
        };
    }
    if let Some(ids) = there["AssociationIds"].as_array() {
        let ids: Vec<_> = ids.iter().filter_map(|id| id.as_str().map(str::to_owned)).collect();
        return Err((twice(&ids), "aws ssm delete-association --association-id ID"));
    }
    if let Some(other) = there["Name"].as_str().filter(|name| wanted["Name"] != **name) {
        return Err((format!("an association that runs {other}"), OTHER));
    }
    let mut merged = there.clone();
    for (field, value) in wanted.as_object().into_iter().flatten() {
        merged[field] = value.clone();
    }
    if let Some(fields) = merged.as_object_mut().filter(|_| wanted["ScheduleExpression"].is_null()) {
        fields.retain(|field, _| !field.starts_with("Schedule"));
    }
    // Only a cron schedule can be waited for.
    let is_cron = wanted["ScheduleExpression"].as_str().is_some_and(|it| it.starts_with("cron("));
    if !is_cron && merged["ApplyOnlyAtCronInterval"] == true {
        merged["ApplyOnlyAtCronInterval"] = false.into();
    }
    merged["DocumentVersion"] = version.into();
    Ok(merged)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_update_repeats_what_the_document_does_not_name() {
        let there = kept(
            &json!({"AssociationId": "i", "Name": "base", "AssociationName": "base", "Parameters": {"a": ["b"]},
            "MaxErrors": "3", "AssociationVersion": "4", "CalendarNames": []}),
        );
        let after = merged(Some(&there), &json!({"Name": "base", "MaxErrors": "1"}), "2").unwrap();
        assert_eq!(
            after,
            json!({"Name": "base", "AssociationName": "base", "Parameters": {"a": ["b"]}, "MaxErrors": "1",
                "DocumentVersion": "2", "ApplyOnlyAtCronInterval": false, "MaxConcurrency": "100%"})
        );
    }

    #[test]
    fn who_has_no_schedule_any_more_runs_once() {
        let there = json!({"Name": "base", "ScheduleExpression": "rate(1 day)", "ScheduleOffset": 1, "MaxErrors": "3"});
        let after = merged(Some(&there), &json!({"Name": "base"}), "2").unwrap();
        assert_eq!(after, json!({"Name": "base", "MaxErrors": "3", "DocumentVersion": "2"}));
    }

    #[test]
    fn what_is_somebody_elses_or_there_twice_stays() {
        let wanted = json!({"Name": "base"});
        for there in [json!({"Name": "AWS-RunPatchBaseline"}), json!({"AssociationIds": ["1", "2"]})] {
            assert!(merged(Some(&there), &wanted, "1").is_err(), "{there}");
        }
        let document = json!({"schemaVersion": "2.2", "description": "base, kept as code"});
        assert!(merged(Some(&json!({"schemaVersion": "0.3"})), &document, "1").is_err());
        assert!(merged(None, &document, "1").is_ok());
    }

    #[test]
    fn who_leaves_a_cron_schedule_no_longer_waits_for_it() {
        let there = json!({"Name": "base", "ScheduleExpression": "cron(0 2 ? * * *)", "ApplyOnlyAtCronInterval": true});
        for (schedule, waits) in [("rate(1 day)", false), ("cron(0 3 ? * * *)", true)] {
            let after = merged(Some(&there), &json!({"Name": "base", "ScheduleExpression": schedule}), "1");
            assert_eq!(after.unwrap()["ApplyOnlyAtCronInterval"], waits);
        }
    }

    #[test]
    fn an_output_without_its_folder_is_another_place() {
        let top = json!({"OutputLocation": {"S3Location": {"OutputS3BucketName": "logs"}}});
        let below = json!({"OutputLocation": {"S3Location": {"OutputS3KeyPrefix": "a"}}});
        assert!(!same_folder(&below, &top));
        assert!(same_folder(&top, &top) && same_folder(&below, &json!({})));
    }
}
