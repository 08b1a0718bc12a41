//! Validates the network settings of a manifest.

mod encapsulation;
mod pool;

use std::net::IpAddr;

use calico::{InstallMethod, Setting, SettingKind, SettingState, pool_encapsulations};
use platform::{Encap, Platform, Role};
use records::{Finding, Severity, Status};
use values::cidr::limits::Encapsulation;
use values::cidr::{Cidr, Family};

/// A manifest's settings, and the platform document to check them against.
pub(crate) struct Manifest<'a, 's> {
    pub(crate) file: String,
    pub(crate) settings: &'a [Setting<'s>],
    pub(crate) platform: Option<&'a Platform>,
}

const IPPOOL_REFERENCE: &str = "Calico: IPPool";
const SET_COMMAND: &str = "calico-cidr set --platform platform.yaml";

/// Returns whether Calico accepts this prefix length as an IPv4 or IPv6 block size.
pub(crate) fn is_block_size(size: u8) -> bool {
    matches!(size, 20..=32 | 116..=128)
}

/// Returns whether a finding concerns the values that `set` writes. Only these findings can make `set` fail.
pub(crate) fn applies_to_set(finding: &Finding) -> bool {
    let checks =
        ["cidr", "outside", "family", "overlap", "reserved", "private", "pool-size", "backend", "no-effect"];
    checks.contains(&finding.check.as_str())
}

impl Manifest<'_, '_> {
    pub(crate) fn findings(&self) -> Vec<Finding> {
        let mut findings = Vec::new();
        for setting in self.settings {
            if let Some(line) = setting.overridden_line {
                let reason = format!("set twice, on line {line} too: tools disagree on which one counts");
                let fix = Some("remove one of the two".to_owned());
                findings.push(Finding { fix, ..self.warn(setting, "duplicate", reason) });
            }

            match setting.kind {
                SettingKind::Cidr => findings.extend(self.check_pool(setting)),
                SettingKind::FlannelNetwork => findings.extend(self.check_flannel_network(setting)),
                SettingKind::BlockSize => findings.extend(self.check_block_size(setting)),
                SettingKind::Autodetect if setting.install_method != InstallMethod::Canal => {
                    findings.extend(self.check_autodetect(setting));
                }
                SettingKind::Mtu => findings.extend(self.check_mtu(setting)),
                SettingKind::AssignIpv6 => findings.extend(self.check_assign_ipv6(setting)),
                _ => {}
            }
        }

        findings.extend(self.check_encapsulation());
        findings
    }

    /// Builds a failed finding that points at `setting`.
    pub(crate) fn fail(&self, setting: &Setting, check: &str, reason: impl Into<String>) -> Finding {
        Finding {
            tool: "calico-cidr".into(),
            target: setting.field.clone(),
            check: check.to_owned(),
            status: Status::Fail,
            severity: Severity::High,
            file: Some(self.file.clone()),
            line: setting.line,
            current: setting.value.clone(),
            why: reason.into(),
            ..Finding::default()
        }
    }

    /// Builds a warning for a setting that works but is risky.
    pub(crate) fn warn(&self, setting: &Setting, check: &str, reason: impl Into<String>) -> Finding {
        Finding { status: Status::Warn, severity: Severity::Medium, ..self.fail(setting, check, reason) }
    }

    /// Returns the active settings with this name, in `family` or, if that is `None`, in any family.
    pub(crate) fn active(
        &self,
        kind: SettingKind,
        family: Option<Family>,
    ) -> impl Iterator<Item = &Setting<'_>> {
        let is_match = move |setting: &&Setting| {
            setting.kind == kind
                && setting.state == SettingState::Active
                && (family.is_none() || setting.family == family)
        };
        self.settings.iter().filter(is_match)
    }

    /// Returns the platform's pod network for an address family.
    fn pod_cidr(&self, family: Option<Family>) -> Option<Cidr> {
        let network = &self.platform?.network;
        if family == Some(Family::V6) { network.pod_cidr6 } else { network.pod_cidr }
    }

    fn check_block_size(&self, setting: &Setting) -> Option<Finding> {
        let is_ipv6 = setting.family == Some(Family::V6);
        let (min, max, default) = if is_ipv6 { (116, 128, 122) } else { (20, 32, 26) };
        let configured_size =
            if setting.state == SettingState::Active { setting.value.as_deref() } else { None };
        let block_size = configured_size.map_or(Some(default), |text| text.parse::<u8>().ok());
        let Some(block_size) = block_size.filter(|block_size| (min..=max).contains(block_size)) else {
            let want = Some(format!("{min} to {max}"));
            let finding = self.fail(setting, "block-size", "Calico does not start with it");
            return Some(Finding { want, reference: Some(IPPOOL_REFERENCE.into()), ..finding });
        };

        let cni = self.platform?.cluster.cni.as_ref()?;
        let expected_size = if is_ipv6 { cni.block_size6 } else { cni.block_size };
        let is_required = setting.install_method != InstallMethod::Canal
            && (!is_ipv6 || self.pod_cidr(setting.family).is_some());
        if !is_required || block_size == expected_size {
            return None;
        }

        Some(Finding {
            current: Some(block_size.to_string()),
            want: Some(expected_size.to_string()),
            fix: Some(SET_COMMAND.into()),
            reference: Some(IPPOOL_REFERENCE.into()),
            ..self.fail(setting, "block-size", "not what the platform says, and fixed once the pool exists")
        })
    }

    fn check_autodetect(&self, setting: &Setting) -> Option<Finding> {
        let platform = self.platform?;
        if setting.family == Some(Family::V6) && platform.network.pod_cidr6.is_none() {
            return None;
        }

        // If `IP` is set from `status.hostIP`, as kubespray does, Calico uses the kubelet's node address.
        let has_ip_from_field =
            self.active(SettingKind::NodeAddress, setting.family).any(|address| address.value.is_none());
        let default = if has_ip_from_field { "kubernetes-internal-ip" } else { "first-found" };
        let method =
            setting.value.as_deref().filter(|_| setting.state == SettingState::Active).unwrap_or(default);
        let expected_method = platform.cluster.cni.as_ref().map(|cni| cni.autodetect.clone());
        let differs = expected_method.as_ref().is_some_and(|expected_method| expected_method != method);
        let current_method = Some(method.to_owned());

        let Some(vip) = platform.network.vips.iter().find(|vip| can_detect_vip(method, **vip)) else {
            let finding = self.fail(setting, "autodetect", "not how the platform finds a node's address");
            return if differs {
                Some(Finding {
                    current: current_method,
                    want: expected_method,
                    fix: Some(SET_COMMAND.into()),
                    ..finding
                })
            } else {
                None
            };
        };

        let is_vip_on_nodes =
            platform.balancers().any(|host| host.has_role(Role::ControlPlane) || host.has_role(Role::Worker));
        let reason = format!("the node that holds the virtual address {vip} may use it as its own");
        let finding = match (is_vip_on_nodes, differs) {
            (true, _) => {
                Finding { severity: Severity::Critical, ..self.fail(setting, "autodetect-vip", reason) }
            }
            (false, true) => self.fail(setting, "autodetect-vip", reason),
            (false, false) => self.warn(setting, "autodetect-vip", reason),
        };

        Some(Finding {
            current: current_method,
            want: expected_method.filter(|_| differs).or_else(|| Some("kubernetes-internal-ip".into())),
            fix: Some(
                "calico-cidr set --autodetect kubernetes-internal-ip, and node-ip for the kubelets".into(),
            ),
            reference: Some("projectcalico/calico#5094".into()),
            ..finding
        })
    }

    fn check_mtu(&self, setting: &Setting) -> Option<Finding> {
        let platform = self.platform?;
        let mtu: u32 = setting.value.as_ref()?.parse().ok().filter(|mtu| *mtu > 0)?;
        let encap = pool_encapsulations(self.settings).into_iter().find_map(|config| config.encap);
        let encap = if setting.install_method == InstallMethod::Canal { Some(Encap::Vxlan) } else { encap };
        let overhead = Encapsulation {
            ipip: matches!(encap, Some(Encap::Ipip | Encap::IpipCrossSubnet)),
            vxlan: matches!(encap, Some(Encap::Vxlan | Encap::VxlanCrossSubnet)),
            wireguard: platform.cluster.cni.as_ref().is_some_and(|cni| cni.wireguard),
        };

        let is_ipv6_only = platform.hosts.iter().all(|host| host.ip.is_none());
        let max_mtu = platform.network.mtu
            - overhead.overhead_bytes(if is_ipv6_only { Family::V6 } else { Family::V4 });

        if mtu > max_mtu {
            Some(Finding {
                want: Some(format!("0 (Calico detects it), or at most {max_mtu}")),
                reference: Some("projectcalico/calico#9718".into()),
                ..self.fail(
                    setting,
                    "mtu",
                    format!("network.mtu {} leaves {max_mtu} for pods", platform.network.mtu),
                )
            })
        } else {
            None
        }
    }

    fn check_assign_ipv6(&self, setting: &Setting) -> Option<Finding> {
        let has_ipv6_pool = self.active(SettingKind::Cidr, Some(Family::V6)).next().is_some();
        if !has_ipv6_pool || setting.value.as_deref() == Some("true") {
            return None;
        }

        Some(Finding {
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

/// Returns whether an autodetection method could pick the virtual address as a node's address.
fn can_detect_vip(method: &str, vip: IpAddr) -> bool {
    match method.split_once('=') {
        None => method == "first-found",
        Some(("cidr", list)) => {
            list.split(',').filter_map(|cidr| cidr.parse::<Cidr>().ok()).any(|cidr| cidr.contains(vip))
        }
        Some(_) => false,
    }
}
