//! Parses bulk responses into one outcome per document.

use serde::Deserialize;

/// The result of indexing one document.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Outcome {
    /// The document was indexed.
    Created,
    /// A document with the same ID already exists.
    Duplicate,
    /// The document does not fit the data stream, and is in its failure store.
    InFailureStore,
    /// The index does not exist and is not created, or cannot have this name.
    NoIndex(String),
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
pub(crate) const FILTER_PATH: &str = "filter_path=items.*.status,items.*.error,items.*.failure_store";

/// The errors that the state of the cluster causes, whatever their status: a limit on shards, a closed or read-only
/// index, a lost node, a failing disk.
const CLUSTER_ERROR_TYPES: [&str; 12] = [
    "validation_exception",
    "index_closed_exception",
    "cluster_block_exception",
    "circuit_breaking_exception",
    "unavailable_shards_exception",
    "shard_not_found_exception",
    "node_closed_exception",
    "node_disconnected_exception",
    "node_not_connected_exception",
    "already_closed_exception",
    "translog_exception",
    "i_o_exception",
];
/// The same for errors of a general type, by a part of their reason.
const CLUSTER_ERROR_REASONS: [&str; 4] =
    ["pipeline with id [", "no write index is defined", "shards open", "no matching index template"];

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
    failure_store: Option<String>,
}

#[derive(Deserialize)]
struct ErrorCause {
    #[serde(rename = "type")]
    kind: Option<String>,
    reason: Option<String>,
    caused_by: Option<Box<ErrorCause>>,
}

impl ErrorCause {
    fn is_of_cluster(&self) -> bool {
        let kind = self.kind.as_deref().unwrap_or_default();
        let reason = self.reason.as_deref().unwrap_or_default();
        // A parsing error quotes the document, which may contain any of the reasons.
        if kind.contains("pars") {
            return false;
        }

        let has_cluster_reason = || CLUSTER_ERROR_REASONS.iter().any(|part| reason.contains(part));
        CLUSTER_ERROR_TYPES.contains(&kind)
            || (kind.starts_with("illegal_") && has_cluster_reason())
            || self.caused_by.as_ref().is_some_and(|cause| cause.is_of_cluster())
    }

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
    let items = body.strip_circumfix(b"{\"items\":[", b"]}")?;
    // The last item has no comma.
    let (leading_items, last_item) =
        items.split_at_checked(items.len().checked_sub(CREATED_ITEM.len() - 1)?)?;
    let all_created = CREATED_ITEM.starts_with(last_item)
        && leading_items.chunks(CREATED_ITEM.len()).all(|item| item == CREATED_ITEM);
    all_created.then_some(leading_items.len() / CREATED_ITEM.len() + 1)
}

fn classify(item: &ItemResult) -> Outcome {
    if let 200..=299 = item.status {
        let is_diverted = item.failure_store.as_deref() == Some("used");
        return if is_diverted { Outcome::InFailureStore } else { Outcome::Created };
    }

    let reason = item.error.as_ref().map_or_else(|| format!("status {}", item.status), ErrorCause::message);
    let has_error_type =
        |kind: &str| item.error.as_ref().and_then(|error| error.kind.as_deref()) == Some(kind);

    match item.status {
        409 => Outcome::Duplicate,
        _ if item.error.as_ref().is_some_and(ErrorCause::is_of_cluster) => Outcome::Retryable(reason),
        _ if has_error_type("index_not_found_exception")
            || has_error_type("invalid_index_name_exception") =>
        {
            Outcome::NoIndex(reason)
        }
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
    fn tells_faults_of_the_cluster_from_those_of_a_document() {
        let outcome = |status: u16, kind: &str, reason: &str| {
            let item = serde_json::json!({"status": status, "error": {"type": kind, "reason": reason}});
            parse_outcomes(format!(r#"{{"items":[{{"create":{item}}}]}}"#).as_bytes()).unwrap().remove(0)
        };
        for (status, kind, reason) in [
            (400, "validation_exception", "this cluster currently has [2]/[2] maximum normal shards open"),
            (400, "index_closed_exception", "closed"),
            (400, "illegal_argument_exception", "pipeline with id [geo] does not exist"),
            (500, "i_o_exception", "No space left on device"),
        ] {
            assert!(matches!(outcome(status, kind, reason), Outcome::Retryable(_)), "{kind}");
        }

        assert!(matches!(
            outcome(400, "document_parsing_exception", "value 'shards open'"),
            Outcome::Rejected(_)
        ));
        assert!(matches!(outcome(404, "index_not_found_exception", "no such index"), Outcome::NoIndex(_)));
        let diverted = br#"{"items":[{"create":{"status":201,"failure_store":"used"}}]}"#;
        assert_eq!(parse_outcomes(diverted).unwrap(), [Outcome::InFailureStore]);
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
