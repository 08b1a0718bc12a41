//! Tests the health checks on constructed etcd member states.
use std::time::Duration;

use etcd::{Alarm, AlarmKind, Member, Members, Metrics};

use super::*;
use crate::survey::MemberResponse;

/// Builds healthy member `number` of a cluster of `size` members. Member 1 is the leader.
fn healthy_node(number: u64, size: u64) -> NodeState {
    let member = |number: u64| Member {
        id: number,
        name: Some(format!("cp{number}")),
        peer_urls: vec![format!("https://10.77.0.2{number}:2380")],
        client_urls: vec![format!("https://10.77.0.2{number}:2379")],
        is_learner: false,
    };

    let status = etcd::Status {
        cluster_id: 0xc,
        member_id: number,
        revision: 10,
        version: "3.5.21".into(),
        leader: Some(1),
        raft_term: 3,
        raft_index: 100_000,
        raft_applied_index: Some(100_000),
        db_bytes: 50 << 20,
        db_in_use_bytes: Some(40 << 20),
        quota_bytes: None,
        is_learner: false,
        errors: vec![],
    };

    let members = Some(Members { cluster_id: 0xc, list: (1..=size).map(member).collect() });
    let consensus = Ok(Duration::from_millis(1));
    NodeState {
        member: Some(member(number)),
        endpoint: Some(format!("https://10.77.0.2{number}:2379")),
        response: Some(MemberResponse { status, members, alarms: Some(vec![]), consensus, metrics: None }),
        ..NodeState::default()
    }
}

fn healthy_survey(size: u64) -> Survey {
    let nodes: Vec<_> = (1..=size).map(|number| healthy_node(number, size)).collect();
    let members =
        nodes.first().and_then(|node| node.response.as_ref()).and_then(|response| response.members.clone());
    Survey { nodes, members }
}

/// Builds a survey in which the last `dead` of `size` members are down. Member 1 leads if a majority is left.
fn survey_with_failures(size: u64, dead: u64) -> Survey {
    let mut survey = healthy_survey(size);
    let has_majority = size - dead > size / 2;
    for (number, node) in (1..).zip(&mut survey.nodes) {
        if number > size - dead {
            node.response = None;
            node.failure = Some(("refused", "connection refused".into()));
        } else if !has_majority && let Some(response) = &mut node.response {
            response.status.leader = None;
            response.consensus = Err("no answer in time".into());
        }
    }

    survey
}

/// Returns the findings that do not pass, as `CHECK STATUS TARGET`.
fn problems(survey: &Survey, hosts: Option<&[Host]>) -> Vec<String> {
    let failing_findings =
        findings(survey, hosts).into_iter().filter(|finding| finding.status != Status::Pass);
    failing_findings.map(|f| format!("{} {:?} {}", f.check, f.status, f.target)).collect()
}

fn response_mut(survey: &mut Survey, number: usize) -> &mut MemberResponse {
    survey.nodes[number - 1].response.as_mut().unwrap()
}

/// Returns the problems of a three-member cluster after `change` is applied to the third member's response.
fn problems_after(change: impl Fn(&mut MemberResponse)) -> Vec<String> {
    let mut survey = healthy_survey(3);
    change(response_mut(&mut survey, 3));
    problems(&survey, None)
}

#[test]
fn reports_quorum_for_every_number_of_failed_members() {
    assert_eq!(problems(&survey_with_failures(3, 0), None), [""; 0]);
    assert_eq!(problems(&survey_with_failures(3, 1), None), ["quorum Warn cluster", "unreachable Fail cp3"]);
    let quorum_lost_problems =
        ["quorum Fail cluster", "leader Fail cluster", "unreachable Fail cp2", "unreachable Fail cp3"];
    assert_eq!(problems(&survey_with_failures(3, 2), None), quorum_lost_problems);
    assert_eq!(problems(&survey_with_failures(5, 1), None), ["unreachable Fail cp5"]);

    let degraded_problems = ["quorum Warn cluster", "unreachable Fail cp4", "unreachable Fail cp5"];
    assert_eq!(problems(&survey_with_failures(5, 2), None), degraded_problems);
    for dead in [3, 4] {
        let actual = problems(&survey_with_failures(5, dead), None);
        assert_eq!(actual[..2], ["quorum Fail cluster", "leader Fail cluster"], "{dead}");
        assert_eq!(actual.len() as u64, 2 + dead);
    }
    assert_eq!(problems(&survey_with_failures(1, 0), None), [""; 0]);
}

#[test]
fn blocks_backup_on_lost_quorum_or_corruption_only() {
    let is_blocked = |survey: &Survey| findings(survey, None).iter().any(blocks_backup);
    assert!(
        !is_blocked(&survey_with_failures(3, 1))
            && !is_blocked(&survey_with_failures(5, 2))
            && is_blocked(&survey_with_failures(3, 2))
    );

    let mut corrupt_survey = healthy_survey(3);
    let alarms = [AlarmKind::Nospace, AlarmKind::Corrupt].map(|kind| Alarm { member_id: 3, kind });
    response_mut(&mut corrupt_survey, 3).alarms = Some(alarms[..1].to_vec());
    assert!(!is_blocked(&corrupt_survey), "a full database can be saved, and should be");
    response_mut(&mut corrupt_survey, 3).alarms = Some(alarms.to_vec());
    assert!(is_blocked(&corrupt_survey));
}

#[test]
fn reports_members_that_disagree() {
    assert_eq!(problems_after(|a| a.status.leader = Some(2)), ["leader Fail cluster"]);
    assert_eq!(problems_after(|a| a.status.leader = None), ["leader Fail cluster"]);
    assert_eq!(problems_after(|a| a.status.raft_term = 4), ["raft-term Warn cluster"]);
    assert_eq!(problems_after(|a| a.status.cluster_id = 0xd), ["cluster-id Fail cluster"]);
    assert_eq!(problems_after(|a| a.consensus = Err("no leader".into())), ["cut-off Fail cp3"]);
    assert_eq!(
        problems_after(|a| _ = a.members.as_mut().map(|members| members.list.pop())),
        ["membership Warn cluster"]
    );
}

#[test]
fn warns_of_adjacent_minor_versions_and_fails_beyond() {
    assert_eq!(problems_after(|a| a.status.version = "3.5.9".into()), ["version-mix Warn cluster"]);
    assert_eq!(problems_after(|a| a.status.version = "3.6.1".into()), ["version-mix Warn cluster"]);
    assert_eq!(problems_after(|a| a.status.version = "3.3.10".into()), ["version-mix Fail cluster"]);
}

#[test]
fn measures_lag_from_the_highest_index_and_ignores_small_gaps() {
    assert_eq!(problems_after(|a| a.status.raft_index -= 1_000), [""; 0]);
    let with_lag = |entries: u64| {
        problems_after(|a| {
            a.status.raft_index -= entries;
            a.status.raft_applied_index = Some(a.status.raft_index);
        })
    };
    assert_eq!(with_lag(1_001), ["raft-lag Warn cp3"]);
    assert_eq!(with_lag(5_001), ["raft-lag Fail cp3"]);
    assert_eq!(problems_after(|a| a.status.raft_applied_index = Some(98_000)), ["apply-lag Warn cp3"]);
    assert_eq!(problems_after(|a| a.consensus = Ok(Duration::from_millis(501))), ["latency Warn cp3"]);
}

#[test]
fn compares_database_size_with_the_reported_or_default_quota() {
    let with_size = |db_mib: u64, quota_mib: Option<u64>| {
        problems_after(|a| {
            a.status.db_bytes = db_mib << 20;
            a.status.db_in_use_bytes = Some(db_mib << 20);
            a.status.quota_bytes = quota_mib.map(|quota| quota << 20);
        })
    };
    assert_eq!(with_size(1_600, None), [""; 0]);

    assert_eq!(with_size(1_640, None), ["db-size Warn cp3"]);
    assert_eq!(with_size(1_640, Some(8 << 10)), [""; 0]);
    assert_eq!(with_size(96, Some(100)), ["db-size Fail cp3"]);

    let with_metrics_quota = problems_after(|a| {
        a.status.db_bytes = 1_640 << 20;
        a.status.db_in_use_bytes = Some(1_000 << 20);
        a.metrics = Some(Metrics { quota_bytes: Some(8 << 30), ..Metrics::default() });
    });
    assert_eq!(with_metrics_quota, [""; 0]);
    assert_eq!(problems_after(|a| a.status.db_bytes = 200 << 20), ["fragmentation Warn cp3"]);
}

#[test]
fn reports_an_alarm_once_even_if_its_member_is_down() {
    let mut survey = healthy_survey(3);
    for number in 1..=3 {
        response_mut(&mut survey, number).alarms =
            Some(vec![Alarm { member_id: 2, kind: AlarmKind::Nospace }]);
    }
    assert_eq!(problems(&survey, None), ["nospace Fail cp2"]);
    survey.nodes[1].response = None;
    survey.nodes[1].failure = Some(("refused", "connection refused".into()));
    let expected = ["quorum Warn cluster", "unreachable Fail cp2", "nospace Fail cluster"];
    assert_eq!(problems(&survey, None), expected);
}

#[test]
fn warns_only_of_frequent_leader_changes() {
    let now = std::time::SystemTime::now().duration_since(std::time::UNIX_EPOCH).unwrap().as_secs_f64();
    let changes = |changes, hours: f64| {
        let started_unix_s = Some(now - hours * 3600.0);
        problems_after(|a| {
            a.metrics = Some(Metrics { leader_changes: Some(changes), started_unix_s, ..Metrics::default() });
        })
    };
    assert_eq!(changes(3, 0.1), [""; 0]);
    assert_eq!(changes(9, 1.0), ["leader-changes Warn cp3"]);
    assert_eq!(changes(9, 10.0), [""; 0]);
}

#[test]
fn reports_an_unstarted_member_and_counts_it_unless_it_is_a_learner() {
    let mut survey = healthy_survey(3);
    for learner in [true, false] {
        let peer_urls = vec!["https://10.77.0.24:2380".to_owned()];
        let member = Member { id: 0xbeef, name: None, peer_urls, client_urls: vec![], is_learner: learner };
        survey.nodes.truncate(3);
        survey.nodes.push(NodeState { member: Some(member), ..NodeState::default() });
        let all_findings = findings(&survey, None);
        let unstarted_finding = all_findings.iter().find(|finding| finding.check == "unstarted").unwrap();
        assert_eq!(unstarted_finding.target, "beef");
        assert!(unstarted_finding.current.as_ref().unwrap().ends_with("at https://10.77.0.24:2380"));
        assert!(unstarted_finding.fix.as_ref().unwrap().ends_with("etcdctl member remove beef"));
        let quorum = &all_findings[0];
        let voters = if learner { "3 of 3 voters answer" } else { "3 of 4 voters answer" };
        assert_eq!((quorum.check.as_str(), quorum.current.as_deref()), ("quorum", Some(voters)));
    }
}

#[test]
fn warns_of_a_learner_without_reporting_it_as_cut_off() {
    let mut survey = healthy_survey(3);
    let mut learner_node = healthy_node(4, 4);
    learner_node.member.as_mut().unwrap().is_learner = true;
    let response = learner_node.response.as_mut().unwrap();
    response.status.is_learner = true;
    response.consensus = Err("rpc not supported for learner".into());
    response.members = None;
    response.alarms = None;
    survey.nodes.push(learner_node);
    assert_eq!(problems(&survey, None), ["learner Warn cp4"]);
}

fn hosts() -> Vec<Host> {
    let platform_yaml =
        include_str!(concat!(env!("CARGO_MANIFEST_DIR"), "/../../../tests/fixtures/examples/platform.yaml"));
    platform::parse(platform_yaml).unwrap().with_role(platform::Role::Etcd).cloned().collect()
}

#[test]
fn reports_stale_and_missing_members_against_the_platform() {
    assert_eq!(problems(&healthy_survey(3), Some(&hosts())), [""; 0]);
    let mut edited_survey = healthy_survey(3);
    let third_member = edited_survey.nodes[2].member.as_mut().unwrap();
    third_member.peer_urls = vec!["https://10.77.0.99:2380".into()];
    assert_eq!(problems(&edited_survey, Some(&hosts())), ["peer-url Fail cp3"]);

    let third_member = edited_survey.nodes[2].member.as_mut().unwrap();
    third_member.name = Some("old".into());
    assert_eq!(
        problems(&edited_survey, Some(&hosts())),
        ["stale-member Fail old", "missing-member Fail cp3"]
    );

    let third_member = edited_survey.nodes[2].member.as_mut().unwrap();
    third_member.name = Some("cp2".into());
    third_member.peer_urls = vec!["https://10.77.0.23:2380".into()];
    assert_eq!(problems(&edited_survey, Some(&hosts())), ["member-name Warn cp2"]);

    let two_members = healthy_survey(2);
    assert_eq!(
        problems(&two_members, Some(&hosts())),
        ["even-members Warn cluster", "missing-member Fail cp3"]
    );
}
