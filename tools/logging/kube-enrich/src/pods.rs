//! A cache of pod metadata, filled from the API server and saved in the state file.

use std::collections::{BTreeMap, BTreeSet, HashMap};
use std::time::{Instant, SystemTime, UNIX_EPOCH};

use cli::{Result, StateArgs};
use kubernetes::{Client, Pod};
use monitoring_records::PodFormats;
use serde::{Deserialize, Serialize};

use crate::line::PodRef;
use crate::{Args, metadata};

pub(crate) const PODS_PATH: &str = "/api/v1/pods";
/// Current format version of the state file.
const STATE_VERSION: u32 = 1;
/// Time before the server is asked again about a pod that it did not have, or after it failed.
const RETRY_INTERVAL_SECS: u64 = 5;
/// Age at which the cache is refreshed if no watch keeps it current.
const CACHE_TTL_SECS: u64 = 60;
/// Time for which every deleted pod stays in the cache.
const DELETED_POD_RETENTION_SECS: u64 = 600;
/// Number of pods that were deleted longer ago, and still stay for a week. Their lines may wait in a spool during an
/// outage. The most recently seen ones are kept.
const MAX_OLD_PODS: usize = 2000;
const OLD_POD_RETENTION_SECS: u64 = 7 * 86_400;

/// Pod metadata, by UID and by name.
pub(crate) struct PodCache {
    /// The query parameter that selects the node's pods, or nothing.
    pub(crate) selector: String,
    labels: Vec<String>,
    request_timeout: std::time::Duration,
    state: StateArgs,
    cached: CachedPods,
    uids_by_name: HashMap<String, String>,
    /// Whether a watch is delivering all changes.
    pub(crate) is_watched: bool,
    /// Whether the pods were listed since the current events were read.
    pub(crate) is_listed_for_input: bool,
    /// Whether the state file lacks a change.
    is_dirty: bool,
    /// The kinds of warnings that were logged, since a run logs each only once.
    warned: BTreeSet<String>,
}

#[derive(Debug, Default, Serialize, Deserialize)]
struct CachedPods {
    /// Time at which the cache was last known to be current, in seconds since the Unix epoch.
    #[serde(rename = "asked")]
    refreshed_at: u64,
    #[serde(default)]
    has_failed: bool,
    /// The `--node` and `--labels` of that request; absent in the states of early releases.
    #[serde(default)]
    selection: Option<(Option<String>, Vec<String>)>,
    pods: BTreeMap<String, CachedPod>,
    /// The pods that the server did not have at that time.
    #[serde(default)]
    missing: BTreeSet<String>,
}

#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct CachedPod {
    /// The fields to add to the pod's events, as JSON without the braces.
    pub(crate) fields: String,
    #[serde(rename = "seen")]
    last_seen_at: u64,
    /// `NAMESPACE/NAME`.
    #[serde(default)]
    name: String,
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub(crate) excluded_containers: Vec<String>,
    #[serde(default, skip_serializing_if = "PodFormats::is_empty")]
    formats: PodFormats,
}

impl PodCache {
    pub(crate) fn new(args: &Args) -> Result<Self> {
        let is_unattended = args.watch_only || cli::is_unattended();
        let mut cached: CachedPods = match (args.state.load_unlocked(STATE_VERSION), args.state.path()) {
            (Err(error), Some(path)) if is_unattended => {
                // Another run that shares the file may be faster.
                cli::quarantine_state(path, STATE_VERSION.into(), error)
                    .unwrap_or_else(|error| cli::warn(error.to_string()));
                args.state.load_unlocked(STATE_VERSION)?.unwrap_or_default()
            }
            (saved, _) => saved?.unwrap_or_default(),
        };

        let selection = (args.node.clone(), args.labels.clone());
        let is_other_selection = cached.selection.as_ref().is_some_and(|saved| *saved != selection);

        // After the clock was set back, the age of the cache is unknown.
        if is_other_selection || cached.refreshed_at > unix_time() {
            cached.refreshed_at = 0;
        }

        cached.selection = Some(selection);
        let node = args.node.as_ref().map(|node| http_client::percent_encode(node, ""));
        let mut cache = Self {
            selector: node.map_or_default(|node| format!("&fieldSelector=spec.nodeName%3D{node}")),
            labels: args.labels.clone(),
            request_timeout: *args.wait,
            state: args.state.clone(),
            cached,
            uids_by_name: HashMap::new(),
            is_watched: false,
            is_listed_for_input: false,
            is_dirty: false,
            warned: BTreeSet::new(),
        };
        cache.forget_deleted_pods(cache.cached.refreshed_at);
        Ok(cache)
    }

    /// Returns the UID and the metadata of a pod, and lists the pods first if that may help.
    pub(crate) fn find(&mut self, pod: &PodRef, client: &Client) -> Option<(&str, &CachedPod)> {
        let name = if pod.uid.is_empty() { Some(format!("{}/{}", pod.namespace, pod.name)) } else { None };
        let key = name.as_deref().unwrap_or(pod.uid);
        let is_known =
            |cache: &Self| cache.cached.pods.contains_key(key) || cache.uids_by_name.contains_key(key);
        let age = unix_time().saturating_sub(self.cached.refreshed_at);
        let is_worth_asking =
            || age >= RETRY_INTERVAL_SECS || !self.cached.has_failed && !self.cached.missing.contains(key);

        // The server knows a pod before it logs, so one request answers for all events that were read before it.
        let may_find_pod = || !is_known(self) && !self.is_listed_for_input && is_worth_asking();
        let is_stale = age >= CACHE_TTL_SECS && !self.is_watched;
        if is_stale || may_find_pod() {
            self.refresh(client);
        }
        if !is_known(self) && !self.cached.missing.contains(key) {
            self.is_dirty = self.cached.missing.insert(key.to_owned());
        }

        let uid = self.uids_by_name.get(key).map_or(key, String::as_str);
        self.cached.pods.get_key_value(uid).map(|(uid, pod)| (uid.as_str(), pod))
    }

    /// Lists all pods. If the request fails, logs a warning and keeps the cached pods.
    pub(crate) fn refresh(&mut self, client: &Client) {
        // With `resourceVersion=0` the API server responds from its cache, which is recent enough.
        let query = format!("resourceVersion=0{}", self.selector);
        let result = client.list::<Pod>(PODS_PATH, &query, Instant::now() + self.request_timeout);
        self.cached.refreshed_at = unix_time();
        self.cached.has_failed = result.is_err();
        self.is_listed_for_input = true;
        self.is_dirty = true;
        self.cached.missing.clear();

        let pods = match result {
            Ok(pods) => pods,
            Err(error) => {
                return self.warn_once(error.code(), format!("asking {}: {error}", client.server()));
            }
        };
        if pods.is_empty() {
            self.warn_once(
                "no pods",
                "the API server has no pods there; is --node the node's name?".to_owned(),
            );
        }

        for label in self.labels.clone() {
            if !pods.is_empty() && !pods.iter().any(|pod| pod.metadata.labels.contains_key(&label)) {
                self.warn_once(&format!("label {label}"), format!("no pod has the label {label}"));
            }
        }
        for pod in &pods {
            self.insert(pod);
        }
        self.forget_deleted_pods(unix_time());
    }

    pub(crate) fn insert(&mut self, pod: &Pod) {
        let entry = CachedPod {
            fields: metadata::render_fields(pod, &self.labels),
            last_seen_at: unix_time(),
            name: pod.namespaced_name(),
            excluded_containers: metadata::excluded_containers(pod),
            formats: metadata::formats(pod),
        };
        self.uids_by_name.insert(entry.name.clone(), pod.metadata.uid.clone());

        // The kubelet uses the hash of the manifest as the UID of a static pod.
        let hash = pod.metadata.annotations.get("kubernetes.io/config.hash");
        self.cached
            .pods
            .extend(hash.into_iter().chain([&pod.metadata.uid]).map(|uid| (uid.clone(), entry.clone())));
        self.is_dirty = true;
    }

    /// Drops the pods that were last seen long before `now`, and indexes the others by name.
    pub(crate) fn forget_deleted_pods(&mut self, now: u64) {
        let times = self.cached.pods.values().map(|entry| entry.last_seen_at);
        let mut old_times: Vec<_> = times.filter(|time| time + DELETED_POD_RETENTION_SECS < now).collect();
        old_times.sort_unstable();

        let newest_dropped_time = old_times.iter().nth_back(MAX_OLD_PODS).copied();
        self.cached.pods.retain(|_, entry| {
            entry.last_seen_at + OLD_POD_RETENTION_SECS >= now
                && Some(entry.last_seen_at) > newest_dropped_time
        });

        let mut pods: Vec<_> = self.cached.pods.iter().collect();
        // Of the pods that had one name, the latest counts.
        pods.sort_by_key(|(_, entry)| entry.last_seen_at);
        self.uids_by_name = pods.into_iter().map(|(uid, entry)| (entry.name.clone(), uid.clone())).collect();
    }

    /// Saves the state if it has changed. Under a watch, it also renews the state's time well before the state would
    /// count as stale, so that other runs need not list the pods.
    pub(crate) fn save(&mut self) -> Result<()> {
        if self.is_watched && unix_time() >= self.cached.refreshed_at + CACHE_TTL_SECS / 2 {
            self.cached.refreshed_at = unix_time();
            self.cached.has_failed = false;
            self.is_dirty = true;
            self.cached.missing.clear();
        }
        if !self.is_dirty {
            return Ok(());
        }

        // Other runs share the file, and may have seen pods that are gone by now.
        let saved: Option<CachedPods> = self.state.load_unlocked(STATE_VERSION).unwrap_or_default();
        for (uid, pod) in saved
            .filter(|saved| saved.selection == self.cached.selection)
            .into_iter()
            .flat_map(|saved| saved.pods)
        {
            self.cached.pods.entry(uid).or_insert(pod);
        }

        self.forget_deleted_pods(self.cached.refreshed_at);
        match self.state.save(STATE_VERSION, &self.cached) {
            // On a full disk, the delivery of this batch is what makes room.
            Err(error) if cli::is_unattended() => self.warn_once("state", error.to_string()),
            result => result?,
        }

        self.is_dirty = false;
        Ok(())
    }

    pub(crate) fn warn_once(&mut self, kind: &str, message: String) {
        if self.warned.insert(kind.to_owned()) {
            cli::warn(message);
        }
    }
}

pub(crate) fn unix_time() -> u64 {
    SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default().as_secs()
}
