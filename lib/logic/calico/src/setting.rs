//! The settings of a Calico manifest and their locations in its text.

use std::ops::Range;

use values::cidr::Family;
use yaml::edit::{Node, Stream};

use crate::{Error, config_map, env, operator};

/// The method by which a manifest installs Calico.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum InstallMethod {
    /// calico.yaml: a `DaemonSet` and its environment.
    Manifest,
    /// canal.yaml: flannel provides the network, and Calico enforces policy.
    Canal,
    /// The Tigera operator's `Installation` resource.
    Operator,
}

/// The aspect of Calico that a setting controls.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum SettingKind {
    /// The CIDR of the pod IP pool.
    Cidr,
    /// The pod network in flannel's configuration.
    FlannelNetwork,
    /// The `encapsulation` of an operator's IP pool.
    Encap,
    /// The IP-in-IP mode.
    Ipip,
    /// The VXLAN mode.
    Vxlan,
    /// The prefix length of a node's block.
    BlockSize,
    /// The method that detects a node's address.
    Autodetect,
    /// The variable `IP` or `IP6`, which enables address detection.
    NodeAddress,
    /// Whether Calico handles IPv6.
    Ipv6Support,
    /// The MTU of pod interfaces: `veth_mtu` in the `ConfigMap`, or `mtu` in the operator's `Installation`.
    Mtu,
    /// The routing backend: `bird`, `vxlan` or `none`. With the operator, whether BGP is `Enabled` or
    /// `Disabled`.
    Backend,
    /// Whether the CNI plugin assigns IPv6 addresses to pods: `true` or `false`.
    AssignIpv6,
    /// Whether Felix encrypts the traffic between nodes.
    Wireguard,
}

/// Whether a setting is present and in effect.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum SettingState {
    /// The setting is in effect.
    Active,
    /// The setting is commented out.
    Commented,
    /// The name or the value is commented out, or the value is missing.
    Incomplete,
    /// The setting is not in the manifest.
    Absent,
}

/// A setting of a manifest, with its value and location.
#[derive(Clone, Debug)]
pub struct Setting<'s> {
    /// The manifest's installation method.
    pub install_method: InstallMethod,
    /// The object that contains the setting, such as `DaemonSet kube-system/calico-node`.
    pub object: String,
    /// The aspect of Calico that the setting controls.
    pub kind: SettingKind,
    /// The address family; `None` if the setting applies to both.
    pub family: Option<Family>,
    /// The environment variable, or the field path in the object.
    pub field: String,
    /// The value as written, except that autodetection methods use the syntax of `IP_AUTODETECTION_METHOD`.
    /// `None` if there is no value, or if it comes from `valueFrom`.
    pub value: Option<String>,
    /// Whether the setting is present and in effect.
    pub state: SettingState,
    /// The 1-based line number; `None` if the setting is absent.
    pub line: Option<u32>,
    /// The line of an earlier definition that this one overrides, if any.
    pub overridden_line: Option<u32>,
    pub(crate) edit_site: EditSite<'s>,
}

/// The location at which to write a setting's value.
#[derive(Clone, Debug)]
pub(crate) enum EditSite<'s> {
    /// Replace a whole YAML scalar.
    Scalar(&'s Node),
    /// Replace a byte range of the source.
    Bytes(Range<usize>),
    /// Insert at a byte offset, with a prefix and a suffix around the value.
    InsertAt(usize, String, String),
    /// Replace lines: optionally the name line (number, text), and the value line (number, prefix, suffix).
    ReplaceLines(Option<(u32, String)>, (u32, String, String)),
    /// Insert new lines after a line number: the given text, followed by the value.
    InsertAfterLine(u32, String),
    /// The setting cannot be edited: its line number and the reason.
    NotEditable(u32, &'static str),
}

/// Returns all settings of a manifest. Absent IPv6 settings are included only if `include_ipv6` is set.
///
/// # Errors
/// Fails if the manifest contains no Calico objects.
pub fn find_settings<'s>(stream: &'s Stream<'_>, include_ipv6: bool) -> Result<Vec<Setting<'s>>, Error> {
    let roots = || stream.documents.iter().map(|document| &document.root);
    let mut settings = Vec::new();
    for root in roots() {
        settings.extend(env::find_settings(stream, root, include_ipv6));
        settings.extend(operator::find_settings(stream, root, include_ipv6));
    }
    if settings.is_empty() {
        return Err(Error::NotCalico);
    }

    for root in roots() {
        settings.extend(config_map::find_settings(stream, root));
    }
    Ok(settings)
}

/// Returns an object's kind, namespace and name, such as `DaemonSet kube-system/calico-node`.
pub(crate) fn describe_object(root: &Node) -> String {
    let text_at_path = |path: &[&str]| root.get_path(path).and_then(Node::text);
    let namespace =
        text_at_path(&["metadata", "namespace"]).map_or_default(|namespace| format!("{namespace}/"));
    let kind = text_at_path(&["kind"]).unwrap_or_default();
    let name = text_at_path(&["metadata", "name"]).unwrap_or_default();
    format!("{kind} {namespace}{name}")
}

/// Whether a sequence or mapping is written in block style, as opposed to flow style.
pub(crate) fn is_block_style(stream: &Stream, node: &Node) -> bool {
    let source = &stream.text[node.range.clone()];
    !source.is_empty() && !source.starts_with(['[', '{'])
}

/// Returns one space for each character that precedes `offset` on its line.
pub(crate) fn indent_at(stream: &Stream, offset: usize) -> String {
    let start = stream.line_range(stream.line_at(offset)).start;
    " ".repeat(stream.text[start..offset].chars().count())
}
