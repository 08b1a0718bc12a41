//! The values that `cluster.failover: fast` adds to the charts of the catalog.

use platform::Platform;
use serde_json::{Value, json};

const RETRY_MIDDLEWARE: &str = "bareplane-retry";
const TRAEFIK_OPTIONS: [(&str, &str); 2] = [
    ("--serversTransport.forwardingTimeouts.dialTimeout=", "100ms"),
    // Each idle connection to a dead pod loses one request.
    ("--serversTransport.forwardingTimeouts.idleConnTimeout=", "1s"),
];
/// Traefik may pick the dead pod again. With one of two pods dead, a request in 2^15 does so every time.
const ATTEMPTS: u8 = 15;
/// Leads the balancers' check `GET *` to Traefik's ping, which fails from SIGTERM on, while the ports are still open.
/// That request has no host and no path, so it meets neither an Ingress nor the redirection to HTTPS.
const PING_ROUTER: &str = include_str!("traefik-ping-router.json");

/// The values with which Traefik might not serve the Ingress of its readiness probe, and so never become ready.
const READINESS_CONFLICTS: [&str; 18] = [
    "/deployment/healthchecksPort",
    "/deployment/healthchecksScheme",
    "/deployment/readinessPath",
    "/fullnameOverride",
    "/ingressClass/enabled",
    "/ingressClass/name",
    "/nameOverride",
    "/namespaceOverride",
    "/providers/kubernetesIngress/allowEmptyServices",
    "/providers/kubernetesIngress/crossProviderNamespaces",
    "/providers/kubernetesIngress/enabled",
    "/providers/kubernetesIngress/ingressClass",
    "/providers/kubernetesIngress/labelSelector",
    "/providers/kubernetesIngress/namespaces",
    "/rbac/namespaced",
    "/ports/web/expose",
    "/service/enabled",
    "/service/nameOverride",
];

/// A value of the document that leaves Traefik without a part of the fast failover.
pub(super) struct Gap {
    pub(super) key: String,
    pub(super) reason: String,
    pub(super) hint: &'static str,
}

/// Completes the values of the add-on `name`. Those that it has stay.
pub(super) fn add_values(values: &mut Value, name: &str, platform: &Platform) -> Vec<Gap> {
    let mut gaps = Vec::new();
    match name {
        "traefik" => {
            gaps.extend(add_traefik_values(values));
            gaps.extend(watch_through_balancers(values, platform));
        }
        "argocd" => add_defaults(values, argocd(platform)),
        "local-path" => add_defaults(values, requests("10m", "32Mi")),
        "metallb" => add_defaults(values, json!({"controller": requests("10m", "64Mi")})),
        _ => {}
    }

    gaps
}

fn requests(cpu: &str, memory: &str) -> Value {
    json!({"resources": {"requests": {"cpu": cpu, "memory": memory}}})
}

fn argocd(platform: &Platform) -> Value {
    let small = requests("10m", "64Mi");
    let mut replicated = requests("50m", "128Mi");
    replicated["replicas"] = platform.untainted_worker_count().clamp(1, 2).into();
    // The chart adds the selector.
    replicated["topologySpreadConstraints"] = json!([{"maxSkew": 1, "topologyKey": "kubernetes.io/hostname",
        "whenUnsatisfiable": "DoNotSchedule", "nodeTaintsPolicy": "Honor", "matchLabelKeys": ["pod-template-hash"]}]);
    json!({"server": replicated, "repoServer": replicated, "controller": requests("100m", "256Mi"),
        "redis": small, "dex": small, "applicationSet": small, "notifications": small})
}

fn add_traefik_values(values: &mut Value) -> Option<Gap> {
    // Without `status`, Traefik retries only while it has sent nothing, so no request is delivered twice.
    let middlewares = json!({RETRY_MIDDLEWARE: {"retry": {"attempts": ATTEMPTS}}});
    let ping_router: Value = serde_json::from_str(PING_ROUTER).unwrap_or_default();
    let http = json!({"middlewares": middlewares, "routers": {"bareplane-ping": ping_router}});
    let entry_point = json!({"http": {"middlewares": []}});
    let defaults = json!({
        // Otherwise a healthy node would forward connections, and the balancers' checks, to a dead one.
        "service": {"spec": {"externalTrafficPolicy": "Local"}},
        // It stops after the applications when its node shuts down.
        "priorityClassName": "system-cluster-critical",
        // One slow probe must not take the node out.
        "readinessProbe": {"periodSeconds": 3, "failureThreshold": 3, "timeoutSeconds": 5},
        "providers": {"file": {"enabled": true, "content": {"http": http}}},
        "ports": {"web": entry_point, "websecure": entry_point},
        "additionalArguments": [],
    });

    // The chart's file provider would replace one that the document configures by an argument.
    if has_argument(values, "--providers.file.") {
        add_defaults(values, json!({"providers": {"file": {"enabled": false}}}));
    }

    add_defaults(values, defaults);
    let file = &values["providers"]["file"];

    // A middleware that does not exist would disable every route.
    if file["enabled"] != true || file["content"]["http"]["middlewares"][RETRY_MIDDLEWARE].is_null() {
        return Some(Gap {
            key: "providers.file".into(),
            reason: "its values leave no place for the retry middleware, so a dead node fails requests"
                .into(),
            hint: "write your dynamic configuration as a mapping in providers.file.content",
        });
    }

    for port in ["web", "websecure"] {
        append(values, &format!("/ports/{port}/http/middlewares"), format!("{RETRY_MIDDLEWARE}@file"));
    }
    for (option, value) in TRAEFIK_OPTIONS {
        if !has_argument(values, option) {
            append(values, "/additionalArguments", format!("{option}{value}"));
        }
    }
    add_readiness_route(values)
}

/// A watch on a dead control plane stays silent for 45 s, in which a rollout can replace every pod that Traefik knows.
/// The balancers close such a connection, and Traefik's pings reveal a dead balancer.
fn watch_through_balancers(values: &mut Value, platform: &Platform) -> Option<Gap> {
    let network = &platform.network;
    let vip = network.vips.iter().find(|vip| vip.is_ipv4() == network.service_cidr.is_some());
    if !platform.has_balancers() {
        return None;
    }

    let vip = vip?;
    let affects_connection = |name: &str| {
        ["KUBERNETES_SERVICE_", "HTTP2_", "HTTPS_PROXY"]
            .iter()
            .any(|prefix| name.to_uppercase().starts_with(prefix))
    };

    let mut own_names =
        values["env"].as_array().into_iter().flatten().filter_map(|entry| entry["name"].as_str());
    if let Some(name) = own_names.find(|name| affects_connection(name)) {
        return Some(Gap {
            key: "env".into(),
            reason: format!("values.env sets {name}, so it may miss a rollout when a control plane dies"),
            hint: "remove that variable",
        });
    }

    add_defaults(values, json!({"env": []}));
    for (name, value) in [
        ("KUBERNETES_SERVICE_HOST", vip.to_string()),
        ("KUBERNETES_SERVICE_PORT", platform.balanced_port().to_string()),
        ("HTTP2_READ_IDLE_TIMEOUT_SECONDS", "2".into()),
    ] {
        append(values, "/env", json!({"name": name, "value": value}));
    }
    None
}

/// Traefik's /ping succeeds before it has read any Ingress. On a booting node, where kube-proxy may start later, it
/// would answer 404 for half a minute. So the probe reaches /ping through an Ingress.
fn add_readiness_route(values: &mut Value) -> Option<Gap> {
    let argument = if has_argument(values, "--providers.kubernetesingress.") {
        Some("/additionalArguments")
    } else {
        None
    };
    if let Some(key) = READINESS_CONFLICTS.into_iter().find(|key| values.pointer(key).is_some()).or(argument)
    {
        let key = key[1..].replace('/', ".");
        let reason = format!("with your {key}, a pod may be ready before it has its routes");
        return Some(Gap { key, reason, hint: "remove that value" });
    }

    let redirect = json!({"bareplane-ready": {"redirectRegex": {"regex": "^.+$", "replacement": "/ping"}}});
    let providers = json!({"file": {"content": {"http": {"middlewares": redirect}}}, "kubernetesIngress": {"allowEmptyServices": true}});
    add_defaults(
        values,
        json!({"deployment": {"readinessPath": "/ready"}, "providers": providers, "extraObjects": []}),
    );

    // No request gets to the backend, but it must exist.
    let path = json!({"path": "/ready", "pathType": "Exact", "backend": {"service": {"name": "traefik", "port": {"name": "web"}}}});
    let ingress = json!({"apiVersion": "networking.k8s.io/v1", "kind": "Ingress",
        "metadata": {"name": "bareplane-ready", "annotations": {"traefik.ingress.kubernetes.io/router.entrypoints": "traefik",
            "traefik.ingress.kubernetes.io/router.middlewares": "bareplane-ready@file"}},
        "spec": {"ingressClassName": "traefik", "rules": [{"http": {"paths": [path]}}]}});
    append(values, "/extraObjects", ingress);
    None
}

/// Traefik ignores the case of its options.
pub(super) fn has_argument(values: &Value, prefix: &str) -> bool {
    let mut arguments =
        values["additionalArguments"].as_array().into_iter().flatten().filter_map(Value::as_str);
    arguments.any(|argument| argument.to_lowercase().starts_with(&prefix.to_lowercase()))
}

pub(super) fn append(values: &mut Value, pointer: &str, item: impl Into<Value>) {
    if let Some(Value::Array(items)) = values.pointer_mut(pointer) {
        items.push(item.into());
    }
}

/// Adds the keys that `values` lacks. Its `resources` stay whole, since a request above their limit is invalid.
pub(super) fn add_defaults(values: &mut Value, defaults: Value) {
    let (Value::Object(values), Value::Object(defaults)) = (values, defaults) else { return };
    for (key, default) in defaults {
        match values.get_mut(&key) {
            Some(_) if key == "resources" => {}
            Some(value) => add_defaults(value, default),
            None => drop(values.insert(key, default)),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_documents_lists_are_extended_and_its_timeout_wins() {
        let own_timeout = "--serverstransport.forwardingtimeouts.dialtimeout=2s";
        let mut values = json!({"additionalArguments": [own_timeout], "ports": {"web": {"http": {"middlewares": ["a@file"]}}}});
        add_traefik_values(&mut values);
        assert_eq!(values["ports"]["web"]["http"]["middlewares"], json!(["a@file", "bareplane-retry@file"]));
        let idle_timeout = "--serversTransport.forwardingTimeouts.idleConnTimeout=1s";
        assert_eq!(values["additionalArguments"], json!([own_timeout, idle_timeout]));
    }

    #[test]
    fn the_router_of_the_balancers_check_joins_those_of_the_document() {
        let own = json!({"http": {"routers": {"shop": {"service": "shop"}}}});
        let mut values = json!({"providers": {"file": {"content": own}}});
        add_traefik_values(&mut values);

        let routers = &values["providers"]["file"]["content"]["http"]["routers"];
        assert_eq!(routers["bareplane-ping"]["service"], "ping@internal");
        assert_eq!(routers["shop"]["service"], "shop");
    }

    #[test]
    fn no_route_refers_to_a_middleware_that_is_not_loaded() {
        for mut values in [
            json!({"providers": {"file": {"enabled": false}}}),
            json!({"providers": {"file": {"content": "http: {}"}}}),
            json!({"additionalArguments": ["--providers.file.filename=/own.yml"]}),
        ] {
            add_traefik_values(&mut values);
            assert!(
                !values.to_string().contains("@file") && !values.to_string().contains("dialTimeout"),
                "{values}"
            );
        }
    }

    #[test]
    fn the_probe_needs_no_ingress_that_traefik_would_ignore() {
        for (provider, path) in [(json!({}), json!("/ready")), (json!({"namespaces": ["shop"]}), Value::Null)]
        {
            let mut values = json!({"providers": {"kubernetesIngress": provider}});
            add_traefik_values(&mut values);
            assert_eq!(values["deployment"]["readinessPath"], path);
            assert_eq!(values["extraObjects"][0]["spec"]["rules"][0]["http"]["paths"][0]["path"], path);
        }
    }

    #[test]
    fn the_watch_uses_the_virtual_address_unless_a_proxy_would_get_it() {
        let example = include_str!(concat!(
            env!("CARGO_MANIFEST_DIR"),
            "/../../../tests/fixtures/examples/platform.yaml"
        ));
        for (own, address) in [("TZ", json!("10.77.0.100")), ("https_proxy", Value::Null)] {
            let mut values = json!({"env": [{"name": own}]});
            watch_through_balancers(&mut values, &platform::parse(example).unwrap());
            assert_eq!((&values["env"][0]["name"], &values["env"][1]["value"]), (&json!(own), &address));
        }
    }

    #[test]
    fn no_request_is_added_to_the_documents_limits() {
        let own = json!({"resources": {"limits": {"memory": "20Mi"}}});
        let mut values = own.clone();
        add_defaults(&mut values, requests("10m", "32Mi"));
        assert_eq!(values, own);
    }
}
