//! VRRP instances with the settings that keepalived will apply to them.

use std::net::IpAddr;

use conf::keepalived::{Config, Node};

use crate::{Detection, Timing, VrrpVersion};

/// A `vrrp_instance` with its inherited and default settings.
pub(in crate::lint) struct Instance<'a> {
    pub(in crate::lint) node: &'a Node,
    pub(in crate::lint) version: VrrpVersion,
    pub(in crate::lint) advert_ms: u32,
    pub(in crate::lint) priority: u8,
    /// The `vrrp_sync_group` that contains the instance.
    pub(in crate::lint) group: Option<&'a Node>,
}

/// An entry of a `track_*` block of an instance or its sync group.
pub(in crate::lint) struct TrackEntry<'a> {
    pub(in crate::lint) kind: &'a str,
    pub(in crate::lint) node: &'a Node,
}

impl<'a> Instance<'a> {
    pub(in crate::lint) fn all_in_config(config: &'a Config) -> Vec<Self> {
        let global_version = config.find("global_defs").filter_map(|node| node.get("vrrp_version")).last();
        config.find("vrrp_instance").map(|node| Self::new(node, global_version, config)).collect()
    }

    fn new(node: &'a Node, global_version: Option<&Node>, config: &'a Config) -> Self {
        let advert = node.get("advert_int").and_then(|advert| parse_seconds_as_ms(advert.word(1)));
        let group = config.find("vrrp_sync_group").find(|group| {
            group.get("group").is_some_and(|group| {
                group.nodes().iter().any(|member| member.words().any(|name| name == node.word(1)))
            })
        });
        let mut instance = Self {
            node,
            version: VrrpVersion::V2,
            advert_ms: advert.unwrap_or(1000),
            // keepalived's default priority is 100.
            priority: node.get("priority").and_then(|priority| priority.word(1).parse().ok()).unwrap_or(100),
            group,
        };
        let version = node.get("version").or(global_version).map(|version| version.word(1));
        let has_ipv6 = instance.addresses().iter().any(|(_, address)| address.is_ipv6());
        if version == Some("3") || has_ipv6 {
            instance.version = VrrpVersion::V3;
        }
        instance
    }

    /// Returns the virtual addresses with their line numbers.
    pub(in crate::lint) fn addresses(&self) -> Vec<(u32, IpAddr)> {
        let block = self.node.get("virtual_ipaddress").map_or(&[][..], Node::nodes);
        let address = |node: &Node| Some((node.line, node.keyword().split('/').next()?.parse().ok()?));
        block.iter().filter_map(address).collect()
    }

    /// Returns the `virtual_router_id` as written, or an empty string if there is none.
    pub(in crate::lint) fn vrid(&self) -> &'a str {
        self.node.get("virtual_router_id").map_or("", |id| id.word(1))
    }

    /// Returns whether both instances have the same router ID, address family and interface, which makes
    /// their adverts indistinguishable.
    pub(super) fn is_same_router(&self, other: &Self) -> bool {
        let interface = |instance: &Self| instance.node.get("interface").map(|node| node.word(1).to_owned());
        self.has_same_vrid(other) && interface(self) == interface(other)
    }

    /// Returns whether both instances have the same router ID and address family.
    pub(in crate::lint) fn has_same_vrid(&self, other: &Self) -> bool {
        let family = |instance: &Self| instance.addresses().first().map(|(_, address)| address.is_ipv6());
        !self.vrid().is_empty() && self.vrid() == other.vrid() && family(self) == family(other)
    }

    /// Returns the authentication type and the eight significant characters of the password. VRRP version 3
    /// has no authentication.
    pub(in crate::lint) fn authentication(&self) -> Option<(String, String)> {
        let block = self.node.get("authentication").filter(|_| self.version == VrrpVersion::V2)?;
        let setting = |name: &str| block.get(name).map_or("", |node| node.word(1)).to_owned();
        Some((setting("auth_type"), setting("auth_pass").chars().take(8).collect()))
    }

    /// Returns the source address of the adverts (`unicast_src_ip`), if it is configured.
    pub(in crate::lint) fn source_address(&self) -> Option<IpAddr> {
        self.node.get("unicast_src_ip")?.word(1).parse().ok()
    }

    /// Returns the addresses in `unicast_peer`.
    pub(in crate::lint) fn peers(&self) -> Vec<IpAddr> {
        let block = self.node.get("unicast_peer").map_or(&[][..], Node::nodes);
        block.iter().filter_map(|node| node.keyword().parse().ok()).collect()
    }

    pub(in crate::lint) fn nopreempt(&self) -> bool {
        self.node.get("nopreempt").is_some()
    }

    /// Returns the instance's timers, without its health checks.
    pub(in crate::lint) fn timing(&self) -> Timing {
        Timing {
            version: self.version,
            advert_ms: self.advert_ms,
            priority: self.priority,
            preempt: !self.nopreempt(),
            detection: Detection::Unmonitored,
        }
    }

    /// Returns the entries tracked by the instance and by its sync group.
    pub(in crate::lint) fn track_entries(&self) -> Vec<TrackEntry<'a>> {
        let owners = [Some(self.node), self.group].into_iter().flatten();
        let blocks = owners
            .flat_map(conf::keepalived::Node::nodes)
            .filter(|node| node.keyword().starts_with("track_"));
        blocks
            .flat_map(|block| block.nodes().iter().map(|node| TrackEntry { kind: block.keyword(), node }))
            .collect()
    }
}

/// The definitions of the scripts, files and processes that an instance can track.
pub(in crate::lint) struct TrackDefinitions<'a>(Vec<&'a Node>);

impl<'a> TrackDefinitions<'a> {
    pub(in crate::lint) fn from_config(config: &'a Config) -> Self {
        let is_definition = |node: &&Node| {
            matches!(node.keyword(), "vrrp_script" | "track_file" | "vrrp_track_file" | "vrrp_track_process")
        };
        Self(config.nodes.iter().filter(is_definition).collect())
    }

    /// Returns the definition with this name.
    pub(in crate::lint) fn find(&self, name: &str) -> Option<&'a Node> {
        self.0.iter().copied().find(|node| node.word(1) == name)
    }

    /// Returns whether the weight is marked `reverse`, so that a passing check counts as failing.
    pub(in crate::lint) fn is_reversed(&self, track: &TrackEntry) -> bool {
        let has_reverse = |node: &Node| node.words().any(|word| word == "reverse");
        let defined_weight = self.find(track.node.keyword()).and_then(|node| node.get("weight"));
        has_reverse(track.node)
            || defined_weight.is_some_and(has_reverse)
                && !track.node.words().any(|word| word.starts_with("no"))
    }

    /// Returns the weight of a tracked entry: its own, or else that of its definition.
    pub(in crate::lint) fn weight(&self, track: &TrackEntry) -> i32 {
        let entry_tokens: Vec<_> = track.node.words().collect();
        let own_weight = entry_tokens
            .iter()
            .position(|word| *word == "weight")
            .and_then(|index| entry_tokens.get(index + 1)?.parse().ok());
        let name = track.node.keyword();
        let defined_weight =
            || self.find(name)?.get("weight").map(|weight| weight.word(1).parse().unwrap_or(1));
        // Files and processes have a default weight of 1 (keepalived.conf(5)).
        own_weight
            .or_else(defined_weight)
            .unwrap_or(i32::from(matches!(track.kind, "track_file" | "track_process")))
    }
}

/// Parses possibly fractional seconds into milliseconds.
fn parse_seconds_as_ms(seconds: &str) -> Option<u32> {
    let seconds: f64 = seconds.parse().ok()?;
    #[expect(clippy::cast_possible_truncation, clippy::cast_sign_loss, reason = "the range is checked first")]
    (0.0..=255.0).contains(&seconds).then(|| (seconds * 1000.0).round() as u32)
}
