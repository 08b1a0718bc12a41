//! The AWS Glue Data Catalog. A table's parameter `metadata_location` points to its metadata file, and an
//! update succeeds only for the `VersionId` that was read.

use std::sync::Arc;

use crate::iceberg_spec::{Field, TableMetadata, Update};
use aws::ApiError;
use fault::{FailureReason, Fault};
use serde_json::{Value, json};

use super::backend::{Backend, Version, encode_metadata, parse_metadata};
use crate::iceberg::file_io::FileIo;
use crate::iceberg::file_name::Owner;
use crate::iceberg::hive::hive_type;
use crate::iceberg::{Error, Result, now_ms, unsupported};

const NOT_FOUND: &str = "EntityNotFoundException";
const ALREADY_EXISTS: &str = "AlreadyExistsException";

pub(super) struct Glue {
    pub(super) service: aws::Service,
    pub(super) retry: process::Retry,
    pub(super) database: String,
    pub(super) io: Arc<FileIo>,
}

impl Glue {
    /// Calls an operation. Returns `None` if it fails with the error `expected_code`. A retried update is
    /// harmless, since its `VersionId` is then out of date.
    fn call(&self, operation: &str, body: &Value, expected_code: &str) -> Result<Option<Value>> {
        let is_transient = |error: &ApiError| error.code != expected_code && error.retry_reason().is_some();
        match self.retry.clone().run_if(is_transient, || self.service.call(operation, body)) {
            Ok(response) => Ok(Some(response)),
            Err(error) if error.code == expected_code => Ok(None),
            Err(error) => {
                let failure =
                    FailureReason::new("catalog", error.kind(), format!("Glue {operation}: {error}"));
                Err(Error::Failed(FailureReason { hint: error.hint(), ..failure }))
            }
        }
    }

    fn write_metadata(&self, name: &str, number: u64, metadata: &TableMetadata) -> Result<String> {
        let file_name = Owner::new(&metadata.table_uuid, &self.database, name).file_name();
        let uri = format!("{}{number:05}-{file_name}.metadata.json", metadata.metadata_directory());
        self.io.create(&uri, &encode_metadata(&uri, metadata)?)?;
        Ok(uri)
    }
}

fn is_iceberg(table: &Value) -> bool {
    table["Parameters"]["table_type"].as_str().is_some_and(|kind| kind.eq_ignore_ascii_case("iceberg"))
}

/// Returns the `TableInput` that points to new metadata, and keeps what others have set in `existing`.
fn table_input(name: &str, existing: &Value, metadata: &TableMetadata, metadata_location: &str) -> Value {
    let mut input = json!({"Name": name, "TableType": "EXTERNAL_TABLE"});
    for key in ["Description", "Owner", "Parameters", "StorageDescriptor"] {
        if !existing[key].is_null() {
            input[key] = existing[key].clone();
        }
    }
    if let Some(previous) = existing["Parameters"]["metadata_location"].as_str() {
        input["Parameters"]["previous_metadata_location"] = previous.into();
    }

    input["Parameters"]["table_type"] = "ICEBERG".into();
    input["Parameters"]["metadata_location"] = metadata_location.into();
    let existing_columns = existing["StorageDescriptor"]["Columns"].as_array().into_iter().flatten();
    let column = |field: &Field| {
        let existing = existing_columns.clone().find(|column| column["Name"] == field.name.to_lowercase());
        let mut column =
            existing.cloned().unwrap_or_else(|| json!({"Name": field.name.to_lowercase(), "Type": "string"}));
        if let Some(hive_type) = hive_type(&field.field_type) {
            column["Type"] = hive_type.into();
        }
        column["Parameters"]["iceberg.field.id"] = field.id.to_string().into();
        column["Parameters"]["iceberg.field.optional"] = (!field.required).to_string().into();
        column["Parameters"]["iceberg.field.current"] = "true".into();
        column
    };

    input["StorageDescriptor"]["Location"] = metadata.location.clone().into();
    input["StorageDescriptor"]["Columns"] = metadata.schema().fields.iter().map(column).collect();
    input
}

impl Backend for Glue {
    fn list(&self) -> Result<Vec<String>> {
        let mut request = json!({"DatabaseName": self.database});
        let mut names = Vec::new();
        while let Some(page) = self.call("GetTables", &request, NOT_FOUND)? {
            let tables = page["TableList"].as_array().into_iter().flatten().filter(|table| is_iceberg(table));
            names.extend(tables.filter_map(|table| table["Name"].as_str()).map(str::to_owned));
            if page["NextToken"]
                .as_str()
                .is_none_or(|token| token.is_empty() || request["NextToken"] == token)
            {
                break;
            }
            request["NextToken"] = page["NextToken"].clone();
        }

        Ok(names)
    }

    fn load(&self, name: &str) -> Result<Option<Version>> {
        let request = json!({"DatabaseName": self.database, "Name": name});
        let Some(mut response) = self.call("GetTable", &request, NOT_FOUND)? else { return Ok(None) };
        let table = response["Table"].take();
        let Some(uri) = table["Parameters"]["metadata_location"].as_str().filter(|_| is_iceberg(&table))
        else {
            return Err(
                unsupported(format!("{}.{name} in Glue is not an Iceberg table", self.database)).into()
            );
        };
        let metadata = parse_metadata(uri, &self.io.read(uri)?)?;
        Ok(Some(Version { metadata, metadata_location: uri.to_owned(), token: table }))
    }

    fn is_current(&self, name: &str, version: &Version) -> Result<bool> {
        let response =
            self.call("GetTable", &json!({"DatabaseName": self.database, "Name": name}), NOT_FOUND)?;
        Ok(response.is_some_and(|response| response["Table"] == version.token))
    }

    fn create(&self, name: &str, metadata: &TableMetadata) -> Result<()> {
        if metadata.location.is_empty() {
            return Err(unsupported("a new table in Glue needs a location")
                .hint("--lake s3://BUCKET/PREFIX")
                .into());
        }
        if self.call("GetDatabase", &json!({"Name": self.database}), NOT_FOUND)?.is_none() {
            self.call("CreateDatabase", &json!({"DatabaseInput": {"Name": self.database}}), ALREADY_EXISTS)?;
        }

        let input = table_input(name, &Value::Null, metadata, &self.write_metadata(name, 0, metadata)?);
        let request = json!({"DatabaseName": self.database, "TableInput": input});
        self.call("CreateTable", &request, ALREADY_EXISTS).map(drop)
    }

    fn remove(&self, name: &str, _version: &Version) -> Result<()> {
        self.call("DeleteTable", &json!({"DatabaseName": self.database, "Name": name}), NOT_FOUND).map(drop)
    }

    fn commit(&self, name: &str, base: &Version, updates: &[Update]) -> Result<Option<Version>> {
        if !base.token["VersionId"].is_string() {
            return Err(
                unsupported("Glue gives the table no VersionId, so a commit could undo another").into()
            );
        }

        let metadata = base.metadata.updated(updates, &base.metadata_location, now_ms());
        let file_name = base.metadata_location.rsplit('/').next().unwrap_or_default();
        let number = file_name.split('-').next().and_then(|digits| digits.parse::<u32>().ok()).unwrap_or(0);
        let metadata_location = self.write_metadata(name, u64::from(number) + 1, &metadata)?;

        // Archived versions count against a quota of the account.
        let request = json!({
            "DatabaseName": self.database, "VersionId": base.token["VersionId"], "SkipArchive": true,
            "TableInput": table_input(name, &base.token, &metadata, &metadata_location),
        });
        let response = self.call("UpdateTable", &request, "ConcurrentModificationException")?;
        Ok(response.map(|_| Version { metadata, metadata_location, token: Value::Null }))
    }
}
