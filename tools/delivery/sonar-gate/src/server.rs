//! The scanner's `report-task.txt`, and the responses of the `SonarQube` API.

use std::collections::BTreeSet;

use delivery_records::{GateCondition, QualityGate};
use serde::Deserialize;

#[derive(Debug, PartialEq, Eq)]
pub(crate) struct ReportTask {
    pub(crate) task_id: String,
    pub(crate) project: Option<String>,
    pub(crate) dashboard_url: Option<String>,
}

impl ReportTask {
    /// Parses lines of `NAME=VALUE`; the last value of a name wins, but there must be only one task.
    pub(crate) fn parse(text: &str) -> Result<Self, String> {
        let properties = text.lines().filter_map(|line| line.split_once('='));
        let task_ids: BTreeSet<_> =
            properties.filter(|(key, _)| key.trim() == "ceTaskId").map(|(_, id)| id.trim()).collect();
        if task_ids.len() > 1 {
            return Err(format!(
                "it names {} tasks: run sonar-gate once for each report-task.txt",
                task_ids.len()
            ));
        }

        let property = |name: &str| {
            let lines = text.lines().filter_map(|line| line.split_once('='));
            let last_value =
                lines.filter(|(key, _)| key.trim() == name).map(|(_, value)| value.trim()).next_back();
            last_value.filter(|value| !value.is_empty()).map(str::to_owned)
        };
        let task_id_from_url = || {
            property("ceTaskUrl")?
                .split_once("id=")
                .and_then(|(_, id)| id.split('&').next())
                .map(str::to_owned)
        };

        Ok(Self {
            task_id: property("ceTaskId")
                .or_else(task_id_from_url)
                .ok_or("it names no task (ceTaskId): is it a scanner's report-task.txt?")?,
            project: property("projectKey"),
            dashboard_url: property("dashboardUrl"),
        })
    }
}

/// The response of `api/ce/task`.
#[derive(Deserialize)]
pub(crate) struct TaskResponse {
    pub(crate) task: Task,
}

/// A background task that processes a scanner's report.
#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
pub(crate) struct Task {
    pub(crate) status: String,
    pub(crate) component_key: Option<String>,
    pub(crate) analysis_id: Option<String>,
    pub(crate) error_message: Option<String>,
}

/// The response of `api/qualitygates/project_status`.
#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
pub(crate) struct ProjectStatusResponse {
    pub(crate) project_status: ProjectStatus,
}

#[derive(Deserialize)]
pub(crate) struct ProjectStatus {
    pub(crate) status: String,
    #[serde(default)]
    pub(crate) conditions: Vec<Condition>,
}

/// A condition of a quality gate. The server omits a threshold or value that does not exist.
#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
pub(crate) struct Condition {
    status: String,
    metric_key: String,
    comparator: Option<String>,
    error_threshold: Option<String>,
    actual_value: Option<String>,
}

impl ProjectStatus {
    pub(crate) fn into_record(
        self,
        project: Option<String>,
        analysis_id: Option<String>,
        url: String,
    ) -> QualityGate {
        let conditions = self.conditions.into_iter().map(|condition| GateCondition {
            metric: condition.metric_key,
            status: condition.status.to_ascii_lowercase(),
            comparator: condition.comparator,
            threshold: condition.error_threshold,
            current: condition.actual_value,
        });
        let conditions = conditions.collect();

        QualityGate {
            project,
            status: self.status.to_ascii_lowercase(),
            analysis_id,
            why: None,
            conditions,
            url,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn parses_report_task_files() {
        let report_task_text = "projectKey=shop\nserverUrl=http://sonar.lan\ndashboardUrl=http://sonar.lan/dashboard?id=shop\n\
                    ceTaskId=AX1\r\nceTaskUrl=http://sonar.lan/api/ce/task?id=AX1\n";
        let report_task = ReportTask::parse(report_task_text).unwrap();
        assert_eq!((report_task.task_id.as_str(), report_task.project.as_deref()), ("AX1", Some("shop")));
        assert_eq!(report_task.dashboard_url.as_deref(), Some("http://sonar.lan/dashboard?id=shop"));
        assert_eq!(
            ReportTask::parse("ceTaskUrl=http://s/api/ce/task?id=AX2&organization=o").unwrap().task_id,
            "AX2"
        );
        assert!(ReportTask::parse("ceTaskId=AX1\nceTaskId=AX2\n").unwrap_err().contains("2 tasks"));
        assert!(ReportTask::parse("sonar.projectKey=shop\n").is_err());
    }

    #[test]
    fn a_condition_may_lack_its_threshold() {
        let response_json = r#"{"projectStatus": {"status": "ERROR", "conditions": [{"status": "ERROR", "metricKey": "new_coverage"}]}}"#;
        let status: ProjectStatusResponse = serde_json::from_str(response_json).unwrap();
        let gate = status.project_status.into_record(None, None, String::new());
        assert_eq!((gate.status.as_str(), gate.conditions[0].threshold.as_ref()), ("error", None));
    }
}
