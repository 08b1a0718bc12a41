//! Prometheus metrics for the scan.

use std::collections::BTreeSet;

use cli::MetricFamily;
use cluster_records::Certificate;
use records::{Finding, Status};

/// Returns the expiry time of each certificate, and the numbers of warnings and failures.
pub(crate) fn metric_families<'a>(records: &[Certificate], findings: &[Finding]) -> Vec<MetricFamily<'a>> {
    let mut unique_keys = BTreeSet::new();
    let expiries =
        records.iter().filter(|record| unique_keys.insert((&record.source, &record.field, &record.serial)));
    let expiries = expiries.map(|record| {
        let labels = vec![
            ("source", record.source.clone()),
            ("field", record.field.clone().unwrap_or_default()),
            ("subject", record.subject.clone()),
            ("serial", record.serial.clone()),
        ];
        (labels, record.not_after.parse::<cli::Timestamp>().map_or(f64::NAN, unix_seconds))
    });

    let count_findings = |statuses: &[Status]| {
        let finding_count = findings.iter().filter(|finding| statuses.contains(&finding.status)).count();
        vec![(Vec::new(), f64::from(u32::try_from(finding_count).unwrap_or(u32::MAX)))]
    };

    vec![
        MetricFamily {
            name: "cert_expiry_not_after_timestamp_seconds",
            help: "When the certificate ends.",
            values: expiries.collect(),
        },
        MetricFamily {
            name: "cert_expiry_warnings",
            help: "Findings that warn.",
            values: count_findings(&[Status::Warn]),
        },
        MetricFamily {
            name: "cert_expiry_failures",
            help: "Findings that fail, or servers that did not answer.",
            values: count_findings(&[Status::Fail, Status::Unknown]),
        },
    ]
}

fn unix_seconds(time: cli::Timestamp) -> f64 {
    let since_epoch = std::time::SystemTime::from(time).duration_since(std::time::UNIX_EPOCH);
    since_epoch.map_or(0.0, |since_epoch| since_epoch.as_secs_f64())
}
