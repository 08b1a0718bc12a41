//! `MongoDB`: new keys are inserted, many at a time; where something is, versions are looked at, and
//! what is newer takes its place if nobody was there meanwhile.

use std::collections::HashMap;
use std::sync::Arc;

use ::mongo::{Client, ConnectionString, Document, Number, decode};
use cli::{Backoff, Error};
use fault::{Fault, FaultKind};
use process::StopSignal;
use records::RowError;
use serde_json::Value;

use crate::item::{Item, Key};
use crate::job::Job;
use crate::store::{Store, Tally, newest_first};

/// So many items go in at a time.
const BATCH: usize = 1000;

/// So many bytes: a message may have 48 MB.
const BATCH_BYTES: usize = 16 << 20;

/// The largest document.
const DOCUMENT_BYTES: usize = 16 << 20;

/// The version of what is there.
const VERSION: &str = "_v";

/// What was deleted has it.
const DELETED: &str = "_deleted";

/// A collection.
pub(crate) struct Mongo {
    doing: String,
    client: Client,
    collection: String,
    /// Whether the row's own `_id` is the key.
    has_id: bool,
    /// Whether most keys of the last batch were there.
    mostly_there: bool,
    batches: u64,
    backoff: Backoff,
    /// The same for a shard that is away while others answer.
    away: Backoff,
}

/// An item, as it is sent.
struct Ready {
    item: Item,
    /// `{_id: KEY}`.
    id: Document,
    /// The key as answers have it.
    key: String,
    document: Document,
}

/// An answer to a command for several items.
struct Answered {
    answer: Value,
    /// Those the server will have anything to do with.
    items: Vec<Ready>,
}

impl Mongo {
    pub(crate) fn open(job: &Job, place: ConnectionString, stop: &Arc<StopSignal>) -> cli::Result<Self> {
        let doing = format!("writing to MongoDB at {place}");
        let client = Client::new(place, job.password.clone(), stop);
        let has_id = job.pk == "_id" && job.sk.is_none();
        let (collection, backoff, away) = (job.table.clone(), Backoff::new(stop), Backoff::new(stop));
        let mut mongo =
            Self { doing, client, collection, has_id, mostly_there: false, batches: 0, backoff, away };
        // Who is not there at the beginning is not waited for.
        let ping = Document::new().int64("ping", 1);
        if let Err(error @ ::mongo::Error::Network(_)) = mongo.client.run(&ping, None) {
            return Err(Error::unavailable(&mongo.doing, format!("{}: {error}", error.code())));
        }
        mongo.call(&ping, None)?;
        Ok(mongo)
    }

    /// An item as it is sent; none if the collection could never take it.
    fn ready(&self, item: Item, tally: &mut Tally) -> Option<Ready> {
        match self.documents(&item) {
            Ok((id, document)) => {
                let key = decode(&id.to_bytes()).map(|id| same(&id["_id"])).unwrap_or_default();
                Some(Ready { item, id, key, document })
            }
            Err(bad) => {
                tally.refused.push((item, bad));
                None
            }
        }
    }

    /// An item's key, as `{_id: KEY}`, and its document.
    fn documents(&self, item: &Item) -> Result<(Document, Document), RowError> {
        let id = match &item.sk {
            None => part(Document::new(), "_id", &item.pk)?,
            Some(sk) => {
                let both = part(part(Document::new(), "pk", &item.pk)?, "sk", sk)?;
                Document::new().document("_id", &both)
            }
        };
        let version = i64::try_from(item.version)
            .map_err(|_| RowError { rule: Some("version"), ..RowError::whole_row("a version above 2^63") })?;
        let taken = if self.has_id { &[VERSION, DELETED][..] } else { &[VERSION, DELETED, "_id"] };
        let row = match &item.row {
            Some(row) => Document::from_json_with_reserved(row, taken).map_err(bad)?,
            None => Document::new().bool(DELETED, true),
        };
        let document = match &item.row {
            Some(_) if self.has_id => row,
            _ => id.clone().with_fields(&row),
        };
        let document = document.int64(VERSION, version);
        if document.encoded_len() > DOCUMENT_BYTES {
            return Err(RowError { rule: Some("size"), ..RowError::whole_row("larger than 16 MB") });
        }
        Ok((id, document))
    }

    /// Runs a command as long as another try could help.
    fn call(&mut self, command: &Document, list: Option<(&str, &[Document])>) -> cli::Result<Value> {
        match self.judged(command, list)? {
            Ok(answer) => Ok(answer),
            Err(why) => Err(Error::invalid(&self.doing, why)),
        }
    }

    /// The same; what the server has against a document is told apart from what ends the run.
    fn judged(
        &mut self,
        command: &Document,
        list: Option<(&str, &[Document])>,
    ) -> cli::Result<Result<Value, String>> {
        loop {
            let error = match self.client.run(command, list) {
                // Written, but not by enough of them yet: a new primary may not know of it.
                Ok(answer) if answer["writeConcernError"].is_object() => {
                    let why = answer["writeConcernError"]["errmsg"].as_str().unwrap_or_default().to_owned();
                    self.backoff.wait(&self.doing, "network", &why, None)?;
                    continue;
                }
                Ok(answer) => {
                    self.backoff.reset();
                    return Ok(Ok(answer));
                }
                Err(error) => error,
            };
            let why = error.to_string();
            if error.kind() == FaultKind::Unavailable {
                self.backoff.wait(&self.doing, error.code(), &why, None)?;
                continue;
            }
            match error {
                ::mongo::Error::Command { code, message, .. } if OF_DOCUMENTS.contains(&code) => {
                    return Ok(Err(message));
                }
                ::mongo::Error::Auth(_) => {
                    return Err(Error::invalid(&self.doing, format!("auth: {why}"))
                        .hint("--password file:PATH or env:NAME; ?authSource= names the database that knows the user"));
                }
                other => return Err(Error::invalid(&self.doing, format!("{}: {why}", other.code()))),
            }
        }
    }

    /// Runs a command for several items. One the server will not have at all ends the whole
    /// command: halves are tried until it is alone.
    fn write(
        &mut self,
        command: &Document,
        list: &str,
        items: Vec<Ready>,
        of: &dyn Fn(&Ready) -> Document,
        tally: &mut Tally,
    ) -> cli::Result<Vec<Answered>> {
        let documents: Vec<_> = items.iter().map(of).collect();
        let why = match self.judged(command, Some((list, &documents)))? {
            Ok(answer) => return Ok(vec![Answered { answer, items }]),
            Err(why) => why,
        };
        let mut first = items;
        if first.len() < 2 {
            tally
                .refused
                .extend(first.into_iter().map(|ready| (ready.item, RowError::whole_row(why.clone()))));
            return Ok(Vec::new());
        }
        let second = first.split_off(first.len() / 2);
        let mut all = self.write(command, list, first, of, tally)?;
        all.extend(self.write(command, list, second, of, tally)?);
        Ok(all)
    }

    /// Items that a shard could not take for a moment come back.
    fn later(&mut self, passing: Vec<(Ready, String)>, again: &mut Vec<Ready>) -> cli::Result<()> {
        match passing.first() {
            Some((_, why)) => self.away.wait(&self.doing, "network", why, None)?,
            None => self.away.reset(),
        }
        again.extend(passing.into_iter().map(|(ready, _)| ready));
        Ok(())
    }

    /// Inserts items; those whose key is there come back.
    fn insert(&mut self, items: Vec<Ready>, tally: &mut Tally) -> cli::Result<Vec<Ready>> {
        let (count, mut there, mut passing) = (items.len(), Vec::new(), Vec::new());
        let command = concerned(Document::new().string("insert", &self.collection));
        for Answered { answer, items } in
            self.write(&command, "documents", items, &|ready| ready.document.clone(), tally)?
        {
            let mut errors = errors(&answer);
            for (at, ready) in items.into_iter().enumerate() {
                match errors.remove(&at) {
                    None => count_put(&ready.item, tally),
                    Some((Wrong::There, _)) => there.push(ready),
                    Some((Wrong::Passing, why)) => passing.push((ready, why)),
                    Some((Wrong::Document, why)) => {
                        tally.refused.push((ready.item, RowError::whole_row(why)))
                    }
                }
            }
        }
        self.mostly_there = there.len() * 2 > count;
        self.later(passing, &mut there)?;
        Ok(there)
    }

    /// Looks at what is there and replaces what is older; those whose key is gone, or was somebody
    /// else's in between, come back.
    fn replace(&mut self, items: Vec<Ready>, tally: &mut Tally) -> cli::Result<Vec<Ready>> {
        let versions = self.versions(&items)?;
        let (mut again, mut newer) = (Vec::new(), Vec::new());
        for ready in items {
            match versions.get(&ready.key) {
                None => again.push(ready),
                Some(None) => {
                    let why = format!("foreign: {} was not written by nosql-put", ready.item.pk.text());
                    return Err(Error::invalid(&self.doing, why)
                        .hint(format!("a document without {VERSION} already has a key of these rows")));
                }
                Some(Some(there)) if *there < ready.item.version => newer.push(ready),
                Some(Some(there)) if *there == ready.item.version => tally.same += 1,
                Some(Some(_)) => tally.older += 1,
            }
        }
        if newer.is_empty() {
            return Ok(again);
        }
        let command = concerned(Document::new().string("update", &self.collection));
        let update = |ready: &Ready| {
            let version = i64::try_from(ready.item.version).unwrap_or(i64::MAX);
            let older = Document::new().int64("$lt", version);
            let which = ready.id.clone().document(VERSION, &older);
            Document::new().document("q", &which).document("u", &ready.document)
        };
        let mut passing = Vec::new();
        for Answered { answer, items } in self.write(&command, "updates", newer, &update, tally)? {
            let mut errors = errors(&answer);
            let replaced = answer["n"].as_u64().unwrap_or_default();
            let all = replaced + errors.len() as u64 == items.len() as u64;
            for (at, ready) in items.into_iter().enumerate() {
                match errors.remove(&at) {
                    Some((Wrong::Passing, why)) => passing.push((ready, why)),
                    Some((_, why)) => tally.refused.push((ready.item, RowError::whole_row(why))),
                    None if all => count_put(&ready.item, tally),
                    // Which of them is not said: another look tells.
                    None => again.push(ready),
                }
            }
        }
        self.later(passing, &mut again)?;
        Ok(again)
    }

    /// The versions of what is there, by key; none of what is not ours.
    fn versions(&mut self, items: &[Ready]) -> cli::Result<HashMap<String, Option<u64>>> {
        let keys = items.iter().enumerate();
        let keys = keys.fold(Document::new(), |keys, (at, ready)| keys.document(&at.to_string(), &ready.id));
        let which = Document::new().array("$or", &keys);
        let command = Document::new()
            .string("find", &self.collection)
            .document("filter", &which)
            .document("projection", &Document::new().int64(VERSION, 1))
            .int64("batchSize", i64::try_from(items.len()).unwrap_or(i64::MAX))
            .bool("singleBatch", true);
        let mut answer = self.call(&command, None)?;
        let found = answer["cursor"]["firstBatch"].as_array_mut().map(std::mem::take).unwrap_or_default();
        Ok(found.into_iter().map(|there| (same(&there["_id"]), there[VERSION].as_u64())).collect())
    }
}

impl Mongo {
    /// Puts items of different keys, until the collection has each or something newer.
    fn settle(&mut self, items: Vec<Item>, tally: &mut Tally) -> cli::Result<()> {
        // Now and then it is found out whether keys are new again.
        self.batches += 1;
        let mut look = self.mostly_there && !self.batches.is_multiple_of(16);
        let (mut left, mut bytes) = (Vec::new(), 0);
        let mut waiting = items.into_iter().peekable();
        while let Some(item) = waiting.next() {
            if let Some(ready) = self.ready(item, tally) {
                bytes += ready.document.encoded_len();
                left.push(ready);
            }
            if bytes < BATCH_BYTES && waiting.peek().is_some() {
                continue;
            }
            while !left.is_empty() {
                self.backoff.check_stop(&self.doing)?;
                left = if look { self.replace(left, tally)? } else { self.insert(left, tally)? };
                look = !look;
            }
            bytes = 0;
        }
        Ok(())
    }
}

impl Store for Mongo {
    fn check(&self, item: &Item) -> Result<(), RowError> {
        self.documents(item).map(|_| ())
    }

    fn batch(&self) -> usize {
        BATCH
    }

    fn put(&mut self, items: Vec<Item>, tally: &mut Tally) -> cli::Result<()> {
        let numbers: Vec<_> = items.iter().filter_map(Item::as_number).collect();
        newest_first(items, tally, &mut |items, tally| self.settle(items, tally))?;
        if numbers.is_empty() {
            return Ok(());
        }
        // The text and the number are two documents here: both are deleted, and counted once.
        newest_first(numbers, &mut Tally::default(), &mut |items, tally| self.settle(items, tally))
    }
}

/// What the server says against a document, and not against all we ask: `BadValue`, `FailedToParse`,
/// `DollarPrefixedFieldName`, `DottedFieldName`, `ImmutableField`, `DocumentValidationFailure`,
/// `BSONObjectTooLarge`, `KeyTooLong`.
const OF_DOCUMENTS: [i64; 8] = [2, 9, 52, 57, 66, 121, 10334, 17280];

/// Each write is the majority's: a new primary has it, too.
fn concerned(command: Document) -> Document {
    command.bool("ordered", false).document("writeConcern", &Document::new().string("w", "majority"))
}

fn count_put(item: &Item, tally: &mut Tally) {
    if item.row.is_some() { tally.put += 1 } else { tally.deleted += 1 }
}

/// What keeps a single item out.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Wrong {
    /// Its key is there already.
    There,
    /// Whoever would have it is not there for a moment.
    Passing,
    Document,
}

/// What was wrong with single items, by their place, and in words.
fn errors(answer: &Value) -> HashMap<usize, (Wrong, String)> {
    let errors = answer["writeErrors"].as_array().map(Vec::as_slice).unwrap_or_default();
    let error = |error: &Value| {
        let at = usize::try_from(error["index"].as_u64()?).ok()?;
        // DuplicateKey; of another unique index it says which.
        let of_id = error["keyPattern"].as_object().is_none_or(|index| index.contains_key("_id"));
        let wrong = match error["code"].as_i64() {
            Some(11000) if of_id => Wrong::There,
            Some(code) if ::mongo::is_retryable_code(code) => Wrong::Passing,
            _ => Wrong::Document,
        };
        Some((at, (wrong, error["errmsg"].as_str().unwrap_or_default().to_owned())))
    };
    errors.iter().filter_map(error).collect()
}

/// Adds a part of a key: a number is a number, whatever it was written like.
fn part(document: Document, name: &str, key: &Key) -> Result<Document, RowError> {
    match key {
        Key::Text(text) | Key::Either(text) => Ok(document.string(name, text)),
        Key::Number(text) => match Number::parse(text) {
            Some(number) => Ok(document.number(name, number)),
            None => {
                Err(RowError { rule: Some("key"), ..RowError::whole_row("a number of more than 34 digits") })
            }
        },
    }
}

/// A key as text, the same for what `MongoDB` takes for the same: 1 and 1.0.
fn same(id: &Value) -> String {
    match id {
        Value::Number(number) => match number.as_f64().filter(|_| !number.is_i64()) {
            Some(double) if double.fract() == 0.0 && double.abs() < 9e15 => format!("{double:.0}"),
            _ => number.to_string(),
        },
        Value::Object(both) => both.iter().map(|(name, part)| format!("{name}\0{}\0", same(part))).collect(),
        other => other.to_string(),
    }
}

fn bad(wrong: ::mongo::EncodeError) -> RowError {
    RowError { field: wrong.field, rule: wrong.rule, message: wrong.message }
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::json;

    #[test]
    fn a_key_is_the_same_however_its_number_is_held() {
        assert_eq!(same(&json!(1.0)), same(&json!(1)));
        assert_ne!(same(&json!("1")), same(&json!(1)));
        let key = |key: Key| {
            let id = part(Document::new(), "_id", &key).unwrap();
            same(&decode(&id.to_bytes()).unwrap()["_id"])
        };
        let digits = "12345678901234567890";
        assert_ne!(key(Key::Text(digits.into())), key(Key::Number(digits.into())));
        assert_ne!(same(&json!({"pk": "a", "sk": "b"})), same(&json!({"pk": "ab", "sk": ""})));
    }

    #[test]
    fn errors_are_found_by_the_place_of_their_document() {
        let answer =
            json!({"n": 1, "writeErrors": [{"index": 2, "code": 11000, "errmsg": "E11000 duplicate"}]});
        assert_eq!(errors(&answer)[&2].0, Wrong::There);
        assert!(errors(&json!({"n": 3})).is_empty());
    }

    #[test]
    fn a_duplicate_of_another_unique_index_is_not_looked_for_under_its_key() {
        let told = |index: Value| {
            let error = json!({"index": 0, "code": 11000, "keyPattern": index, "errmsg": "E11000 duplicate"});
            errors(&json!({"writeErrors": [error]}))[&0].0
        };
        assert_eq!((told(json!({"_id": 1})), told(json!({"email": 1}))), (Wrong::There, Wrong::Document));
    }

    #[test]
    fn of_a_shard_that_is_away_nothing_is_put_aside() {
        for (code, wrong) in [(133, Wrong::Passing), (189, Wrong::Passing), (121, Wrong::Document)] {
            let answer = json!({"ok": 1, "n": 0, "writeErrors": [{"index": 0, "code": code, "errmsg": ""}]});
            assert_eq!(errors(&answer)[&0].0, wrong, "{code}");
        }
    }
}
