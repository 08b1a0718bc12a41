//! Who is asked: Argo CD's server, or the cluster it keeps its applications in.

use std::time::{Duration, Instant};

use cli::{Context, Error, Result, RunContext};
use fault::FaultKind;
use http_client::{BodyReader, Request, percent_encode};
use http_options::Site;
use kubernetes::{Client, WatchEvent, WatchStream};
use ndjson::LineReader;
use serde::Deserialize;
use serde_json::json;

use crate::application::{Application, REFRESH};

/// Far above any application.
const BYTES: u64 = 64 << 20;
const LINE_BYTES: usize = 64 << 20;
/// A question to the cluster may take so long, and a watch is renewed after it.
const PATIENCE: Duration = Duration::from_secs(10);
/// Where Argo CD keeps its applications, unless it is told otherwise.
const NAMESPACE: &str = "argocd";

/// Where applications are.
pub(crate) enum Place {
    Server(Box<Site>),
    Cluster(Client, RunContext),
}

/// An application's name, and its namespace if it is not Argo CD's own.
#[derive(Clone, Debug)]
pub(crate) struct Name {
    pub(crate) namespace: Option<String>,
    pub(crate) name: String,
}

/// Changes of an application as they come.
pub(crate) enum Changes {
    Server(Box<LineReader<BodyReader>>),
    Cluster(Box<WatchStream<Application>>),
}

/// A line of the server's stream.
#[derive(Deserialize)]
struct Told {
    result: Change,
}

#[derive(Deserialize)]
struct Change {
    #[serde(rename = "type")]
    kind: String,
    application: Application,
}

impl Name {
    /// As the server wants it in a question.
    fn namespace(&self) -> String {
        let namespace = self.namespace.as_ref();
        namespace.map(|name| format!("appNamespace={}", percent_encode(name, ""))).unwrap_or_default()
    }

    fn path(&self) -> String {
        let namespace = self.namespace.as_deref().unwrap_or(NAMESPACE);
        format!("/apis/argoproj.io/v1alpha1/namespaces/{}/applications", percent_encode(namespace, ""))
    }
}

impl Place {
    /// The application as it is; none if there is none.
    pub(crate) fn ask(&self, name: &Name) -> Result<Option<Application>> {
        match self {
            Self::Server(site) => ask_server(site, name, ""),
            Self::Cluster(client, look) => {
                let path = format!("{}/{}", name.path(), percent_encode(&name.name, ""));
                let doing = format!("asking {}", client.server());
                match client.get(&path, soon(look.deadline)) {
                    Err(kubernetes::Error::Api { status: 404, reason, .. }) if reason.is_empty() => {
                        Err(Error::invalid(doing, "Argo CD is not installed in this cluster"))
                    }
                    Err(error) if error.is_not_found() => Ok(None),
                    found => found.map(Some).context(doing),
                }
            }
        }
    }

    /// Has the repository looked at now; by itself Argo CD does so every few minutes.
    pub(crate) fn refresh(&self, name: &Name) -> Result<()> {
        match self {
            Self::Server(site) => {
                // It answers once that is done, which may take long: by then it is asked for all the same.
                match ask_server(&site.by(Instant::now() + PATIENCE), name, "refresh=normal") {
                    Err(error) if error.kind() == FaultKind::Unavailable => Ok(()),
                    done => done.map(drop),
                }
            }
            Self::Cluster(client, look) => {
                let path = format!("{}/{}", name.path(), percent_encode(&name.name, ""));
                let mark = json!({"metadata": {"annotations": {REFRESH: "normal"}}});
                match client.patch::<Application>(&path, &mark, soon(look.deadline)) {
                    Err(error) if error.is_not_found() => Ok(()),
                    made => made.map(drop).context(format!("asking {} for a refresh", client.server())),
                }
            }
        }
    }

    /// Its changes from now on; none if nobody tells them now.
    pub(crate) fn watch(&self, name: &Name, seen: &Application, until: Instant) -> Option<Changes> {
        let version = &seen.metadata.resource_version;
        let only = percent_encode(&name.name, "");
        match self {
            Self::Server(site) => {
                let parts = [format!("name={only}"), format!("resourceVersion={version}"), name.namespace()];
                let question = question(&parts.each_ref().map(String::as_str));
                let request = Request::get(&site.at(&format!("/api/v1/stream/applications{question}")));
                let reader =
                    site.by(until).send_once(&request, |answer| Ok(answer.error_for_status()?.reader()));
                Some(Changes::Server(Box::new(LineReader::new(reader.ok()?, LINE_BYTES))))
            }
            Self::Cluster(client, _) => {
                let only = format!("fieldSelector=metadata.name%3D{only}");
                let events = client.watch(&name.path(), &only, version, soon(until));
                Some(Changes::Cluster(Box::new(events.ok()?)))
            }
        }
    }
}

fn soon(deadline: Instant) -> Instant {
    deadline.min(Instant::now() + PATIENCE)
}

/// What stands behind a path; empty parts are none.
fn question(parts: &[&str]) -> String {
    let parts = parts.iter().filter(|part| !part.is_empty()).copied().collect::<Vec<_>>().join("&");
    if parts.is_empty() { parts } else { format!("?{parts}") }
}

/// To the server an application that is not there is one we may not see.
fn ask_server(site: &Site, name: &Name, more: &str) -> Result<Option<Application>> {
    let path = format!(
        "/api/v1/applications/{}{}",
        percent_encode(&name.name, ""),
        question(&[more, &name.namespace()])
    );
    let request = Request::get(&site.at(&path));
    site.patiently(&request, |answer| {
        if answer.status() != 403 {
            return answer.error_for_status()?.json(BYTES).map(Some);
        }
        match answer.error_for_status() {
            Err(http_client::Error::Status { text, .. }) if text.contains("permission denied") => Ok(None),
            Err(error) => Err(error),
            Ok(_) => Ok(None),
        }
    })
}

/// Until they end, however they do: who asks again hears why.
impl Iterator for Changes {
    type Item = Application;

    fn next(&mut self) -> Option<Application> {
        match self {
            Self::Cluster(events) => match events.next()?.ok()? {
                WatchEvent::Applied(app) => Some(app),
                WatchEvent::Deleted => None,
            },
            Self::Server(lines) => loop {
                if let Some(line) = lines.next_line() {
                    let told: Told = serde_json::from_slice(line.bytes).ok()?;
                    return (told.result.kind != "DELETED").then_some(told.result.application);
                }
                if !lines.fill().ok()? {
                    return None;
                }
            },
        }
    }
}
