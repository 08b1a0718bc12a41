//! Clair 4's vulnerability report: packages and vulnerabilities keyed by numeric ID, and the mapping between
//! them.

use std::collections::BTreeMap;

use records::Status;
use serde_json::{Map, Value, json};

use super::ScanResult;
use crate::scan::severity_label;

pub(super) fn report(scan: &ScanResult) -> Value {
    let distro = scan.bom.list.distro.as_deref();
    let distribution = distro.map(|distro| {
        let (id, version) = distro.split_once('-').unwrap_or((distro, ""));
        json!({"id": "1", "did": id, "name": id, "version": version, "version_id": version, "pretty_name": distro})
    });
    let mut packages = Map::new();
    let mut environments = Map::new();
    let mut ids_by_purl = BTreeMap::new();

    for package in &scan.bom.packages {
        let package_number = *ids_by_purl.entry(package.purl.as_str()).or_insert_with(|| packages.len() + 1);
        let id = package_number.to_string();
        let source = package
            .source_name
            .as_ref()
            .map(|name| json!({"id": "", "name": name, "version": package.source_version, "kind": "source"}));
        packages.entry(&id).or_insert_with(|| {
            json!({"id": id, "name": package.name, "version": package.version, "kind": "binary", "source": source})
        });

        let environment = json!({
            "package_db": package.location,
            "introduced_in": package.layer.as_ref().map(|layer| &layer.diff_id),
            "distribution_id": if package.kind.is_distro() && distro.is_some() { "1" } else { "" },
        });
        if let Some(package_environments) =
            environments.entry(&id).or_insert_with(|| json!([])).as_array_mut()
        {
            package_environments.push(environment);
        }
    }

    let mut vulnerabilities = Map::new();
    let mut package_vulnerabilities = Map::new();
    let applicable_findings =
        scan.findings.iter().filter(|vuln| vuln.finding.status != Status::NotApplicable);
    for (package_number, vuln) in (1_usize..).zip(applicable_findings) {
        let finding = &vuln.finding;
        let severity = severity_label(finding.severity);
        let id = package_number.to_string();
        let package = ids_by_purl.get(vuln.package.purl.as_str()).map_or_default(ToString::to_string);
        vulnerabilities.insert(
            id.clone(),
            json!({
                "id": id,
                "updater": vuln.matched.feed,
                "name": finding.check,
                "description": finding.why,
                "issued": vuln.published,
                "links": finding.reference.as_deref().unwrap_or_default(),
                "severity": severity,
                // Clair has no severity `Info`.
                "normalized_severity": if severity == "Info" { "Negligible" } else { severity },
                "package": {"name": vuln.package.source_name.as_ref().unwrap_or(&vuln.package.name)},
                "distribution": distribution,
                "fixed_in_version": finding.want.as_deref().unwrap_or_default(),
            }),
        );

        if let Some(ids) = package_vulnerabilities.entry(package).or_insert_with(|| json!([])).as_array_mut()
        {
            ids.push(json!(id));
        }
    }

    json!({
        "manifest_hash": scan.coverage.digest,
        "packages": packages,
        "distributions": distribution.map_or_else(|| json!({}), |distribution| json!({"1": distribution})),
        "repository": {},
        "environments": environments,
        "vulnerabilities": vulnerabilities,
        "package_vulnerabilities": package_vulnerabilities,
    })
}

#[cfg(test)]
mod tests {
    use delivery_records::{Coverage, Package, PackageType};

    use super::*;

    #[test]
    fn package_has_no_distribution_id_if_the_image_has_no_distro() {
        let coverage = Coverage { target: "app".to_owned(), ..Coverage::default() };
        let now = std::time::SystemTime::UNIX_EPOCH;
        let package = Package::new(PackageType::Deb, "bash", "5.2-1", "var/lib/dpkg/status");
        let mut bom = sbom::Bom { packages: vec![package], ..sbom::Bom::default() };
        for (distro, id) in [(None, ""), (Some("debian-12"), "1")] {
            bom.list.distro = distro.map(str::to_owned);
            let report = report(&ScanResult { bom: &bom, findings: &[], coverage: &coverage, now });
            assert_eq!(report["environments"]["1"][0]["distribution_id"], id);
            assert_eq!(report["distributions"].get("1").is_some(), distro.is_some());
        }
    }
}
