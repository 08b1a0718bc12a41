//! Reads and lists documents, for change records.

use std::collections::HashMap;

use ::mongo::bson::{Bson, Document, RawArrayBuf, RawDocumentBuf, rawdoc};
use cli::Error;

use super::response::FindResponse;
use super::{BATCH_SIZE, EncodedItem, Mongo, layout};
use crate::item::RowKey;
use crate::store::{Found, ScanCursor};

/// The BSON types of keys. A range query matches only values of its own type, so each is scanned apart.
const KEY_TYPES: [&str; 3] = ["number", "string", "object"];

impl Mongo {
    pub(super) fn read_items(&mut self, keys: &[RowKey], with_rows: bool) -> cli::Result<Vec<Option<Found>>> {
        let encode = |key: &RowKey| layout::encode_id(&key.pk, key.sk.as_ref()).unwrap_or_default();
        let ids: Vec<_> = keys.iter().map(encode).collect();
        let mut found = HashMap::new();

        loop {
            let missing = ids.iter().filter(|id| !found.contains_key(id.as_bytes()));
            let missing: RawArrayBuf = missing.filter_map(|id| id.get(layout::ID_FIELD).ok()?).collect();
            let projection = if with_rows {
                rawdoc! {}
            } else {
                rawdoc! { "_v": 1, "_pos": 1, "_deleted": 1 }
            };
            let documents = self.find(rawdoc! { "_id": { "$in": missing } }, projection, keys.len())?;

            let count_before = found.len();
            for document in &documents {
                let id = layout::canonical_id(document.get("_id").unwrap_or(&Bson::Null));
                found.insert(id, layout::decode(document, with_rows));
            }

            // A response has at most 16 MB, so one with rows may be incomplete.
            if !with_rows || found.len() == count_before || found.len() >= ids.len() {
                return Ok(ids.iter().map(|id| found.get(id.as_bytes()).cloned()).collect());
            }
        }
    }

    /// Returns the number of items whose stored document is another one.
    pub(super) fn count_differing(&mut self, items: &[EncodedItem]) -> cli::Result<u64> {
        if items.is_empty() {
            return Ok(0);
        }

        let key = |encoded: &EncodedItem| RowKey { pk: encoded.item.pk.clone(), sk: encoded.item.sk.clone() };
        let found = self.read_items(&items.iter().map(key).collect::<Vec<_>>(), true)?;
        let differs = |(encoded, found): &(&EncodedItem, Option<Found>)| {
            let mut document = Document::try_from(&*encoded.encoding.document).unwrap_or_default();
            // The server stores `_id` first.
            let mut stored_form: Document =
                document.remove("_id").map(|id| ("_id".to_owned(), id)).into_iter().collect();
            stored_form.extend(document);
            let own = layout::decode(&stored_form, true);
            found.as_ref().is_some_and(|found| found.version == own.version && found.row != own.row)
        };
        Ok(items.iter().zip(found).filter(differs).count() as u64)
    }

    /// Returns the next keys of rows that are not deleted.
    pub(super) fn scan_keys(&mut self, cursor: &mut ScanCursor) -> cli::Result<Option<Vec<RowKey>>> {
        let Some(key_type) = KEY_TYPES.get(cursor.part) else { return Ok(None) };
        let mut range = rawdoc! { "$type": *key_type };
        let last_id =
            cursor.token.as_ref().and_then(|token| data_encoding::HEXLOWER.decode(token.as_bytes()).ok());
        let last_id = last_id.and_then(|bytes| RawDocumentBuf::from_bytes(bytes).ok()).unwrap_or_default();
        if let Ok(Some(id)) = last_id.get(layout::ID_FIELD) {
            range.append(::mongo::bson::cstr!("$gt"), id);
        }

        let filter = rawdoc! { "_id": range, "_v": { "$exists": true }, "_deleted": { "$exists": false } };
        let documents = self.find(filter, rawdoc! { "_id": 1 }, BATCH_SIZE)?;
        let last_id = documents.last().and_then(|document| document.to_vec().ok());
        cursor.advance(last_id.map(|bytes| data_encoding::HEXLOWER.encode(&bytes)));
        Ok(Some(documents.iter().filter_map(|document| layout::decode_id(document.get("_id")?)).collect()))
    }

    /// Returns the first documents that match, in the order of their keys.
    fn find(
        &mut self,
        filter: RawDocumentBuf,
        projection: RawDocumentBuf,
        limit: usize,
    ) -> cli::Result<Vec<Document>> {
        self.backoff.check_stop(&self.context)?;
        let limit = i64::try_from(limit).unwrap_or(i64::MAX);
        let command = rawdoc! {
            "find": self.collection.as_str(),
            "filter": filter,
            "projection": projection,
            "sort": { "_id": 1 },
            "limit": limit,
            "batchSize": limit,
            "singleBatch": true,
        };
        // Deserializing a `Document` would take an object of the row, such as `{"$date": …}`, for extended JSON.
        let response: FindResponse<RawDocumentBuf> =
            self.call(&command)?.map_err(|reason| Error::invalid(&self.context, reason))?;
        let documents = response.cursor.first_batch.iter().map(|raw| Document::try_from(&**raw));
        documents.collect::<Result<_, _>>().map_err(|error| Error::invalid(&self.context, error))
    }
}
