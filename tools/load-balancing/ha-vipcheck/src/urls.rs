//! Checks URLs concurrently.

use std::net::IpAddr;
use std::thread;
use std::time::{Instant, SystemTime};

use cli::Context;
use cluster_records::Check;
use connection::probe::{Cause, Reply, Target, Trust};

use crate::Args;
use crate::outcome::{mark_failed, millis};

/// The URLs to check, and the HTTP statuses that count as healthy.
#[derive(Debug)]
pub(crate) struct UrlChecker {
    urls: Vec<NamedUrl>,
    /// The first URL, with the virtual IP as its host.
    vip_url: Option<NamedUrl>,
    expected_statuses: Vec<u16>,
}

#[derive(Debug)]
struct NamedUrl {
    name: String,
    url_text: String,
    target: Target,
}

/// The check of one URL, and the cause if the request failed.
#[derive(Debug)]
pub(crate) struct UrlResult {
    pub(crate) check: Check,
    pub(crate) cause: Option<Cause>,
}

impl UrlChecker {
    pub(crate) fn new(urls: &[String], args: &Args, deadline: Instant) -> cli::Result<Self> {
        let trust = match &args.cacert {
            Some(file) => Trust::ca_file(file).context("reading --cacert")?,
            None if args.insecure => Trust::Insecure,
            None if urls.iter().any(|url| url.starts_with("https:")) => {
                return Err(cli::Error::invalid("reading arguments", "an https URL needs --cacert").hint(
                    "give the CA file, such as /etc/kubernetes/pki/ca.crt; --insecure accepts any certificate",
                ));
            }
            None => Trust::Insecure,
        };

        let build_url = |name: String, text: String| {
            let target = Target::new(&text, &trust, args.server_name.as_deref(), deadline);
            // A single check makes a full TLS handshake like a new client; `--watch` may resume its session.
            let target = target.context(format!("reading {text}"))?;
            Ok(NamedUrl {
                name,
                target: if args.watch { target } else { target.without_resumption() },
                url_text: text,
            })
        };

        let check_name = |n: usize| if n == 0 { "local".to_owned() } else { format!("url-{}", n + 1) };
        let named_urls: cli::Result<Vec<_>> =
            urls.iter().enumerate().map(|(n, text)| build_url(check_name(n), text.clone())).collect();
        let vip_url = match (args.vip, urls.first()) {
            (Some(address), Some(first)) => {
                let url_at_vip =
                    connection::probe::url_with_address(first, address).context("reading --url")?;
                Some(build_url("vip".into(), url_at_vip)?)
            }
            _ => None,
        };
        Ok(Self { urls: named_urls?, vip_url, expected_statuses: args.expect.clone() })
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.urls.is_empty()
    }

    pub(crate) fn run(&self, includes_vip: bool, deadline: Instant) -> Vec<UrlResult> {
        let urls: Vec<_> = self.urls.iter().chain(self.vip_url.iter().filter(|_| includes_vip)).collect();
        let check_url = |url: &NamedUrl| {
            let reply = url.target.get(deadline);
            evaluate_reply(&url.name, &url.url_text, &reply, &self.expected_statuses, SystemTime::now())
        };
        let Some((first_url, other_urls)) = urls.split_first() else { return Vec::new() };

        thread::scope(|scope| {
            let other_urls: Vec<_> = other_urls.iter().map(|url| scope.spawn(|| check_url(url))).collect();
            let mut results = vec![check_url(first_url)];
            results.extend(other_urls.into_iter().filter_map(|handle| handle.join().ok()));
            results
        })
    }
}

fn evaluate_reply(
    name: &str,
    url: &str,
    reply: &Reply,
    expected_statuses: &[u16],
    now: SystemTime,
) -> UrlResult {
    let check = Check {
        name: name.to_owned(),
        url: Some(url.to_owned()),
        ok: true,
        phase: Some(reply.phase.as_str().to_owned()),
        http_status: reply.status,
        elapsed_ms: millis(reply.elapsed),
        cert_days_left: reply.not_after.map(|end| days_until(end, now)),
        ..Check::default()
    };

    let phase = Some(reply.phase.as_str());
    let check = match &reply.error {
        Some(failure) => mark_failed(check, phase, failure.cause.as_str(), Some(failure.message.clone())),
        None if !reply.is_success(expected_statuses) => mark_failed(check, Some("http"), "status", None),
        None => check,
    };
    UrlResult { check, cause: reply.error.as_ref().map(|failure| failure.cause) }
}

/// Returns the days from `now` until `end`, rounded down; negative if `end` has passed.
fn days_until(end: SystemTime, now: SystemTime) -> i64 {
    let seconds = match end.duration_since(now) {
        Ok(remaining) => i64::try_from(remaining.as_secs()).unwrap_or(i64::MAX),
        Err(expired) => i64::try_from(expired.duration().as_secs()).map_or(i64::MIN, |past| -past - 1),
    };
    seconds.div_euclid(86_400)
}

/// Whether an interface of this node carries exactly this address.
pub(crate) fn is_local_address(address: IpAddr) -> cli::Result<bool> {
    balancer::arp_ndp::find_local(address)
        .context("listing this node's addresses")
        .map(|interface| interface.is_some())
}

#[cfg(test)]
mod tests {
    use super::*;
    use connection::probe::{Failure, Phase};
    use std::time::Duration;

    fn reply(status: Option<u16>, error: Option<Cause>) -> Reply {
        Reply {
            phase: Phase::Body,
            status,
            elapsed: Duration::from_micros(2345),
            error: error.map(|cause| Failure { cause, message: "why".into() }),
            not_after: None,
        }
    }

    #[test]
    fn unexpected_status_fails_the_check_and_is_recorded() {
        let now = SystemTime::now();
        let check = evaluate_reply("local", "u", &reply(Some(500), None), &[200], now).check;
        assert_eq!((check.ok, check.http_status, check.error.as_deref()), (false, Some(500), Some("status")));
        assert!(evaluate_reply("local", "u", &reply(Some(401), None), &[200, 401], now).check.ok);
        let check = evaluate_reply("local", "u", &reply(Some(200), Some(Cause::Eof)), &[200], now).check;
        assert_eq!((check.ok, check.error.as_deref(), check.elapsed_ms), (false, Some("eof"), 2.3));
    }

    #[test]
    fn days_left_are_rounded_down_and_negative_after_expiry() {
        let now = SystemTime::now();
        let day = Duration::from_hours(24);
        assert_eq!(days_until(now + day * 2, now), 2);
        assert_eq!(days_until(now + day - Duration::from_secs(1), now), 0);
        assert_eq!(days_until(now - Duration::from_secs(1), now), -1);
    }
}
