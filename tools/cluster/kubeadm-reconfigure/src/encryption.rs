//! Decides which keys a control plane gets, and refuses changes after which Secrets could not be read.

use cli::Context;
use kubeadm::encryption::{ActiveEncryption, ENCRYPTION_CONFIG, ENCRYPTION_FLAG, Keyring};
use kubeadm::{NodeChecker, NodeRoot, Source};
use platform::{Encryption, EncryptionProvider};

use crate::request::{KeyRequest, Request, refuse};

/// The keys of a control plane that follows `cluster.encryption`, before and after this run.
pub(crate) struct ManagedKeys {
    pub(crate) before: Keyring,
    pub(crate) after: Keyring,
    /// Whether the present keys are in the file that Bareplane manages, rather than in one of the user's.
    is_in_own_file: bool,
}

impl ManagedKeys {
    /// Returns `None` on a worker, after a refusal, and where the user manages the encryption.
    pub(crate) fn plan(
        node: &Request,
        view: &NodeRoot,
        checker: &mut NodeChecker,
    ) -> cli::Result<Option<Self>> {
        let Some(active) = view.active_encryption().context("reading the encryption keys")? else {
            return Ok(None);
        };

        let desired = node.desired(view, node.platform.cluster.encryption)?;
        let user_path = if node.platform.cluster.encryption.is_none() {
            desired.explicit(Source::ApiServer, ENCRYPTION_FLAG)
        } else {
            None
        };

        let is_wanted =
            active.is_managed || node.platform.cluster.encryption.is_some() || node.new_keys.is_some();
        let has_unused_file = active.path.as_deref() != Some(ENCRYPTION_CONFIG)
            && view.read_text(ENCRYPTION_CONFIG).context("reading the encryption keys")?.is_some();
        let refusal = match (user_path, active.keyring) {
            (Some(_), _) if node.new_keys.is_some() => {
                "the documents name an encryption file of your own".to_owned()
            }
            (Some(ENCRYPTION_CONFIG), _) if active.is_managed => {
                format!("to manage {ENCRYPTION_CONFIG} yourself, delete its first line")
            }
            (Some(_), _) => return Ok(None),
            _ if !is_wanted => return Ok(None),
            (None, Err(reason)) => format!("cluster.encryption cannot take over the present keys: {reason}"),
            (None, Ok(_)) if has_unused_file => {
                format!(
                    "{ENCRYPTION_CONFIG} is not in use, but Secrets may need its keys: if the API server cannot read them, add \
                     {ENCRYPTION_FLAG}={ENCRYPTION_CONFIG} to its manifest; otherwise move the file away, and keep it"
                )
            }
            (None, Ok(before)) => {
                let request = node.new_keys.as_ref();
                let Some(reason) = request.and_then(|request| request_obstacle(&before, request)) else {
                    let after = request.map_or(&before, |request| &request.keyring).clone();
                    return Ok(Some(Self { before, after, is_in_own_file: active.is_managed }));
                };
                reason.to_owned()
            }
        };
        refuse(checker, "encryption", refusal).file(ENCRYPTION_CONFIG);
        Ok(None)
    }

    /// Returns a stand-in for `cluster.encryption`: `Some` if there will be keys, so that kubeadm's configuration has
    /// the API server's flag for them.
    pub(crate) fn settings(&self) -> Option<Encryption> {
        if !self.after.has_keys() {
            return None;
        }
        Some(Encryption { provider: EncryptionProvider::Secretbox, key_generation: 1 })
    }

    /// Returns the path and the new content of the file with the keys, if it changes.
    pub(crate) fn changed_file(&self) -> Option<(String, Option<String>)> {
        let content = if self.after.has_keys() { Some(self.after.to_yaml()) } else { None };
        let is_changed = if self.is_in_own_file { self.before != self.after } else { content.is_some() };
        if is_changed { Some((ENCRYPTION_CONFIG.to_owned(), content)) } else { None }
    }
}

/// Returns the reason why the requested keys are not a safe next step.
fn request_obstacle(current: &Keyring, request: &KeyRequest) -> Option<&'static str> {
    if !request.keyring.can_read(current) {
        Some("the new keys lack the one that Secrets are written with")
    } else if !current.can_read(&request.keyring) {
        Some("a key must be on all control planes for reading before one writes with it")
    } else if !request.keyring.includes(current) && !request.may_remove_keys {
        Some("a key would be removed: run `rewrite-secrets` first, then use --prune")
    } else {
        None
    }
}

/// Refuses another encryption file of the user's own, or none, if Secrets might become unreadable.
pub(crate) fn check_user_file(
    node: &Request,
    view: &NodeRoot,
    staged: &NodeRoot,
    checker: &mut NodeChecker,
) -> cli::Result<()> {
    let read = |view: &NodeRoot| view.active_encryption().context("reading the encryption keys");
    let (Some(before), Some(after)) = (read(view)?, read(staged)?) else { return Ok(()) };
    if before.path == after.path {
        return Ok(());
    }

    let read_file = |active: &ActiveEncryption| {
        active
            .path
            .as_deref()
            .map(|path| view.read_text(path))
            .transpose()
            .context("reading the encryption keys")
    };

    let new_content = read_file(&after)?;
    let keeps_keys = match (&before.keyring, &after.keyring) {
        (Ok(before), Ok(after)) => after.includes(before),
        (Ok(before), Err(_)) => !before.has_keys(),
        (Err(_), _) => read_file(&before)? == new_content,
    };
    // The outer `Option` is the API server's flag, and the inner one the file that it names.
    let is_file_missing = new_content == Some(None);
    let finding = if is_file_missing {
        refuse(checker, "encryption", "the API server would not start: its encryption file is missing")
            .fix("copy the file to every control plane, or use cluster.encryption")
    } else if !keeps_keys && !node.is_forced {
        refuse(checker, "encryption", "the API server would lose a provider that stored Secrets may need")
            .fix("keep the file and its providers; if no Secret needs them, use `kubeadm-reconfigure apply --force`")
    } else {
        return Ok(());
    };
    finding.current = before.path;
    finding.want = after.path;
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    fn keyring(names: &[&str]) -> Keyring {
        let providers: Vec<_> = names
            .iter()
            .map(|name| format!("{{aescbc: {{keys: [{{name: {name}, secret: {name}}}]}}}}"))
            .collect();
        let providers = providers.join(", ");
        Keyring::parse(&format!("{{kind: EncryptionConfiguration, resources: [{{resources: [secrets], providers: [{providers}]}}]}}")).unwrap()
    }

    #[test]
    fn accepts_only_the_next_round_of_a_rotation() {
        let is_accepted = |current: &[&str], next: &[&str], may_remove_keys| {
            request_obstacle(&keyring(current), &KeyRequest { keyring: keyring(next), may_remove_keys })
                .is_none()
        };
        assert!(is_accepted(&["a"], &["a", "b"], false) && is_accepted(&["a", "b"], &["b", "a"], false));
        assert!(is_accepted(&["b", "a"], &["b"], true) && !is_accepted(&["b", "a"], &["b"], false));
        assert!(!is_accepted(&["a"], &["b", "a"], true) && !is_accepted(&["a", "b"], &["b"], true));
    }
}
