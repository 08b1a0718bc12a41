//! Combines the checks of a round into one verdict.

use cluster_records::Check;
use connection::probe::Cause;

use crate::ApiDownPolicy;
use crate::urls::UrlResult;

/// The reason (`CHECK` or `CHECK:PHASE`) and error code of an unhealthy node.
#[derive(Debug, PartialEq, Eq)]
pub(crate) struct FailureReason {
    pub(crate) reason: String,
    pub(crate) error: String,
}

/// Returns the first failure that makes the node unhealthy, or `None` if it is healthy.
pub(crate) fn first_failure(
    local_checks: &[Check],
    haproxy: Option<&Check>,
    urls: &[UrlResult],
    accept_any_url: bool,
    api_down: ApiDownPolicy,
) -> Option<FailureReason> {
    let tolerate_api_down = api_down == ApiDownPolicy::Ok;
    let failed_check = local_checks.iter().find(|check| !check.ok);
    let failed_check = failed_check.or_else(|| {
        haproxy.filter(|check| {
            let is_tolerated = tolerate_api_down && check.phase.as_deref() == Some("servers");
            !(check.ok || is_tolerated)
        })
    });

    if failed_check.is_some() {
        return failed_check.map(failure_reason);
    }

    let is_failure = |result: &&UrlResult| {
        !(result.check.ok || tolerate_api_down && is_backend_failure(result, haproxy.is_some()))
    };
    let (vip_results, local_results): (Vec<_>, Vec<_>) =
        urls.iter().partition(|result| result.check.name == "vip");
    let any_url_passed = accept_any_url && local_results.iter().any(|result| !is_failure(result));
    let failed_url =
        local_results.into_iter().filter(|_| !any_url_passed).chain(vip_results).find(is_failure);
    failed_url.map(|result| failure_reason(&result.check))
}

/// Returns whether a URL failed because of the API servers while the balancer itself works.
///
/// The kernel accepts connections even while haproxy hangs, so a timeout after connecting is attributed to
/// the API servers only if haproxy's stats socket responded.
fn is_backend_failure(result: &UrlResult, haproxy_responded: bool) -> bool {
    result.check.phase.as_deref() != Some("connect")
        && (haproxy_responded || result.cause != Some(Cause::Timeout))
        && result.cause != Some(Cause::Certificate)
}

pub(crate) fn failure_reason(check: &Check) -> FailureReason {
    let reason = match &check.phase {
        Some(phase) => format!("{}:{phase}", check.name),
        None => check.name.clone(),
    };
    FailureReason { reason, error: check.error.clone().unwrap_or_default() }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn check(name: &str, phase: &str, error: Option<&str>) -> Check {
        Check {
            name: name.into(),
            ok: error.is_none(),
            phase: Some(phase.into()),
            error: error.map(str::to_owned),
            ..Check::default()
        }
    }

    fn url(name: &str, phase: &str, cause: Option<Cause>) -> UrlResult {
        UrlResult { check: check(name, phase, cause.map(Cause::as_str)), cause }
    }

    fn reason(urls: &[UrlResult], accept_any_url: bool, api_down: ApiDownPolicy) -> Option<String> {
        first_failure(&[], None, urls, accept_any_url, api_down).map(|failure| failure.reason)
    }

    #[test]
    fn all_urls_must_pass_unless_any_is_set() {
        let urls = [url("local", "body", None), url("url-2", "connect", Some(Cause::Refused))];
        assert_eq!(reason(&urls, false, ApiDownPolicy::Fail).as_deref(), Some("url-2:connect"));
        assert_eq!(reason(&urls, true, ApiDownPolicy::Fail), None);
    }

    #[test]
    fn vip_must_pass_even_with_any() {
        let urls = [url("local", "body", None), url("vip", "tls", Some(Cause::Timeout))];
        assert_eq!(reason(&urls, true, ApiDownPolicy::Fail).as_deref(), Some("vip:tls"));
    }

    #[test]
    fn api_down_ok_tolerates_backend_failures_but_not_a_dead_or_hung_balancer() {
        for (phase, cause, is_tolerated) in [
            ("tls", Cause::Eof, true),
            ("tls", Cause::Reset, true),
            ("connect", Cause::Refused, false),
            ("connect", Cause::Timeout, false),
            ("tls", Cause::Timeout, false),
            ("tls", Cause::Certificate, false),
        ] {
            let urls = [url("local", phase, Some(cause))];
            assert_eq!(reason(&urls, false, ApiDownPolicy::Ok).is_none(), is_tolerated, "{phase} {cause:?}");
        }

        let responsive_haproxy = check("haproxy", "servers", Some("too-few"));
        let timed_out_urls = [url("local", "tls", Some(Cause::Timeout))];
        assert_eq!(
            first_failure(&[], Some(&responsive_haproxy), &timed_out_urls, false, ApiDownPolicy::Ok),
            None
        );

        let dead_haproxy = check("haproxy", "connect", Some("missing"));
        assert_eq!(
            first_failure(&[], Some(&dead_haproxy), &[], false, ApiDownPolicy::Ok).unwrap().reason,
            "haproxy:connect"
        );
    }
}
