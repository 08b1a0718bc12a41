//! Finds settings in the environment variables of the calico-node container, including those that are partly
//! or fully commented out.

use values::cidr::Family;
use yaml::edit::{Node, Stream};

use crate::setting::{
    EditSite, InstallMethod, Setting, SettingKind, SettingState, describe_object, indent_at, is_block_style,
};

/// Each variable's name, setting kind and address family, and the variables after which to insert it, in
/// order of preference.
const CALICO_ENV_VARIABLES: [(&str, SettingKind, Family, &[&str]); 14] = [
    (
        "CALICO_IPV4POOL_CIDR",
        SettingKind::Cidr,
        Family::V4,
        &["CALICO_IPV4POOL_VXLAN", "CALICO_IPV4POOL_IPIP", "IP"],
    ),
    ("CALICO_IPV4POOL_IPIP", SettingKind::Ipip, Family::V4, &["IP_AUTODETECTION_METHOD", "IP"]),
    ("CALICO_IPV4POOL_VXLAN", SettingKind::Vxlan, Family::V4, &["CALICO_IPV4POOL_IPIP", "IP"]),
    ("CALICO_IPV4POOL_BLOCK_SIZE", SettingKind::BlockSize, Family::V4, &["CALICO_IPV4POOL_CIDR"]),
    ("IP", SettingKind::NodeAddress, Family::V4, &["CLUSTER_TYPE"]),
    ("IP_AUTODETECTION_METHOD", SettingKind::Autodetect, Family::V4, &["IP"]),
    (
        "CALICO_IPV6POOL_CIDR",
        SettingKind::Cidr,
        Family::V6,
        &["CALICO_IPV4POOL_BLOCK_SIZE", "CALICO_IPV4POOL_CIDR"],
    ),
    (
        "CALICO_IPV6POOL_VXLAN",
        SettingKind::Vxlan,
        Family::V6,
        &["CALICO_IPV4POOL_VXLAN", "CALICO_IPV6POOL_CIDR"],
    ),
    ("CALICO_IPV6POOL_BLOCK_SIZE", SettingKind::BlockSize, Family::V6, &["CALICO_IPV6POOL_CIDR"]),
    ("IP6", SettingKind::NodeAddress, Family::V6, &["IP_AUTODETECTION_METHOD", "IP"]),
    ("IP6_AUTODETECTION_METHOD", SettingKind::Autodetect, Family::V6, &["IP6"]),
    ("FELIX_IPV6SUPPORT", SettingKind::Ipv6Support, Family::V6, &["IP6_AUTODETECTION_METHOD", "IP6"]),
    ("FELIX_WIREGUARDENABLED", SettingKind::Wireguard, Family::V4, &["IP"]),
    ("FELIX_WIREGUARDENABLEDV6", SettingKind::Wireguard, Family::V6, &["FELIX_IPV6SUPPORT", "IP"]),
];

/// Returns the settings of a Calico `DaemonSet`; empty for other objects.
pub(crate) fn find_settings<'s>(
    stream: &'s Stream<'_>,
    root: &'s Node,
    include_ipv6: bool,
) -> Vec<Setting<'s>> {
    let containers = root.get_path(&["spec", "template", "spec", "containers"]).map_or(&[][..], Node::items);
    let find_container = |name: &str| {
        containers.iter().find(|container| container.get("name").and_then(Node::text) == Some(name))
    };
    let Some(env_node) = find_container("calico-node").and_then(|container| container.get("env")) else {
        return Vec::new();
    };
    if root.get("kind").and_then(Node::text) != Some("DaemonSet") || env_node.items().is_empty() {
        return Vec::new();
    }

    let install_method =
        if find_container("kube-flannel").is_some() { InstallMethod::Canal } else { InstallMethod::Manifest };
    let env = EnvList { stream, list_node: env_node };
    let settings = CALICO_ENV_VARIABLES.into_iter().filter_map(|(variable, kind, family, predecessors)| {
        let env_var = env.find(variable).or_else(|| {
            let should_include = family == Family::V4 || include_ipv6;
            if should_include { Some(env.describe_absent(variable, predecessors)) } else { None }
        })?;

        Some(Setting {
            install_method,
            object: describe_object(root),
            kind,
            family: Some(family),
            field: variable.to_owned(),
            value: env_var.value,
            state: env_var.state,
            line: env_var.line,
            overridden_line: env.overridden_line(variable),
            edit_site: env_var.edit_site,
        })
    });
    settings.collect()
}

struct EnvList<'s, 't> {
    stream: &'s Stream<'t>,
    list_node: &'s Node,
}

/// The state and location of an environment variable.
struct EnvVar<'s> {
    value: Option<String>,
    state: SettingState,
    line: Option<u32>,
    /// The variable's last line, or the line after which to insert it.
    end_line: u32,
    edit_site: EditSite<'s>,
}

impl<'s> EnvList<'s, '_> {
    /// Returns the list items with this name, last first, because the last one takes effect.
    fn items_named(&self, variable: &str) -> impl Iterator<Item = &'s Node> {
        let env_items = self.list_node.items().iter().rev();
        env_items.filter(move |item| item.get("name").and_then(Node::text) == Some(variable))
    }

    fn find(&self, variable: &str) -> Option<EnvVar<'s>> {
        match self.items_named(variable).next() {
            Some(item) => Some(self.describe_active(variable, item)),
            None => self.find_commented(variable),
        }
    }

    /// Returns the line of an earlier definition that the last one overrides.
    fn overridden_line(&self, variable: &str) -> Option<u32> {
        self.items_named(variable).nth(1).map(|item| item.line)
    }

    /// Describes a variable whose `name` line is not commented out.
    fn describe_active(&self, variable: &str, item: &'s Node) -> EnvVar<'s> {
        let line = Some(item.line);
        let end_line = self.end_line(item);
        let active_var = |value: Option<String>, site| EnvVar {
            value,
            state: SettingState::Active,
            line,
            end_line,
            edit_site: site,
        };

        match (item.entry("value"), item.get("valueFrom")) {
            (Some((_, value)), _) if value.text().is_some() && !value.is_null() => {
                let edit_site = EditSite::Scalar(value);
                EnvVar { line: Some(value.line), ..active_var(value.text().map(str::to_owned), edit_site) }
            }
            (_, Some(_)) => active_var(
                None,
                EditSite::NotEditable(item.line, "its value comes from elsewhere (valueFrom)"),
            ),
            (Some((_, value)), None) => {
                EnvVar { state: SettingState::Incomplete, ..active_var(None, EditSite::Scalar(value)) }
            }
            (None, None) => {
                let next_line = end_line + 1;
                let edit_site = match self.stream.comment(next_line).and_then(parse_value_line) {
                    Some((_, tail)) => {
                        let prefix = format!("{}value: ", indent_at(self.stream, item.range.start));
                        EditSite::ReplaceLines(None, (next_line, prefix, tail))
                    }
                    None if is_block_style(self.stream, item) => EditSite::InsertAfterLine(
                        end_line,
                        format!("{}value: ", indent_at(self.stream, item.range.start)),
                    ),
                    None => EditSite::NotEditable(item.line, "the variable is written in brackets"),
                };
                let end_line =
                    if matches!(edit_site, EditSite::ReplaceLines(..)) { next_line } else { end_line };
                EnvVar { state: SettingState::Incomplete, end_line, ..active_var(None, edit_site) }
            }
        }
        .treat_empty_cidr_as_incomplete(variable)
    }

    /// Finds a variable whose `name` line is commented out.
    fn find_commented(&self, variable: &str) -> Option<EnvVar<'s>> {
        let stream = self.stream;
        for line in self.lines() {
            let Some(comment) = stream.comment(line).filter(|text| text.contains(variable)) else { continue };
            let Some(name) = parse_name_line(comment).filter(|(name, _)| name == variable) else { continue };
            let (next_value, state) = match stream.comment(line + 1) {
                Some(comment) => (parse_value_line(comment), SettingState::Commented),
                // The `value` line is active, so it belongs to the preceding variable.
                None => (parse_value_line(stream.line_text(line + 1)), SettingState::Incomplete),
            };

            // A name without a value line is just a comment.
            let Some((value, tail)) = next_value else { continue };
            let indent = self.item_indent();
            let name_line = format!("{indent}- name: {variable}{}", name.1);
            let edit_site = EditSite::ReplaceLines(
                Some((line, name_line)),
                (line + 1, format!("{indent}  value: "), tail),
            );

            return Some(EnvVar {
                value: Some(value),
                state,
                line: Some(line),
                end_line: line + 1,
                edit_site,
            });
        }

        None
    }

    /// Describes a missing variable, with the position at which to insert it.
    fn describe_absent(&self, variable: &str, predecessors: &[&str]) -> EnvVar<'s> {
        let env_items = self.list_node.items();
        let list_end = || env_items.last().map_or(self.list_node.line, |item| self.end_line(item));
        let insert_after_line = predecessors
            .iter()
            .find_map(|other| self.find(other))
            .map_or_else(list_end, |env_var| env_var.end_line);
        let edit_site = if is_block_style(self.stream, self.list_node) {
            let indent = self.item_indent();
            EditSite::InsertAfterLine(
                insert_after_line,
                format!("{indent}- name: {variable}\n{indent}  value: "),
            )
        } else {
            EditSite::NotEditable(self.list_node.line, "the environment is written in brackets")
        };

        EnvVar {
            value: None,
            state: SettingState::Absent,
            line: None,
            end_line: insert_after_line,
            edit_site,
        }
    }

    /// Returns the line numbers of the list, including the comments directly before and after it.
    fn lines(&self) -> impl Iterator<Item = u32> {
        let stream = self.stream;
        let is_comment = move |line: &u32| stream.comment(*line).is_some();
        let first_line =
            (1..self.list_node.line).rev().take_while(is_comment).last().unwrap_or(self.list_node.line);
        let last_line = stream.line_at(self.list_node.range.end.saturating_sub(1));
        (first_line..=last_line).chain((last_line + 1..=stream.line_count()).take_while(is_comment))
    }

    /// Returns the indentation before the dash of a list item.
    fn item_indent(&self) -> String {
        let item_offset = self
            .list_node
            .items()
            .first()
            .map_or(self.list_node.range.start, |item_offset| item_offset.range.start);
        let line = self.stream.line_range(self.stream.line_at(item_offset));
        let line_text = &self.stream.text[line];
        line_text[..line_text.len() - line_text.trim_start().len()].to_owned()
    }

    fn end_line(&self, item: &Node) -> u32 {
        self.stream.line_at(item.range.end.saturating_sub(1))
    }
}

impl EnvVar<'_> {
    /// Marks a CIDR variable with an empty value as incomplete.
    fn treat_empty_cidr_as_incomplete(mut self, variable: &str) -> Self {
        if variable.ends_with("_CIDR") && self.value.as_deref() == Some("") {
            self.value = None;
            self.state = SettingState::Incomplete;
        }
        self
    }
}

/// Parses `- name: NAME`. Returns the name and the rest of the line, such as a comment.
fn parse_name_line(line: &str) -> Option<(String, String)> {
    let stream = Stream::parse(line).ok()?;
    let name = stream.documents.first()?.root.items().first()?.get("name")?;
    Some((name.text()?.to_owned(), line[name.range.end..].to_owned()))
}

/// Parses `value: VALUE`. Returns the value and the rest of the line, such as a comment.
fn parse_value_line(line: &str) -> Option<(String, String)> {
    let stream = Stream::parse(line).ok()?;
    let value = stream.documents.first()?.root.get("value")?;
    Some((value.text()?.to_owned(), line[value.range.end..].to_owned()))
}
