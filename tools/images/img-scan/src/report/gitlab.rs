//! GitLab's container scanning report, schema 15.0.4.

use image_records::Vulnerability;
use records::Status;
use serde_json::{Value, json};

use super::{Scanned, title};
use crate::scan::capital;

pub(super) fn report(scan: &Scanned) -> Value {
    let tool = json!({
        "id": "img-scan",
        "name": "img-scan",
        "version": env!("CARGO_PKG_VERSION"),
        "vendor": {"name": "Bareplane"},
    });
    // `yyyy-mm-ddThh:mm:ss`, without a zone.
    let time: String = cli::rfc3339(scan.now).to_string().chars().take(19).collect();
    let found = scan.findings.iter().filter(|found| found.finding.status != Status::NotApplicable);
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
        "vulnerabilities": found.map(|found| vulnerability(scan, found)).collect::<Vec<_>>(),
    })
}

fn vulnerability(scan: &Scanned, found: &Vulnerability) -> Value {
    let finding = &found.finding;
    let names = [&finding.check].into_iter().chain(&found.aliases);
    let mut vulnerability = json!({
        "id": format!("{} {}", finding.check, found.package.purl),
        "name": cut(&title(found), 255),
        "description": finding.why,
        "severity": capital(finding.severity),
        "solution": cut(finding.fix.as_deref().unwrap_or("No fixed version yet."), 7000),
        "identifiers": names.map(|name| identifier(name)).collect::<Vec<_>>(),
        "location": {
            "dependency": {"package": {"name": found.package.name}, "version": found.package.version},
            "operating_system": scan.bom.list.distro.as_deref().unwrap_or("unknown"),
            "image": image(&scan.coverage.target, scan.coverage.digest.as_deref()),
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

/// The schema wants a tag or a digest.
fn image(target: &str, digest: Option<&str>) -> String {
    let last = target.rsplit('/').next().unwrap_or(target);
    match digest {
        _ if last.contains(':') => target.to_owned(),
        Some(digest) => format!("{target}@{digest}"),
        None => format!("{target}:latest"),
    }
}

fn cut(text: &str, characters: usize) -> String {
    text.chars().take(characters).collect()
}
