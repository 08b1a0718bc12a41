//! What all events of a log have in common.

use logging_records::LogLines;

use crate::cri::Stream;
use crate::row;

/// Where a log is from: the last fields of its rows, and their end.
pub(crate) fn end(head: &LogLines, stream: Stream) -> Vec<u8> {
    let mut end = Vec::new();
    match stream {
        Stream::Own => {}
        Stream::Out => row::raw("stream", "\"stdout\"", &mut end),
        Stream::Err => row::raw("stream", "\"stderr\"", &mut end),
    }
    if !head.host.is_empty() {
        row::text("host.name", &head.host, &mut end);
    }
    match pod(&head.path) {
        Some([namespace, pod, uid, container]) => {
            row::text("kubernetes.namespace", namespace, &mut end);
            row::text("kubernetes.pod.name", pod, &mut end);
            row::text("kubernetes.pod.uid", uid, &mut end);
            row::text("kubernetes.container.name", container, &mut end);
        }
        None if !head.path.is_empty() => row::text("log.file.path", &head.path, &mut end),
        None => {}
    }
    end.pop();
    end.extend_from_slice(b"}\n");
    end
}

/// Whose log it is: `/var/log/pods/NAMESPACE_POD_UID/CONTAINER/0.log`.
fn pod(path: &str) -> Option<[&str; 4]> {
    let (_, path) = path.split_once("/pods/")?;
    let (pod, file) = path.split_once('/')?;
    let (container, _) = file.split_once('/')?;
    let (namespace, pod) = pod.split_once('_')?;
    let (pod, uid) = pod.rsplit_once('_')?;
    Some([namespace, pod, uid, container])
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_pods_log_says_whose_it_is() {
        let path = "/var/log/pods/shop_web-7d9f_0a1b2c3d/nginx/0.log";
        assert_eq!(pod(path), Some(["shop", "web-7d9f", "0a1b2c3d", "nginx"]));
        assert_eq!(pod("/var/log/nginx/access.log"), None);
        assert_eq!(end(&LogLines::default(), Stream::Own), b"}\n");
    }
}
