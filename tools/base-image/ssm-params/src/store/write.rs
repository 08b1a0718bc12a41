//! Writes one parameter, without creating more than one version of it.

use aws::change::parse_tags;
use aws::{ApiError, ErrorClass};
use cli::{Context, Result};
use plan_apply::RefusedChange;
use serde_json::{Value, json};

use super::Store;
use crate::parameter::SECURE_STRING;
use crate::settings::{put_request, source_version};
use crate::tags;

/// The maximum number of attempts for a write whose response is lost.
const MAX_WRITE_ATTEMPTS: u32 = 4;
/// The data type whose values AWS validates asynchronously, by looking up the AMI.
const IMAGE_DATA_TYPE: &str = "aws:ec2:image";

impl Store {
    /// Writes a parameter and its tags.
    pub(super) fn put_tagged(&mut self, name: &str, object: &Value) -> Result<Option<RefusedChange>> {
        let Some(live) = self.live_parameters.get(name) else {
            return self.put_parameter(name, object);
        };
        if !live["Tags"].is_object() || !object["Tags"].is_object() {
            return self.put_parameter(name, object);
        }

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
        let value = self.value_to_write(name, object)?;

        let live = self.live_parameters.get(name);
        let mut body = put_request(name, object, &value, live);
        let tags = tags::for_creation(object);
        if live.is_none() && !tags.is_empty() {
            body["Tags"] = tags.into();
        }

        let mut attempts = 0;
        loop {
            let error = match self.client.call_once("PutParameter", &body) {
                Ok(response) => return self.confirm_write(name, object, &value, &response),
                Err(error) => error,
            };

            // The credentials may allow the write, but no tags.
            let is_denied = error.code.starts_with("AccessDenied");
            if is_denied && remove_tags(&mut body) {
                tags::warn_untagged(name, &error);
                continue;
            }

            attempts += 1;
            if matches!(error.class, ErrorClass::Network) && attempts < MAX_WRITE_ATTEMPTS {
                if self.has_value(name, &value, is_secret).context(&context)? {
                    return Ok(None);
                }
                continue;
            }

            if is_denied || matches!(error.class, ErrorClass::Rejected) {
                return Ok(Some(rejection(name, &error, is_secret)));
            }
            return Err(error).context(&context);
        }
    }

    /// A secret that the document does not have gets the value of one of its earlier versions, as in an undo.
    fn value_to_write(&mut self, name: &str, object: &Value) -> Result<String> {
        if object["Type"] != SECURE_STRING {
            return Ok(object["Value"].as_str().unwrap_or_default().to_owned());
        }
        if let Some(value) = self.secret_value(name) {
            return Ok(value.to_owned());
        }

        let version = source_version(object, self.live_parameters.get(name));
        let request = json!({"Name": format!("{name}:{version}"), "WithDecryption": true});
        let parameter =
            self.get_parameter(&request).context(format!("reading version {version} of {name}"))?;
        Ok(parameter.value)
    }

    /// Whether a write whose response was lost has taken effect. Fails only if the read may succeed later.
    fn has_value(&mut self, name: &str, value: &str, is_secret: bool) -> std::result::Result<bool, ApiError> {
        match self.get_parameter(&json!({"Name": name, "WithDecryption": is_secret})) {
            Ok(current) => Ok(current.value == value),
            Err(error) if error.retry_reason().is_some() => Err(error),
            Err(_) => Ok(false),
        }
    }

    /// Notes the version that an accepted write has created, or waits for the validation of its image.
    fn confirm_write(
        &mut self,
        name: &str,
        object: &Value,
        value: &str,
        response: &Value,
    ) -> Result<Option<RefusedChange>> {
        if object["DataType"] == IMAGE_DATA_TYPE {
            return self.wait_for_image_validation(name, value);
        }

        if let Some(version) = response["Version"].as_u64() {
            self.written_versions.insert(name.to_owned(), Some(version));
        }
        Ok(None)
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

/// Removes the tags from a request. Returns whether it had any.
fn remove_tags(request: &mut Value) -> bool {
    request.as_object_mut().is_some_and(|fields| fields.remove("Tags").is_some())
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
