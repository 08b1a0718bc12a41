//! The scripts, files and processes that an instance tracks, as keepalived resolves them.

use conf::keepalived::Node;

use super::Instance;

/// An entry of a `track_*` list of an instance or of its sync group.
pub(in crate::lint) struct Track<'a> {
    /// The list's keyword, such as `track_script`.
    pub(in crate::lint) kind: &'a str,
    pub(in crate::lint) node: &'a Node,
    pub(in crate::lint) definition: Option<&'a Node>,
    /// The weight in effect. With weight 0, a failure puts the instance into FAULT.
    pub(in crate::lint) weight: i32,
    /// Whether a passing check counts as failing.
    pub(in crate::lint) is_reversed: bool,
    /// The reason why keepalived drops the entry, if it does.
    pub(in crate::lint) ignored_because: Option<String>,
}

impl<'a> Track<'a> {
    /// Returns the entries that can notice a dead process or peer. Tracked interfaces cannot.
    pub(in crate::lint) fn all_of(instance: &Instance<'a>) -> Vec<Self> {
        let mut tracks = Vec::new();
        for (owner, is_own) in [(Some(instance.node), true), (instance.group, false)] {
            for kind in ["track_script", "track_file", "track_process", "track_bfd"] {
                for node in owner.into_iter().flat_map(|owner| owner.values(kind)) {
                    let mut track = Self::resolve(instance, kind, node);
                    if is_own && instance.group.is_some_and(ignores_weights) {
                        track.remove_weight();
                    }
                    if instance.priority == 255 && kind == "track_file" && track.weight == 1 {
                        track.weight = 0;
                    }
                    tracks.push(track);
                }
            }
        }

        tracks
    }

    fn resolve(instance: &Instance<'a>, kind: &'a str, node: &'a Node) -> Self {
        let name = node.keyword();
        let keywords: &[&str] = match kind {
            "track_script" => &["vrrp_script"],
            "track_file" => &["track_file", "vrrp_track_file"],
            "track_process" => &["vrrp_track_process"],
            _ => &["bfd_instance"],
        };

        let mut definitions = instance.config.nodes.iter();
        let definition =
            definitions.find(|other| keywords.contains(&other.keyword()) && other.word(1) == name);
        let ignored_because = match definition {
            None if instance.config.is_partial => None,
            None => Some(format!("no {} is named {name}", keywords[0])),
            Some(definition) if definition.line > node.line => {
                Some(format!("{name} is defined only further down"))
            }
            Some(definition) if kind == "track_script" && definition.get("script").is_none() => {
                Some(format!("{name} has no `script`"))
            }
            Some(_) if !matches!(node.word(1), "" | "weight") => {
                Some(format!("`{}` after {name} is not an option", node.word(1)))
            }
            Some(_) => None,
        };

        let defined_weight = definition.and_then(|definition| definition.get("weight"));
        let parse = |text: &str| text.parse().ok().filter(|weight: &i32| (-254..=254).contains(weight));

        // Files and processes have a default weight of 1 (keepalived.conf(5)).
        let default_weight = i32::from(matches!(kind, "track_file" | "track_process"));
        let weight = parse(node.word(2)).or_else(|| parse(defined_weight?.word(1))).unwrap_or(default_weight);
        let is_reversed = match node.word(3) {
            "" => defined_weight.is_some_and(|weight| weight.word(2) == "reverse"),
            direction => direction == "reverse",
        };
        Self { kind, node, definition, weight, is_reversed, ignored_because }
    }

    /// Applies the rule for a member of a sync group, whose priority must not change by itself.
    fn remove_weight(&mut self) {
        match (self.kind, self.weight) {
            (_, 0) | ("track_file", 1) | ("track_process", _) => self.weight = 0,
            _ => {
                let reason =
                    format!("{} has a weight, and the instance is in a sync group", self.node.keyword());
                self.ignored_because.get_or_insert(reason);
            }
        }
    }
}

fn ignores_weights(group: &Node) -> bool {
    group.get("sync_group_tracking_weight").or_else(|| group.get("global_tracking")).is_none()
}
