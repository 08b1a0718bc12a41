//! Checks that the API servers reach etcd, and forwards the findings of etcd-check.

use cluster_records::EtcdMember;
use records::{Finding, Rule, Severity, Status};

use super::{CLUSTER_TARGET, comma_list, rule};
use crate::snapshot::ApiServer;

const ETCD_REACHED_RULE: Rule =
    rule("etcd-reached", Severity::Critical, "an API server cannot answer without etcd")
        .failure("the API server does not reach etcd")
        .fix("etcd-check check on the etcd hosts");
const QUORUM_RULE: Rule =
    rule("etcd-quorum", Severity::Critical, "without a majority, nothing can be written")
        .failure("etcd has no majority, so nothing can be written")
        .fix("etcd-check check tells which members are down, and why");
const FORWARDED_FINDING_RULE: Rule =
    rule("etcd-found", Severity::High, "etcd-check reported a finding").fix("etcd-check check tells more");

pub(super) fn check(
    servers: &[ApiServer],
    etcd_records: Option<&(Vec<EtcdMember>, Vec<Finding>)>,
) -> Vec<Finding> {
    let mut etcd_findings: Vec<_> = servers.iter().map(check_etcd_reachable).collect();
    match etcd_records {
        None => {
            let reason = "etcd itself was not checked: pass the output of etcd-check with --etcd";
            etcd_findings.push(QUORUM_RULE.not_applicable(CLUSTER_TARGET, reason));
        }
        Some((members, findings)) => {
            etcd_findings.push(check_quorum(members, findings));
            let problems = findings.iter().filter(|f| f.check != "quorum" && f.status != Status::Pass);
            etcd_findings.extend(problems.map(|problem| Finding {
                severity: problem.severity,
                why: format!("{}: {}", problem.check, problem.why),
                current: problem.current.clone(),
                want: problem.want.clone(),
                fix: problem.fix.clone(),
                ..FORWARDED_FINDING_RULE.finding(&problem.target, problem.status)
            }));
        }
    }

    etcd_findings
}

fn check_etcd_reachable(server: &ApiServer) -> Finding {
    let health = match &server.health {
        Ok(health) => health,
        Err(error) => return ETCD_REACHED_RULE.unknown(&server.name, &error.message),
    };
    let etcd_checks = |names: &[String]| -> Vec<String> {
        names.iter().filter(|name| name.starts_with("etcd")).cloned().collect()
    };
    let failed_checks = etcd_checks(&health.failed_checks);

    let passed_checks = etcd_checks(&health.passed_checks);
    match (failed_checks.is_empty(), passed_checks.is_empty()) {
        (false, _) => ETCD_REACHED_RULE
            .pass_if(&server.name, false)
            .with_current(format!("failed: {}", comma_list(failed_checks))),
        (true, false) => {
            ETCD_REACHED_RULE.pass_if(&server.name, true).with_current(comma_list(passed_checks))
        }
        (true, true) => ETCD_REACHED_RULE.unknown(&server.name, "/readyz says nothing about etcd"),
    }
}

fn check_quorum(members: &[EtcdMember], findings: &[Finding]) -> Finding {
    // Prefer etcd-check's quorum finding, which accounts for learners and unstarted members.
    if let Some(quorum_finding) = findings.iter().find(|finding| finding.check == "quorum") {
        let fix = quorum_finding.fix.clone();
        return Finding {
            current: quorum_finding.current.clone(),
            fix,
            ..QUORUM_RULE.finding(CLUSTER_TARGET, quorum_finding.status)
        };
    }

    let voters = members.iter().filter(|member| member.learner != Some(true));
    let (voter_count, healthy_count) = voters.fold((0, 0), |(voter_count, healthy_count), member| {
        (voter_count + 1, healthy_count + usize::from(member.healthy == Some(true)))
    });
    if voter_count == 0 {
        return QUORUM_RULE.unknown(CLUSTER_TARGET, "no record is about a member");
    }

    QUORUM_RULE
        .pass_if(CLUSTER_TARGET, healthy_count * 2 > voter_count)
        .with_current(format!("{healthy_count} of {voter_count} voters are healthy"))
}
