//! Authenticates and parses GitLab webhook deliveries.
//!
//! A [`WebhookKey`] verifies a delivery's secret token or signature in constant time. A [`Webhook`] is the
//! parsed payload: the project, ref and commit, and a [`BuildAction`] that states whether to build.
//!
//! ```
//! let hook = gitlab_hook::Webhook::parse(br#"{"object_kind": "push", "ref": "refs/heads/main", "after": "82b3d5ae",
//!     "project": {"path_with_namespace": "shop/api"}, "commits": [{"id": "82b3d5ae", "message": "docs [skip ci]"}]}"#).unwrap();
//! assert_eq!(hook.action, gitlab_hook::BuildAction::Ignore("skip_ci"));
//! ```

mod hook;
mod key;

pub use hook::{BuildAction, Webhook};
pub use key::{SignatureHeaders, WebhookKey};
