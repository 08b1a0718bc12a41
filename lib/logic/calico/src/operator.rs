//! Finds settings in the Tigera operator's `Installation` resource.

use values::cidr::Family;
use yaml::edit::{Node, Stream};

use crate::convert;
use crate::setting::{
    EditSite, InstallMethod, Setting, SettingKind, SettingState, describe_object, indent_at, is_block_style,
};

pub(crate) fn is_installation(root: &Node) -> bool {
    let root_field = |key| root.get(key).and_then(Node::text).unwrap_or_default();
    root_field("kind") == "Installation" && root_field("apiVersion").starts_with("operator.tigera.io/")
}

/// Returns the settings of an `Installation`; empty for other objects.
pub(crate) fn find_settings<'s>(
    stream: &'s Stream<'_>,
    root: &'s Node,
    include_ipv6: bool,
) -> Vec<Setting<'s>> {
    if !is_installation(root) {
        return Vec::new();
    }

    let installation = Installation { stream, root };
    let spec = root.entry("spec");
    let Some((key, network)) = spec.and_then(|(_, spec)| spec.entry("calicoNetwork")) else {
        let edit_site = match spec {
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
            edit_site,
        )];
    };

    let calico_network = CalicoNetwork { installation, key_node: key, network };
    let mut settings = calico_network.family_settings(Family::V4);
    settings.extend(
        calico_network
            .family_settings(Family::V6)
            .into_iter()
            .filter(|pool| include_ipv6 || pool.state == SettingState::Active),
    );

    for family in [Family::V4, Family::V6] {
        let autodetection = calico_network.autodetection_setting(family);
        if family == Family::V4 || include_ipv6 || autodetection.state == SettingState::Active {
            settings.push(autodetection);
        }
    }

    for (key, kind) in [("mtu", SettingKind::Mtu), ("bgp", SettingKind::Backend)] {
        let field = format!("spec.calicoNetwork.{key}");
        settings.extend(
            network
                .get(key)
                .map(|node| calico_network.installation.present_setting(kind, None, &field, node)),
        );
    }
    settings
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
            value: if node.is_null() { None } else { node.text().map(str::to_owned) },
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
    key_node: &'s Node,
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
                self.key_node.line,
                lines(&indent_at(self.stream(), self.network.range.start)),
            )
        } else {
            EditSite::NotEditable(self.key_node.line, "calicoNetwork is written in brackets, or empty")
        }
    }

    /// Returns the settings of every pool of an address family, or one absent setting if there is no such
    /// pool.
    fn family_settings(&self, family: Family) -> Vec<Setting<'s>> {
        let pools_node = self.network.get("ipPools");
        let pools = pools_node.map_or(&[][..], Node::items);
        let is_in_family = |pool: &&Node| {
            let cidr = pool.get("cidr").and_then(Node::text).unwrap_or_default();
            cidr.contains(':') == (family == Family::V6)
        };
        let has_several_pools = pools.iter().filter(is_in_family).count() > 1;
        let mut settings: Vec<_> = pools
            .iter()
            .enumerate()
            .filter(|(_, pool)| is_in_family(pool))
            .flat_map(|(n, pool)| self.pool_settings(family, n, pool))
            .collect();

        if has_several_pools {
            for setting in &mut settings {
                let line = setting.line.unwrap_or(self.key_node.line);
                setting.edit_site = EditSite::NotEditable(line, "more than one pool of this family");
            }
        }

        if settings.is_empty() {
            let edit_site = match pools_node {
                None => self.new_key_site(|indent| format!("{indent}ipPools:\n{indent}- cidr: ")),
                Some(pools_node) if is_block_style(self.stream(), pools_node) && !pools.is_empty() => {
                    let end = self.stream().line_at(pools_node.range.end.saturating_sub(1));
                    let first_line = self.stream().line_text(pools_node.line);
                    let indent = &first_line[..first_line.len() - first_line.trim_start().len()];
                    EditSite::InsertAfterLine(end, format!("{indent}- cidr: "))
                }
                Some(pools_node) => {
                    EditSite::NotEditable(pools_node.line, "the pools are written in brackets")
                }
            };

            settings.push(self.installation.absent_setting(
                SettingKind::Cidr,
                family,
                "spec.calicoNetwork.ipPools",
                edit_site,
            ));
        }

        settings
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
        let autodetection_key =
            if family == Family::V4 { "nodeAddressAutodetectionV4" } else { "nodeAddressAutodetectionV6" };
        let field = format!("spec.calicoNetwork.{autodetection_key}");

        match self.network.get(autodetection_key) {
            None => {
                let edit_site =
                    self.new_key_site(|indent| format!("{indent}{autodetection_key}:\n{indent}  "));
                self.installation.absent_setting(SettingKind::Autodetect, family, &field, edit_site)
            }
            Some(map) => {
                let edit_site = match map.entries() {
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
                    edit_site,
                    ..setting
                }
            }
        }
    }
}
