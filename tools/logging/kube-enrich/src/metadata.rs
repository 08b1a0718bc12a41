//! Derives from a pod what its events get.

use kubernetes::Pod;
use monitoring_records::PodFormats;
use serde_json::Map;

/// Renders the metadata fields of a pod as a JSON object without its braces.
pub(crate) fn render_fields(pod: &Pod, labels: &[String]) -> String {
    let pod_labels = &pod.metadata.labels;
    let mut fields = Map::new();
    fields.insert("kubernetes.node.name".to_owned(), pod.spec.node_name.as_str().into());
    if let Some(owner) = pod.metadata.controller() {
        // The pods of a Deployment belong to a ReplicaSet whose name ends with the pod template hash.
        let hash = pod_labels.get("pod-template-hash").map(|hash| format!("-{hash}"));
        let deployment = hash.and_then(|hash| owner.name.strip_suffix(&hash));
        let (kind, name) = match deployment {
            Some(name) if owner.kind == "ReplicaSet" => ("deployment".to_owned(), name),
            _ => (owner.kind.to_lowercase(), owner.name.as_str()),
        };
        // These names are taken by the pod's own fields.
        let prefix =
            if ["pod", "namespace", "container", "labels"].contains(&kind.as_str()) { "owner." } else { "" };
        fields.insert(format!("kubernetes.{prefix}{kind}.name"), name.into());
    }

    let selected_labels = pod_labels.iter().filter(|(label, _)| labels.is_empty() || labels.contains(label));
    let selected_labels: Map<_, _> =
        selected_labels.map(|(label, text)| (label.clone(), text.as_str().into())).collect();
    if !selected_labels.is_empty() {
        fields.insert("kubernetes.labels".to_owned(), selected_labels.into());
    }

    let fields_json = serde_json::Value::from(fields).to_string();
    fields_json[1..fields_json.len() - 1].to_owned()
}

/// Returns the containers whose logs the pod's annotations exclude; `*` stands for all.
pub(crate) fn excluded_containers(pod: &Pod) -> Vec<String> {
    let container_of = |(name, value): (&String, &String)| {
        let (container, excluding_value) = match name.as_str() {
            "bareplane/exclude-logs" | "fluentbit.io/exclude" => ("*", "true"),
            "co.elastic.logs/enabled" => ("*", "false"),
            name => name
                .strip_prefix("fluentbit.io/exclude-")
                .map(|container| (container, "true"))
                .or_else(|| Some((name.strip_circumfix("co.elastic.logs.", "/enabled")?, "false")))?,
        };
        if value.eq_ignore_ascii_case(excluding_value) { Some(container.to_owned()) } else { None }
    };
    pod.metadata.annotations.iter().filter_map(container_of).collect()
}

/// Returns the formats that the pod's annotations give its containers. Our own names take precedence.
pub(crate) fn formats(pod: &Pod) -> PodFormats {
    let mut formats = PodFormats::new();
    // `bareplane/` sorts first.
    for (name, value) in &pod.metadata.annotations {
        let container_after = |prefix: &str, separator: char| match name.strip_prefix(prefix)? {
            "" => Some("*".to_owned()),
            suffix => suffix.strip_prefix(separator).map(str::to_owned),
        };
        if let Some(container) = container_after("bareplane/log-parser", '.')
            .or_else(|| container_after("fluentbit.io/parser", '-'))
        {
            formats.entry(container).or_default().parser.get_or_insert_with(|| value.clone());
        } else if let Some(container) = container_after("bareplane/log-multiline-start", '.') {
            formats.entry(container).or_default().multiline_start = Some(value.clone());
        }
    }

    formats
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::json;

    fn pod(owner: &str, kind: &str) -> Pod {
        let labels = json!({"app": "web \"1\"", "pod-template-hash": "5d9c"});
        let owners = json!([{"kind": kind, "name": owner, "controller": true}]);
        serde_json::from_value(json!({
            "metadata": {"name": "web-5d9c-x", "uid": "u", "labels": labels, "ownerReferences": owners},
            "spec": {"nodeName": "w1"},
        }))
        .unwrap()
    }

    #[test]
    fn renders_the_owner_and_the_selected_labels() {
        let actual = render_fields(&pod("web-5d9c", "ReplicaSet"), &["app".to_owned()]);
        let expected = r#""kubernetes.deployment.name":"web","kubernetes.labels":{"app":"web \"1\""},"kubernetes.node.name":"w1""#;
        let actual: serde_json::Value = serde_json::from_str(&format!("{{{actual}}}")).unwrap();
        let expected: serde_json::Value = serde_json::from_str(&format!("{{{expected}}}")).unwrap();
        assert_eq!(actual, expected);
        assert!(
            render_fields(&pod("db", "StatefulSet"), &[]).contains(r#""kubernetes.statefulset.name":"db""#)
        );
        assert!(
            render_fields(&pod("driver", "Pod"), &[]).contains(r#""kubernetes.owner.pod.name":"driver""#)
        );
    }
}
