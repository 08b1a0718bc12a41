//! The responses to `MongoDB`'s write and find commands.

use mongo::bson::{Bson, Document};
use serde::Deserialize;

/// The response to `insert` or `update`.
#[derive(Debug, Deserialize)]
#[serde(rename_all = "camelCase")]
pub(super) struct WriteResponse {
    /// The number of inserted or matched documents.
    pub(super) n: usize,
    #[serde(default)]
    pub(super) write_errors: Vec<WriteError>,
    pub(super) write_concern_error: Option<WriteConcernError>,
}

/// The failure of one statement of a write command.
#[derive(Debug, Deserialize)]
#[serde(rename_all = "camelCase")]
pub(super) struct WriteError {
    pub(super) index: usize,
    code: i32,
    #[serde(default)]
    pub(super) errmsg: String,
    key_pattern: Option<Document>,
}

/// The reason why one statement failed.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum WriteErrorKind {
    /// A document with this `_id` already exists.
    DuplicateId,
    /// The shard or its primary is temporarily unavailable.
    Transient,
    InvalidDocument,
}

impl WriteError {
    pub(super) fn kind(&self) -> WriteErrorKind {
        // Code 11000 is DuplicateKey. `keyPattern` tells `_id` from other unique indexes.
        match self.code {
            11000 if self.key_pattern.as_ref().is_none_or(|pattern| pattern.contains_key("_id")) => {
                WriteErrorKind::DuplicateId
            }
            code if mongo::is_retryable_code(code) => WriteErrorKind::Transient,
            _ => WriteErrorKind::InvalidDocument,
        }
    }
}

/// The reason why too few members have confirmed a write.
#[derive(Debug, Deserialize)]
pub(super) struct WriteConcernError {
    code: i32,
    #[serde(default)]
    pub(super) errmsg: String,
}

impl WriteConcernError {
    /// Whether the code is `UnknownReplWriteConcern` or `UnsatisfiableWriteConcern`.
    pub(super) fn is_permanent(&self) -> bool {
        matches!(self.code, 79 | 100)
    }
}

#[derive(Debug, Deserialize)]
pub(super) struct FindResponse<T> {
    pub(super) cursor: Cursor<T>,
}

#[derive(Debug, Deserialize)]
#[serde(rename_all = "camelCase")]
pub(super) struct Cursor<T> {
    pub(super) first_batch: Vec<T>,
}

#[derive(Debug, Deserialize)]
pub(super) struct StoredVersion {
    #[serde(rename = "_id")]
    pub(super) id: Bson,
    #[serde(rename = "_v")]
    pub(super) version: Option<Bson>,
}

#[cfg(test)]
mod tests {
    use mongo::bson::{RawDocumentBuf, deserialize_from_slice, rawdoc};

    use super::*;

    fn kind_of(error: RawDocumentBuf) -> WriteErrorKind {
        let response = rawdoc! { "n": 1, "writeErrors": [error] };
        let response: WriteResponse = deserialize_from_slice(response.as_bytes()).unwrap();
        assert_eq!(response.write_errors[0].index, 2);
        response.write_errors[0].kind()
    }

    #[test]
    fn a_duplicate_in_another_unique_index_is_an_invalid_document() {
        let in_index =
            |pattern: RawDocumentBuf| kind_of(rawdoc! { "index": 2, "code": 11000, "keyPattern": pattern });
        assert_eq!(in_index(rawdoc! { "_id": 1 }), WriteErrorKind::DuplicateId);
        assert_eq!(in_index(rawdoc! { "email": 1 }), WriteErrorKind::InvalidDocument);
        assert_eq!(kind_of(rawdoc! { "index": 2, "code": 11000 }), WriteErrorKind::DuplicateId);
    }

    #[test]
    fn an_unavailable_shard_is_a_transient_error() {
        for (code, expected) in [
            (133, WriteErrorKind::Transient),
            (189, WriteErrorKind::Transient),
            (121, WriteErrorKind::InvalidDocument),
        ] {
            assert_eq!(kind_of(rawdoc! { "index": 2, "code": code, "errmsg": "" }), expected, "{code}");
        }
    }
}
