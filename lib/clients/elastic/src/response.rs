//! Parses bulk responses into one outcome per document.

use serde::Deserialize;

/// The result of indexing one document.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Outcome {
    /// The document was indexed.
    Created,
    /// A document with the same ID already exists.
    Duplicate,
    /// The server cannot accept the document at the moment.
    Retryable(String),
    /// The server returned status 500, which either the server or this document may have caused.
    ServerError(String),
    /// The server rejected the document permanently.
    Rejected(String),
    /// The client is not authorized to write to the index.
    Forbidden(String),
}

/// Limits the response to the fields that are needed. The full response is ten times larger.
pub(crate) const FILTER_PATH: &str = "filter_path=items.*.status,items.*.error";

#[derive(Deserialize)]
struct BulkResponse {
    items: Vec<BulkItem>,
}

#[derive(Deserialize)]
struct BulkItem {
    #[serde(alias = "index")]
    create: ItemResult,
}

#[derive(Deserialize)]
struct ItemResult {
    status: u16,
    error: Option<ErrorCause>,
}

#[derive(Deserialize)]
struct ErrorCause {
    #[serde(rename = "type")]
    kind: Option<String>,
    reason: Option<String>,
    caused_by: Option<Box<ErrorCause>>,
}

impl ErrorCause {
    /// Formats the type, the reason and the nested causes, innermost last.
    fn message(&self) -> String {
        let parts = [self.kind.as_deref(), self.reason.as_deref()];
        let summary = parts.into_iter().flatten().collect::<Vec<_>>().join(": ");
        match &self.caused_by {
            Some(cause) => format!("{summary}: {}", cause.message()),
            None => summary,
        }
    }
}

/// Parses a bulk response into the outcome of each document, in request order.
///
/// # Errors
/// Fails if the body is not a bulk response.
pub fn parse_outcomes(body: &[u8]) -> serde_json::Result<Vec<Outcome>> {
    if let Some(count) = count_if_all_created(body) {
        return Ok(vec![Outcome::Created; count]);
    }
    let response: BulkResponse = serde_json::from_slice(body)?;
    Ok(response.items.into_iter().map(|item| classify(&item.create)).collect())
}

/// Fast path for the usual response: returns the number of documents if every item has status 201 and nothing
/// else.
fn count_if_all_created(body: &[u8]) -> Option<usize> {
    const CREATED_ITEM: &[u8] = b"{\"create\":{\"status\":201}},";
    let items = body.strip_prefix(b"{\"items\":[")?.strip_suffix(b"]}")?;
    let (leading_items, last_item) =
        items.split_at_checked(items.len().checked_sub(CREATED_ITEM.len() - 1)?)?;
    let all_created = CREATED_ITEM.starts_with(last_item)
        && leading_items.chunks(CREATED_ITEM.len()).all(|item| item == CREATED_ITEM);
    all_created.then_some(leading_items.len() / CREATED_ITEM.len() + 1)
}

fn classify(item: &ItemResult) -> Outcome {
    if let 200..=299 = item.status {
        return Outcome::Created;
    }
    let reason = item.error.as_ref().map_or_else(|| format!("status {}", item.status), ErrorCause::message);
    let has_error_type =
        |kind: &str| item.error.as_ref().and_then(|error| error.kind.as_deref()) == Some(kind);
    match item.status {
        409 => Outcome::Duplicate,
        // The index is read-only, either while its disk is full or because an operator blocked it.
        403 if has_error_type("cluster_block_exception") => Outcome::Retryable(reason),
        401 | 403 => Outcome::Forbidden(reason),
        500 => Outcome::ServerError(reason),
        408 | 429 | 501..=599 => Outcome::Retryable(reason),
        _ => Outcome::Rejected(reason),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn classifies_each_item() {
        let body = br#"{"items":[{"create":{"status":201}},{"create":{"status":409,"error":{"type":"version_conflict_engine_exception"}}},
            {"create":{"status":400,"error":{"type":"document_parsing_exception","reason":"[1:6] no","caused_by":{"type":"x","reason":"y"}}}},
            {"index":{"status":429,"error":{"type":"es_rejected_execution_exception","reason":"full"}}},
            {"create":{"status":403,"error":{"type":"cluster_block_exception","reason":"read-only"}}},
            {"create":{"status":403,"error":{"type":"security_exception","reason":"no"}}}]}"#;
        let owned = |text: &str| text.to_owned();
        assert_eq!(
            parse_outcomes(body).unwrap(),
            [
                Outcome::Created,
                Outcome::Duplicate,
                Outcome::Rejected(owned("document_parsing_exception: [1:6] no: x: y")),
                Outcome::Retryable(owned("es_rejected_execution_exception: full")),
                Outcome::Retryable(owned("cluster_block_exception: read-only")),
                Outcome::Forbidden(owned("security_exception: no")),
            ]
        );
        assert!(parse_outcomes(b"{\"items\":[{").is_err() && parse_outcomes(b"{}").is_err());
    }

    #[test]
    fn fast_path_counts_only_all_created_responses() {
        let created_item = r#"{"create":{"status":201}}"#;
        let response = |items: &[&str]| format!(r#"{{"items":[{}]}}"#, items.join(","));
        assert_eq!(count_if_all_created(response(&[created_item]).as_bytes()), Some(1));
        assert_eq!(
            count_if_all_created(response(&[created_item, created_item, created_item]).as_bytes()),
            Some(3)
        );
        let throttled_item = r#"{"create":{"status":429}}"#;
        for items in [
            &[][..],
            &[throttled_item],
            &[created_item, throttled_item],
            &[throttled_item, created_item],
            &[created_item, ""],
        ] {
            assert_eq!(count_if_all_created(response(items).as_bytes()), None, "{items:?}");
        }
        assert_eq!(
            parse_outcomes(response(&[created_item, created_item]).as_bytes()).unwrap(),
            [Outcome::Created, Outcome::Created]
        );
    }
}
