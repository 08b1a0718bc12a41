//! Reads, creates, updates and deletes Image Builder resources for plan, apply and undo.

mod lookup;
mod ownership;

use std::collections::BTreeMap;
use std::time::{Duration, SystemTime, UNIX_EPOCH};

use aws::ServiceClient;
use aws::change::{WriteTimes, parse_tags, refuse_owned};
use cli::{Context, Error};
use plan_apply::{ObjectServer, RefusedChange, ServerIdentity};
use serde_json::{Value, json};

use crate::kind::{HASH_TAG, Kind, parse_reference};
use crate::request::{self, AccountRegion, references};
use crate::response::{Resource, Version, is_not_found, is_propagation_delay};
use crate::settings::{dropped_tags, merge, same_settings, same_tags, updatable_fields};

/// The retries of a write, a second apart, while a new resource that it needs is not visible yet.
const MAX_PROPAGATION_RETRIES: u32 = 5;

/// The Image Builder client, and a cache of the resources that were looked up.
pub(crate) struct Store {
    client: ServiceClient,
    /// The account and region of the document; `None` for an undo, which has no document.
    location: Option<AccountRegion>,
    /// The versions of immutable resources, by `KIND/NAME`.
    versions: BTreeMap<String, Vec<Version>>,
    /// The ARNs of mutable resources, by `KIND/NAME`.
    arns: BTreeMap<String, String>,
    /// Makes the idempotency tokens of this run differ from those of other runs.
    run_id: String,
    /// The other tool or stack that owns a resource named in the document, if there is one.
    owner: Option<String>,
    write_times: WriteTimes,
}

impl Store {
    pub(crate) fn new(client: ServiceClient, location: Option<AccountRegion>) -> Self {
        let now = SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default().as_nanos();
        Self {
            client,
            location,
            versions: BTreeMap::new(),
            arns: BTreeMap::new(),
            run_id: format!("{now} {}", std::process::id()),
            owner: None,
            write_times: WriteTimes::default(),
        }
    }

    /// Sets the desired tags, and removes those that the document has dropped.
    fn update_tags(&mut self, arn: &str, live: &Value, desired: &Value) -> cli::Result<()> {
        let path = format!("/tags/{}", arn.replace(':', "%3A").replace('/', "%2F"));
        let context = format!("tagging {arn}");
        let live_tags = parse_tags(&live["tags"]);
        let mut desired_tags = parse_tags(&desired["tags"]);

        // Remove tags first, while the old `bareplane-tags` tag still lists them.
        let dropped_keys = dropped_tags(&live_tags, &desired_tags);
        if !dropped_keys.is_empty() {
            self.client
                .call(&format!("DELETE {path}"), &json!({"tagKeys": dropped_keys}))
                .context(&context)?;
        }

        desired_tags.retain(|key, value| live_tags.get(key) != Some(value));
        if !desired_tags.is_empty() {
            self.client.call(&format!("POST {path}"), &json!({"tags": desired_tags})).context(&context)?;
        }
        Ok(())
    }

    /// Sends a write request with an idempotency token, and retries while a newly created resource
    /// propagates.
    fn send(&mut self, operation: &str, mut request: Value, name: &str) -> cli::Result<Value> {
        let token = files::sha256_hex(format!("{} {operation} {name} {request}", self.run_id).as_bytes());
        request["clientToken"] = token.into();
        let context = format!("making {name}");
        let mut retries = 0..MAX_PROPAGATION_RETRIES;

        loop {
            match self.client.call(operation, &request) {
                Err(error)
                    if is_propagation_delay(&error)
                        && retries.next().is_some()
                        && self.client.wait(Duration::from_secs(1)) => {}
                result => return result.context(context),
            }
        }
    }

    /// Creates a resource, and caches its ARN. Only an immutable one has a `hash`, and it gets the next version.
    fn create(
        &mut self,
        kind: &'static Kind,
        name: &str,
        hash: Option<&str>,
        object: &Value,
        reference: &str,
    ) -> cli::Result<()> {
        let version_number = match hash {
            Some(_) => self.versions(kind, name)?.first().map_or([1, 0, 0], |newest| {
                let [major, minor, patch] = newest.number;
                [major, minor, patch + 1]
            }),
            None => [0; 3],
        };
        let version = hash.map(|_| version_number.map(|part| part.to_string()).join("."));
        let request = self.build_request(object, version.as_deref())?;

        let operation = format!("Create{}", kind.api_name);
        let response = self.send(&format!("PUT /{operation}"), request, reference)?;
        let arn: String =
            aws::parse_field(&operation, &response, kind.arn_field).context(format!("making {reference}"))?;
        self.check_arn(&arn)?;

        if let Some(hash) = hash {
            self.versions(kind, name)?
                .insert(0, Version { number: version_number, arn, hash: Some(hash.to_owned()) });
        } else {
            self.arns.insert(reference.to_owned(), arn);
        }
        Ok(())
    }

    fn build_request(&mut self, object: &Value, version: Option<&str>) -> cli::Result<Value> {
        let mut arns = BTreeMap::new();
        for reference in references(object) {
            let arn = self.find_arn(&reference)?;
            let not_found_error =
                || Error::invalid(format!("looking for {reference}"), "it no longer exists");
            arns.insert(reference.clone(), arn.ok_or_else(not_found_error)?);
        }
        Ok(request::build_body(object, version, &|reference| arns.get(reference).cloned()))
    }
}

impl ObjectServer for Store {
    fn target(&mut self) -> cli::Result<ServerIdentity> {
        Ok(aws::change::server_identity(&self.client, self.location.is_none()))
    }

    fn is_original(&mut self, reference: &str, live: &Value, applied_at: SystemTime) -> cli::Result<bool> {
        let Some(((kind, ..), arn)) = parse_reference(reference).zip(live["arn"].as_str()) else {
            return Ok(false);
        };
        let dates = self
            .get_resource(kind, arn)?
            .into_iter()
            .flat_map(|resource| [resource.date_updated, resource.date_created])
            .flatten();
        let modified_at =
            dates.filter_map(|date| date.parse::<cli::Timestamp>().ok()).map(SystemTime::from).max();
        Ok(self.write_times.accept(reference, modified_at, applied_at))
    }

    fn merge(&self, reference: &str, live: Option<&Value>, desired: &Value) -> Result<Value, RefusedChange> {
        match &self.owner {
            Some(owner) => Err(refuse_owned(reference, owner)),
            None => Ok(live.map_or_else(|| desired.clone(), |live| merge(live, desired))),
        }
    }

    fn read(&mut self, reference: &str) -> cli::Result<Option<Value>> {
        let Some((kind, name, hash)) = parse_reference(reference) else { return Ok(None) };
        if let Some(hash) = hash {
            let version = self.find_version(kind, name, |own| own == hash)?;
            // Strip a component's build number, which list responses omit and other responses include.
            let arn = |version: Version| version.arn.split('/').take(3).collect::<Vec<_>>().join("/");
            return Ok(version.map(|version| json!({"arn": arn(version)})));
        }

        let Some(arn) = self.find_by_name(kind, name)? else { return Ok(None) };
        let Some(Resource { tags, mut fields, .. }) = self.get_resource(kind, &arn)? else { return Ok(None) };
        fields.retain(|field, value| kind.update_fields.contains(&&**field) && !value.is_null());
        if let Some(tags) = tags.filter(|tags| !tags.is_empty()) {
            fields.insert("tags".to_owned(), json!(tags));
        }

        self.replace_arns_with_references(&mut fields)?;
        fields.insert("arn".to_owned(), arn.into());
        Ok(Some(fields.into()))
    }

    /// An immutable resource is up to date if it exists, because its reference includes its content hash.
    fn is_up_to_date(&self, live: &Value, desired: &Value) -> bool {
        desired["tags"][HASH_TAG].is_string() || (same_settings(live, desired) && same_tags(live, desired))
    }

    fn write(&mut self, reference: &str, object: &Value) -> cli::Result<()> {
        let Some((kind, name, hash)) = parse_reference(reference) else { return Ok(()) };
        let live_object = if hash.is_some() { None } else { self.read(reference)? };
        let Some((live_object, arn)) =
            live_object.as_ref().and_then(|live_object| Some((live_object, live_object["arn"].as_str()?)))
        else {
            return self.create(kind, name, hash, object, reference);
        };
        if updatable_fields(live_object) != updatable_fields(object) {
            // An update replaces all settings; `object` has the foreign ones too.
            let mut request = self.build_request(&updatable_fields(object), None)?;
            request[kind.arn_field] = arn.into();
            self.send(&format!("PUT /Update{}", kind.api_name), request, reference)?;
        }

        self.update_tags(arn, live_object, object)
    }

    fn remove(&mut self, reference: &str) -> cli::Result<()> {
        let Some(mut arn) = self.find_arn(reference)? else { return Ok(()) };
        let Some((kind, name, _)) = parse_reference(reference) else { return Ok(()) };

        // List responses omit the build number, which is always 1 for components that this tool creates.
        if kind.prefix == "component" && arn.split('/').count() == 3 {
            arn += "/1";
        }

        match self.client.call(&format!("DELETE /Delete{}", kind.api_name), &json!({kind.arn_field: arn})) {
            Err(error) if !is_not_found(&error) => Err(error).context(format!("removing {reference}")),
            _ => {
                self.versions.remove(&format!("{}/{name}", kind.prefix));
                self.arns.remove(reference);
                Ok(())
            }
        }
    }
}
