//! Collects the metric reports of the BMC's `TelemetryService`.

use monitoring_records::Metric;
use serde_json::Value;

use crate::field::{array_items, last_segment, parse_number, resource_path, snake_case, text_field};
use crate::walk::{Group, Walk};

pub(crate) fn collect(walk: &mut Walk, root: &Value) {
    if !walk.wants(Group::Telemetry) {
        return;
    }

    let service = walk.follow(root, "TelemetryService").unwrap_or_default();
    for report in walk.members(&service, "MetricReports") {
        let Some(id) = resource_path(&report) else { continue };
        for (index, value) in array_items(&report["MetricValues"]).iter().enumerate() {
            // Skip values that are not numeric, such as states.
            let Some(reading) = parse_number(&value["MetricValue"]) else { continue };
            let name = text_field(value, "MetricId").map_or_else(|| "reading".to_owned(), snake_case);
            let metric_id =
                text_field(value, "MetricProperty").map_or_else(|| format!("{id}#/{index}"), str::to_owned);
            let labels = [("id", metric_id), ("report", last_segment(id).to_owned())];
            let time = text_field(value, "Timestamp").unwrap_or_default().to_owned();
            walk.report.metrics.push(Metric { time, ..Metric::new(&name, Some(reading), "", labels) });
        }
    }
}
