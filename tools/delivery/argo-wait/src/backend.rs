//! Reads, refreshes, syncs and watches applications through the Argo CD API server or the Kubernetes API.

use std::time::{Duration, Instant};

use cli::{Context, Error, Result, RunContext};
use fault::FaultKind;
use http_client::{BodyReader, Options, Request, Token, percent_encode};
use http_options::{ApiClient, ConnectionArgs};
use kubernetes::{Client, WatchEvent, WatchStream};
use ndjson::LineReader;
use serde::Deserialize;
use serde_json::json;

use crate::application::{Application, HYDRATE_ANNOTATION, REFRESH_ANNOTATION};
use crate::sync::SyncRequest;

/// The size limit of a response, far above the size of any application.
const MAX_RESPONSE_BYTES: u64 = 64 << 20;
const MAX_LINE_BYTES: usize = 64 << 20;
/// The timeout of a request to the cluster, and the interval at which a watch is renewed.
const REQUEST_TIMEOUT: Duration = Duration::from_secs(10);
/// The namespace in which Argo CD keeps its applications by default.
pub(crate) const DEFAULT_NAMESPACE: &str = "argocd";

/// The API that serves applications.
pub(crate) enum Backend {
    Server(Box<ApiClient>),
    Cluster(Box<Client>, RunContext),
}

/// An application's name, and its namespace if it is not Argo CD's own.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct AppName {
    pub(crate) namespace: Option<String>,
    pub(crate) name: String,
}

/// A stream of an application's states, one for each change.
pub(crate) enum AppStream {
    Server(Box<LineReader<BodyReader>>),
    Cluster(Box<WatchStream<Application>>),
}

#[derive(Deserialize)]
struct AppList {
    /// Null if no application matches.
    items: Option<Vec<Application>>,
}

/// A line of the Argo CD server's watch stream.
#[derive(Deserialize)]
struct StreamMessage {
    result: AppEvent,
}

#[derive(Deserialize)]
struct AppEvent {
    #[serde(rename = "type")]
    kind: String,
    application: Application,
}

impl AppName {
    fn path(&self) -> String {
        format!("{}/{}", collection_path(self.namespace.as_deref()), percent_encode(&self.name, ""))
    }
}

/// Returns the `appNamespace` query parameter, or an empty string for the default namespace.
fn namespace_param(namespace: Option<&str>) -> String {
    namespace.map_or_default(|name| format!("appNamespace={}", percent_encode(name, "")))
}

fn collection_path(namespace: Option<&str>) -> String {
    let namespace = percent_encode(namespace.unwrap_or(DEFAULT_NAMESPACE), "");
    format!("/apis/argoproj.io/v1alpha1/namespaces/{namespace}/applications")
}

#[derive(Deserialize)]
struct Session {
    token: String,
}

impl Backend {
    /// Connects to Argo CD's server, which takes a password only in exchange for a token.
    pub(crate) fn log_in(
        servers: Vec<String>,
        access: &ConnectionArgs,
        run_context: &RunContext,
    ) -> Result<Self> {
        let mut options = Options { servers, ..access.client_options()? };
        if let Some((user, password)) = access.login()? {
            options.token = None;
            let client = access.client_with(&options, run_context)?;
            let request = Request::new("POST", &client.url_of("/api/v1/session"))
                .header("content-type", "application/json")
                .body(json!({"username": user, "password": password}).to_string());
            options.token = Some(Token::Text(client.query::<Session>(&request)?.token));
        }
        Ok(Self::Server(Box::new(access.client_with(&options, run_context)?)))
    }

    /// Fetches the application; returns `None` if it does not exist.
    pub(crate) fn get(&self, name: &AppName) -> Result<Option<Application>> {
        match self {
            Self::Server(client) => get_from_server(client, name, ""),
            Self::Cluster(client, run_context) => {
                let context = format!("asking {}", client.server());
                match client.get(&name.path(), request_deadline(run_context.deadline)) {
                    Err(kubernetes::Error::Api { status: 404, reason, .. }) if reason.is_empty() => {
                        Err(Error::invalid(context, "Argo CD is not installed in this cluster"))
                    }
                    Err(error) if error.is_not_found() => Ok(None),
                    result => result.map(Some).context(context),
                }
            }
        }
    }

    /// Fetches the applications that match a label selector.
    pub(crate) fn list(&self, selector: &str, namespace: Option<&str>) -> Result<Vec<Application>> {
        let selector = percent_encode(selector, "");
        match self {
            Self::Server(client) => {
                let query = query_string(&[&format!("selector={selector}"), &namespace_param(namespace)]);
                let list: AppList = client.get(&format!("/api/v1/applications{query}"))?;
                Ok(list.items.unwrap_or_default())
            }
            Self::Cluster(client, run_context) => client
                .list(
                    &collection_path(namespace),
                    &format!("labelSelector={selector}"),
                    request_deadline(run_context.deadline),
                )
                .context(format!("asking {}", client.server())),
        }
    }

    /// Starts a sync. Returns false if another one is in progress, or the application has changed.
    pub(crate) fn sync(&self, name: &AppName, request: &SyncRequest) -> Result<bool> {
        match self {
            Self::Server(client) => {
                let url =
                    client.url_of(&format!("/api/v1/applications/{}/sync", percent_encode(&name.name, "")));
                let body = request.to_server_body(name.namespace.as_deref()).to_string();
                let request =
                    Request::new("POST", &url).header("content-type", "application/json").body(body);

                client.send_once(&request, |response| match response.error_for_status() {
                    Err(http_client::Error::Status { text, .. })
                        if text.contains("another operation is already in progress") =>
                    {
                        Ok(false)
                    }
                    result => result.map(|_| true),
                })
            }
            Self::Cluster(client, run_context) => {
                match client.patch::<Application>(
                    &name.path(),
                    &request.to_patch(),
                    request_deadline(run_context.deadline),
                ) {
                    Err(kubernetes::Error::Api { status: 409, .. }) => Ok(false),
                    result => result.map(|_| true).context(format!("asking {} for a sync", client.server())),
                }
            }
        }
    }

    /// Makes Argo CD check the repository immediately; on its own it does so every few minutes.
    pub(crate) fn refresh(&self, name: &AppName, app: &Application) -> Result<()> {
        match self {
            Self::Server(client) => {
                // The server responds only after the refresh, which may take long. After a timeout the
                // refresh is still requested.
                match get_from_server(
                    &client.with_deadline(Instant::now() + REQUEST_TIMEOUT),
                    name,
                    "refresh=normal",
                ) {
                    Err(error) if error.kind() == FaultKind::Unavailable => Ok(()),
                    result => result.map(drop),
                }
            }
            Self::Cluster(client, run_context) => {
                let mut patch = json!({"metadata": {"annotations": {REFRESH_ANNOTATION: "normal"}}});
                if app.spec.source_hydrator.is_some() {
                    patch["metadata"]["annotations"][HYDRATE_ANNOTATION] = json!("normal");
                }
                match client.patch::<Application>(
                    &name.path(),
                    &patch,
                    request_deadline(run_context.deadline),
                ) {
                    Err(error) if error.is_not_found() => Ok(()),
                    result => result.map(drop).context(format!("asking {} for a refresh", client.server())),
                }
            }
        }
    }

    /// Watches for changes after the state `last_seen`; returns `None` if the watch cannot be opened.
    pub(crate) fn watch(
        &self,
        name: &AppName,
        last_seen: &Application,
        deadline: Instant,
    ) -> Option<AppStream> {
        let resource_version = &last_seen.metadata.resource_version;
        let encoded_name = percent_encode(&name.name, "");
        match self {
            Self::Server(client) => {
                let parts = [
                    format!("name={encoded_name}"),
                    format!("resourceVersion={resource_version}"),
                    namespace_param(name.namespace.as_deref()),
                ];
                let query = query_string(&parts.each_ref().map(String::as_str));
                let request = Request::get(&client.url_of(&format!("/api/v1/stream/applications{query}")));
                let reader = client
                    .with_deadline(deadline)
                    .send_once(&request, |response| Ok(response.error_for_status()?.reader()));
                Some(AppStream::Server(Box::new(LineReader::new(reader.ok()?, MAX_LINE_BYTES))))
            }
            Self::Cluster(client, _) => {
                let selector = format!("fieldSelector=metadata.name%3D{encoded_name}");
                let events = client.watch(
                    &collection_path(name.namespace.as_deref()),
                    &selector,
                    resource_version,
                    request_deadline(deadline),
                );
                Some(AppStream::Cluster(Box::new(events.ok()?)))
            }
        }
    }
}

pub(crate) fn request_deadline(deadline: Instant) -> Instant {
    deadline.min(Instant::now() + REQUEST_TIMEOUT)
}

/// Joins parameters into a query string with a leading `?`, skipping empty ones.
fn query_string(parts: &[&str]) -> String {
    let parts = parts.iter().filter(|part| !part.is_empty()).copied().collect::<Vec<_>>().join("&");
    if parts.is_empty() { parts } else { format!("?{parts}") }
}

/// Fetches an application from the Argo CD server, which responds with "permission denied" if it does not
/// exist.
fn get_from_server(client: &ApiClient, name: &AppName, extra_param: &str) -> Result<Option<Application>> {
    let path = format!(
        "/api/v1/applications/{}{}",
        percent_encode(&name.name, ""),
        query_string(&[extra_param, &namespace_param(name.namespace.as_deref())])
    );
    let request = Request::get(&client.url_of(&path));

    client.send_with_retries(&request, |response| {
        if response.status() != 403 {
            return response.error_for_status()?.json(MAX_RESPONSE_BYTES).map(Some);
        }
        match response.error_for_status() {
            Err(http_client::Error::Status { text, .. }) if text.contains("permission denied") => Ok(None),
            Err(error) => Err(error),
            Ok(_) => Ok(None),
        }
    })
}

/// Ends on any error without reporting it: the caller's next request reports the cause.
impl Iterator for AppStream {
    type Item = Application;

    fn next(&mut self) -> Option<Application> {
        match self {
            Self::Cluster(events) => match events.next()?.ok()? {
                WatchEvent::Applied(app) => Some(app),
                WatchEvent::Deleted => None,
            },
            Self::Server(lines) => loop {
                if let Some(line) = lines.next_line() {
                    let message: StreamMessage = serde_json::from_slice(line.bytes).ok()?;
                    return if message.result.kind == "DELETED" {
                        None
                    } else {
                        Some(message.result.application)
                    };
                }
                if !lines.fill().ok()? {
                    return None;
                }
            },
        }
    }
}
