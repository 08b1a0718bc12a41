//! How packets are wrapped.

use calico::{InstallMethod, SettingKind, encap_name, pool_encapsulations};
use cidr::Family;
use platform::Encap;
use records::{Finding, Severity};

use super::{FIXED, IPPOOL, Manifest};

impl Manifest<'_, '_> {
    /// How packets are wrapped: whether that makes sense, and whether the platform wants it so.
    pub(super) fn wrapping(&self) -> Vec<Finding> {
        let mut found = Vec::new();
        for wrapping in pool_encapsulations(self.settings)
            .iter()
            .filter(|wrapping| wrapping.setting.install_method != InstallMethod::Canal)
        {
            let current = Some(wrapping.raw_value.clone()).filter(|said| !said.is_empty());
            let six = wrapping.setting.family == Some(Family::V6);
            let wanted =
                self.platform.and_then(|platform| platform.cluster.cni.as_ref()).map(|cni| cni.encap);
            let wanted = wanted.filter(|_| !six || self.pods(Some(Family::V6)).is_some());
            let want = wanted.map(|encap| encap_name(encap).to_owned());
            let Some(encap) = wrapping.encap else {
                let why = "IP in IP and VXLAN are both on, or one has a value that Calico does not know";
                let reference = Some(IPPOOL.to_owned());
                let severity = Severity::Critical;
                found.push(Finding {
                    severity,
                    current,
                    want,
                    reference,
                    ..self.fail(wrapping.setting, "encap", why)
                });
                continue;
            };
            if self.has_pool_elsewhere(encap) {
                let why = "the encapsulation is set in the pool, which this file does not create";
                let fix = Some("kubectl get ippools -o yaml shows it".to_owned());
                found.push(Finding { current, want, fix, ..self.warn(wrapping.setting, "encap", why) });
                continue;
            }
            if wanted.is_some_and(|wanted| wanted != encap) {
                let (current, fix) = (Some(encap_name(encap).to_owned()), Some(FIXED.to_owned()));
                let why = "not the encapsulation that the platform sets";
                found.push(Finding { current, want, fix, ..self.fail(wrapping.setting, "encap", why) });
            }
            found.extend(self.backend(encap));
        }
        found
    }

    /// Whether the backend is for VXLAN while no pool is described here: kubespray makes it beforehand.
    fn has_pool_elsewhere(&self, encap: Encap) -> bool {
        let vxlan =
            self.active(SettingKind::Backend, None).any(|backend| backend.value.as_deref() == Some("vxlan"));
        vxlan && encap == Encap::None && self.active(SettingKind::Cidr, None).next().is_none()
    }

    /// All but VXLAN needs BGP.
    fn backend(&self, encap: Encap) -> Option<Finding> {
        let mut backends = self.active(SettingKind::Backend, None);
        let off = backends.find(|backend| matches!(backend.value.as_deref(), Some("vxlan" | "Disabled")))?;
        let (want, fix) = match off.install_method {
            InstallMethod::Operator => {
                ("Enabled", "spec.calicoNetwork.bgp: Enabled; or an encapsulation of VXLAN")
            }
            _ => ("bird", "calico_backend: bird, with -bird-live and -bird-ready in the probes; or VXLAN"),
        };
        let why = format!(
            "{} needs routes between nodes, and without BGP nothing distributes them",
            encap_name(encap)
        );
        let (severity, want, fix) = (Severity::Critical, Some(want.into()), Some(fix.into()));
        let needed = !matches!(encap, Encap::Vxlan | Encap::VxlanCrossSubnet);
        needed.then(|| Finding { severity, want, fix, ..self.fail(off, "backend", why) })
    }
}
