//! The versions of containerd that Kubernetes supports.

/// The support of a Kubernetes version for a major version of containerd.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ContainerdSupport {
    /// The two work together.
    Supported,
    /// The two work together, but the end of that is announced.
    Deprecated,
    /// The kubelet does not run with this containerd.
    Removed,
}

impl ContainerdSupport {
    /// The reason to give for [`Self::Deprecated`].
    pub const DEPRECATION: &str = "support for containerd 1.x is due to end with Kubernetes 1.38";

    /// Looks up the support of Kubernetes 1.`kubernetes_minor`.
    pub fn of(containerd_major: u64, kubernetes_minor: u64) -> Self {
        match (containerd_major, kubernetes_minor) {
            (2.., _) | (_, ..36) => Self::Supported,
            (_, ..38) => Self::Deprecated,
            _ => Self::Removed,
        }
    }
}

/// Returns the version of containerd that nodes need if the document names none. A deprecated version is replaced
/// only with Docker's repository, since a distribution may have no other.
pub fn wanted_containerd(kubernetes_minor: u64, has_docker_repository: bool) -> Option<&'static str> {
    match ContainerdSupport::of(1, kubernetes_minor) {
        ContainerdSupport::Supported => None,
        ContainerdSupport::Deprecated => {
            if has_docker_repository {
                Some("2")
            } else {
                None
            }
        }
        ContainerdSupport::Removed => Some("2"),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn containerd_1_is_replaced_when_it_can_be_or_must_be() {
        let minors = [35, 36, 37, 38];
        assert_eq!(
            minors.map(|minor| wanted_containerd(minor, true)),
            [None, Some("2"), Some("2"), Some("2")]
        );
        assert_eq!(minors.map(|minor| wanted_containerd(minor, false)), [None, None, None, Some("2")]);
        assert_eq!(ContainerdSupport::of(2, 40), ContainerdSupport::Supported);
    }
}
