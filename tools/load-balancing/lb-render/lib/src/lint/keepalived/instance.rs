//! VRRP instances with the settings that keepalived will apply to them.

use std::net::IpAddr;

use conf::keepalived::{Config, Node};

use crate::{Detection, Timing, VrrpVersion};

/// A `vrrp_instance` with its inherited and default settings.
pub(in crate::lint) struct Instance<'a> {
    pub(in crate::lint) config: &'a Config,
    pub(in crate::lint) node: &'a Node,
    pub(in crate::lint) version: VrrpVersion,
    pub(in crate::lint) advert_ms: u32,
    pub(in crate::lint) priority: u8,
    /// The `vrrp_sync_group` that contains the instance.
    pub(in crate::lint) group: Option<&'a Node>,
}

impl<'a> Instance<'a> {
    pub(in crate::lint) fn all_in_config(config: &'a Config) -> Vec<Self> {
        let global_version = config.global("vrrp_version");
        config.find("vrrp_instance").map(|node| Self::new(node, global_version, config)).collect()
    }

    fn new(node: &'a Node, global_version: Option<&Node>, config: &'a Config) -> Self {
        let advert = node.get("advert_int").and_then(|advert| parse_seconds_as_ms(advert.word(1)));
        let group = config.find("vrrp_sync_group").find(|group| {
            group.get("group").is_some_and(|group| {
                group.nodes().iter().any(|member| member.words().any(|name| name == node.word(1)))
            })
        });

        let priority = match node.get("priority") {
            Some(priority) => priority.word(1).parse().ok().filter(|priority| *priority > 0),
            // A master without a priority is the address owner.
            None => node.get("state").filter(|state| state.word(1) == "MASTER").map(|_| 255),
        };
        let mut instance = Self {
            config,
            node,
            version: VrrpVersion::V2,
            advert_ms: advert.unwrap_or(1000),
            // keepalived's default priority is 100.
            priority: priority.unwrap_or(100),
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
        let entries = self.node.values("virtual_ipaddress");
        entries.filter_map(|entry| Some((entry.line, Self::address_of(entry)?))).collect()
    }

    /// Returns the virtual addresses in ascending order. Their order in the file does not matter to a peer.
    pub(in crate::lint) fn address_set(&self) -> Vec<IpAddr> {
        let mut addresses: Vec<_> = self.addresses().into_iter().map(|(_, address)| address).collect();
        addresses.sort_unstable();
        addresses
    }

    /// Returns the address of an entry of `virtual_ipaddress`, which may follow options such as `dev eth0`.
    pub(super) fn address_of(entry: &Node) -> Option<IpAddr> {
        entry.words().find_map(|word| word.split('/').next()?.parse().ok())
    }

    /// Returns the `virtual_router_id` as written, or an empty string if there is none.
    pub(in crate::lint) fn vrid(&self) -> &'a str {
        self.node.get("virtual_router_id").map_or("", |id| id.word(1))
    }

    /// Returns whether both instances have the same router ID, address family and interface, which makes
    /// their adverts indistinguishable.
    pub(super) fn is_same_router(&self, other: &Self) -> bool {
        let setting =
            |instance: &Self, name: &str| instance.node.get(name).map(|node| node.word(1).to_owned());
        let has_same = |name: &str| setting(self, name) == setting(other, name);
        let has_same_adverts = match (self.is_unicast(), other.is_unicast()) {
            (false, false) => has_same("mcast_dst_ip"),
            (true, true) => {
                has_same("unicast_src_ip") && self.peers().iter().any(|peer| other.peers().contains(peer))
            }
            _ => false,
        };
        self.has_same_vrid(other) && has_same("interface") && has_same_adverts
    }

    /// Returns whether both instances have the same router ID and address family.
    pub(in crate::lint) fn has_same_vrid(&self, other: &Self) -> bool {
        let family = |instance: &Self| instance.addresses().first().map(|(_, address)| address.is_ipv6());
        !self.vrid().is_empty() && self.vrid() == other.vrid() && family(self) == family(other)
    }

    /// Returns the authentication type and the eight significant characters of the password. VRRP version 3
    /// and strict mode have no authentication.
    pub(in crate::lint) fn authentication(&self) -> Option<(String, String)> {
        if self.version != VrrpVersion::V2 || self.is_strict() {
            return None;
        }

        let block = self.node.get("authentication")?;
        let setting = |name: &str| block.get(name).map_or("", |node| node.word(1)).to_owned();
        let kind = setting("auth_type");
        let password = setting("auth_pass");
        if kind.is_empty() || password.is_empty() {
            return None;
        }
        Some((kind, password.chars().take(8).collect()))
    }

    /// Returns the source address of the adverts (`unicast_src_ip`), if it is configured.
    pub(in crate::lint) fn source_address(&self) -> Option<IpAddr> {
        self.node.get("unicast_src_ip")?.word(1).parse().ok()
    }

    /// Returns the addresses in `unicast_peer`.
    pub(in crate::lint) fn peers(&self) -> Vec<IpAddr> {
        self.node.values("unicast_peer").filter_map(|node| node.keyword().parse().ok()).collect()
    }

    /// Returns whether the instance has unicast peers. With an empty list, it uses multicast.
    pub(in crate::lint) fn is_unicast(&self) -> bool {
        self.node.values("unicast_peer").next().is_some()
    }

    pub(super) fn is_strict(&self) -> bool {
        match self.node.get("strict_mode") {
            Some(setting) => !matches!(setting.word(1), "off" | "false" | "no"),
            None => self.config.global("vrrp_strict").is_some(),
        }
    }

    /// Returns whether `nopreempt` is written. See [`Self::preempts`] for its effect.
    pub(in crate::lint) fn nopreempt(&self) -> bool {
        self.node.get("nopreempt").is_some()
    }

    pub(in crate::lint) fn starts_as_master(&self) -> bool {
        self.node.get("state").is_some_and(|state| state.word(1) == "MASTER")
    }

    /// Returns whether the instance takes the address from a master of lower priority. `state MASTER` and priority
    /// 255 disable `nopreempt` (keepalived 2.2.7 logs this at startup).
    pub(in crate::lint) fn preempts(&self) -> bool {
        !self.nopreempt() || self.starts_as_master() || self.priority == 255
    }

    /// Returns the advert interval in effect. Version 2 rounds to whole seconds.
    pub(in crate::lint) fn effective_advert_ms(&self) -> u32 {
        match self.version {
            VrrpVersion::V2 => ((self.advert_ms + 500) / 1000 * 1000).max(1000),
            VrrpVersion::V3 => self.advert_ms,
        }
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
}

/// Parses possibly fractional seconds into milliseconds.
fn parse_seconds_as_ms(seconds: &str) -> Option<u32> {
    let seconds: f64 = seconds.parse().ok()?;
    if !(0.0..=255.0).contains(&seconds) {
        return None;
    }
    #[expect(clippy::cast_possible_truncation, clippy::cast_sign_loss, reason = "the range is checked first")]
    Some((seconds * 1000.0).round() as u32)
}
