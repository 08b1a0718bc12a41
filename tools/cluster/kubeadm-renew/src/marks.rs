//! The marks of work that the node's files alone would not show to be unfinished.

/// Exists until the kubelet has been restarted.
pub(crate) const RESTART_KUBELET: &str = "/var/lib/bareplane/renew/restart-kubelet";
/// Exists until a run with `--only-expired` has ended.
pub(crate) const REPAIR: &str = "/var/lib/bareplane/renew/repair";
