//! Finds settings in the Tigera operator's `Installation` resource.

use cidr::Family;
use yaml_edit::{Node, Stream};

use crate::convert;
use crate::setting::{
    EditSite, InstallMethod, Setting, SettingKind, SettingState, describe_object, indent_at, is_block_style,
};

/// Returns the settings of an `Installation`; empty for other objects.
pub(crate) fn find_settings<'s>(
    stream: &'s Stream<'_>,
    root: &'s Node,
    include_ipv6: bool,
) -> Vec<Setting<'s>> {
    let text = |key| root.get(key).and_then(Node::text).unwrap_or_default();
    if text("kind") != "Installation" || !text("apiVersion").starts_with("operator.tigera.io/") {
        return Vec::new();
    }
    let installation = Installation { stream, root };
    let spec = root.entry("spec");
    let Some((key, network)) = spec.and_then(|(_, spec)| spec.entry("calicoNetwork")) else {
        let site = match spec {
            Some((key, spec)) if is_block_style(stream, spec) => {
                let indent = indent_at(stream, spec.range.start);
                EditSite::InsertAfterLine(
                    key.line,
                    format!("{indent}calicoNetwork:\n{indent}  ipPools:\n{indent}  - cidr: "),
                )
            }
            _ => EditSite::NotEditable(root.line, "there is no spec written in lines"),
        };
        return vec![installation.absent_setting(
            SettingKind::Cidr,
            Family::V4,
            "spec.calicoNetwork.ipPools",
            site,
        )];
    };
    let calico_network = CalicoNetwork { installation, key, network };
    let mut found = calico_network.family_settings(Family::V4);
    found.extend(
        calico_network
            .family_settings(Family::V6)
            .into_iter()
            .filter(|pool| include_ipv6 || pool.state == SettingState::Active),
    );
    for family in [Family::V4, Family::V6] {
        let autodetection = calico_network.autodetection_setting(family);
        found.extend(
            (family == Family::V4 || include_ipv6 || autodetection.state == SettingState::Active)
                .then_some(autodetection),
        );
    }
    for (key, kind) in [("mtu", SettingKind::Mtu), ("bgp", SettingKind::Backend)] {
        let field = format!("spec.calicoNetwork.{key}");
        found.extend(
            network
                .get(key)
                .map(|node| calico_network.installation.present_setting(kind, None, &field, node)),
        );
    }
    found
}

/// An `Installation` object, which creates the settings that belong to it.
struct Installation<'s, 't> {
    stream: &'s Stream<'t>,
    root: &'s Node,
}

impl<'s> Installation<'s, '_> {
    fn present_setting(
        &self,
        kind: SettingKind,
        family: Option<Family>,
        field: &str,
        node: &'s Node,
    ) -> Setting<'s> {
        Setting {
            install_method: InstallMethod::Operator,
            object: describe_object(self.root),
            kind,
            family,
            field: field.to_owned(),
            value: node.text().filter(|_| !node.is_null()).map(str::to_owned),
            state: if node.is_null() { SettingState::Incomplete } else { SettingState::Active },
            line: Some(node.line),
            overridden_line: None,
            edit_site: EditSite::Scalar(node),
        }
    }

    fn absent_setting(
        &self,
        kind: SettingKind,
        family: Family,
        field: &str,
        edit_site: EditSite<'s>,
    ) -> Setting<'s> {
        Setting {
            edit_site,
            value: None,
            state: SettingState::Absent,
            line: None,
            ..self.present_setting(kind, Some(family), field, self.root)
        }
    }
}

/// The key and value nodes of `spec.calicoNetwork`.
struct CalicoNetwork<'s, 't> {
    installation: Installation<'s, 't>,
    key: &'s Node,
    network: &'s Node,
}

impl<'s> CalicoNetwork<'s, '_> {
    fn stream(&self) -> &'s Stream<'_> {
        self.installation.stream
    }

    /// Returns the edit site for a new key in `calicoNetwork`. `lines` builds its text from the indentation.
    fn new_key_site(&self, lines: impl FnOnce(&str) -> String) -> EditSite<'s> {
        if is_block_style(self.stream(), self.network) {
            EditSite::InsertAfterLine(
                self.key.line,
                lines(&indent_at(self.stream(), self.network.range.start)),
            )
        } else {
            EditSite::NotEditable(self.key.line, "calicoNetwork is written in brackets, or empty")
        }
    }

    /// Returns the settings of every pool of an address family, or one absent setting if there is no such
    /// pool.
    fn family_settings(&self, family: Family) -> Vec<Setting<'s>> {
        let list = self.network.get("ipPools");
        let pools = list.map_or(&[][..], Node::items);
        let is_in_family = |pool: &&Node| {
            let cidr = pool.get("cidr").and_then(Node::text).unwrap_or_default();
            cidr.contains(':') == (family == Family::V6)
        };
        let has_several = pools.iter().filter(is_in_family).count() > 1;
        let mut found: Vec<_> = pools
            .iter()
            .enumerate()
            .filter(|(_, pool)| is_in_family(pool))
            .flat_map(|(n, pool)| self.pool_settings(family, n, pool))
            .collect();
        for setting in found.iter_mut().filter(|_| has_several) {
            let line = setting.line.unwrap_or(self.key.line);
            setting.edit_site = EditSite::NotEditable(line, "more than one pool of this family");
        }
        if found.is_empty() {
            let site = match list {
                None => self.new_key_site(|indent| format!("{indent}ipPools:\n{indent}- cidr: ")),
                Some(list) if is_block_style(self.stream(), list) && !pools.is_empty() => {
                    let end = self.stream().line_at(list.range.end.saturating_sub(1));
                    let first = self.stream().line_text(list.line);
                    let indent = &first[..first.len() - first.trim_start().len()];
                    EditSite::InsertAfterLine(end, format!("{indent}- cidr: "))
                }
                Some(list) => EditSite::NotEditable(list.line, "the pools are written in brackets"),
            };
            found.push(self.installation.absent_setting(
                SettingKind::Cidr,
                family,
                "spec.calicoNetwork.ipPools",
                site,
            ));
        }
        found
    }

    fn pool_settings(&self, family: Family, index: usize, pool: &'s Node) -> Vec<Setting<'s>> {
        let keys = [
            ("cidr", SettingKind::Cidr),
            ("encapsulation", SettingKind::Encap),
            ("blockSize", SettingKind::BlockSize),
        ];
        let setting = |(key, kind): (&str, SettingKind)| {
            let field = format!("spec.calicoNetwork.ipPools[{index}].{key}");
            match pool.get(key) {
                Some(node) => self.installation.present_setting(kind, Some(family), &field, node),
                None if is_block_style(self.stream(), pool) => {
                    let after_line = pool.get("cidr").map_or(pool.line, |cidr| cidr.line);
                    let lines = format!("{}{key}: ", indent_at(self.stream(), pool.range.start));
                    self.installation.absent_setting(
                        kind,
                        family,
                        &field,
                        EditSite::InsertAfterLine(after_line, lines),
                    )
                }
                None => self.installation.absent_setting(
                    kind,
                    family,
                    &field,
                    EditSite::NotEditable(pool.line, "the pool is written in brackets"),
                ),
            }
        };
        keys.into_iter().map(setting).collect()
    }

    fn autodetection_setting(&self, family: Family) -> Setting<'s> {
        let key =
            if family == Family::V4 { "nodeAddressAutodetectionV4" } else { "nodeAddressAutodetectionV6" };
        let field = format!("spec.calicoNetwork.{key}");
        match self.network.get(key) {
            None => {
                let site = self.new_key_site(|indent| format!("{indent}{key}:\n{indent}  "));
                self.installation.absent_setting(SettingKind::Autodetect, family, &field, site)
            }
            Some(map) => {
                let site = match map.entries() {
                    [(method, value)] => {
                        EditSite::Bytes(method.range.start..value.range.end.max(method.range.end))
                    }
                    _ => EditSite::NotEditable(map.line, "expected one key in it"),
                };
                let setting =
                    self.installation.present_setting(SettingKind::Autodetect, Some(family), &field, map);
                Setting {
                    value: convert::parse_operator_autodetect(map),
                    state: SettingState::Active,
                    edit_site: site,
                    ..setting
                }
            }
        }
    }
}
