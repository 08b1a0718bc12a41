//! The simulated cluster's pods: a deployment of two replicas without a budget, and a daemon set.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use maintenance::drain::Round;

use crate::protocol::NodePods;
use crate::workload::{Replica, ReplicaState, Workload, WorkloadId};

pub(super) const NEVER: Duration = Duration::from_hours(1000);

struct Pod {
    uid: String,
    node: Option<String>,
    ready_at: Duration,
}

pub(super) struct Application {
    pub(super) start_time: Duration,
    pub(super) daemon_start_time: Duration,
    schedulable: BTreeSet<String>,
    pods: Vec<Pod>,
    daemons_ready_at: BTreeMap<String, Duration>,
}

impl Application {
    pub(super) fn new(workers: BTreeSet<String>) -> Self {
        let pod = |(uid, node): (&str, &String)| Pod {
            uid: uid.into(),
            node: Some(node.clone()),
            ready_at: Duration::ZERO,
        };
        Self {
            start_time: Duration::from_secs(20),
            daemon_start_time: Duration::from_secs(2),
            pods: ["a", "b"].into_iter().zip(workers.iter().cycle()).map(pod).collect(),
            schedulable: workers,
            daemons_ready_at: BTreeMap::new(),
        }
    }

    pub(super) fn repair(&mut self) {
        self.start_time = Duration::from_secs(20);
        for pod in &mut self.pods {
            pod.ready_at = Duration::ZERO;
        }
    }

    pub(super) fn is_down(&self, now: Duration) -> bool {
        self.pods.iter().all(|pod| pod.node.is_none() || pod.ready_at > now)
    }

    pub(super) fn restart(&mut self, node: &str, up_at: Duration) {
        self.daemons_ready_at.insert(node.to_owned(), up_at + self.daemon_start_time);
    }

    pub(super) fn set_schedulable(&mut self, node: &str, is_schedulable: bool, now: Duration) {
        self.schedulable.remove(node);
        if is_schedulable {
            self.schedulable.insert(node.to_owned());
        }
        self.schedule(now);
    }

    fn schedule(&mut self, now: Duration) {
        for pod in self.pods.iter_mut().filter(|pod| pod.node.is_none()) {
            pod.node = self.schedulable.last().cloned();
            pod.ready_at = now + self.start_time;
        }
    }

    pub(super) fn evict(&mut self, uids: &BTreeSet<String>, now: Duration) -> Round {
        let mut round = Round::default();
        for pod in self.pods.iter_mut().filter(|pod| uids.contains(&pod.uid)) {
            round.remaining.push(pod.uid.clone());
            round.removed.push((pod.uid.clone(), pod.uid.clone()));
            pod.uid.push('+');
            pod.node = None;
        }
        self.schedule(now);
        round
    }

    pub(super) fn pods_of(&self, node: &str, now: Duration) -> NodePods {
        let replica = |pod: &Pod| Replica {
            uid: pod.uid.clone(),
            state: match pod.node {
                None => ReplicaState::Unschedulable,
                Some(_) if pod.ready_at > now => ReplicaState::Unready,
                Some(_) => ReplicaState::Ready,
            },
            is_local: pod.node.as_deref() == Some(node),
            container_id: String::new(),
        };

        let workload = |kind: &str, pods: &[Pod]| Workload {
            id: WorkloadId { namespace: "shop".into(), kind: kind.into(), name: "web".into() },
            desired: Some(pods.len()),
            replicas: pods.iter().map(replica).collect(),
        };

        let ready_at = self.daemons_ready_at.get(node).copied().unwrap_or_default();
        let daemon = Pod { uid: "daemon".into(), node: Some(node.into()), ready_at };
        let local_pods = self.pods.iter().filter(|pod| pod.node.as_deref() == Some(node));
        NodePods {
            evictable: local_pods.map(|pod| pod.uid.clone()).collect(),
            workloads: vec![workload("Deployment", &self.pods), workload("DaemonSet", &[daemon])],
        }
    }
}
