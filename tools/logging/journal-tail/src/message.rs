//! Extracts the log level and the pod from messages of the kubelet, containerd and the kernel, because the
//! journal has no fields for them.

use crate::event::Level;

/// Metadata that was parsed from the text of a message.
#[derive(Debug, Default, PartialEq, Eq)]
pub(crate) struct MessageMetadata<'a> {
    pub(crate) level: Option<Level>,
    /// Source file and line, from a klog header.
    pub(crate) origin: Option<(&'a str, &'a str)>,
    pub(crate) namespace: Option<&'a str>,
    pub(crate) pod: Option<&'a str>,
    pub(crate) uid: Option<String>,
}

/// Parses a message as klog or logfmt. The format is detected from the text, not from the unit.
pub(crate) fn parse(message: &str) -> MessageMetadata<'_> {
    parse_klog(message).or_else(|| parse_logfmt(message)).unwrap_or_default()
}

/// Parses the klog format: <https://kubernetes.io/docs/concepts/cluster-administration/system-logs/>.
///
/// `E0131 12:00:00.123456  1234 pod_workers.go:1301] "Error syncing pod" pod="default/web-0" podUID="…"`
fn parse_klog(message: &str) -> Option<MessageMetadata<'_>> {
    let (header, body) = message.split_once("] ")?;
    let mut header_parts = header.split_ascii_whitespace();
    let day = header_parts.next()?;
    let time = header_parts.next()?;
    let _thread = header_parts.next()?;
    let (file, line) = header_parts.next()?.rsplit_once(':')?;
    let level = match day.as_bytes().first()? {
        b'I' => Level::Info,
        b'W' => Level::Warning,
        b'E' => Level::Error,
        b'F' => Level::Critical,
        _ => return None,
    };

    let is_day = day.len() == 5 && day.bytes().skip(1).all(|byte| byte.is_ascii_digit());
    if !is_day || time.as_bytes().get(2) != Some(&b':') || header_parts.next().is_some() {
        return None;
    }

    let pod = text_between(body, " pod=\"", "\"").or_else(|| text_between(body, " pods=[\"", "\"]"));
    let (namespace, pod) = pod.and_then(|pod| pod.split_once('/')).unzip();
    let uid = text_between(body, " podUID=\"", "\"").or_else(|| text_between(body, " podUID=", " "));

    Some(MessageMetadata {
        level: Some(level),
        origin: Some((file, line)),
        namespace,
        pod,
        uid: uid.and_then(parse_pod_uid),
    })
}

/// Parses the logfmt output of containerd:
///
/// `time="…" level=error msg="… &PodSandboxMetadata{Name:web-0,Uid:…,Namespace:default,Attempt:0,} …"`
fn parse_logfmt(message: &str) -> Option<MessageMetadata<'_>> {
    if !message.starts_with("time=") {
        return None;
    }

    let level = text_between(message, " level=", " ")?;
    let level = match level {
        "trace" | "debug" => Level::Debug,
        "info" => Level::Info,
        "warning" | "warn" => Level::Warning,
        "error" => Level::Error,
        "fatal" | "panic" => Level::Critical,
        _ => return None,
    };

    let pod = text_between(message, "PodSandboxMetadata{", "}").unwrap_or_default();
    Some(MessageMetadata {
        level: Some(level),
        origin: None,
        namespace: text_between(pod, "Namespace:", ","),
        pod: text_between(pod, "Name:", ","),
        uid: text_between(pod, "Uid:", ",").and_then(parse_pod_uid),
    })
}

/// Extracts the pod UID from a cgroup path, such as the one in the kernel's OOM kill message.
///
/// - systemd driver: `/kubepods.slice/…/kubepods-burstable-pod3f_….slice/…`
/// - cgroupfs driver: `/kubepods/burstable/pod3f-…/…`
pub(crate) fn pod_uid_from_cgroup(text: &str) -> Option<String> {
    let (_, cgroup) = text.split_once("/kubepods")?;
    let mut pod_markers =
        cgroup.match_indices("pod").filter(|(offset, _)| cgroup[..*offset].ends_with(['-', '/']));
    pod_markers.find_map(|(offset, _)| {
        let after_marker = &cgroup[offset + 3..];
        parse_pod_uid(&after_marker[..after_marker.find(['.', '/', ','])?])
    })
}

/// Validates a pod UID, and replaces underscores with dashes. The UID of a static pod has no dashes.
fn parse_pod_uid(text: &str) -> Option<String> {
    let has_uid_chars =
        |text: &str| text.bytes().all(|byte| byte.is_ascii_hexdigit() || b"-_".contains(&byte));
    if !matches!(text.len(), 32 | 36) || !has_uid_chars(text) {
        return None;
    }
    Some(text.replace('_', "-"))
}

/// Returns the non-empty text after `start`, up to `end` or to the end of `text`.
fn text_between<'a>(text: &'a str, start: &str, end: &str) -> Option<&'a str> {
    let (_, after_start) = text.split_once(start)?;
    after_start.split(end).next().filter(|found| !found.is_empty())
}

#[cfg(test)]
mod tests {
    use super::*;

    const POD_UID: &str = "3f1c2b4a-0000-4000-8000-00000000000a";

    #[test]
    fn parses_level_and_pod_from_kubelet_lines() {
        let line = format!(
            r#"E0131 12:00:00.123456    1234 pod_workers.go:1301] "Error syncing pod, skipping" err="failed" pod="default/web-0" podUID="{POD_UID}""#
        );
        let metadata = parse(&line);
        assert_eq!((metadata.level, metadata.origin), (Some(Level::Error), Some(("pod_workers.go", "1301"))));
        assert_eq!(
            (metadata.namespace, metadata.pod, metadata.uid.as_deref()),
            (Some("default"), Some("web-0"), Some(POD_UID))
        );

        let old_format_line =
            format!(r#"I0131 12:00:00.1 7 k.go:1] "SyncLoop" pod="a/b" podUID={POD_UID} x=1"#);
        assert_eq!(parse(&old_format_line).uid.as_deref(), Some(POD_UID));

        let pod_list_line =
            r#"I0131 12:00:00.1 7 kubelet.go:2130] "SyncLoop ADD" source="api" pods=["default/web-0"]"#;
        assert_eq!(
            (parse(pod_list_line).namespace, parse(pod_list_line).pod),
            (Some("default"), Some("web-0"))
        );
    }

    #[test]
    fn parses_level_and_pod_from_containerd_lines() {
        let line = format!(
            r#"time="2026-01-31T12:00:00.1Z" level=warning msg="RunPodSandbox for &PodSandboxMetadata{{Name:web-0,Uid:{POD_UID},Namespace:default,Attempt:0,}} failed""#
        );
        let metadata = parse(&line);
        assert_eq!(metadata.level, Some(Level::Warning));
        assert_eq!(
            (metadata.namespace, metadata.pod, metadata.uid.as_deref()),
            (Some("default"), Some("web-0"), Some(POD_UID))
        );
    }

    #[test]
    fn similar_lines_in_other_formats_have_no_metadata() {
        for line in
            ["", "Error] no", "I am here: a b c:1] x", "level=info", "E0131 12 7 a] b", "time=1 level=odd "]
        {
            assert_eq!(parse(line), MessageMetadata::default(), "{line}");
        }
    }

    #[test]
    fn extracts_the_pod_uid_from_cgroup_paths() {
        let escaped_uid = POD_UID.replace('-', "_");
        let oom_message = format!(
            "oom-kill:constraint=CONSTRAINT_MEMCG,task_memcg=/kubepods.slice/kubepods-burstable.slice/kubepods-burstable-pod{escaped_uid}.slice/cri-containerd-77.scope,task=java,pid=7,uid=0"
        );
        assert_eq!(pod_uid_from_cgroup(&oom_message).as_deref(), Some(POD_UID));
        assert_eq!(
            pod_uid_from_cgroup(&format!("/kubepods/besteffort/pod{POD_UID}/77")).as_deref(),
            Some(POD_UID)
        );
        assert_eq!(pod_uid_from_cgroup("/system.slice/kubelet.service"), None);
        assert_eq!(pod_uid_from_cgroup("/kubepods.slice/kubepods-burstable.slice"), None);
    }
}
