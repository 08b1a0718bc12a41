//! What Clair 4's matcher answers for a manifest: maps by numbers, and who belongs to whom.

use std::collections::BTreeMap;

use records::Status;
use serde_json::{Map, Value, json};

use super::Scanned;
use crate::scan::capital;

pub(super) fn report(scan: &Scanned) -> Value {
    let distro = scan.bom.list.distro.as_deref();
    let distribution = distro.map(|distro| {
        let (id, version) = distro.split_once('-').unwrap_or((distro, ""));
        json!({"id": "1", "did": id, "name": id, "version": version, "version_id": version, "pretty_name": distro})
    });
    let (mut packages, mut environments, mut numbers) = (Map::new(), Map::new(), BTreeMap::new());
    for package in &scan.bom.packages {
        let number = *numbers.entry(package.purl.as_str()).or_insert_with(|| packages.len() + 1);
        let id = number.to_string();
        let source = package
            .source_name
            .as_ref()
            .map(|name| json!({"id": "", "name": name, "version": package.source_version, "kind": "source"}));
        packages.entry(&id).or_insert_with(|| {
            json!({"id": id, "name": package.name, "version": package.version, "kind": "binary", "source": source})
        });
        let place = json!({
            "package_db": package.location,
            "introduced_in": package.layer.as_ref().map(|layer| &layer.diff_id),
            "distribution_id": if package.kind.is_distro() && distro.is_some() { "1" } else { "" },
        });
        if let Some(places) = environments.entry(&id).or_insert_with(|| json!([])).as_array_mut() {
            places.push(place);
        }
    }
    let (mut vulnerabilities, mut belongs) = (Map::new(), Map::new());
    let counted = scan.findings.iter().filter(|found| found.finding.status != Status::NotApplicable);
    for (number, found) in (1_usize..).zip(counted) {
        let finding = &found.finding;
        let severity = capital(finding.severity);
        let id = number.to_string();
        let package = numbers.get(found.package.purl.as_str()).map(ToString::to_string).unwrap_or_default();
        vulnerabilities.insert(
            id.clone(),
            json!({
                "id": id,
                "updater": found.matched.feed,
                "name": finding.check,
                "description": finding.why,
                "issued": found.published,
                "links": finding.reference.as_deref().unwrap_or_default(),
                "severity": severity,
                // Clair knows no `Info`.
                "normalized_severity": if severity == "Info" { "Negligible" } else { severity },
                "package": {"name": found.package.source_name.as_ref().unwrap_or(&found.package.name)},
                "distribution": distribution,
                "fixed_in_version": finding.want.as_deref().unwrap_or_default(),
            }),
        );
        if let Some(all) = belongs.entry(package).or_insert_with(|| json!([])).as_array_mut() {
            all.push(json!(id));
        }
    }
    json!({
        "manifest_hash": scan.coverage.digest,
        "packages": packages,
        "distributions": distribution.map_or_else(|| json!({}), |distribution| json!({"1": distribution})),
        "repository": {},
        "environments": environments,
        "vulnerabilities": vulnerabilities,
        "package_vulnerabilities": belongs,
    })
}

#[cfg(test)]
mod tests {
    use image_records::{Coverage, Package};
    use records::PackageType;

    use super::*;

    #[test]
    fn a_package_is_of_no_distribution_where_the_image_names_none() {
        let coverage = Coverage {
            target: "app".to_owned(),
            digest: None,
            sets: Vec::new(),
            unread: Vec::new(),
            findings: 0,
            error: None,
        };
        let now = std::time::SystemTime::UNIX_EPOCH;
        let package = Package::new(PackageType::Deb, "bash", "5.2-1", "var/lib/dpkg/status");
        let mut bom = sbom::Bom { packages: vec![package], ..sbom::Bom::default() };
        for (distro, id) in [(None, ""), (Some("debian-12"), "1")] {
            bom.list.distro = distro.map(str::to_owned);
            let report = report(&Scanned { bom: &bom, findings: &[], coverage: &coverage, now });
            assert_eq!(report["environments"]["1"][0]["distribution_id"], id);
            assert_eq!(report["distributions"].get("1").is_some(), distro.is_some());
        }
    }
}
