//! Converts the reported state of an etcd member to an output record.

use cluster_records::EtcdMember;
use etcd::Member;

use crate::checks::format_id;
use crate::survey::{NodeState, alarm_name};

pub(crate) fn member_record(node: &NodeState) -> EtcdMember {
    let member = node.member.as_ref();
    let mut record = EtcdMember {
        id: member.map(|member| format_id(member.id)),
        name: member.and_then(|member| member.name.clone()),
        host: node.host.clone(),
        endpoint: node.endpoint.clone(),
        peer_urls: member.map_or_default(|member| member.peer_urls.clone()),
        client_urls: member.map_or_default(|member| member.client_urls.clone()),
        started: member.map(Member::has_started),
        learner: member.map(|member| member.is_learner),
        ..EtcdMember::default()
    };

    if let Some((code, text)) = &node.failure {
        record.healthy = Some(false);
        record.error = Some((*code).to_owned());
        record.error_text = Some(text.clone());
    }

    let Some(response) = &node.response else { return record };
    let status = &response.status;
    record.id = Some(format_id(status.member_id));

    // A learner takes no part in consensus, so it is healthy if it knows a leader.
    record.healthy =
        Some(if status.is_learner { status.leader.is_some() } else { response.consensus.is_ok() });
    record.learner = Some(status.is_learner);
    record.leads = Some(status.leader == Some(status.member_id));
    record.leader = status.leader.map(format_id);
    record.cluster = Some(format_id(status.cluster_id));
    record.version = Some(status.version.clone());
    record.raft_term = Some(status.raft_term);

    record.raft_index = Some(status.raft_index);
    record.raft_applied_index = status.raft_applied_index;
    record.revision = Some(status.revision);
    record.db_bytes = Some(status.db_bytes);
    record.db_in_use_bytes = status.db_in_use_bytes;
    record.quota_bytes = status.quota_bytes.or(response.metrics.and_then(|metrics| metrics.quota_bytes));
    record.leader_changes = response.metrics.and_then(|metrics| metrics.leader_changes);

    let own_alarms = response.alarms.iter().flatten().filter(|alarm| alarm.member_id == status.member_id);
    record.alarms = own_alarms.map(|alarm| alarm_name(alarm.kind)).collect();
    match &response.consensus {
        Ok(latency) => record.agree_ms = Some((latency.as_secs_f64() * 1e6).round() / 1e3),
        Err(_) if status.is_learner => {}
        Err(reason) => {
            record.error = Some("no-agreement".to_owned());
            record.error_text = Some(reason.clone());
        }
    }

    record
}
