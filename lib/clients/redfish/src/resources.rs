//! The Redfish resources with a fixed schema. No property is required, since some BMC omits or mistypes each of them.
//!
//! The resources with sensors and health stay JSON, because vendors extend them freely; `field` reads those.

use serde::Deserialize;

use crate::field::local_path;
use crate::lenient;

/// A link to a resource, or the resource itself.
#[derive(Default, Deserialize)]
#[serde(default)]
pub(crate) struct Link {
    #[serde(rename = "@odata.id", deserialize_with = "lenient::value")]
    id: Option<String>,
    /// The link in the drafts before Redfish 1.0.
    #[serde(deserialize_with = "lenient::value")]
    href: Option<String>,
}

impl Link {
    /// Returns `None` unless it has a path on the same BMC.
    pub(crate) fn path(&self) -> Option<&str> {
        local_path(self.id.as_ref().or(self.href.as_ref())?)
    }
}

#[derive(Default, Deserialize)]
#[serde(default, rename_all = "PascalCase")]
pub(crate) struct ServiceRoot {
    #[serde(deserialize_with = "lenient::value")]
    links: RootLinks,
    /// The links in the drafts before Redfish 1.0.
    #[serde(rename = "links", deserialize_with = "lenient::value")]
    draft_links: RootLinks,
    #[serde(deserialize_with = "lenient::value")]
    session_service: Link,
}

#[derive(Default, Deserialize)]
#[serde(default, rename_all = "PascalCase")]
struct RootLinks {
    #[serde(deserialize_with = "lenient::value")]
    sessions: Link,
}

impl ServiceRoot {
    /// Returns the path of the collection to which logins are posted.
    pub(crate) fn sessions_path(&self) -> Option<String> {
        if let Some(path) = self.links.sessions.path().or(self.draft_links.sessions.path()) {
            return Some(path.to_owned());
        }

        let service = self.session_service.path()?;
        Some(format!("{service}/Sessions"))
    }
}

/// The property `error` of an error response.
#[derive(Default, Deserialize)]
#[serde(default)]
pub(crate) struct ErrorDetails {
    #[serde(deserialize_with = "lenient::value")]
    code: Option<String>,
    #[serde(rename = "@Message.ExtendedInfo", deserialize_with = "lenient::list")]
    messages: Vec<Message>,
}

#[derive(Default, Deserialize)]
#[serde(default)]
struct Message {
    #[serde(rename = "MessageId", deserialize_with = "lenient::value")]
    id: Option<String>,
}

impl ErrorDetails {
    /// Returns the key of the message in its registry, such as `ResourceNotFound` for `Base.1.8.ResourceNotFound`.
    pub(crate) fn message_key(&self) -> Option<&str> {
        let first_id = self.messages.first().and_then(|message| message.id.as_ref());
        first_id.or(self.code.as_ref())?.rsplit('.').next()
    }
}

#[derive(Default, Deserialize)]
#[serde(default, rename_all = "PascalCase")]
pub(crate) struct LogEntry {
    #[serde(deserialize_with = "lenient::text")]
    pub(crate) id: Option<String>,
    #[serde(deserialize_with = "lenient::text")]
    pub(crate) created: Option<String>,
    #[serde(deserialize_with = "lenient::value")]
    pub(crate) severity: Option<String>,
    #[serde(deserialize_with = "lenient::text")]
    pub(crate) message: Option<String>,
    #[serde(deserialize_with = "lenient::text")]
    pub(crate) name: Option<String>,
    #[serde(deserialize_with = "lenient::text")]
    pub(crate) sensor_type: Option<String>,
    #[serde(deserialize_with = "lenient::text")]
    pub(crate) message_id: Option<String>,
    #[serde(deserialize_with = "lenient::text")]
    pub(crate) entry_code: Option<String>,
    #[serde(deserialize_with = "lenient::value")]
    pub(crate) links: LogEntryLinks,
}

#[derive(Default, Deserialize)]
#[serde(default, rename_all = "PascalCase")]
pub(crate) struct LogEntryLinks {
    #[serde(deserialize_with = "lenient::value")]
    pub(crate) origin_of_condition: Link,
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn a_bad_link_to_the_sessions_gives_way_to_the_next() {
        for (root, expected) in [
            (json!({"Links": {"Sessions": {"@odata.id": "/a/"}}, "links": 7}), Some("/a")),
            (json!({"Links": null, "links": {"Sessions": {"href": "/b"}}}), Some("/b")),
            (
                json!({"Links": {"Sessions": "/a"}, "SessionService": {"@odata.id": "/c"}}),
                Some("/c/Sessions"),
            ),
            (json!({"Links": {"Sessions": {"@odata.id": "https://other/a"}}}), None),
        ] {
            assert_eq!(
                ServiceRoot::deserialize(&root).unwrap().sessions_path().as_deref(),
                expected,
                "{root}"
            );
        }
    }

    #[test]
    fn an_error_without_a_first_message_has_the_key_of_its_code() {
        for (messages, expected) in [
            (json!([{"MessageId": "Base.1.8.ResourceNotFound"}, 7]), "ResourceNotFound"),
            (json!([null, {"MessageId": "Base.1.8.ResourceNotFound"}]), "GeneralError"),
            (json!("none"), "GeneralError"),
        ] {
            let error = json!({"code": "Base.1.8.GeneralError", "@Message.ExtendedInfo": messages});
            assert_eq!(ErrorDetails::deserialize(&error).unwrap().message_key(), Some(expected), "{error}");
        }
    }

    #[test]
    fn a_mistyped_property_of_a_log_entry_costs_no_other() {
        let entry = json!({"Id": 7, "Name": " ", "Message": " Fan 2 failed ", "Links": null});
        let entry = LogEntry::deserialize(entry).unwrap();
        assert_eq!([entry.id, entry.name, entry.message], [None, None, Some("Fan 2 failed".to_owned())]);
    }
}
