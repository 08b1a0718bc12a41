//! Checks that each API server is ready.

use cluster_records::alarms;
use records::{Finding, Rule, Severity};

use super::{comma_list, rule};
use crate::snapshot::ApiServer;

const API_READY_RULE: Rule = rule(
    alarms::API_READY.check,
    Severity::High,
    "a balancer only sends clients to API servers that are ready",
)
.failure("the API server is not ready")
.fix("see /var/log/containers/kube-apiserver-*.log on that host");

pub(super) fn check(servers: &[ApiServer]) -> Vec<Finding> {
    servers.iter().map(|server| check_ready(&API_READY_RULE, server)).collect()
}

/// Passes if `/readyz` succeeds. Otherwise fails, with the failed readiness checks or the connection error.
pub(super) fn check_ready(rule: &Rule, server: &ApiServer) -> Finding {
    let finding = match &server.health {
        Ok(health) if health.ok => rule.pass_if(&server.name, true).with_current("ready"),
        Ok(health) if health.failed_checks.is_empty() => {
            rule.pass_if(&server.name, false).with_current(format!("answers {}", health.status))
        }
        Ok(health) => rule
            .pass_if(&server.name, false)
            .with_current(format!("failed: {}", comma_list(&health.failed_checks))),
        Err(error) => {
            rule.pass_if(&server.name, false).with_current(format!("{}: {}", server.url, error.message))
        }
    };
    finding.with_expected("ready")
}
