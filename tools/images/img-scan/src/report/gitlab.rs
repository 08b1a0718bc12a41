//! GitLab's container scanning report, schema 15.0.4.

use delivery_records::Vulnerability;
use records::Status;
use serde_json::{Value, json};

use super::{ScanResult, title};
use crate::scan::severity_label;

pub(super) fn report(scan: &ScanResult) -> Value {
    let tool = json!({
        "id": "img-scan",
        "name": "img-scan",
        "version": env!("CARGO_PKG_VERSION"),
        "vendor": {"name": "Bareplane"},
    });

    // `yyyy-mm-ddThh:mm:ss`, without a zone.
    let time: String = cli::rfc3339(scan.now).to_string().chars().take(19).collect();
    let applicable_findings = scan
        .findings
        .iter()
        .filter(|applicable_findings| applicable_findings.finding.status != Status::NotApplicable);

    json!({
        "version": "15.0.4",
        "scan": {
            "type": "container_scanning",
            "status": if scan.coverage.error.is_none() { "success" } else { "failure" },
            "analyzer": tool,
            "scanner": tool,
            "start_time": time,
            "end_time": time,
        },
        "vulnerabilities": applicable_findings.map(|vuln| vulnerability(scan, vuln)).collect::<Vec<_>>(),
    })
}

fn vulnerability(scan: &ScanResult, vuln: &Vulnerability) -> Value {
    let finding = &vuln.finding;
    let names = [&finding.check].into_iter().chain(&vuln.aliases);
    let mut vulnerability = json!({
        "id": format!("{} {}", finding.check, vuln.package.purl),
        "name": truncate(&title(vuln), 255),
        "description": finding.why,
        "severity": severity_label(finding.severity),
        "solution": truncate(finding.fix.as_deref().unwrap_or("No fixed version yet."), 7000),
        "identifiers": names.map(|name| identifier(name)).collect::<Vec<_>>(),
        "location": {
            "dependency": {"package": {"name": vuln.package.name}, "version": vuln.package.version},
            "operating_system": scan.bom.list.distro.as_deref().unwrap_or("unknown"),
            "image": image_name(&scan.coverage.target, scan.coverage.digest.as_deref()),
        },
    });
    if let Some(url) = &finding.reference {
        vulnerability["links"] = json!([{"url": url}]);
    }

    vulnerability
}

fn identifier(name: &str) -> Value {
    let kind = name.split('-').next().unwrap_or(name).to_lowercase();
    json!({"type": kind, "name": name, "value": name})
}

/// Returns the image name with a tag or digest, as the schema requires.
fn image_name(target: &str, digest: Option<&str>) -> String {
    let last_segment = target.rsplit('/').next().unwrap_or(target);
    if last_segment.contains(':') {
        return target.to_owned();
    }
    match digest {
        Some(digest) => format!("{target}@{digest}"),
        None => format!("{target}:latest"),
    }
}

fn truncate(text: &str, max_chars: usize) -> String {
    text.chars().take(max_chars).collect()
}
