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
        entry::<base_image_records::Access>("access"),
        entry::<base_image_records::Audit>("audit"),
        entry::<base_image_records::AuditFinding>("audit-finding"),
        entry::<base_image_records::Base>("base"),
        entry::<base_image_records::ImageBuilderRequest>("image-builder-request"),
        entry::<base_image_records::PodImage>("pod-image"),
        entry::<base_image_records::SmallerPolicy>("smaller-policy"),
        entry::<cluster_records::CalicoSetting>("calico-setting"),
        entry::<cluster_records::Certificate>("certificate"),
        entry::<cluster_records::Credentials>("credentials"),
        entry::<cluster_records::EtcdBackup>("etcd-backup"),
        entry::<cluster_records::EtcdMember>("etcd-member"),
        entry::<cluster_records::NetworkSize>("network-size"),
        entry::<cluster_records::SshResult>("ssh-result"),
        entry::<delivery_records::App>("app"),
        entry::<delivery_records::Build>("build"),
        entry::<delivery_records::ChartPush>("chart-push"),
        entry::<delivery_records::ChartValue>("chart-value"),
        entry::<delivery_records::HookEvent>("hook-event"),
        entry::<delivery_records::LintCounts>("lint"),
        entry::<delivery_records::LintFinding>("lint-finding"),
        entry::<delivery_records::QualityGate>("quality-gate"),
        entry::<delivery_records::Rollout>("rollout"),
        entry::<delivery_records::RunningImage>("running-image"),
        entry::<delivery_records::TagChoice>("tag"),
        entry::<delivery_records::TestFailure>("test-failure"),
        entry::<delivery_records::TestCounts>("tests"),
        entry::<host_records::HostEntry>("host"),
        entry::<image_records::BuiltImage>("built-image"),
        entry::<image_records::Coverage>("coverage"),
        entry::<image_records::VulnerabilityDatabase>("database"),
        entry::<image_records::Image>("image"),
        entry::<image_records::Package>("package"),
        entry::<image_records::PackageList>("package-list"),
        entry::<image_records::Push>("push"),
        entry::<image_records::Signature>("signature"),
        entry::<image_records::Verdict>("verdict"),
        entry::<image_records::Vulnerability>("vulnerability"),
        entry::<load_balancing_records::Drill>("drill"),
        entry::<load_balancing_records::DrillPlan>("drill-plan"),
        entry::<load_balancing_records::DrillRequest>("drill-request"),
        entry::<load_balancing_records::DrillRun>("drill-run"),
        entry::<load_balancing_records::LbServer>("lb-server"),
        entry::<load_balancing_records::LbWorker>("lb-worker"),
        entry::<load_balancing_records::Prediction>("prediction"),
        entry::<load_balancing_records::Vip>("vip"),
        entry::<load_balancing_records::VipCheck>("vip-check"),
        entry::<load_balancing_records::VrrpEvent>("vrrp-event"),
        entry::<load_balancing_records::VrrpStates>("vrrp-states"),
        entry::<logging_records::LogLines>("log-lines"),
        entry::<logging_records::LogMatch>("log-match"),
        entry::<logging_records::WaitingBatch>("waiting-batch"),
        entry::<monitoring_records::HardwareEvent>("hardware-event"),
        entry::<monitoring_records::Metric>("metric"),
        entry::<monitoring_records::Scrape>("scrape"),
        entry::<monitoring_records::SnmpValue>("snmp-value"),
        entry::<monitoring_records::Trap>("trap"),
        entry::<monitoring_records::ZabbixItem>("zabbix-item"),
        entry::<monitoring_records::ZabbixValue>("zabbix-value"),
        entry::<page_records::PagePart>("page-part"),
        entry::<records::Change>("change"),
        entry::<records::Difference>("difference"),
        entry::<records::FileRecord>("file"),
        entry::<records::Finding>("finding"),
        entry::<records::NextStep>("next-step"),
        entry::<records::Reject>("reject"),
        entry::<records::Step>("step"),
        entry::<streaming_records::Checkpoint>("checkpoint"),
        entry::<streaming_records::DagRun>("dag-run"),
        entry::<streaming_records::DagState>("dag-state"),
        entry::<streaming_records::Lag>("lag"),
        entry::<streaming_records::LakeFile>("lake-file"),
        entry::<streaming_records::LakeTable>("lake-table"),
        entry::<streaming_records::Load>("load"),
        entry::<streaming_records::LoadPlan>("load-plan"),
        entry::<streaming_records::Message>("message"),
        entry::<streaming_records::RowChange>("row_change"),
    ])
}

fn entry<T: JsonSchema>(name: &'static str) -> (&'static str, Schema) {
    (name, schema_for!(T))
}
