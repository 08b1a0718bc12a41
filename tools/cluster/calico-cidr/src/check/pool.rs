//! Checks the IP pool's CIDR against the platform's networks, other pools and reserved ranges.

use std::net::IpAddr;

use calico::{InstallMethod, Setting, SettingKind, SettingState};
use records::{Finding, Severity};
use values::cidr::limits;
use values::cidr::{Cidr, Error, Family};

use super::{IPPOOL_REFERENCE, Manifest, SET_COMMAND, is_block_size};

impl Manifest<'_, '_> {
    pub(super) fn check_pool(&self, setting: &Setting) -> Vec<Finding> {
        let want = self.pod_cidr(setting.family).map(|cidr| cidr.to_string());
        let fix = Some(SET_COMMAND.to_owned());
        match setting.state {
            SettingState::Incomplete => {
                let reason = "its name or value is commented out or missing: Calico ignores it and uses another network";
                let reference = Some("calico/node: configureIPPools".to_owned());
                vec![Finding {
                    severity: Severity::Critical,
                    want,
                    fix,
                    reference,
                    ..self.fail(setting, "half", reason)
                }]
            }
            SettingState::Commented | SettingState::Absent
                if setting.install_method == InstallMethod::Canal =>
            {
                Vec::new()
            }
            SettingState::Commented | SettingState::Absent => {
                let reason =
                    "no network set: Calico uses podSubnet of kubeadm-config, or else a free private network";
                vec![Finding { want, fix, ..self.warn(setting, "commented", reason) }]
            }
            SettingState::Active => {
                let cidr_text = setting.value.as_deref().unwrap_or_default();
                match cidr_text.parse::<Cidr>() {
                    Ok(cidr) => self.check_pool_cidr(setting, &cidr, want),
                    Err(error) => vec![self.invalid_cidr(setting, &error)],
                }
            }
        }
    }

    fn invalid_cidr(&self, setting: &Setting, error: &Error) -> Finding {
        let want = match (self.pod_cidr(setting.family), error) {
            (Some(pod_cidr), _) => Some(pod_cidr.to_string()),
            (None, Error::HostBits { network, .. }) => Some(network.to_string()),
            (None, _) => None,
        };

        let reference = Some("projectcalico/node#193".to_owned());
        Finding {
            severity: Severity::Critical,
            want,
            reference,
            ..self.fail(setting, "cidr", error.to_string())
        }
    }

    /// Checks a valid pool CIDR against the platform's networks, earlier pools, reserved ranges and size
    /// limits.
    fn check_pool_cidr(&self, setting: &Setting, cidr: &Cidr, want: Option<String>) -> Vec<Finding> {
        let mut findings = Vec::new();
        if let Some(pod_cidr) = self.pod_cidr(setting.family)
            && pod_cidr != *cidr
        {
            let fix = Some(SET_COMMAND.to_owned());
            let finding = if pod_cidr.covers(cidr) {
                self.warn(setting, "smaller", "smaller than network.pod_cidr: the rest is never used")
            } else {
                let reason = "outside network.pod_cidr: kube-proxy and the nodes treat its pods as external";
                self.fail(setting, "outside", reason)
            };
            let reference = Some("Calico: CALICO_IPV4POOL_CIDR".to_owned());
            findings.push(Finding { want: want.clone(), fix, reference, ..finding });
        }

        if cidr.family() == Family::V6 && want.is_none() && self.pod_cidr(Some(Family::V4)).is_some() {
            let reason = "the manifest has an IPv6 pool, but the platform has no network.pod_cidr6";
            let fix = Some("start again from the original manifest, or set network.pod_cidr6".to_owned());
            findings.push(Finding { fix, ..self.fail(setting, "family", reason) });
        }

        for (path, network) in self.other_networks() {
            if cidr.overlaps(&network) {
                let reason = format!("it overlaps {path} {network}");
                let severity = Severity::Critical;
                findings.push(Finding {
                    severity,
                    want: want.clone(),
                    ..self.fail(setting, "overlap", reason)
                });
            }
        }

        let earlier_settings =
            self.settings.iter().take_while(|candidate| !std::ptr::eq(*candidate, setting));
        for pool in earlier_settings
            .filter(|pool| pool.kind == SettingKind::Cidr && pool.state == SettingState::Active)
        {
            let pool_cidr = pool.value.as_deref().and_then(|text| text.parse::<Cidr>().ok());
            if pool_cidr.is_some_and(|pool_cidr| cidr.overlaps(&pool_cidr)) {
                let reason = format!("it overlaps another pool, {}", pool.field);
                findings.push(Finding {
                    reference: Some(IPPOOL_REFERENCE.into()),
                    ..self.fail(setting, "overlap", reason)
                });
            }
        }

        if let Some(range) = values::cidr::reserved_ranges().find(|range| range.cidr.overlaps(cidr)) {
            let reason = format!("it overlaps {}, which is {}", range.cidr, range.purpose);
            let finding = if range.is_overlap_tolerable {
                self.warn(setting, "reserved", reason)
            } else {
                self.fail(setting, "reserved", reason)
            };
            findings.push(Finding { reference: Some(range.reference.into()), ..finding });
        } else if !cidr.is_private() {
            let reason = "not a private network: pods cannot reach the owners of these addresses";
            let want = want
                .or_else(|| Some("a part of 10.0.0.0/8, 172.16.0.0/12, 192.168.0.0/16 or fd00::/8".into()));
            let reference = Some("RFC 1918, RFC 4193".to_owned());
            findings.push(Finding { want, reference, ..self.warn(setting, "private", reason) });
        }

        if let Some(limit) = limits::check_ip_pool(cidr, self.pool_block_size(setting)) {
            let reference = Some(limit.reference.to_owned());
            let fix = Some(limit.fix);
            findings.push(Finding { fix, reference, ..self.fail(setting, limit.name, limit.reason) });
        }
        findings
    }

    /// Returns the platform's virtual addresses and its networks other than the pod network, each with its
    /// document path.
    fn other_networks(&self) -> Vec<(String, Cidr)> {
        let Some(platform) = self.platform else { return Vec::new() };
        let networks =
            platform::networks(platform).into_iter().filter(|(path, _)| !path.contains("pod_cidr"));
        let host_cidr = |vip: &IpAddr| Cidr::enclosing(*vip, Family::from_address(*vip).bits());
        let vips =
            platform.network.vips.iter().filter_map(host_cidr).map(|vip| ("network.vips".to_owned(), vip));
        networks.chain(vips).collect()
    }

    fn pool_block_size(&self, pool: &Setting) -> u8 {
        let default_block_size = if pool.family == Some(Family::V6) { 122 } else { 26 };
        // The settings of an operator pool share a field path; those of a DaemonSet share the object.
        let is_of_pool = |setting: &&Setting| match pool.field.rsplit_once('.') {
            Some((path, _)) => setting.field.starts_with(path),
            None => setting.object == pool.object,
        };
        let size = self
            .active(SettingKind::BlockSize, pool.family)
            .find(is_of_pool)
            .and_then(|size| size.value.as_ref()?.parse().ok());
        size.filter(|size| is_block_size(*size)).unwrap_or(default_block_size)
    }

    pub(super) fn check_flannel_network(&self, setting: &Setting) -> Vec<Finding> {
        let cidr_text = setting.value.as_deref().unwrap_or_default();
        match (cidr_text.parse::<Cidr>(), self.pod_cidr(Some(Family::V4))) {
            (Err(error), _) => vec![self.invalid_cidr(setting, &error)],
            (Ok(cidr), Some(pod_cidr)) if cidr != pod_cidr => {
                let reason =
                    "flannel is configured with another network than the one pods get their addresses from";
                let want = Some(pod_cidr.to_string());
                let fix = Some(SET_COMMAND.to_owned());
                vec![Finding {
                    want,
                    fix,
                    severity: Severity::Critical,
                    ..self.fail(setting, "network", reason)
                }]
            }
            _ => Vec::new(),
        }
    }
}
