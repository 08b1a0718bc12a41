//! Compares the manifest with a cluster's existing IP pools, which applying the manifest does not change.

use calico::{
    InstallMethod, Setting, SettingKind, encap_from_modes, encap_name, parse_encap_mode, pool_encapsulations,
};
use records::Finding;
use serde::Deserialize;
use values::cidr::{Cidr, Family};

use crate::check::Manifest;

#[derive(Debug, Deserialize)]
pub(crate) struct IpPool {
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

/// Output of `kubectl get ippools -o json`: a list or a single pool.
#[derive(Deserialize)]
#[serde(untagged)]
enum KubectlOutput {
    List { items: Vec<IpPool> },
    Single(IpPool),
}

/// Parses the output of `kubectl get ippools -o json`.
pub(crate) fn parse_ip_pools(bytes: &[u8]) -> Result<Vec<IpPool>, serde_json::Error> {
    Ok(match serde_json::from_slice(bytes)? {
        KubectlOutput::List { items } => items,
        KubectlOutput::Single(pool) => vec![pool],
    })
}

/// Reports settings that have no effect because the pool already exists with other values.
pub(crate) fn findings(manifest: &Manifest, pools: &[IpPool]) -> Vec<Finding> {
    let pools_in_family =
        |family: Option<Family>| pools.iter().filter(move |pool| Some(pool.spec.cidr.family()) == family);
    let mut findings = Vec::new();
    for setting in manifest.active(SettingKind::Cidr, None) {
        let Some(first_pool) = pools_in_family(setting.family).next() else { continue };
        let desired_cidr = setting.value.as_deref().and_then(|text| text.parse::<Cidr>().ok());
        match pools_in_family(setting.family).find(|pool| Some(pool.spec.cidr) == desired_cidr) {
            None => {
                let live_cidr = first_pool.spec.cidr.to_string();
                let fix = "add a new pool, disable the old one, and restart its pods (Calico: migrate from one IP pool to another)";
                findings.push(no_effect_finding(manifest, setting, first_pool, live_cidr, fix));
            }
            Some(pool) => {
                // The finding points at `size`, which may be commented out. Only the active `size_setting` counts.
                let mut sizes = manifest.settings.iter().filter(|size| size.kind == SettingKind::BlockSize);
                let size = sizes.find(|size| size.family == setting.family).unwrap_or(setting);
                let size_setting = manifest.active(SettingKind::BlockSize, setting.family).next();

                // `set` omits a block size that equals Calico's default, so fall back to the platform's
                // value.
                let cni = manifest.platform.and_then(|platform| platform.cluster.cni.as_ref());
                let is_ipv6 = setting.family == Some(Family::V6);
                let platform_size = cni.map(|cni| if is_ipv6 { cni.block_size6 } else { cni.block_size });
                let desired_size =
                    size_setting.and_then(|size| size.value.as_ref()?.parse().ok()).or(platform_size);

                if let (Some(desired_size), Some(live_size)) = (desired_size, pool.spec.block_size)
                    && desired_size != live_size
                {
                    let fix = "add a new pool, disable the old one, and restart its pods (Calico: change IP pool block size)";
                    let finding = no_effect_finding(manifest, size, pool, live_size.to_string(), fix);
                    findings.push(Finding { want: Some(desired_size.to_string()), ..finding });
                }
            }
        }
    }

    // The operator updates the encapsulation of the pools it created, so only plain manifests are checked.
    for config in pool_encapsulations(manifest.settings)
        .iter()
        .filter(|config| config.setting.install_method == InstallMethod::Manifest)
    {
        // Pools that an administrator has added may have their own encapsulation.
        let family = config.setting.family;
        let cidr = manifest
            .active(SettingKind::Cidr, family)
            .find_map(|cidr| cidr.value.as_ref()?.parse::<Cidr>().ok());
        let matching_pool = pools_in_family(family).find(|pool| Some(pool.spec.cidr) == cidr);
        let find_default_pool =
            || pools_in_family(family).find(|pool| pool.metadata.name.starts_with("default-ipv"));

        if let Some(pool) =
            matching_pool.or_else(find_default_pool).or_else(|| pools_in_family(family).next())
        {
            let live_encap = parse_encap_mode(&pool.spec.ipip_mode)
                .zip(parse_encap_mode(&pool.spec.vxlan_mode))
                .and_then(|(i, v)| encap_from_modes(i, v));

            if let (Some(live_encap), Some(desired_encap)) = (live_encap, config.encap)
                && live_encap != desired_encap
            {
                let fix = format!(
                    "kubectl patch ippool {} --type merge, with its ipipMode and vxlanMode",
                    pool.metadata.name
                );
                let finding = no_effect_finding(
                    manifest,
                    config.setting,
                    pool,
                    encap_name(live_encap).to_owned(),
                    &fix,
                );
                findings.push(Finding { want: Some(encap_name(desired_encap).to_owned()), ..finding });
            }
        }
    }

    findings
}

fn no_effect_finding(
    manifest: &Manifest,
    setting: &Setting,
    pool: &IpPool,
    live: String,
    fix: &str,
) -> Finding {
    let reason = format!("no effect after the installation: the pool {} already exists", pool.metadata.name);
    Finding {
        current: Some(live),
        want: setting.value.clone(),
        fix: Some(fix.to_owned()),
        reference: Some("projectcalico/calico#1378".into()),
        ..manifest.fail(setting, "no-effect", reason)
    }
}
