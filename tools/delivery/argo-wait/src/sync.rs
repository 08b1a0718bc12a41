//! Builds the request that starts a sync, for either API.

use serde_json::{Value, json};

use crate::application::Application;

/// A sync of the revisions that Argo CD last compared an application with.
pub(crate) struct SyncRequest<'a> {
    app: &'a Application,
    /// Whether the user waits for these revisions, so that no later commit may be synced instead.
    is_pinned: bool,
    prune: bool,
}

impl<'a> SyncRequest<'a> {
    /// Prunes also if the automatic sync would: that does not sync the same revision again.
    pub(crate) fn new(app: &'a Application, is_pinned: bool, prune: bool) -> Self {
        Self { app, is_pinned, prune: prune || app.has_auto_prune() }
    }

    /// Returns the body for Argo CD's server, which adds the application's sync options and retries. It
    /// refuses a revision if the application syncs automatically.
    pub(crate) fn to_server_body(&self, namespace: Option<&str>) -> Value {
        let mut body = json!({"prune": self.prune});
        if let Some(namespace) = namespace {
            body["appNamespace"] = json!(namespace);
        }

        if self.is_pinned && !self.app.has_auto_sync() {
            self.add_revisions(&mut body);
            if let Some(revisions) = body["revisions"].as_array() {
                body["sourcePositions"] = (1..=revisions.len()).collect();
            }
        }

        body
    }

    /// Returns the merge patch that sets the application's `operation`, unless it has changed since it was read.
    pub(crate) fn to_patch(&self) -> Value {
        let policy = self.app.spec.sync_policy.clone().unwrap_or_default();
        let mut sync = json!({"prune": self.prune, "syncOptions": policy.sync_options});
        self.add_revisions(&mut sync);

        json!({
            "metadata": {"resourceVersion": self.app.metadata.resource_version},
            "operation": {"initiatedBy": {"username": env!("CARGO_PKG_NAME")}, "sync": sync, "retry": policy.retry},
        })
    }

    fn add_revisions(&self, request: &mut Value) {
        let revisions = self.app.status.sync.revisions();
        if self.app.spec.sources.is_multiple() && self.app.spec.source_hydrator.is_none() {
            request["revisions"] = json!(revisions);
        } else {
            request["revision"] = json!(revisions.first());
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn pins_the_revisions_unless_the_application_syncs_automatically() {
        let body = |policy: Value| {
            let app = json!({
                "metadata": {"name": "shop"},
                "spec": {"sources": [{}, {}], "syncPolicy": policy},
                "status": {"sync": {"revisions": ["a1", "1.4.2"]}},
            });
            SyncRequest::new(&serde_json::from_value(app).unwrap(), true, false).to_server_body(None)
        };
        let pinned = json!({"prune": false, "revisions": ["a1", "1.4.2"], "sourcePositions": [1, 2]});
        assert_eq!(body(Value::Null), pinned);
        assert_eq!(body(json!({"automated": {"enabled": false, "prune": true}})), pinned);
        assert_eq!(body(json!({"automated": {"prune": true}})), json!({"prune": true}));
    }
}
