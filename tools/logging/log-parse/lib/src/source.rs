//! The fields that identify the source of a log: stream, host, and pod or file path.

use monitoring_records::LogLines;

use crate::container::Stream;
use crate::row;

/// Renders the source fields and closing brace that end every row of a stream.
pub(crate) fn row_suffix(header: &LogLines, stream: Stream, error: Option<&str>) -> Vec<u8> {
    let mut suffix = Vec::new();
    row::write_present("log.parse_error", error.unwrap_or_default(), &mut suffix);
    match stream {
        Stream::Unspecified => {}
        Stream::Stdout => row::write_raw("stream", "\"stdout\"", &mut suffix),
        Stream::Stderr => row::write_raw("stream", "\"stderr\"", &mut suffix),
    }
    if !header.host.is_empty() {
        row::write_string("host.name", &header.host, &mut suffix);
    }

    match parse_pod_path(&header.path).or_else(|| parse_link_path(&header.path)) {
        Some([namespace, pod, uid, container]) => {
            row::write_string("kubernetes.namespace", namespace, &mut suffix);
            row::write_string("kubernetes.pod.name", pod, &mut suffix);
            row::write_present("kubernetes.pod.uid", uid, &mut suffix);
            row::write_string("kubernetes.container.name", container, &mut suffix);
        }
        None if !header.path.is_empty() => row::write_string("log.file.path", &header.path, &mut suffix),
        None => {}
    }

    suffix.pop();
    suffix.extend_from_slice(b"}\n");
    suffix
}

/// Extracts namespace, pod, UID and container from `/var/log/pods/NAMESPACE_POD_UID/CONTAINER/0.log`.
pub(crate) fn parse_pod_path(path: &str) -> Option<[&str; 4]> {
    let (_, path) = path.split_once("/pods/")?;
    let (pod, file) = path.split_once('/')?;
    let (container, _) = file.split_once('/')?;
    let (namespace, pod) = pod.split_once('_')?;
    let (pod, uid) = pod.rsplit_once('_')?;
    Some([namespace, pod, uid, container])
}

/// Extracts the same from `/var/log/containers/POD_NAMESPACE_CONTAINER-ID.log`, which has no UID.
fn parse_link_path(path: &str) -> Option<[&str; 4]> {
    let (_, name) = path.rsplit_once("/containers/")?;
    let (names, _) = name.strip_suffix(".log")?.rsplit_once('-').filter(|(_, id)| id.len() == 64)?;
    let [pod, namespace, container] = names.split('_').collect::<Vec<_>>()[..] else { return None };
    Some([namespace, pod, "", container])
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn extracts_pod_metadata_from_the_path() {
        let path = "/var/log/pods/shop_web-7d9f_0a1b2c3d/nginx/0.log";
        assert_eq!(parse_pod_path(path), Some(["shop", "web-7d9f", "0a1b2c3d", "nginx"]));
        let link = format!("/var/log/containers/web-7d9f_shop_side-car-{}.log", "a".repeat(64));
        assert_eq!(parse_link_path(&link), Some(["shop", "web-7d9f", "", "side-car"]));
        assert_eq!(parse_pod_path("/var/log/nginx/access.log"), None);
        assert_eq!(row_suffix(&LogLines::default(), Stream::Unspecified, None), b"}\n");
    }
}
