//! Parses the few Prometheus metrics that have information missing from the gRPC API.

/// Values from a member's `/metrics` endpoint. A missing metric is `None`.
#[derive(Clone, Copy, Debug, Default, PartialEq)]
pub struct Metrics {
    /// The ID of the member that served the metrics.
    pub member_id: Option<u64>,
    /// The database size quota.
    pub quota_bytes: Option<u64>,
    /// The number of leader changes since the process started, including the first election.
    pub leader_changes: Option<u64>,
    /// The start time of the process, in seconds since 1970.
    pub started_unix_s: Option<f64>,
}

impl Metrics {
    /// Parses the Prometheus text format, ignoring all other metrics.
    pub fn parse(text: &str) -> Self {
        let mut metrics = Self::default();
        for line in text.lines() {
            let Some((name, value)) = line.split_once(' ') else { continue };
            let Ok(value) = value.trim().parse::<f64>() else { continue };
            if let Some(id) = name.strip_prefix("etcd_server_id{server_id=\"") {
                metrics.member_id = id.strip_suffix("\"}").and_then(|id| u64::from_str_radix(id, 16).ok());
            }
            match name {
                "etcd_server_quota_backend_bytes" => metrics.quota_bytes = to_integer(value),
                "etcd_server_leader_changes_seen_total" => metrics.leader_changes = to_integer(value),
                "process_start_time_seconds" if value.is_finite() => metrics.started_unix_s = Some(value),
                _ => {}
            }
        }

        metrics
    }
}

/// Converts a sample to an integer. Prometheus samples are always floats, such as 2.147483648e+09.
fn to_integer(value: f64) -> Option<u64> {
    #[expect(clippy::cast_possible_truncation, clippy::cast_sign_loss, reason = "the range is checked")]
    (0.0..=9e15).contains(&value).then_some(value as u64)
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;

    #[test]
    fn parses_any_number_notation_and_skips_comments() {
        let metrics_text = "# TYPE etcd_server_quota_backend_bytes gauge\netcd_server_quota_backend_bytes 2.147483648e+09\n\
            etcd_server_leader_changes_seen_total 3\netcd_server_id{server_id=\"b5179d13d0285315\"} 1\n\
            process_start_time_seconds 1.7e+09\nother{a=\"b c\"} 1\n";
        let metrics = Metrics::parse(metrics_text);
        assert_eq!((metrics.quota_bytes, metrics.leader_changes), (Some(2 << 30), Some(3)));
        assert_eq!(metrics.member_id, Some(0xb517_9d13_d028_5315));
        assert_eq!(metrics.started_unix_s, Some(1.7e9));
    }

    proptest! {
        #[test]
        fn arbitrary_text_does_not_panic(text: String, number: f64) {
            Metrics::parse(&text);
            Metrics::parse(&format!("etcd_server_quota_backend_bytes {number}"));
        }
    }
}
