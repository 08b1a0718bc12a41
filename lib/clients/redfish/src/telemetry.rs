//! The machine's own metric reports.

use monitoring_records::Metric;
use serde_json::Value;

use crate::field::{last, list, number, path, text, word};
use crate::walk::{Group, Walk};

pub(crate) fn read(walk: &mut Walk, root: &Value) {
    if !walk.wants(Group::Telemetry) {
        return;
    }
    let service = walk.linked(root, "TelemetryService").unwrap_or_default();
    for report in walk.members(&service, "MetricReports") {
        let Some(id) = path(&report) else { continue };
        for (at, value) in list(&report["MetricValues"]).iter().enumerate() {
            // What is no number, such as a state, is no metric.
            let Some(reading) = number(&value["MetricValue"]) else { continue };
            let name = text(value, "MetricId").map_or_else(|| "reading".to_owned(), word);
            let of = text(value, "MetricProperty").map_or_else(|| format!("{id}#/{at}"), str::to_owned);
            let labels = [("id", of), ("report", last(id).to_owned())];
            let time = text(value, "Timestamp").unwrap_or_default().to_owned();
            walk.told.metrics.push(Metric { time, ..Metric::new(&name, Some(reading), "", labels) });
        }
    }
}
