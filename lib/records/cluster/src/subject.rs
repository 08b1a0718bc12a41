//! The subject of a finding about the cluster. A record carries it as its `target`, in the forms that are defined here.

use std::fmt;

/// The checks that have the name of a kind, and leave that kind out of their target.
pub const WORKLOAD_KINDS: [&str; 5] = ["deployment", "statefulset", "daemonset", "cronjob", "application"];

/// An object of Kubernetes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ObjectRef<'a> {
    /// Its namespace; `None` for an object of the whole cluster.
    pub namespace: Option<&'a str>,
    /// Its kind, as kubectl takes it.
    pub kind: &'a str,
    /// Its name.
    pub name: &'a str,
}

/// A program that runs on a host.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Component<'a> {
    /// The kubelet.
    Kubelet,
    /// A member of etcd.
    Etcd,
    /// A balancer's haproxy.
    Haproxy {
        /// The proxy or server that is meant.
        proxy: Option<&'a str>,
    },
    /// Another pod of the control plane, by its label `component`.
    Pod(&'a str),
}

/// The thing that a finding is about.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Subject<'a> {
    /// An object: `NAMESPACE/KIND/NAME`, or `KIND/NAME`.
    Object(ObjectRef<'a>),
    /// A program on a host: `COMPONENT on HOST`.
    Component {
        /// The program.
        component: Component<'a>,
        /// The name of its host.
        host: &'a str,
    },
    /// Anything that has only a name: a host, an address, a URL or the cluster.
    Named(&'a str),
}

impl<'a> Component<'a> {
    fn decode(name: &'a str) -> Self {
        match (name, name.split_once(' ')) {
            ("kubelet", _) => Self::Kubelet,
            ("etcd", _) => Self::Etcd,
            ("haproxy", _) => Self::Haproxy { proxy: None },
            (_, Some(("haproxy", proxy))) => Self::Haproxy { proxy: Some(proxy) },
            _ => Self::Pod(name),
        }
    }
}

impl<'a> Subject<'a> {
    /// Decodes the target of a finding about the cluster's objects or components.
    pub fn decode(check: &'a str, target: &'a str) -> Self {
        if let Some((component, host)) = target.rsplit_once(" on ") {
            return Self::Component { component: Component::decode(component), host };
        }

        let segments: Vec<_> = target.split('/').collect();
        if segments.contains(&"") {
            return Self::Named(target);
        }

        match segments[..] {
            [namespace, kind, name] => Self::Object(ObjectRef { namespace: Some(namespace), kind, name }),
            [namespace, name] if WORKLOAD_KINDS.contains(&check) => {
                Self::Object(ObjectRef { namespace: Some(namespace), kind: check, name })
            }
            [kind, name] => Self::Object(ObjectRef { namespace: None, kind, name }),
            _ => Self::Named(target),
        }
    }

    /// Returns the namespace of an object.
    pub fn namespace(self) -> Option<&'a str> {
        match self {
            Self::Object(object) => object.namespace,
            _ => None,
        }
    }

    /// Returns the name of the host, if the subject is one or runs on one.
    pub fn host(self) -> Option<&'a str> {
        match self {
            Self::Component { host, .. } | Self::Named(host) => Some(host),
            Self::Object(_) => None,
        }
    }
}

impl fmt::Display for ObjectRef<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if let Some(namespace) = self.namespace {
            write!(f, "{namespace}/")?;
        }
        write!(f, "{}/{}", self.kind, self.name)
    }
}

impl fmt::Display for Component<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Kubelet => f.write_str("kubelet"),
            Self::Etcd => f.write_str("etcd"),
            Self::Haproxy { proxy: None } => f.write_str("haproxy"),
            Self::Haproxy { proxy: Some(proxy) } => write!(f, "haproxy {proxy}"),
            Self::Pod(name) => f.write_str(name),
        }
    }
}

/// Writes the form that [`Subject::decode`] reads. The IDs of open problems follow from it, so it must not change.
impl fmt::Display for Subject<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Object(object) => object.fmt(f),
            Self::Component { component, host } => write!(f, "{component} on {host}"),
            Self::Named(name) => f.write_str(name),
        }
    }
}
