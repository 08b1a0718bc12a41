//! Checks the encapsulation settings (IP in IP, VXLAN).

use calico::{InstallMethod, SettingKind, encap_name, pool_encapsulations};
use platform::Encap;
use records::{Finding, Severity};
use values::cidr::Family;

use super::{IPPOOL_REFERENCE, Manifest, SET_COMMAND};

impl Manifest<'_, '_> {
    /// Checks that each encapsulation is valid and matches the platform document.
    pub(super) fn check_encapsulation(&self) -> Vec<Finding> {
        let mut findings = Vec::new();
        for config in pool_encapsulations(self.settings)
            .iter()
            .filter(|config| config.setting.install_method != InstallMethod::Canal)
        {
            let current_encap = Some(config.raw_value.clone()).filter(|text| !text.is_empty());
            let is_ipv6 = config.setting.family == Some(Family::V6);
            let expected_encap =
                self.platform.and_then(|platform| platform.cluster.cni.as_ref()).map(|cni| cni.encap);
            let expected_encap =
                expected_encap.filter(|_| !is_ipv6 || self.pod_cidr(Some(Family::V6)).is_some());
            let want = expected_encap.map(|encap| encap_name(encap).to_owned());

            let Some(encap) = config.encap else {
                let reason = "IP in IP and VXLAN are both on, or one has a value that Calico does not know";
                let reference = Some(IPPOOL_REFERENCE.to_owned());
                let severity = Severity::Critical;
                findings.push(Finding {
                    severity,
                    current: current_encap,
                    want,
                    reference,
                    ..self.fail(config.setting, "encap", reason)
                });
                continue;
            };

            if self.has_external_pool(encap) {
                let reason = "the encapsulation is set in the pool, which this file does not create";
                let fix = Some("kubectl get ippools -o yaml shows it".to_owned());
                findings.push(Finding {
                    current: current_encap,
                    want,
                    fix,
                    ..self.warn(config.setting, "encap", reason)
                });
                continue;
            }

            if expected_encap.is_some_and(|expected_encap| expected_encap != encap) {
                let current_encap = Some(encap_name(encap).to_owned());
                let fix = Some(SET_COMMAND.to_owned());
                let reason = "not the encapsulation that the platform sets";
                findings.push(Finding {
                    current: current_encap,
                    want,
                    fix,
                    ..self.fail(config.setting, "encap", reason)
                });
            }

            findings.extend(self.check_backend(encap));
        }

        findings
    }

    /// Returns whether the backend is VXLAN although the manifest defines no pool. kubespray creates the pool
    /// beforehand.
    fn has_external_pool(&self, encap: Encap) -> bool {
        let is_vxlan_backend =
            self.active(SettingKind::Backend, None).any(|backend| backend.value.as_deref() == Some("vxlan"));
        is_vxlan_backend && encap == Encap::None && self.active(SettingKind::Cidr, None).next().is_none()
    }

    /// Fails if BGP is disabled and the encapsulation needs it, as every one except VXLAN does.
    fn check_backend(&self, encap: Encap) -> Option<Finding> {
        let mut backends = self.active(SettingKind::Backend, None);
        let non_bgp_backend =
            backends.find(|backend| matches!(backend.value.as_deref(), Some("vxlan" | "Disabled")))?;
        let (want, fix) = match non_bgp_backend.install_method {
            InstallMethod::Operator => {
                ("Enabled", "spec.calicoNetwork.bgp: Enabled; or an encapsulation of VXLAN")
            }
            _ => ("bird", "calico_backend: bird, with -bird-live and -bird-ready in the probes; or VXLAN"),
        };

        let reason = format!(
            "{} needs routes between nodes, and without BGP nothing distributes them",
            encap_name(encap)
        );
        let severity = Severity::Critical;
        let want = Some(want.into());
        let fix = Some(fix.into());
        let needs_bgp = !matches!(encap, Encap::Vxlan | Encap::VxlanCrossSubnet);
        if !needs_bgp {
            return None;
        }

        Some(Finding { severity, want, fix, ..self.fail(non_bgp_backend, "backend", reason) })
    }
}
