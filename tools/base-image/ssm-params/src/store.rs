//! The tree as Systems Manager has it.

use std::collections::BTreeMap;
use std::fmt;
use std::time::Duration;

use aws::{Refusal, Why};
use aws_options::Site;
use change_options::{Objects, Refused, Wanted};
use cli::{Context, Error, Result};
use serde_json::{Map, Value, json};

use crate::document::Secret;
use crate::name::Prefix;
use crate::parameter::{ADVANCED, SECURE, STANDARD_BYTES, fault};

/// So many names are asked for at a time.
const NAMES: usize = 10;
/// So often a write whose answer was lost is looked after.
const TRIES: u32 = 4;
/// So often a new image is looked for.
const LOOKS: u32 = 8;
/// What Amazon itself looks for before it takes a value.
const IMAGE: &str = "aws:ec2:image";
/// The way to what cannot be changed.
const ANEW: &str = "delete it and apply again; its versions go with it";
/// What is kept of a parameter's description.
const KEPT: [&str; 6] = ["Type", "Description", "AllowedPattern", "KeyId", "Tier", "DataType"];

/// A tree of parameters, in the service's words. A `SecureString` has its version in the place of its value.
pub(crate) struct Store {
    site: Site,
    prefix: Prefix,
    there: BTreeMap<String, Value>,
    /// The secrets that the document wants, each with its place.
    secrets: BTreeMap<String, Secret>,
    pub(crate) prune: bool,
    pub(crate) prune_secrets: bool,
    /// Whether parameters that the document does not name are told.
    pub(crate) tells: bool,
    /// Those that go.
    leaving: Vec<String>,
}

impl fmt::Debug for Store {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "Store({})", self.prefix)
    }
}

impl Store {
    /// Reads the tree, without its secrets.
    pub(crate) fn open(mut site: Site, prefix: Prefix) -> Result<Self> {
        let doing = format!("reading the parameters of {prefix}");
        let filter = json!([{"Key": "Path", "Option": "Recursive", "Values": [prefix.to_string()]}]);
        let question = json!({"ParameterFilters": filter, "MaxResults": 50});
        let described = site.pages("DescribeParameters", &question, "Parameters").doing(&doing)?;
        let mut there = BTreeMap::new();
        for one in &described {
            let mut object = Map::new();
            for field in KEPT {
                let value = one[field].as_str().filter(|value| *value != unsaid(field));
                if let Some(value) = value {
                    object.insert(field.to_owned(), value.into());
                }
            }
            if one["Type"] == SECURE {
                object.insert("Version".to_owned(), one["Version"].clone());
            }
            there.insert(one["Name"].as_str().unwrap_or_default().to_owned(), Value::Object(object));
        }
        let question = json!({"Path": prefix.to_string(), "Recursive": true, "MaxResults": 10});
        for one in site.pages("GetParametersByPath", &question, "Parameters").doing(&doing)? {
            let name = one["Name"].as_str().unwrap_or_default();
            // One that came in between will be there next time.
            if let Some(object) = there.get_mut(name).filter(|_| one["Type"] != SECURE) {
                object["Value"] = one["Value"].clone();
            }
        }
        let (secrets, leaving) = (BTreeMap::new(), Vec::new());
        Ok(Self { site, prefix, there, secrets, prune: false, prune_secrets: false, tells: false, leaving })
    }

    /// Parameters by the names that the document has for them.
    pub(crate) fn tree(&self) -> impl Iterator<Item = (&str, &Value)> {
        self.there.iter().filter_map(|(name, there)| Some((self.prefix.without(name)?, there)))
    }

    /// Looks which secrets are there as wanted. Nobody else's are decrypted.
    pub(crate) fn compare(&mut self, secrets: BTreeMap<String, Secret>) -> Result<()> {
        let names: Vec<_> = secrets.keys().filter(|name| self.version(name).is_some()).cloned().collect();
        for some in names.chunks(NAMES) {
            let question = json!({"Names": some, "WithDecryption": true});
            let answer = self.site.call("GetParameters", &question).doing("comparing secrets")?;
            for one in answer["Parameters"].as_array().into_iter().flatten() {
                let name = one["Name"].as_str().unwrap_or_default();
                let wanted = secrets.get(name).filter(|wanted| one["Value"] == *wanted.value);
                if let (Some(there), Some(wanted)) = (self.there.get_mut(name), wanted) {
                    there["Secret"] = (&*wanted.place).into();
                }
            }
        }
        self.secrets = secrets;
        Ok(())
    }

    /// The version of a secret that is there.
    fn version(&self, name: &str) -> Option<u64> {
        self.there.get(name)?["Version"].as_u64()
    }

    /// A secret as it was in a version.
    fn former(&mut self, name: &str, version: u64) -> Result<String> {
        let question = json!({"Name": format!("{name}:{version}"), "WithDecryption": true});
        let answer = self.site.call("GetParameter", &question);
        let answer = answer.doing(format!("reading version {version} of {name}"))?;
        Ok(answer["Parameter"]["Value"].as_str().unwrap_or_default().to_owned())
    }

    /// Writes one. An answer that is lost leaves the question whether it was written: that is looked up,
    /// since each write makes a version.
    fn put(&mut self, name: &str, object: &Value) -> Result<Option<Refused>> {
        let doing = format!("writing {name}");
        let is_secret = object["Type"] == SECURE;
        let value = match self.secrets.get(name) {
            Some(secret) if is_secret => secret.value.clone(),
            None if is_secret => self.former(name, source(object, self.there.get(name)))?,
            _ => object["Value"].as_str().unwrap_or_default().to_owned(),
        };
        let body = request(name, object, &value, self.there.get(name));
        let mut tried = 0;
        loop {
            let refusal = match self.site.call_once("PutParameter", &body) {
                Ok(_) if object["DataType"] == IMAGE => return self.seen(name, &value),
                Ok(_) => return Ok(None),
                Err(refusal) => refusal,
            };
            tried += 1;
            match refusal.why {
                Why::Network if tried < TRIES => {
                    let question = json!({"Name": name, "WithDecryption": is_secret});
                    match self.site.call("GetParameter", &question) {
                        Ok(now) if now["Parameter"]["Value"] == *value => return Ok(None),
                        Err(again) if again.again().is_some() => return Err(again).doing(&doing),
                        _ => {}
                    }
                }
                Why::Refused => return Ok(Some(refused(name, &refusal, is_secret))),
                _ if refusal.name.starts_with("AccessDenied") => {
                    return Ok(Some(refused(name, &refusal, is_secret)));
                }
                _ => return Err(refusal).doing(&doing),
            }
        }
    }
}

impl Store {
    /// Whether an image's name was taken: the service says yes before it has looked for the image.
    fn seen(&mut self, name: &str, value: &str) -> Result<Option<Refused>> {
        for number in 1..=LOOKS {
            match self.site.call("GetParameter", &json!({"Name": name})) {
                Ok(now) if now["Parameter"]["Value"] == value => return Ok(None),
                Err(refusal) if refusal.name != "ParameterNotFound" => {
                    return Err(refusal).doing(format!("reading {name}"));
                }
                _ => {}
            }
            if !self.site.wait(process::pause(Duration::from_millis(100), Duration::from_secs(2), number)) {
                break;
            }
        }
        let by = format!("{value} was not taken: no such image, or none of this account");
        // Without this right the service drops the value in the same way: boto/boto3#3588.
        let fix = Some("check the image, and that the credentials allow ec2:DescribeImages".to_owned());
        Ok(Some(Refused { name: name.to_owned(), by, fix }))
    }
}

/// The version that has the value of a secret without a place: a former one for undo, else the newest.
fn source(object: &Value, there: Option<&Value>) -> u64 {
    let wanted = object["Version"].as_u64().unwrap_or_default();
    there.and_then(|there| there["Version"].as_u64()).map_or(wanted, |newest| newest.min(wanted))
}

/// What a field holds where nobody set it.
fn unsaid(field: &str) -> &'static str {
    if field == "DataType" { "text" } else { "" }
}

/// Whether it is as wanted; a document may name what a field holds anyway.
fn same(there: &Value, wanted: &Value) -> bool {
    let mut fields = wanted.as_object().into_iter().flatten();
    fields.all(|(field, value)| there.get(field).map_or(*value == unsaid(field), |there| there == value))
}

/// A call that leaves a parameter as the object says, in all it says and all it does not.
fn request(name: &str, object: &Value, value: &str, there: Option<&Value>) -> Value {
    let said = |field: &str| object[field].as_str();
    let is_advanced = |of: &Value| of["Tier"] == ADVANCED;
    let advanced = value.len() > STANDARD_BYTES || is_advanced(object) || there.is_some_and(is_advanced);
    let tier = if advanced { ADVANCED } else { "Standard" };
    let mut body = json!({"Name": name, "Type": object["Type"], "Value": value, "Tier": tier, "Overwrite": there.is_some()});
    for field in ["Description", "AllowedPattern", "KeyId", "DataType"] {
        let gone = there.is_some_and(|there| there[field].is_string()).then_some(unsaid(field));
        if let Some(text) = said(field).or(gone.filter(|_| field != "KeyId")) {
            body[field] = text.into();
        }
    }
    body
}

/// What the service says of a secret may quote it: only the name of the refusal is told.
fn refused(name: &str, refusal: &Refusal, is_secret: bool) -> Refused {
    let by = if is_secret { refusal.name.clone() } else { refusal.to_string() };
    let fix = match &*refusal.name {
        "ParameterMaxVersionLimitExceeded" => Some("move the label away from its oldest version".to_owned()),
        _ => None,
    };
    Refused { name: name.to_owned(), by, fix }
}

impl Objects for Store {
    fn read(&mut self, name: &str) -> Result<Option<Value>> {
        if self.prefix.without(name).is_none() {
            let why = format!("it is not below {}", self.prefix);
            return Err(
                Error::invalid(format!("reading {name}"), why).hint("the last apply had another --prefix")
            );
        }
        Ok(self.there.get(name).cloned())
    }

    fn write(&mut self, name: &str, object: &Value) -> Result<()> {
        match self.put(name, object)? {
            None => Ok(()),
            Some(refused) => Err(Error::invalid(format!("writing {name}"), refused.by)),
        }
    }

    fn remove(&mut self, name: &str) -> Result<()> {
        match self.site.call("DeleteParameter", &json!({"Name": name})) {
            Err(refusal) if refusal.name != "ParameterNotFound" => {
                Err(refusal).doing(format!("removing {name}"))
            }
            _ => Ok(()),
        }
    }

    fn make(&mut self, changes: &[Wanted]) -> Result<Vec<Refused>> {
        let mut left = Vec::new();
        for one in changes {
            match &one.object {
                Some(object) => left.extend(self.put(&one.name, object)?),
                None => self.remove(&one.name)?,
            }
        }
        Ok(left)
    }

    fn same(&self, there: &Value, wanted: &Value) -> bool {
        same(there, wanted)
    }

    /// What the document does not name stays; of a secret the next version is wanted.
    fn merged(
        &self,
        name: &str,
        there: Option<&Value>,
        wanted: &Value,
    ) -> std::result::Result<Value, Refused> {
        let secret = self.secrets.get(name);
        let merged = merged(there, wanted, secret.map(|secret| &*secret.value));
        merged.map_err(|(by, fix)| Refused { name: name.to_owned(), by, fix: fix.map(str::to_owned) })
    }

    fn left_over(&mut self, wanted: &[Wanted]) -> Result<Vec<String>> {
        let is_wanted = |name: &String| wanted.iter().any(|it| it.name == *name);
        let others: Vec<_> = self.there.keys().filter(|name| !is_wanted(name)).cloned().collect();
        if self.prune {
            self.leaving.clone_from(&others);
            return Ok(others);
        }
        if self.tells && !others.is_empty() {
            let some: Vec<_> = others.iter().take(5).map(String::as_str).collect();
            let rest = if others.len() > some.len() { ", …" } else { "" };
            cli::warn_hint(
                format!("{} not in the document: {}{rest}", count(others.len()), some.join(", ")),
                "remove them with --prune",
            );
        }
        Ok(Vec::new())
    }

    fn spared(&self, name: &str, there: &Value) -> Option<Refused> {
        let stays =
            there["Type"] == SECURE && !self.prune_secrets && self.leaving.iter().any(|it| it == name);
        stays.then(|| Refused {
            name: name.to_owned(),
            by: "a secret that the document does not name, and undo could not bring back".to_owned(),
            fix: Some("--prune-secrets removes it".to_owned()),
        })
    }
}

/// What stands there afterwards, or why it cannot, and the way out.
fn merged(
    there: Option<&Value>,
    wanted: &Value,
    secret: Option<&str>,
) -> std::result::Result<Value, (String, Option<&'static str>)> {
    let mut merged = there.cloned().unwrap_or_else(|| json!({}));
    if let Some(there) = there {
        if there["Type"] != wanted["Type"] {
            let is = there["Type"].as_str().unwrap_or_default();
            return Err((format!("it is a {is}, and AWS cannot change the type"), Some(ANEW)));
        }
        if there["Tier"] == ADVANCED && wanted["Tier"] == "Standard" {
            return Err(("AWS cannot make an advanced parameter standard".to_owned(), Some(ANEW)));
        }
    } else if wanted["Type"] == SECURE && secret.is_none() {
        let by = "it does not exist, and the document does not say where its value is";
        return Err((by.to_owned(), Some("secret: env:NAME, or file:PATH")));
    }
    for (field, value) in wanted.as_object().into_iter().flatten() {
        merged[field] = value.clone();
    }
    let value = secret.or_else(|| merged["Value"].as_str());
    if let Some(why) = value.and_then(|value| fault(value, merged["AllowedPattern"].as_str())) {
        return Err((why, None));
    }
    // The plan shows the tier: it costs money, and there is no way back.
    if value.is_some_and(|value| value.len() > STANDARD_BYTES) {
        if wanted["Tier"] == "Standard" {
            return Err((format!("the standard tier allows {STANDARD_BYTES} bytes"), Some("tier: advanced")));
        }
        merged["Tier"] = ADVANCED.into();
    }
    if let Some(fields) = merged.as_object_mut().filter(|fields| fields["Type"] == SECURE) {
        fields.remove("Secret");
        let version = there.and_then(|there| there["Version"].as_u64()).unwrap_or_default() + 1;
        fields.insert("Version".to_owned(), version.into());
    }
    Ok(merged)
}

fn count(parameters: usize) -> String {
    if parameters == 1 { "1 parameter is".to_owned() } else { format!("{parameters} parameters are") }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn what_the_document_does_not_name_stays() {
        let there = json!({"Type": "String", "Value": "a", "Description": "d", "Tier": "Advanced"});
        let after = merged(Some(&there), &json!({"Type": "String", "Value": "b"}), None).unwrap();
        assert_eq!(after, json!({"Type": "String", "Value": "b", "Description": "d", "Tier": "Advanced"}));
        let body = request("/a", &after, "b", Some(&there));
        assert_eq!(body["Tier"], "Advanced");
        assert_eq!(body["Description"], "d");
        assert_eq!(body["Overwrite"], true);
        // Taken back, what was not there before is gone again.
        let body = request("/a", &json!({"Type": "String", "Value": "b"}), "b", Some(&there));
        assert_eq!(body["Description"], "");
    }

    #[test]
    fn neither_type_nor_tier_goes_back() {
        let there = json!({"Type": "String", "Value": "a", "Tier": "Advanced"});
        for wanted in [
            json!({"Type": "StringList", "Value": "a"}),
            json!({"Type": "String", "Value": "b", "Tier": "Standard"}),
        ] {
            assert!(merged(Some(&there), &wanted, None).unwrap_err().0.contains("cannot"), "{wanted}");
        }
    }

    #[test]
    fn of_a_secret_only_versions_are_written_down() {
        let wanted = json!({"Type": "SecureString", "Secret": "env:X"});
        let there = json!({"Type": "SecureString", "Version": 4});
        let after = merged(Some(&there), &wanted, Some("hunter2")).unwrap();
        assert_eq!(after, json!({"Type": "SecureString", "Version": 5}));
        assert_eq!(merged(None, &wanted, Some("hunter2")).unwrap()["Version"], 1);
        assert!(merged(None, &json!({"Type": "SecureString"}), None).is_err());
    }

    #[test]
    fn naming_a_default_changes_nothing() {
        let there = json!({"Type": "String", "Value": "a"});
        assert!(same(&there, &json!({"Value": "a", "DataType": "text", "Description": ""})));
        assert!(!same(&there, &json!({"Value": "a", "Description": "text"})));
        assert!(!same(&json!({"DataType": IMAGE}), &json!({"DataType": "text"})));
    }

    // hashicorp/terraform-provider-aws#20150
    #[test]
    fn a_kept_secret_gets_another_key_with_the_value_it_has() {
        let there = json!({"Type": SECURE, "Version": 4, "KeyId": "alias/old"});
        let after = merged(Some(&there), &json!({"Type": SECURE, "KeyId": "alias/new"}), None).unwrap();
        assert_eq!(source(&after, Some(&there)), 4);
        assert_eq!(source(&there, Some(&after)), 4, "undo");
    }

    // hashicorp/terraform-provider-aws#18521
    #[test]
    fn a_value_that_outgrows_its_tier_shows_the_new_one() {
        let large = "x".repeat(STANDARD_BYTES + 1);
        let there = json!({"Type": "String", "Value": "a", "Tier": "Standard"});
        let after = merged(Some(&there), &json!({"Type": "String", "Value": large}), None).unwrap();
        assert_eq!(after["Tier"], ADVANCED);
        assert!(merged(None, &json!({"Type": SECURE, "Tier": "Standard"}), Some(large.as_str())).is_err());
    }
}
