//! Keeps the cache current with a watch, on a thread of its own.

use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::{Duration, Instant};

use kube_options::ClusterArgs;
use kubernetes::{Client, Pod, WatchEvent};
use process::StopSignal;

use crate::pods::{PODS_PATH, PodCache, unix_time};

/// A run that ends sooner, such as that for one batch, needs no watch.
const START_DELAY: Duration = Duration::from_secs(2);
/// The duration of one watch. The next begins with all pods, which shows which are deleted.
const WATCH_TIMEOUT: Duration = Duration::from_mins(4);
const RETRY_DELAY: Duration = Duration::from_secs(10);

pub(crate) fn lock(cache: &Mutex<PodCache>) -> MutexGuard<'_, PodCache> {
    cache.lock().unwrap_or_else(PoisonError::into_inner)
}

/// Starts the thread, which runs until a signal arrives or the process ends.
pub(crate) fn start(cluster: ClusterArgs, cache: Arc<Mutex<PodCache>>, stop: Arc<StopSignal>) {
    std::thread::spawn(move || {
        // The main thread has reported an unusable kubeconfig.
        let Some(Ok(client)) = (!stop.sleep(START_DELAY)).then(|| cluster.client()) else { return };
        loop {
            let started_at = Instant::now();
            let result = watch(&client, &cache);
            lock(&cache).is_watched = false;
            if let Err(error) = result {
                let message = format!("watching pods at {}: {error}; listing them instead", client.server());
                lock(&cache).warn_once(&format!("watch {}", error.code()), message);
            }
            if stop.sleep(RETRY_DELAY.saturating_sub(started_at.elapsed())) {
                return;
            }
        }
    });
}

fn watch(client: &Client, cache: &Mutex<PodCache>) -> kubernetes::Result<()> {
    let query = format!("timeoutSeconds={}{}", WATCH_TIMEOUT.as_secs(), lock(cache).selector);
    let events = client.watch::<Pod>(PODS_PATH, &query, "0", Instant::now() + WATCH_TIMEOUT + RETRY_DELAY)?;
    lock(cache).is_watched = true;
    for event in events {
        if let WatchEvent::Applied(pod) = event? {
            lock(cache).insert(&pod);
        }
    }
    lock(cache).forget_deleted_pods(unix_time());
    Ok(())
}
