//! Metrics of one drive, whether it is listed under `Storage` or under HPE's `SmartStorage`.

use serde_json::Value;

use crate::chassis::health_metric;
use crate::field::{is_link, resource_path};
use crate::sensor::metric_with_unit;
use crate::walk::Walk;

/// Adds a drive's health, remaining media life and failure prediction to the walk's metrics.
pub(crate) fn add_metrics(walk: &mut Walk, drive: &Value) {
    let Some(id) = resource_path(drive).filter(|_| !is_link(drive)) else { return };
    let metrics = &mut walk.report.metrics;
    metrics.extend(health_metric(drive, "drive"));
    let life_left = &drive["PredictedMediaLifeLeftPercent"];
    if !life_left.is_null() {
        metrics.push(metric_with_unit(drive, "drive_life_left_percent", life_left, "percent", id));
    }
    if let Some(is_failing) = drive["FailurePredicted"].as_bool() {
        metrics.push(metric_with_unit(
            drive,
            "drive_failure_predicted",
            &Value::from(u8::from(is_failing)),
            "",
            id,
        ));
    }
}
