//! Runs the collectors of all subsystems, starting at the service root.

use std::collections::BTreeMap;

use monitoring_records::Metric;

use crate::source::Source;
use crate::walk::{CollectOptions, Report, Walk};
use crate::{chassis, log, sweep, systems, telemetry};

/// Collects the metrics and log entries of the requested groups.
pub fn collect(source: &dyn Source, options: &CollectOptions) -> Report {
    let root = match source.get("/redfish/v1/") {
        Ok(root) => root,
        Err(error) => return Report { fatal_error: Some(error), ..Report::default() },
    };
    let mut walk = Walk::new(source, options, &root);
    chassis::collect(&mut walk, &root);
    systems::collect(&mut walk, &root);
    sweep::collect(&mut walk);

    telemetry::collect(&mut walk, &root);
    log::collect(&mut walk, &root);
    let mut report = walk.report;
    make_ids_unique(&mut report.metrics);
    report
}

/// Appends `~2`, `~3` and so on to the `id` label of metrics for which a faulty BMC repeats a name and ID.
fn make_ids_unique(metrics: &mut [Metric]) {
    let mut counts = BTreeMap::<(String, String), u32>::new();
    for metric in metrics {
        let Some(id) = metric.labels.get_mut("id") else { continue };
        let count = counts.entry((metric.name.clone(), id.clone())).or_default();
        *count += 1;
        if *count > 1 {
            *id = format!("{id}~{count}");
        }
    }
}
