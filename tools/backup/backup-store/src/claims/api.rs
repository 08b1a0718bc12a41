//! Requests to the API server, each with its own time limit and an error that names the object.

use std::path::Path;
use std::sync::Arc;
use std::time::{Duration, Instant};

use cli::{Context, Error, Result};
use kubernetes::{Client, Config};
use process::StopSignal;
use serde::de::{DeserializeOwned, IgnoredAny};
use serde_json::Value;

use super::objects::{Claim, ClaimName, Pod, Volume};

pub(crate) const ADMIN_CONF: &str = "/etc/kubernetes/admin.conf";
pub(crate) const KUBELET_CONF: &str = "/etc/kubernetes/kubelet.conf";
const REQUEST_TIMEOUT: Duration = Duration::from_secs(30);
const POLL_INTERVAL: Duration = Duration::from_secs(1);

pub(crate) struct Api {
    client: Client,
    stop: Arc<StopSignal>,
}

fn deadline() -> Instant {
    Instant::now() + REQUEST_TIMEOUT
}

impl Api {
    pub(crate) fn connect(kubeconfig: &str, stop: &Arc<StopSignal>) -> Result<Self> {
        let context = format!("reading {kubeconfig}");
        let config = Config::load(Path::new(kubeconfig)).context(&context)?;
        let client = Client::new(&config).context(&context)?;
        Ok(Self { client, stop: Arc::clone(stop) })
    }

    pub(crate) fn get<T: DeserializeOwned>(&self, path: &str) -> Result<T> {
        self.client.get(path, deadline()).context(format!("reading {path}"))
    }

    /// Returns `None` for an object that does not exist.
    pub(crate) fn find<T: DeserializeOwned>(&self, path: &str) -> Result<Option<T>> {
        match self.client.get(path, deadline()) {
            Err(error) if error.is_not_found() => Ok(None),
            result => result.map(Some).context(format!("reading {path}")),
        }
    }

    pub(crate) fn list<T: DeserializeOwned>(&self, path: &str, query: &str) -> Result<Vec<T>> {
        self.client.list(path, query, deadline()).context(format!("listing {path}"))
    }

    /// Creates an object, and leaves the meaning of a refusal to the caller.
    pub(crate) fn try_create(&self, path: &str, object: &Value) -> kubernetes::Result<Value> {
        self.client.create_returning(path, object, deadline())
    }

    /// Creates an object, unless one of its name exists.
    pub(crate) fn create(&self, path: &str, object: &Value) -> Result<()> {
        match self.try_create(path, object) {
            Err(error) if error.code() == "conflict" => Ok(()),
            result => result.map(drop).context(format!("creating an object in {path}")),
        }
    }

    pub(crate) fn patch(&self, path: &str, patch: &Value) -> Result<()> {
        self.client.patch::<IgnoredAny>(path, patch, deadline()).map(drop).context(format!("changing {path}"))
    }

    /// Deletes the object with this UID, unless it is gone or has a successor.
    pub(crate) fn delete(&self, path: &str, uid: &str, grace_period_s: Option<u32>) -> Result<()> {
        match self.client.delete(path, uid, grace_period_s, deadline()) {
            Err(error) if error.is_not_found() || error.code() == "conflict" => Ok(()),
            result => result.context(format!("deleting {path}")),
        }
    }

    /// Deletes whichever object has this path, and waits until it is gone.
    pub(crate) fn remove(&self, path: &str, timeout: Duration) -> Result<()> {
        #[derive(serde::Deserialize)]
        struct Object {
            metadata: kubernetes::ObjectMeta,
        }

        self.wait_until(&format!("deleting {path}"), timeout, || {
            let Some(Object { metadata }) = self.find(path)? else { return Ok(Progress::Done) };
            self.delete(path, &metadata.uid, None)?;
            Ok(Progress::Waiting("it still exists".to_owned()))
        })
    }

    /// Returns the pods that name a claim, in any phase.
    pub(crate) fn pods_of(&self, claim: &ClaimName) -> Result<Vec<Pod>> {
        let mut pods: Vec<Pod> = self.list(&claim.pods_path(), "")?;
        pods.retain(|pod| pod.volume_of(claim).is_some());
        Ok(pods)
    }

    pub(crate) fn volume_of(&self, claim: &Claim) -> Result<Option<Volume>> {
        match claim.bound_volume() {
            Some(name) => self.find(&Volume::path_of(name)),
            None => Ok(None),
        }
    }

    /// Repeats a step until it is done. At the time limit, the error is what the step last waited for.
    pub(crate) fn wait_until(
        &self,
        context: &str,
        timeout: Duration,
        mut step: impl FnMut() -> Result<Progress>,
    ) -> Result<()> {
        let deadline = Instant::now() + timeout;
        loop {
            let Progress::Waiting(reason) = step()? else { return Ok(()) };
            if Instant::now() >= deadline {
                return Err(Error::unavailable(context, format!("after {} s, {reason}", timeout.as_secs())));
            }

            self.stop.sleep(POLL_INTERVAL);
            if self.stop.is_requested() {
                return Err(Error::unavailable(context, self.stop.reason()));
            }
        }
    }
}

pub(crate) enum Progress {
    Done,
    /// The step is not done, for this reason.
    Waiting(String),
}
