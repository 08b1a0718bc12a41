//! Checks that the API servers reach etcd, and forwards the findings of etcd-check.

use cluster_records::EtcdMember;
use records::{Finding, Rule, Severity, Status};

use super::{CLUSTER, comma_list, rule};
use crate::snapshot::ApiServer;

const REACHED: Rule = rule("etcd-reached", Severity::Critical, "an API server cannot answer without etcd")
    .fix("etcd-check check on the etcd hosts");
const QUORUM: Rule = rule("etcd-quorum", Severity::Critical, "without a majority, nothing can be written")
    .fix("etcd-check check tells which members are down, and why");
const FORWARDED: Rule =
    rule("etcd-found", Severity::High, "etcd-check reported a finding").fix("etcd-check check tells more");

pub(super) fn check(
    servers: &[ApiServer],
    etcd_records: Option<&(Vec<EtcdMember>, Vec<Finding>)>,
) -> Vec<Finding> {
    let mut results: Vec<_> = servers.iter().map(check_etcd_reachable).collect();
    match etcd_records {
        None => {
            let reason = "etcd itself was not checked: pass the output of etcd-check with --etcd";
            results.push(QUORUM.not_applicable(CLUSTER, reason));
        }
        Some((members, findings)) => {
            results.push(check_quorum(members, findings));
            let problems = findings.iter().filter(|f| f.check != "quorum" && f.status != Status::Pass);
            results.extend(problems.map(|problem| Finding {
                severity: problem.severity,
                why: format!("{}: {}", problem.check, problem.why),
                current: problem.current.clone(),
                want: problem.want.clone(),
                fix: problem.fix.clone(),
                ..FORWARDED.finding(&problem.target, problem.status)
            }));
        }
    }
    results
}

/// Checks the etcd entries of an API server's `/readyz`.
fn check_etcd_reachable(server: &ApiServer) -> Finding {
    let health = match &server.health {
        Ok(health) => health,
        Err(error) => return REACHED.unknown(&server.name, &error.message),
    };
    let etcd_checks = |names: &[String]| -> Vec<String> {
        names.iter().filter(|name| name.starts_with("etcd")).cloned().collect()
    };
    let (failed, passed) = (etcd_checks(&health.failed_checks), etcd_checks(&health.passed_checks));
    match (failed.is_empty(), passed.is_empty()) {
        (false, _) => {
            REACHED.pass_if(&server.name, false).with_current(format!("failed: {}", comma_list(failed)))
        }
        (true, false) => REACHED.pass_if(&server.name, true).with_current(comma_list(passed)),
        (true, true) => REACHED.unknown(&server.name, "/readyz says nothing about etcd"),
    }
}

fn check_quorum(members: &[EtcdMember], findings: &[Finding]) -> Finding {
    // Prefer etcd-check's quorum finding, which accounts for learners and unstarted members.
    if let Some(reported) = findings.iter().find(|finding| finding.check == "quorum") {
        let fix = reported.fix.clone();
        return Finding {
            current: reported.current.clone(),
            fix,
            ..QUORUM.finding(CLUSTER, reported.status)
        };
    }
    let voters = members.iter().filter(|member| member.learner != Some(true));
    let (total, healthy) = voters.fold((0, 0), |(total, healthy), member| {
        (total + 1, healthy + usize::from(member.healthy == Some(true)))
    });
    if total == 0 {
        return QUORUM.unknown(CLUSTER, "no record is about a member");
    }
    QUORUM
        .pass_if(CLUSTER, healthy * 2 > total)
        .with_current(format!("{healthy} of {total} voters are healthy"))
}
