//! Prints the JSON Schema of every record and document, by name, for `cargo xtask schemas`.

use std::collections::BTreeMap;
use std::io;

use schemars::{JsonSchema, Schema, schema_for};
use serde_json::json;

fn main() -> serde_json::Result<()> {
    let documents = json!({"pipeline": pipeline::schema(), "platform": platform::schema()});
    serde_json::to_writer(io::stdout().lock(), &json!({"records": records(), "documents": documents}))
}

/// Lists every record type. Commands use these names in `reads` and `writes` of their Cargo.toml.
fn records() -> BTreeMap<&'static str, Schema> {
    BTreeMap::from([
        named_schema::<base_image_records::Access>("access"),
        named_schema::<base_image_records::Audit>("audit"),
        named_schema::<base_image_records::AuditFinding>("audit-finding"),
        named_schema::<base_image_records::Base>("base"),
        named_schema::<base_image_records::ImageBuilderRequest>("image-builder-request"),
        named_schema::<base_image_records::PodImage>("pod-image"),
        named_schema::<base_image_records::SmallerPolicy>("smaller-policy"),
        named_schema::<cluster_records::CalicoSetting>("calico-setting"),
        named_schema::<cluster_records::Certificate>("certificate"),
        named_schema::<cluster_records::Credentials>("credentials"),
        named_schema::<cluster_records::EtcdBackup>("etcd-backup"),
        named_schema::<cluster_records::StoredBackup>("stored-backup"),
        named_schema::<cluster_records::EtcdMember>("etcd-member"),
        named_schema::<cluster_records::RollHost>("roll-host"),
        named_schema::<cluster_records::RollStatus>("roll"),
        named_schema::<cluster_records::EtcdRestore>("etcd-restore"),
        named_schema::<cluster_records::NetworkSize>("network-size"),
        named_schema::<cluster_records::Download>("download"),
        named_schema::<cluster_records::NodeIdentity>("node-identity"),
        named_schema::<cluster_records::SshResult>("ssh-result"),
        named_schema::<delivery_records::App>("app"),
        named_schema::<delivery_records::Build>("build"),
        named_schema::<delivery_records::ChartPush>("chart-push"),
        named_schema::<delivery_records::ChartImage>("chart-image"),
        named_schema::<delivery_records::ChartValue>("chart-value"),
        named_schema::<delivery_records::HookEvent>("hook-event"),
        named_schema::<delivery_records::LintCounts>("lint"),
        named_schema::<delivery_records::LintFinding>("lint-finding"),
        named_schema::<delivery_records::QualityGate>("quality-gate"),
        named_schema::<delivery_records::Rollout>("rollout"),
        named_schema::<delivery_records::RunningImage>("running-image"),
        named_schema::<delivery_records::TagChoice>("tag"),
        named_schema::<delivery_records::TestFailure>("test-failure"),
        named_schema::<delivery_records::TestCounts>("tests"),
        named_schema::<host_records::HostEntry>("host"),
        named_schema::<image_records::BuiltImage>("built-image"),
        named_schema::<image_records::Coverage>("coverage"),
        named_schema::<image_records::VulnerabilityDatabase>("database"),
        named_schema::<image_records::Image>("image"),
        named_schema::<image_records::Package>("package"),
        named_schema::<image_records::PackageList>("package-list"),
        named_schema::<image_records::Push>("push"),
        named_schema::<image_records::Signature>("signature"),
        named_schema::<image_records::Verdict>("verdict"),
        named_schema::<image_records::Vulnerability>("vulnerability"),
        named_schema::<load_balancing_records::Drill>("drill"),
        named_schema::<load_balancing_records::DrillFailedRequest>("drill-failed-request"),
        named_schema::<load_balancing_records::DrillObservation>("drill-observation"),
        named_schema::<load_balancing_records::DrillHost>("drill-host"),
        named_schema::<load_balancing_records::DrillPlan>("drill-plan"),
        named_schema::<load_balancing_records::DrillRequest>("drill-request"),
        named_schema::<load_balancing_records::DrillRun>("drill-run"),
        named_schema::<load_balancing_records::LbServer>("lb-server"),
        named_schema::<load_balancing_records::LbWorker>("lb-worker"),
        named_schema::<load_balancing_records::Prediction>("prediction"),
        named_schema::<load_balancing_records::Vip>("vip"),
        named_schema::<load_balancing_records::VipCheck>("vip-check"),
        named_schema::<load_balancing_records::VrrpEvent>("vrrp-event"),
        named_schema::<load_balancing_records::VrrpStates>("vrrp-states"),
        named_schema::<logging_records::LogLines>("log-lines"),
        named_schema::<logging_records::LogMatch>("log-match"),
        named_schema::<logging_records::WaitingBatch>("waiting-batch"),
        named_schema::<monitoring_records::HardwareEvent>("hardware-event"),
        named_schema::<monitoring_records::Metric>("metric"),
        named_schema::<monitoring_records::Scrape>("scrape"),
        named_schema::<monitoring_records::SnmpValue>("snmp-value"),
        named_schema::<monitoring_records::Trap>("trap"),
        named_schema::<monitoring_records::ZabbixItem>("zabbix-item"),
        named_schema::<monitoring_records::ZabbixValue>("zabbix-value"),
        named_schema::<page_records::PagePart>("page-part"),
        named_schema::<platform_records::AreaStatus>("area"),
        named_schema::<platform_records::CommandEntry>("command"),
        named_schema::<platform_records::HistoryEntry>("history"),
        named_schema::<records::Change>("change"),
        named_schema::<records::Difference>("difference"),
        named_schema::<records::FileRecord>("file"),
        named_schema::<records::Finding>("finding"),
        named_schema::<records::NextStep>("next-step"),
        named_schema::<records::Reject>("reject"),
        named_schema::<records::Step>("step"),
        named_schema::<streaming_records::Checkpoint>("checkpoint"),
        named_schema::<streaming_records::DagRun>("dag-run"),
        named_schema::<streaming_records::DagState>("dag-state"),
        named_schema::<streaming_records::Lag>("lag"),
        named_schema::<streaming_records::LakeFile>("lake-file"),
        named_schema::<streaming_records::LakeMaintenance>("lake-maintenance"),
        named_schema::<streaming_records::LakeTable>("lake-table"),
        named_schema::<streaming_records::Load>("load"),
        named_schema::<streaming_records::LoadPlan>("load-plan"),
        named_schema::<streaming_records::Message>("message"),
        named_schema::<streaming_records::RowChange>("row_change"),
    ])
}

fn named_schema<T: JsonSchema>(name: &'static str) -> (&'static str, Schema) {
    (name, schema_for!(T))
}
