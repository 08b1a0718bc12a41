//! What the scanner leaves, and what the server answers.

use delivery_records::{GateCondition, QualityGate};
use serde::Deserialize;

/// What `report-task.txt` says.
#[derive(Debug, PartialEq, Eq)]
pub(crate) struct Submitted {
    pub(crate) task: String,
    pub(crate) project: Option<String>,
    pub(crate) dashboard: Option<String>,
}

impl Submitted {
    /// Lines of `NAME=VALUE`.
    pub(crate) fn parse(text: &str) -> Result<Self, String> {
        let value = |name: &str| {
            let lines = text.lines().filter_map(|line| line.split_once('='));
            let found =
                lines.filter(|(key, _)| key.trim() == name).map(|(_, value)| value.trim()).next_back();
            found.filter(|value| !value.is_empty()).map(str::to_owned)
        };
        let from_url = || value("ceTaskUrl")?.split_once("id=").map(|(_, id)| id.to_owned());
        Ok(Self {
            task: value("ceTaskId")
                .or_else(from_url)
                .ok_or("it names no task (ceTaskId): is it a scanner's report-task.txt?")?,
            project: value("projectKey"),
            dashboard: value("dashboardUrl"),
        })
    }
}

/// The answer of `api/ce/task`.
#[derive(Deserialize)]
pub(crate) struct TaskAnswer {
    pub(crate) task: Task,
}

/// A report on its way through the server.
#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
pub(crate) struct Task {
    pub(crate) status: String,
    pub(crate) component_key: Option<String>,
    pub(crate) analysis_id: Option<String>,
    pub(crate) error_message: Option<String>,
}

/// The answer of `api/qualitygates/project_status`.
#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
pub(crate) struct Status {
    pub(crate) project_status: ProjectStatus,
}

#[derive(Deserialize)]
pub(crate) struct ProjectStatus {
    pub(crate) status: String,
    #[serde(default)]
    pub(crate) conditions: Vec<Condition>,
}

/// What has no threshold or value comes without it.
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
    pub(crate) fn gate(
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
    fn the_task_is_read_from_what_the_scanner_left() {
        let text = "projectKey=shop\nserverUrl=http://sonar.lan\ndashboardUrl=http://sonar.lan/dashboard?id=shop\n\
                    ceTaskId=AX1\r\nceTaskUrl=http://sonar.lan/api/ce/task?id=AX1\n";
        let submitted = Submitted::parse(text).unwrap();
        assert_eq!((submitted.task.as_str(), submitted.project.as_deref()), ("AX1", Some("shop")));
        assert_eq!(submitted.dashboard.as_deref(), Some("http://sonar.lan/dashboard?id=shop"));
        assert_eq!(Submitted::parse("ceTaskUrl=http://s/api/ce/task?id=AX2").unwrap().task, "AX2");
        assert!(Submitted::parse("sonar.projectKey=shop\n").is_err());
    }

    #[test]
    fn a_condition_may_lack_its_threshold() {
        let text = r#"{"projectStatus": {"status": "ERROR", "conditions": [{"status": "ERROR", "metricKey": "new_coverage"}]}}"#;
        let status: Status = serde_json::from_str(text).unwrap();
        let gate = status.project_status.gate(None, None, String::new());
        assert_eq!((gate.status.as_str(), gate.conditions[0].threshold.as_ref()), ("error", None));
    }
}
