//! Metrics of drives, whether they are listed under `Storage` or under HPE's `SmartStorage`.

use monitoring_records::Metric;
use serde_json::Value;

use crate::chassis::health_metrics;
use crate::field::{parse_number, resource_path};
use crate::sensor::metric_with_unit;

/// Returns the health, remaining media life and failure prediction of the drives of one controller.
pub(crate) fn metrics(drives: &[Value]) -> Vec<Metric> {
    health_metrics(drives, "drive").into_iter().chain(drives.iter().flat_map(wear_metrics)).collect()
}

/// Returns a drive's remaining media life and failure prediction.
pub(crate) fn wear_metrics(drive: &Value) -> Vec<Metric> {
    let Some(id) = resource_path(drive) else { return Vec::new() };
    let mut metrics = Vec::new();
    let life_left = &drive["PredictedMediaLifeLeftPercent"];
    if !life_left.is_null() {
        // Only flash memory wears out. For other media, BMCs report 0 or 255.
        let is_meaningful = drive["MediaType"] != "HDD" && parse_number(life_left).is_some();
        let life_left = if is_meaningful { life_left } else { &Value::from(-1) };
        metrics.push(metric_with_unit(drive, "drive_life_left_percent", life_left, "percent", id));
    }

    if let Some(is_failing) = drive["FailurePredicted"].as_bool() {
        metrics.push(metric_with_unit(
            drive,
            "drive_failure_predicted",
            &u8::from(is_failing).into(),
            "",
            id,
        ));
    }
    metrics
}
