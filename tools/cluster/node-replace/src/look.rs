//! Looking at the node, its pods, its member of etcd.

use std::net::SocketAddr;
use std::thread;
use std::time::{Duration, Instant};

use cli::{Context, Error};
use etcd::{Members, Tls};
use fault::{Fault, FaultKind};
use kubernetes::{Node, Pod};
use platform::{Host, Platform};

use crate::guard::{self, Refusal};
use crate::journal::Journal;
use crate::{Job, identify};

/// etcd's port for clients.
const PORT: u16 = 2379;
/// So long members may take to say how they are.
const SURVEY: Duration = Duration::from_secs(5);
/// So long between two looks at an election.
const AGAIN: Duration = Duration::from_millis(250);
/// So long an election may take: the default timeout is a second, and votes may be split some times.
const ELECTION: Duration = Duration::from_secs(6);

/// Whom to ask, and about whom.
#[derive(Debug)]
pub(crate) struct Reach<'a> {
    pub(crate) platform: &'a Platform,
    pub(crate) host: &'a Host,
    /// The node's name as the user gave it.
    given: String,
    pub(crate) api: kubernetes::Client,
    /// The address or name of whom the kubeconfig asks.
    pub(crate) api_host: String,
    /// Members of etcd to ask; none if the host is none of etcd's.
    urls: Vec<String>,
    tls: Tls,
}

/// What there is.
#[derive(Debug, Default)]
pub(crate) struct Look {
    /// The cluster's identity, as a journal records it.
    pub(crate) cluster: String,
    /// The node; `None` if there is none of its name.
    pub(crate) node: Option<Node>,
    /// The pods on it.
    pub(crate) pods: Vec<Pod>,
    /// Other control planes that are ready.
    pub(crate) control_planes: usize,
    /// `None` if the host is none of etcd's.
    pub(crate) etcd: Option<Etcd>,
}

/// The members of etcd, and which of them follow a leader.
#[derive(Clone, Debug)]
pub(crate) struct Etcd {
    pub(crate) members: Members,
    pub(crate) alive: Vec<u64>,
    /// How many answer, but follow no leader.
    pub(crate) leaderless: usize,
    /// Where to ask those that are alive, with their ids.
    pub(crate) urls: Vec<(u64, String)>,
}

impl<'a> Reach<'a> {
    pub(crate) fn new(job: &Job, platform: &'a Platform, host: &'a Host) -> cli::Result<Self> {
        let path = &job.kubeconfig;
        let config = kubernetes::Config::load(path)
            .map_err(|error| Error::invalid_all(format!("reading {}", path.display()), error.messages()))?;
        let api = kubernetes::Client::new(&config).context("reading the kubeconfig")?;
        let pair = job.cert.as_deref().zip(job.key.as_deref());
        let tls = Tls::from_files(job.ca.as_deref(), pair).context("reading certificates")?;
        let scheme = if job.ca.is_some() { "https" } else { "http" };
        let members = identify::etcd_hosts(platform);
        let urls = match members.iter().any(|member| member.name == host.name) {
            false => Vec::new(),
            true if job.endpoints.is_empty() => members.into_iter().filter_map(url_of).collect(),
            true => {
                let whole = |text: &String| text.contains("://");
                let url =
                    |text: &String| if whole(text) { text.clone() } else { format!("{scheme}://{text}") };
                job.endpoints.iter().map(url).collect()
            }
        };
        let hostname = std::fs::read_to_string("/proc/sys/kernel/hostname").unwrap_or_default();
        let api_host = guard::asked(config.host(), &hostname);
        Ok(Self { platform, host, given: job.node.clone(), api, api_host, urls, tls })
    }

    /// The uid of the namespace kube-system, which a cluster keeps for life. The server's URL stands in
    /// for users who may not read it.
    pub(crate) fn cluster(&self, deadline: Instant) -> cli::Result<String> {
        #[derive(serde::Deserialize)]
        struct Namespace {
            metadata: kubernetes::ObjectMeta,
        }
        match self.api.get::<Namespace>("/api/v1/namespaces/kube-system", deadline) {
            Ok(namespace) => Ok(namespace.metadata.uid),
            Err(error) if error.is_not_found() || error.is_denied() => Ok(self.api.server().to_owned()),
            Err(error) => Err(error).context(format!("asking {}", self.api.server())),
        }
    }

    /// Refuses a journal that was written for another cluster.
    pub(crate) fn same_cluster(&self, journal: &Journal, cluster: &str) -> Result<(), Refusal> {
        match journal.cluster.as_deref() {
            Some(recorded) if recorded != cluster && recorded != self.api.server() => {
                Err(guard::other_target(format!(
                    "the journal is about the cluster {recorded}, this one is {cluster}"
                )))
            }
            _ => Ok(()),
        }
    }

    /// Looks at everything; etcd first, since without its majority the API answers nobody.
    pub(crate) fn look(&self, deadline: Instant) -> cli::Result<Result<Look, Refusal>> {
        let etcd = if self.urls.is_empty() { None } else { Some(self.etcd(deadline)?) };
        if let Some(Err(refusal)) = etcd.as_ref().map(guard::majority) {
            return Ok(Err(refusal));
        }
        let asking = || format!("asking {}", self.api.server());
        let nodes: Vec<Node> = self.api.list("/api/v1/nodes", "", deadline).context(asking())?;
        let cluster = self.cluster(deadline)?;
        let found = identify::same_platform(self.platform, &nodes)
            .and_then(|()| identify::node(self.platform, self.host, &self.given, &nodes));
        let node = match found {
            Ok(node) => node.cloned(),
            Err(refusal) => return Ok(Err(refusal)),
        };
        let name = node.as_ref().map(|node| node.metadata.name.as_str());
        let own = |node: &Node| Some(node.metadata.name.as_str()) == name;
        let control_planes =
            nodes.iter().filter(|node| !own(node) && node.is_control_plane() && node.is_ready()).count();
        let pods =
            name.map(|name| self.pods(name, deadline)).transpose().context(asking())?.unwrap_or_default();
        Ok(Ok(Look { cluster, node, pods, control_planes, etcd }))
    }

    pub(crate) fn pods(&self, node: &str, deadline: Instant) -> kubernetes::Result<Vec<Pod>> {
        let query = format!("fieldSelector=spec.nodeName%3D{node}");
        self.api.list("/api/v1/pods", &query, deadline)
    }

    pub(crate) fn client(&self, url: &str) -> cli::Result<etcd::Client> {
        etcd::Client::new(url, &self.tls).context("reading arguments").map_err(|error| {
            error.hint(
                "etcd of kubeadm: --ca pki/etcd/ca.crt, --cert and --key of pki/etcd/healthcheck-client",
            )
        })
    }

    /// The members; while some that answer have no leader, their election is waited for: who removes a leader, or is
    /// killed right after that, meets it.
    pub(crate) fn etcd(&self, deadline: Instant) -> cli::Result<Etcd> {
        let elected = deadline.min(Instant::now() + ELECTION);
        loop {
            let etcd = self.survey(deadline)?;
            if etcd.leaderless == 0 || Instant::now() + AGAIN >= elected {
                return Ok(etcd);
            }
            thread::sleep(AGAIN);
        }
    }

    /// Asks the members named, then those these know of.
    fn survey(&self, deadline: Instant) -> cli::Result<Etcd> {
        let deadline = deadline.min(Instant::now() + SURVEY);
        let half = Instant::now() + deadline.saturating_duration_since(Instant::now()) / 2;
        let mut said = self.ask(&self.urls, half)?;
        let best = |said: &[Said]| {
            let told = said.iter().filter_map(|said| said.answer.as_ref().ok());
            told.max_by_key(|(status, _)| status.raft_index).map(|(_, members)| members.clone())
        };
        let Some(members) = best(&said) else { return Err(nobody(&said)) };
        let heard =
            |id: u64| said.iter().any(|said| said.answer.as_ref().is_ok_and(|(s, _)| s.member_id == id));
        let silent = members.list.iter().filter(|member| !heard(member.id));
        let more: Vec<_> = silent
            .filter_map(|member| member.client_urls.first())
            .filter(|url| !self.urls.contains(url))
            .cloned()
            .collect();
        said.extend(self.ask(&more, deadline)?);
        let members = best(&said).unwrap_or(members);
        let leaderless = said
            .iter()
            .filter(|said| said.answer.as_ref().is_ok_and(|(status, _)| status.leader.is_none()))
            .count();
        let well = said.iter().filter_map(|said| {
            let (status, _) = said.answer.as_ref().ok()?;
            status.leader.map(|_| (status.member_id, said.url.clone()))
        });
        let mut urls: Vec<_> = well.collect();
        urls.sort();
        urls.dedup_by_key(|(id, _)| *id);
        Ok(Etcd { members, alive: urls.iter().map(|(id, _)| *id).collect(), leaderless, urls })
    }

    fn ask(&self, urls: &[String], deadline: Instant) -> cli::Result<Vec<Said>> {
        let clients: Vec<_> = urls.iter().map(|url| self.client(url)).collect::<cli::Result<_>>()?;
        Ok(thread::scope(|scope| {
            let ask = |client: etcd::Client| {
                let answer = client.status(deadline).and_then(|status| {
                    // A learner refuses to tell the membership.
                    let members = if status.is_learner { None } else { Some(client.members(deadline)?) };
                    Ok((status, members))
                });
                let url = client.url().to_owned();
                match answer {
                    Ok((status, Some(members))) => Some(Said { url, answer: Ok((status, members)) }),
                    Ok((_, None)) => None,
                    Err(error) => Some(Said { url, answer: Err(error) }),
                }
            };
            let running: Vec<_> =
                clients.into_iter().map(|client| scope.spawn(move || ask(client))).collect();
            running.into_iter().filter_map(|one| one.join().ok().flatten()).collect()
        }))
    }
}

/// What a member said of itself and of the others.
struct Said {
    url: String,
    answer: etcd::Result<(etcd::Status, Members)>,
}

/// Why nobody answered.
fn nobody(said: &[Said]) -> Error {
    let failures: Vec<_> = said.iter().filter_map(|said| said.answer.as_ref().err()).collect();
    let mut reasons: Vec<_> = failures.iter().map(ToString::to_string).collect();
    reasons.sort();
    reasons.dedup();
    let why = format!("none answers: {}", reasons.join("; "));
    let doing = "asking for the members of etcd";
    // Wrong certificates stay wrong, whoever else is dead.
    if failures.iter().any(|error| error.kind() == FaultKind::Invalid) {
        return Error::invalid(doing, why);
    }
    Error::unavailable(doing, why)
}

/// kubeadm's members speak TLS to their clients, always.
fn url_of(host: &Host) -> Option<String> {
    host.addresses().next().map(|address| format!("https://{}", SocketAddr::new(address, PORT)))
}
