//! Writes desired values into a manifest without changing any other text.

use platform::{Encap, Platform};
use values::cidr::{Cidr, Family};
use yaml::edit::{Edits, Node, Stream, Value, double_quote};

use crate::setting::{EditSite, InstallMethod, Setting, SettingKind, SettingState, find_settings};
use crate::{Error, convert};

/// The values to write into a manifest. Settings without a desired value stay unchanged.
#[derive(Clone, Debug, Default)]
pub struct DesiredSettings {
    /// The pod networks, at most one per address family.
    pub cidrs: Vec<Cidr>,
    /// The encapsulation of pod traffic.
    pub encap: Option<Encap>,
    /// The method that detects a node's address.
    pub autodetect: Option<String>,
    /// The prefix length of a node's IPv4 block.
    pub block_size: Option<u8>,
    /// The prefix length of a node's IPv6 block.
    pub block_size6: Option<u8>,
    /// Whether to turn encryption on. False takes back only what an earlier edit has added.
    pub wireguard: Option<bool>,
}

/// The comment at the end of the `value` line of a variable that `wireguard` has added.
const WIREGUARD_MARK: &str = " # from cluster.cni.wireguard";
const DEFAULT_AUTODETECT_METHOD: &str = "first-found";

impl DesiredSettings {
    /// Takes the desired values from a platform document.
    pub fn from_platform(platform: &Platform) -> Self {
        let network = &platform.network;
        let cni = platform.cluster.cni.as_ref();
        Self {
            cidrs: network.pod_cidr.into_iter().chain(network.pod_cidr6).collect(),
            encap: cni.map(|cni| cni.encap),
            autodetect: cni.map(|cni| cni.autodetect.clone()),
            block_size: cni.map(|cni| cni.block_size),
            block_size6: cni.map(|cni| cni.block_size6),
            wireguard: cni.map(|cni| cni.wireguard),
        }
    }

    /// Returns the pod network of an address family.
    pub fn cidr(&self, family: Family) -> Option<Cidr> {
        self.cidrs.iter().copied().find(|cidr| cidr.family() == family)
    }

    /// Returns the desired value of a setting, in the syntax of its installation method; `None` to leave it
    /// unchanged.
    pub fn value_for(&self, setting: &Setting) -> Option<String> {
        let family = setting.family.unwrap_or(Family::V4);
        let cidr = self.cidr(family);
        let is_ipv6 = family == Family::V6;

        // Leave IPv6 settings alone if the cluster has no IPv6 network. With Canal, only the CIDRs are set,
        // because flannel handles the rest.
        if is_ipv6 && cidr.is_none() {
            return None;
        }

        let is_absent = setting.state != SettingState::Active;
        let unless_default =
            |default: &str, value: String| if !is_absent || value != default { Some(value) } else { None };

        match setting.kind {
            SettingKind::Cidr | SettingKind::FlannelNetwork => cidr.map(|cidr| cidr.to_string()),
            _ if setting.install_method == InstallMethod::Canal => None,
            // Calico can encapsulate IPv6 only in VXLAN.
            SettingKind::Encap if is_ipv6 && convert::mode_values(self.encap?).0 != "Never" => {
                unless_default("None", "None".to_owned())
            }
            SettingKind::Encap => Some(convert::operator_encap_name(self.encap?).to_owned()),
            SettingKind::Ipip => {
                self.encap.and_then(|encap| unless_default("Never", convert::mode_values(encap).0.to_owned()))
            }
            SettingKind::Vxlan => {
                self.encap.and_then(|encap| unless_default("Never", convert::mode_values(encap).1.to_owned()))
            }
            SettingKind::BlockSize if is_ipv6 => {
                self.block_size6.and_then(|size| unless_default("122", size.to_string()))
            }
            SettingKind::BlockSize => self.block_size.and_then(|size| unless_default("26", size.to_string())),
            SettingKind::Autodetect => {
                self.autodetect.clone().and_then(|method| unless_default(DEFAULT_AUTODETECT_METHOD, method))
            }
            SettingKind::NodeAddress => {
                if is_ipv6 {
                    Some("autodetect".to_owned())
                } else {
                    None
                }
            }
            SettingKind::Ipv6Support => Some("true".to_owned()),
            SettingKind::AssignIpv6 => cidr.map(|_| "true".to_owned()),
            SettingKind::Wireguard => {
                if self.wireguard == Some(true) {
                    cidr.map(|_| "true".to_owned())
                } else {
                    None
                }
            }
            SettingKind::Mtu | SettingKind::Backend => None,
        }
    }
}

/// Returns the manifest with the desired values written into it. Every other byte is unchanged.
///
/// # Errors
/// Fails if the text is not valid YAML, contains no Calico objects, or has a value that must change but
/// cannot be edited.
pub fn edit_manifest(text: &str, desired: &DesiredSettings) -> Result<String, Error> {
    let mut manifest_text =
        if desired.wireguard == Some(false) { without_added_wireguard(text) } else { text.to_owned() };

    // Inserted lines shift later positions, so each pass makes at most one insertion and then parses again.
    for _ in 0..32 {
        let stream = Stream::parse(&manifest_text)?;
        let settings = find_settings(&stream, desired.cidr(Family::V6).is_some())?;
        let mut edits = Edits::new(&stream);
        let mut has_inserted = false;
        for setting in &settings {
            let Some(value) = desired.value_for(setting).filter(|value| !has_value(setting, value)) else {
                continue;
            };
            if matches!(setting.edit_site, EditSite::InsertAfterLine(..))
                && std::mem::replace(&mut has_inserted, true)
            {
                continue;
            }

            // A CIDR that is shared through a YAML alias should change everywhere; other shared values must
            // not.
            if let EditSite::Scalar(node) = setting.edit_site
                && setting.kind != SettingKind::Cidr
                && stream.documents.iter().any(|document| has_alias(&document.root, node.anchor_id))
            {
                let reason = "an alias uses the same value elsewhere";
                return Err(Error::NotEditable { field: setting.field.clone(), line: node.line, reason });
            }
            write_value(&mut edits, setting, &value)?;
        }

        if edits.is_empty() {
            return Ok(manifest_text);
        }
        manifest_text = edits.apply()?;
    }

    Err(Error::NotConverged("the manifest".into()))
}

/// Removes each variable that an earlier edit has added: its marked `value` line, and the `name` line before that.
fn without_added_wireguard(text: &str) -> String {
    let mut lines: Vec<&str> = Vec::new();
    for line in text.split_inclusive('\n') {
        let is_marked = line.trim_end().ends_with(WIREGUARD_MARK);
        if lines.pop_if(|name| is_marked && name.contains("name: FELIX_WIREGUARDENABLED")).is_none() {
            lines.push(line);
        }
    }
    lines.concat()
}

/// Whether an alias at or below `node` refers to this anchor. 0 stands for no anchor.
fn has_alias(node: &Node, anchor: usize) -> bool {
    let mut children = node.entries().iter().map(|(_, value)| value).chain(node.items());
    anchor > 0
        && (matches!(node.value, Value::Alias(name) if name == anchor)
            || children.any(|child| has_alias(child, anchor)))
}

/// Whether a setting is active and already has the value, in any equivalent spelling.
fn has_value(setting: &Setting, value: &str) -> bool {
    if setting.state != SettingState::Active {
        return false;
    }

    let Some(current_value) = setting.value.as_deref() else {
        return false;
    };

    match setting.kind {
        SettingKind::Ipip | SettingKind::Vxlan => {
            convert::parse_encap_mode(current_value).is_some()
                && convert::parse_encap_mode(current_value) == convert::parse_encap_mode(value)
        }
        SettingKind::Cidr | SettingKind::FlannelNetwork => {
            current_value.parse::<Cidr>().is_ok_and(|cidr| cidr.to_string() == value)
        }
        _ => current_value == value,
    }
}

fn write_value(edits: &mut Edits, setting: &Setting, value: &str) -> Result<(), Error> {
    let value_yaml = match (setting.install_method, setting.kind) {
        (InstallMethod::Operator, SettingKind::Autodetect) => convert::format_operator_autodetect(value),
        (InstallMethod::Operator, _) if !value.contains(':') => value.to_owned(),
        _ => double_quote(value),
    };
    match &setting.edit_site {
        // An environment variable must stay a string, even if it looks like a number.
        EditSite::Scalar(node) if setting.install_method == InstallMethod::Operator => {
            edits.set(node, value)?;
        }
        EditSite::Scalar(node) => edits.set_text(node, value)?,
        EditSite::Bytes(range) if setting.kind == SettingKind::Autodetect => {
            edits.replace(range.clone(), value_yaml);
        }
        EditSite::Bytes(range) => edits.replace(range.clone(), value.to_owned()),
        EditSite::InsertAt(offset, prefix, suffix) => {
            edits.replace(*offset..*offset, format!("{prefix}{value}{suffix}"));
        }
        EditSite::ReplaceLines(name_line, (line, prefix, suffix)) => {
            if let Some((line, text)) = name_line {
                edits.replace_line(*line, text.clone());
            }
            edits.replace_line(*line, format!("{prefix}{value_yaml}{suffix}"));
        }
        EditSite::InsertAfterLine(line, lines) => {
            let mark = if setting.kind == SettingKind::Wireguard { WIREGUARD_MARK } else { "" };
            edits.add_lines(*line, &format!("{lines}{value_yaml}{mark}"));
        }
        EditSite::NotEditable(line, reason) => {
            return Err(Error::NotEditable { field: setting.field.clone(), line: *line, reason });
        }
    }

    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;

    macro_rules! example {
        ($name:literal) => {
            include_str!(concat!(env!("CARGO_MANIFEST_DIR"), "/../../../tests/fixtures/examples/", $name))
        };
    }
    const MANIFEST: &str = example!("calico.yaml");
    const OPERATOR_RESOURCES: &str = example!("custom-resources.yaml");
    const CANAL: &str = example!("canal.yaml");
    const COMMENTED_CIDR: &str =
        "            # - name: CALICO_IPV4POOL_CIDR\n            #   value: \"192.168.0.0/16\"\n";
    const ACTIVE_CIDR: &str =
        "            - name: CALICO_IPV4POOL_CIDR\n              value: \"10.244.0.0/16\"\n";

    fn cidr_only() -> DesiredSettings {
        DesiredSettings { cidrs: vec!["10.244.0.0/16".parse().unwrap()], ..DesiredSettings::default() }
    }

    #[test]
    fn wireguard_adds_the_variable_of_felix_for_the_families_in_use() {
        let edited =
            edit_manifest(MANIFEST, &DesiredSettings { wireguard: Some(true), ..cidr_only() }).unwrap();
        let added = "            - name: FELIX_WIREGUARDENABLED\n              value: \"true\" # from cluster.cni.wireguard\n";
        let off = DesiredSettings { wireguard: Some(false), ..cidr_only() };
        assert_eq!(edit_manifest(&edited, &off).unwrap(), edited.replace(added, ""));
        let users_own = edited.replace(WIREGUARD_MARK, "");
        assert_eq!(edit_manifest(&users_own, &off).unwrap(), users_own);
        assert!(edited.contains(added));
        assert_eq!(edited.replace(added, ""), edit_manifest(MANIFEST, &cidr_only()).unwrap());
    }

    fn all_settings() -> DesiredSettings {
        DesiredSettings {
            encap: Some(Encap::VxlanCrossSubnet),
            autodetect: Some("kubernetes-internal-ip".into()),
            block_size: Some(24),
            ..cidr_only()
        }
    }

    /// Returns the removed lines and the added lines.
    fn diff_lines(before: &str, after: &str) -> (Vec<String>, Vec<String>) {
        let difference = |text: &str, other_text: &str| {
            let mut unmatched_lines: Vec<_> = other_text.lines().collect();
            let mut missing_lines = Vec::new();
            for line in text.lines() {
                match unmatched_lines.iter().position(|other| *other == line) {
                    Some(index) => drop(unmatched_lines.remove(index)),
                    None => missing_lines.push(line.trim_start().to_owned()),
                }
            }
            missing_lines
        };
        (difference(before, after), difference(after, before))
    }

    #[test]
    fn uncomments_the_cidr_variable_and_changes_nothing_else() {
        assert_eq!(
            edit_manifest(MANIFEST, &cidr_only()).unwrap(),
            MANIFEST.replace(COMMENTED_CIDR, ACTIVE_CIDR)
        );
    }

    #[test]
    fn completes_an_incomplete_variable() {
        let value_line = "            #   value: \"192.168.0.0/16\"\n";
        let name_line = "            # - name: CALICO_IPV4POOL_CIDR\n";
        for incomplete in [
            // Only the name is active: the value is commented out, missing, null or empty.
            format!("{}{value_line}", name_line.replace("# ", "")),
            name_line.replace("# ", ""),
            format!("{}              value:\n", name_line.replace("# ", "")),
            format!("{}              value: \"\"\n", name_line.replace("# ", "")),
            // Only the value is active.
            format!("{name_line}{}", value_line.replace("# ", "")),
        ] {
            let manifest_text = MANIFEST.replace(COMMENTED_CIDR, &incomplete);
            let stream = Stream::parse(&manifest_text).unwrap();
            let settings = find_settings(&stream, false).unwrap();
            assert_eq!(
                settings.iter().find(|s| s.kind == SettingKind::Cidr).unwrap().state,
                SettingState::Incomplete,
                "{incomplete}"
            );

            assert_eq!(
                edit_manifest(&manifest_text, &cidr_only()).unwrap(),
                MANIFEST.replace(COMMENTED_CIDR, ACTIVE_CIDR),
                "{incomplete}"
            );
        }
    }

    #[test]
    fn recognizes_other_comment_styles() {
        for pair in [
            "            #- name: CALICO_IPV4POOL_CIDR\n            #  value: \"192.168.0.0/16\"\n",
            "#            - name: CALICO_IPV4POOL_CIDR\n#              value: '192.168.0.0/16'\n",
            "            ## - name: x\n            # - name: \"CALICO_IPV4POOL_CIDR\"\n            #   value: 1.2.3.0/24\n",
        ] {
            let edited_manifest =
                edit_manifest(&MANIFEST.replace(COMMENTED_CIDR, pair), &cidr_only()).unwrap();
            assert!(edited_manifest.contains(ACTIVE_CIDR), "{pair}");
        }
    }

    #[test]
    fn keeps_a_trailing_comment_after_the_value() {
        let manifest_text = MANIFEST.replace("192.168.0.0/16\"", "192.168.0.0/16\"  # ours");
        assert!(
            edit_manifest(&manifest_text, &cidr_only())
                .unwrap()
                .contains("value: \"10.244.0.0/16\"  # ours\n")
        );
    }

    #[test]
    fn inserts_missing_variables_next_to_related_ones() {
        let edited_manifest = edit_manifest(MANIFEST, &all_settings()).unwrap();
        let (removed_lines, added_lines) = diff_lines(MANIFEST, &edited_manifest);
        assert_eq!(
            removed_lines,
            ["value: \"Always\"", "# - name: CALICO_IPV4POOL_CIDR", "#   value: \"192.168.0.0/16\""]
        );
        assert_eq!(
            added_lines,
            [
                "- name: IP_AUTODETECTION_METHOD",
                "value: \"kubernetes-internal-ip\"",
                "value: \"CrossSubnet\"",
                "- name: CALICO_IPV4POOL_CIDR",
                "value: \"10.244.0.0/16\"",
                "- name: CALICO_IPV4POOL_BLOCK_SIZE",
                "value: \"24\""
            ]
        );
        assert!(
            edited_manifest.contains("value: \"autodetect\"\n            - name: IP_AUTODETECTION_METHOD\n")
        );
    }

    #[test]
    fn edits_the_operator_pool_in_place() {
        let (removed_lines, added_lines) =
            diff_lines(OPERATOR_RESOURCES, &edit_manifest(OPERATOR_RESOURCES, &all_settings()).unwrap());
        assert_eq!(removed_lines, ["blockSize: 26", "cidr: 192.168.0.0/16", "encapsulation: IPIP"]);

        assert_eq!(
            added_lines,
            [
                "nodeAddressAutodetectionV4:",
                "kubernetes: NodeInternalIP",
                "blockSize: 24",
                "cidr: 10.244.0.0/16",
                "encapsulation: VXLANCrossSubnet"
            ]
        );
    }

    #[test]
    fn adds_a_pool_to_an_installation_without_one() {
        let spec_end = OPERATOR_RESOURCES.find("  # How pods").unwrap();
        let manifest_text = format!("{}  variant: Calico\n", &OPERATOR_RESOURCES[..spec_end]);
        let edited_manifest = edit_manifest(&manifest_text, &all_settings()).unwrap();
        let expected = "spec:\n  calicoNetwork:\n    nodeAddressAutodetectionV4:\n      kubernetes: NodeInternalIP\n    ipPools:\n    - cidr: 10.244.0.0/16\n      blockSize: 24\n      encapsulation: VXLANCrossSubnet\n  variant: Calico\n";

        assert_eq!(
            edited_manifest
                .replace("      - cidr", "    - cidr")
                .replace("        b", "      b")
                .replace("        e", "      e"),
            format!("{}{}", &manifest_text[..manifest_text.find("spec:").unwrap()], expected)
        );
    }

    #[test]
    fn updates_the_flannel_network_for_canal() {
        let desired_settings =
            DesiredSettings { cidrs: vec!["10.10.0.0/16".parse().unwrap()], ..all_settings() };
        let (removed_lines, added_lines) =
            diff_lines(CANAL, &edit_manifest(CANAL, &desired_settings).unwrap());
        assert_eq!(
            removed_lines,
            [
                "\"Network\": \"10.244.0.0/16\",",
                "# - name: CALICO_IPV4POOL_CIDR",
                "#   value: \"192.168.0.0/16\""
            ]
        );

        assert_eq!(
            added_lines,
            ["\"Network\": \"10.10.0.0/16\",", "- name: CALICO_IPV4POOL_CIDR", "value: \"10.10.0.0/16\""]
        );
    }

    #[test]
    fn adds_the_ipv6_settings_for_dual_stack() {
        let cidrs = vec!["10.244.0.0/16".parse().unwrap(), "fd44::/48".parse().unwrap()];
        let dual_stack = DesiredSettings { cidrs, ..all_settings() };
        let (_, added_lines) = diff_lines(
            &edit_manifest(MANIFEST, &all_settings()).unwrap(),
            &edit_manifest(MANIFEST, &dual_stack).unwrap(),
        );
        assert!(added_lines.iter().any(|line| line.contains("\"assign_ipv6\": \"true\"")), "{added_lines:?}");

        for line in [
            "- name: IP6",
            "- name: CALICO_IPV6POOL_CIDR",
            "value: \"fd44::/48\"",
            "- name: IP6_AUTODETECTION_METHOD",
        ] {
            assert!(added_lines.iter().any(|other| other == line), "{line} in {added_lines:?}");
        }

        let resources = edit_manifest(OPERATOR_RESOURCES, &dual_stack).unwrap();
        assert!(
            resources.contains("      nodeSelector: all()\n    - cidr: \"fd44::/48\"\n      encapsulation: VXLANCrossSubnet\n\n"),
            "{resources}"
        );
    }

    #[test]
    fn rejects_an_assign_ipv6_that_is_not_a_string() {
        let ipam_type = "\"type\": \"calico-ipam\"";
        let manifest_text = MANIFEST.replace(ipam_type, &format!("{ipam_type}, \"assign_ipv6\": false"));
        let cidrs = vec!["10.244.0.0/16".parse().unwrap(), "fd44::/48".parse().unwrap()];
        let edit_result =
            edit_manifest(&manifest_text, &DesiredSettings { cidrs, ..DesiredSettings::default() });
        assert!(matches!(edit_result, Err(Error::NotEditable { .. })), "{edit_result:?}");
    }

    #[test]
    fn rejects_value_from_and_flow_style_pools() {
        let manifest_text = MANIFEST.replace(
            COMMENTED_CIDR,
            "            - name: CALICO_IPV4POOL_CIDR\n              valueFrom: {fieldRef: {fieldPath: x}}\n",
        );
        assert!(matches!(edit_manifest(&manifest_text, &cidr_only()), Err(Error::NotEditable { .. })));

        for pools in ["ipPools: []", "ipPools: [{cidr: 1.0.0.0/8}, {cidr: 2.0.0.0/8}]"] {
            let manifest_text = format!(
                "apiVersion: operator.tigera.io/v1\nkind: Installation\nspec:\n  calicoNetwork:\n    {pools}\n"
            );
            assert!(
                matches!(edit_manifest(&manifest_text, &cidr_only()), Err(Error::NotEditable { .. })),
                "{pools}"
            );
        }
        assert_eq!(edit_manifest("kind: DaemonSet\n", &cidr_only()), Err(Error::NotCalico));
    }

    #[test]
    fn rejects_a_value_shared_through_an_alias() {
        let manifest_with_anchor = MANIFEST.replace("value: \"Always\"", "value: &mode \"Always\"");
        assert!(edit_manifest(&manifest_with_anchor, &all_settings()).is_ok());
        let manifest_with_alias =
            manifest_with_anchor.replace(COMMENTED_CIDR, "            - {name: OTHER, value: *mode}\n");
        assert!(matches!(
            edit_manifest(&manifest_with_alias, &all_settings()),
            Err(Error::NotEditable { .. })
        ));
    }

    /// Generates one of the three example manifests with lines commented, uncommented, duplicated or removed,
    /// and with varying line endings.
    fn mutated_manifests() -> impl Strategy<Value = String> {
        let change = (any::<prop::sample::Index>(), 0_u8..6);
        (0_usize..3, prop::collection::vec(change, 0..3), any::<bool>(), any::<bool>()).prop_map(
            |(example, changes, crlf, omit_final_newline)| {
                let mut lines: Vec<_> =
                    [MANIFEST, OPERATOR_RESOURCES, CANAL][example].lines().map(str::to_owned).collect();
                for (index, mutation) in changes {
                    let position = index.index(lines.len());
                    match mutation {
                        0 => drop(lines.remove(position)),
                        1 => lines.insert(position, lines[position].clone()),
                        2 => lines[position] = lines[position].replacen("- ", "# - ", 1),
                        3 => lines[position] = lines[position].replacen("# ", "", 1),
                        4 => lines[position] = lines[position].replacen("value:", "# value:", 1),
                        _ => lines[position].push_str(" # é"),
                    }
                }

                let manifest_text = lines.join(if crlf { "\r\n" } else { "\n" });
                if omit_final_newline {
                    manifest_text
                } else {
                    manifest_text + if crlf { "\r\n" } else { "\n" }
                }
            },
        )
    }

    proptest! {
        #![proptest_config(ProptestConfig { cases: 300, failure_persistence: None, ..Default::default() })]

        #[test]
        fn editing_is_idempotent_and_keeps_unrelated_lines(text in mutated_manifests()) {
            let Ok(edited) = edit_manifest(&text, &all_settings()) else { return Ok(()) };
            prop_assert_eq!(&edit_manifest(&edited, &all_settings()).unwrap(), &edited);
            let (removed, _) = diff_lines(&text, &edited);
            for line in removed {
                let editable = ["value:", "CIDR", "cidr:", "encapsulation:", "blockSize:", "Network", "name:"];
                prop_assert!(editable.iter().any(|word| line.contains(word)), "{} was removed from {}", line, text);
            }
            prop_assert_eq!(edited.matches("\r\n").count() == edited.matches('\n').count(), text.contains("\r\n"));
        }

        #[test]
        fn edited_values_read_back_as_desired(text in mutated_manifests()) {
            let Ok(edited) = edit_manifest(&text, &all_settings()) else { return Ok(()) };
            let stream = Stream::parse(&edited).unwrap();
            for setting in find_settings(&stream, false).unwrap() {
                if let Some(value) = all_settings().value_for(&setting) {
                    prop_assert!(has_value(&setting, &value), "{:?} in {}", setting, edited);
                }
            }
        }
    }
}
