//! Judges what a manifest says.

mod pool;
mod wrapping;

use std::net::IpAddr;

use calico::{InstallMethod, Setting, SettingKind, SettingState, pool_encapsulations};
use cidr::limits::Encapsulation;
use cidr::{Cidr, Family};
use platform::{Encap, Platform, Role};
use records::{Finding, Severity, Status};

/// A manifest, and what it is held against.
pub(crate) struct Manifest<'a, 's> {
    pub(crate) file: String,
    pub(crate) settings: &'a [Setting<'s>],
    pub(crate) platform: Option<&'a Platform>,
}

const IPPOOL: &str = "Calico: IPPool";
const FIXED: &str = "calico-cidr set --platform platform.yaml";

/// Whether Calico takes blocks of so many bits, in either family.
pub(crate) fn is_block_size(size: u8) -> bool {
    matches!(size, 20..=32 | 116..=128)
}

/// Whether a finding is about the values that set writes: a failure keeps it from writing them.
pub(crate) fn is_about_set(finding: &Finding) -> bool {
    let known =
        ["cidr", "outside", "family", "overlap", "reserved", "private", "pool-size", "backend", "no-effect"];
    known.contains(&finding.check.as_str())
}

impl Manifest<'_, '_> {
    /// Everything that is wrong with it.
    pub(crate) fn findings(&self) -> Vec<Finding> {
        let mut found = Vec::new();
        for setting in self.settings {
            if let Some(line) = setting.overridden_line {
                let why = format!("set twice, on line {line} too: tools disagree on which one counts");
                let fix = Some("remove one of the two".to_owned());
                found.push(Finding { fix, ..self.warn(setting, "duplicate", why) });
            }
            match setting.kind {
                SettingKind::Cidr => found.extend(self.pool(setting)),
                SettingKind::FlannelNetwork => found.extend(self.network(setting)),
                SettingKind::BlockSize => found.extend(self.block_size(setting)),
                SettingKind::Autodetect if setting.install_method != InstallMethod::Canal => {
                    found.extend(self.autodetect(setting))
                }
                SettingKind::Mtu => found.extend(self.mtu(setting)),
                SettingKind::AssignIpv6 => found.extend(self.assign_ipv6(setting)),
                _ => {}
            }
        }
        found.extend(self.wrapping());
        found
    }

    /// A failure at a setting.
    pub(crate) fn fail(&self, setting: &Setting, check: &str, why: impl Into<String>) -> Finding {
        Finding {
            tool: "calico-cidr".into(),
            target: setting.field.clone(),
            check: check.to_owned(),
            status: Status::Fail,
            severity: Severity::High,
            file: Some(self.file.clone()),
            line: setting.line,
            current: setting.value.clone(),
            why: why.into(),
            ..Finding::default()
        }
    }

    /// Something that works, but asks for trouble.
    pub(crate) fn warn(&self, setting: &Setting, check: &str, why: impl Into<String>) -> Finding {
        Finding { status: Status::Warn, severity: Severity::Medium, ..self.fail(setting, check, why) }
    }

    /// The settings of a name and a family that count.
    pub(crate) fn active(
        &self,
        name: SettingKind,
        family: Option<Family>,
    ) -> impl Iterator<Item = &Setting<'_>> {
        let counts = move |setting: &&Setting| {
            setting.kind == name
                && setting.state == SettingState::Active
                && (family.is_none() || setting.family == family)
        };
        self.settings.iter().filter(counts)
    }

    /// The pods' network of a family in the platform document.
    fn pods(&self, family: Option<Family>) -> Option<Cidr> {
        let network = &self.platform?.network;
        if family == Some(Family::V6) { network.pod_cidr6 } else { network.pod_cidr }
    }

    fn block_size(&self, setting: &Setting) -> Option<Finding> {
        let six = setting.family == Some(Family::V6);
        let (from, to, default) = if six { (116, 128, 122) } else { (20, 32, 26) };
        let written = setting.value.as_deref().filter(|_| setting.state == SettingState::Active);
        let size = written.map_or(Some(default), |text| text.parse::<u8>().ok());
        let Some(size) = size.filter(|size| (from..=to).contains(size)) else {
            let want = Some(format!("{from} to {to}"));
            let finding = self.fail(setting, "block-size", "Calico does not start with it");
            return Some(Finding { want, reference: Some(IPPOOL.into()), ..finding });
        };
        let cni = self.platform?.cluster.cni.as_ref()?;
        let want = if six { cni.block_size6 } else { cni.block_size };
        let asked =
            setting.install_method != InstallMethod::Canal && (!six || self.pods(setting.family).is_some());
        (asked && size != want).then(|| Finding {
            current: Some(size.to_string()),
            want: Some(want.to_string()),
            fix: Some(FIXED.into()),
            reference: Some(IPPOOL.into()),
            ..self.fail(setting, "block-size", "not what the platform says, and fixed once the pool exists")
        })
    }

    fn autodetect(&self, setting: &Setting) -> Option<Finding> {
        let platform = self.platform?;
        if setting.family == Some(Family::V6) && platform.network.pod_cidr6.is_none() {
            return None;
        }
        // `IP` from the field status.hostIP is the kubelet's word for it, as kubespray has it.
        let is_given =
            self.active(SettingKind::NodeAddress, setting.family).any(|address| address.value.is_none());
        let default = if is_given { "kubernetes-internal-ip" } else { "first-found" };
        let way =
            setting.value.as_deref().filter(|_| setting.state == SettingState::Active).unwrap_or(default);
        let wanted = platform.cluster.cni.as_ref().map(|cni| cni.autodetect.clone());
        let differs = wanted.as_ref().is_some_and(|wanted| wanted != way);
        let current = Some(way.to_owned());
        let Some(vip) = platform.network.vips.iter().find(|vip| may_take(way, **vip)) else {
            let finding = self.fail(setting, "autodetect", "not how the platform finds a node's address");
            return differs.then(|| Finding { current, want: wanted, fix: Some(FIXED.into()), ..finding });
        };
        let on_nodes =
            platform.balancers().any(|host| host.has_role(Role::ControlPlane) || host.has_role(Role::Worker));
        let why = format!("the node that holds the virtual address {vip} may use it as its own");
        let finding = match (on_nodes, differs) {
            (true, _) => {
                Finding { severity: Severity::Critical, ..self.fail(setting, "autodetect-vip", why) }
            }
            (false, true) => self.fail(setting, "autodetect-vip", why),
            (false, false) => self.warn(setting, "autodetect-vip", why),
        };
        Some(Finding {
            current,
            want: wanted.filter(|_| differs).or_else(|| Some("kubernetes-internal-ip".into())),
            fix: Some(
                "calico-cidr set --autodetect kubernetes-internal-ip, and node-ip for the kubelets".into(),
            ),
            reference: Some("projectcalico/calico#5094".into()),
            ..finding
        })
    }

    fn mtu(&self, setting: &Setting) -> Option<Finding> {
        let platform = self.platform?;
        let mtu: u32 = setting.value.as_ref()?.parse().ok().filter(|mtu| *mtu > 0)?;
        let wrapping = pool_encapsulations(self.settings).into_iter().find_map(|wrapping| wrapping.encap);
        let wrapping =
            if setting.install_method == InstallMethod::Canal { Some(Encap::Vxlan) } else { wrapping };
        let overhead = Encapsulation {
            ipip: matches!(wrapping, Some(Encap::Ipip | Encap::IpipCrossSubnet)),
            vxlan: matches!(wrapping, Some(Encap::Vxlan | Encap::VxlanCrossSubnet)),
            wireguard: platform.cluster.cni.as_ref().is_some_and(|cni| cni.wireguard),
        };
        let only_v6 = platform.hosts.iter().all(|host| host.ip.is_none());
        let left =
            platform.network.mtu - overhead.overhead_bytes(if only_v6 { Family::V6 } else { Family::V4 });
        (mtu > left).then(|| Finding {
            want: Some(format!("0 (Calico detects it), or at most {left}")),
            reference: Some("projectcalico/calico#9718".into()),
            ..self.fail(
                setting,
                "mtu",
                format!("network.mtu {} leaves {left} for pods", platform.network.mtu),
            )
        })
    }

    fn assign_ipv6(&self, setting: &Setting) -> Option<Finding> {
        let pools = self.active(SettingKind::Cidr, Some(Family::V6)).next().is_some();
        (pools && setting.value.as_deref() != Some("true")).then(|| Finding {
            want: Some("\"assign_ipv6\": \"true\" beside \"type\": \"calico-ipam\"".into()),
            fix: Some("calico-cidr set --cidr, with the network of IPv6".into()),
            reference: Some("Calico: configure dual stack or IPv6 only".into()),
            ..self.fail(
                setting,
                "assign-ipv6",
                "an IPv6 pool exists, but the plugin assigns no addresses from it",
            )
        })
    }
}

/// Whether a way to find a node's address may find a virtual one.
fn may_take(way: &str, vip: IpAddr) -> bool {
    match way.split_once('=') {
        None => way == "first-found",
        Some(("cidr", list)) => {
            list.split(',').filter_map(|cidr| cidr.parse::<Cidr>().ok()).any(|cidr| cidr.contains(vip))
        }
        Some(_) => false,
    }
}
