//! The pools a cluster has, against the manifest: what is there stays.

use calico::{
    InstallMethod, Setting, SettingKind, encap_from_modes, encap_name, parse_encap_mode, pool_encapsulations,
};
use cidr::{Cidr, Family};
use records::Finding;
use serde::Deserialize;

use crate::check::Manifest;

/// A pool of the cluster.
#[derive(Debug, Deserialize)]
pub(crate) struct Pool {
    metadata: Metadata,
    spec: Spec,
}

#[derive(Debug, Deserialize)]
struct Metadata {
    name: String,
}

#[derive(Debug, Deserialize)]
#[serde(rename_all = "camelCase")]
struct Spec {
    cidr: Cidr,
    block_size: Option<u8>,
    #[serde(default)]
    ipip_mode: String,
    #[serde(default)]
    vxlan_mode: String,
}

/// What `kubectl get ippools -o json` prints: a list, or one.
#[derive(Deserialize)]
#[serde(untagged)]
enum Printed {
    List { items: Vec<Pool> },
    One(Pool),
}

/// Reads the pools of a cluster.
pub(crate) fn parse(bytes: &[u8]) -> Result<Vec<Pool>, serde_json::Error> {
    Ok(match serde_json::from_slice(bytes)? {
        Printed::List { items } => items,
        Printed::One(pool) => vec![pool],
    })
}

/// What the manifest says in vain.
pub(crate) fn findings(manifest: &Manifest, pools: &[Pool]) -> Vec<Finding> {
    let of_family =
        |family: Option<Family>| pools.iter().filter(move |pool| Some(pool.spec.cidr.family()) == family);
    let mut found = Vec::new();
    for setting in manifest.active(SettingKind::Cidr, None) {
        let Some(first) = of_family(setting.family).next() else { continue };
        let wanted = setting.value.as_deref().and_then(|text| text.parse::<Cidr>().ok());
        match of_family(setting.family).find(|pool| Some(pool.spec.cidr) == wanted) {
            None => {
                let live = first.spec.cidr.to_string();
                let fix = "add a new pool, disable the old one, and restart its pods (Calico: migrate from one IP pool to another)";
                found.push(in_vain(manifest, setting, first, live, fix));
            }
            Some(pool) => {
                let mut sizes = manifest.settings.iter().filter(|size| size.kind == SettingKind::BlockSize);
                let size = sizes.find(|size| size.family == setting.family).unwrap_or(setting);
                let written = manifest.active(SettingKind::BlockSize, setting.family).next();
                // set does not write Calico's default, even if the platform asks for it.
                let cni = manifest.platform.and_then(|platform| platform.cluster.cni.as_ref());
                let is_six = setting.family == Some(Family::V6);
                let planned = cni.map(|cni| if is_six { cni.block_size6 } else { cni.block_size });
                let wanted = written.and_then(|size| size.value.as_ref()?.parse().ok()).or(planned);
                if let (Some(wanted), Some(live)) = (wanted, pool.spec.block_size)
                    && wanted != live
                {
                    let fix = "add a new pool, disable the old one, and restart its pods (Calico: change IP pool block size)";
                    let finding = in_vain(manifest, size, pool, live.to_string(), fix);
                    found.push(Finding { want: Some(wanted.to_string()), ..finding });
                }
            }
        }
    }
    // The operator writes wrappings into the pools it made.
    for wrapping in pool_encapsulations(manifest.settings)
        .iter()
        .filter(|wrapping| wrapping.setting.install_method == InstallMethod::Manifest)
    {
        // Pools that an administrator has added may have their own encapsulation.
        let family = wrapping.setting.family;
        let cidr = manifest
            .active(SettingKind::Cidr, family)
            .find_map(|cidr| cidr.value.as_ref()?.parse::<Cidr>().ok());
        let own = of_family(family).find(|pool| Some(pool.spec.cidr) == cidr);
        let default = || of_family(family).find(|pool| pool.metadata.name.starts_with("default-ipv"));
        if let Some(pool) = own.or_else(default).or_else(|| of_family(family).next()) {
            let live = parse_encap_mode(&pool.spec.ipip_mode)
                .zip(parse_encap_mode(&pool.spec.vxlan_mode))
                .and_then(|(i, v)| encap_from_modes(i, v));
            if let (Some(live), Some(wanted)) = (live, wrapping.encap)
                && live != wanted
            {
                let fix = format!(
                    "kubectl patch ippool {} --type merge, with its ipipMode and vxlanMode",
                    pool.metadata.name
                );
                let finding = in_vain(manifest, wrapping.setting, pool, encap_name(live).to_owned(), &fix);
                found.push(Finding { want: Some(encap_name(wanted).to_owned()), ..finding });
            }
        }
    }
    found
}

fn in_vain(manifest: &Manifest, setting: &Setting, pool: &Pool, live: String, fix: &str) -> Finding {
    let why = format!("no effect after the installation: the pool {} already exists", pool.metadata.name);
    Finding {
        current: Some(live),
        want: setting.value.clone(),
        fix: Some(fix.to_owned()),
        reference: Some("projectcalico/calico#1378".into()),
        ..manifest.fail(setting, "no-effect", why)
    }
}
