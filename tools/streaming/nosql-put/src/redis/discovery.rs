//! Finds the primaries: the server of the URL, the one that Sentinel names, or those of a cluster.

use std::collections::HashMap;
use std::rc::Rc;

use redis::cluster_read_routing::ClusterTopology;
use redis::cluster_routing::Slot;
use redis::{InfoDict, Value};

use super::cluster;
use super::connection::{Connection, Connector, DISCOVERY_TIMEOUT};
use super::endpoint::{Address, Credentials, Sentinel};
use super::error::{Error, Recovery, Result};

/// A primary, and what the cluster or Sentinel knows of its replicas.
#[derive(Debug)]
pub(super) struct Shard {
    pub(super) primary: Address,
    /// The number of replicas that were last seen in sync.
    pub(super) replica_count: usize,
    /// Whether a failover could promote a replica now, even one that is not in sync.
    pub(super) has_promotable_replica: bool,
}

/// The primaries of a deployment.
#[derive(Debug, Default)]
pub(super) struct Topology {
    pub(super) shards: Vec<Shard>,
    /// In a cluster, the index of the shard that serves each slot.
    pub(super) slots: Option<HashMap<Slot, usize>>,
}

impl Topology {
    fn single(shard: Shard) -> Self {
        Self { shards: vec![shard], slots: None }
    }

    fn from_cluster(cluster: &ClusterTopology) -> Self {
        let mut shards = Vec::new();
        let mut slots = HashMap::new();
        for shard in cluster.shards() {
            let numbers = shard.slot_ranges().iter().flat_map(|(first, last)| *first..=*last);
            slots.extend(numbers.filter_map(Slot::new).map(|slot| (slot, shards.len())));
            shards.push(Shard {
                primary: cluster::to_address(shard.primary()),
                replica_count: shard.replicas().len(),
                // `CLUSTER SLOTS` leaves out the replicas that have failed.
                has_promotable_replica: !shard.replicas().is_empty(),
            });
        }

        Self { shards, slots: Some(slots) }
    }
}

/// Asks the known servers for the topology.
pub(super) struct Discovery {
    connector: Rc<Connector>,
    /// The hosts of the URL, and the nodes of a cluster.
    seeds: Vec<Address>,
}

impl Discovery {
    pub(super) fn new(connector: &Rc<Connector>) -> Self {
        Self { connector: Rc::clone(connector), seeds: connector.endpoint.hosts.clone() }
    }

    /// Returns the view of the first seed that has one. Each call starts at the next seed, so that one with
    /// an outdated view is not believed for ever.
    pub(super) fn discover(&mut self) -> Result<Topology> {
        let mut errors = Vec::new();
        for _ in 0..self.seeds.len() {
            let seed = self.seeds[0].clone();
            self.seeds.rotate_left(1);
            let result = match &self.connector.endpoint.sentinel {
                Some(sentinel) => self.ask_sentinel(&seed, sentinel),
                None => self.ask_server(seed),
            };
            match result {
                Ok(topology) => return Ok(topology),
                Err(error) if self.connector.stop.is_requested() => return Err(error),
                Err(error) => errors.push(error),
            }
        }

        // A server that responded tells more than one that is down.
        let rank = |error: &Error| {
            (error.recovery(true) == Recovery::None, !matches!(error, Error::Network(_) | Error::Timeout))
        };
        Err(errors.into_iter().max_by_key(rank).unwrap_or(Error::Timeout))
    }

    fn ask_server(&mut self, seed: Address) -> Result<Topology> {
        let mut connection = self.connector.connect(&seed, DISCOVERY_TIMEOUT)?;
        let is_cluster =
            if_supported(connection.query::<Value>(redis::cmd("CLUSTER").arg("SLOTS")))?.is_some();
        if is_cluster && let Address::Tcp(address) = &seed {
            let cluster = cluster::discover(&self.connector, address)?;
            let nodes = cluster.shards().flat_map(|shard| shard.replicas().iter().chain([shard.primary()]));
            for node in nodes.map(cluster::to_address) {
                if !self.seeds.contains(&node) {
                    self.seeds.push(node);
                }
            }
            return Ok(Topology::from_cluster(&cluster));
        }

        if self.seeds.len() > 1 && is_replica(&mut connection)? {
            return Err(Error::NoPrimary("none of the hosts is a primary".to_owned()));
        }
        Ok(Topology::single(Shard { primary: seed, replica_count: 0, has_promotable_replica: false }))
    }

    /// Follows the Sentinel client specification. The crate's Sentinel client is not used: it has no timeouts,
    /// so a server that hangs would stop it for ever.
    fn ask_sentinel(&self, seed: &Address, sentinel: &Sentinel) -> Result<Topology> {
        let mut connection = self.connector.open(seed, DISCOVERY_TIMEOUT)?;
        connection.log_in(&sentinel.credentials)?;
        let command =
            |subcommand: &str| redis::cmd("SENTINEL").arg(subcommand).arg(&sentinel.master_name).take();
        let mut reply = connection.query::<Option<(String, u16)>>(&command("GET-MASTER-ADDR-BY-NAME"));
        if reply.as_ref().is_err_and(|error| error.code() == Some("NOAUTH")) {
            let Credentials { user, password } = &self.connector.endpoint.credentials;
            let user = sentinel.credentials.user.clone().or_else(|| user.clone());
            reply = connection
                .log_in(&Credentials { user, password: password.clone() })
                .and_then(|()| connection.query(&command("GET-MASTER-ADDR-BY-NAME")));
        }

        let (host, port) = match reply {
            Ok(Some(address)) => address,
            Ok(None) => {
                return Err(Error::Mismatch(format!(
                    "Sentinel knows no master named {}",
                    sentinel.master_name
                )));
            }
            Err(error) if matches!(error.code(), Some("NOAUTH" | "WRONGPASS")) => {
                return Err(Error::Mismatch(
                    "auth: Sentinel needs its own login; use --sentinel-password".to_owned(),
                ));
            }
            Err(error) => return Err(error),
        };

        let replicas = if_supported(connection.query::<Vec<HashMap<String, String>>>(&command("SLAVES")))?;
        let replicas = replicas.unwrap_or_default();

        // A Sentinel that is cut off with the primary sees all replicas down, while the others promote one.
        let quorum = connection.query::<Value>(&command("CKQUORUM"));
        let is_in_minority = quorum.is_err_and(|error| error.code() == Some("NOQUORUM"));

        Ok(Topology::single(Shard {
            primary: Address::Tcp(values::Address { host, port }),
            replica_count: replicas.iter().filter(|replica| is_in_sync(replica)).count(),
            has_promotable_replica: replicas.iter().any(|replica| is_in_minority || is_promotable(replica)),
        }))
    }
}

/// Whether an entry of `SENTINEL REPLICAS` is up and was last seen in sync.
fn is_in_sync(replica: &HashMap<String, String>) -> bool {
    replica.get("master-link-status").is_some_and(|status| status == "ok")
        && replica
            .get("flags")
            .is_some_and(|flags| !flags.contains("s_down") && !flags.contains("disconnected"))
}

/// Whether a failover could choose an entry of `SENTINEL REPLICAS`; see "Replica selection and priority" in Sentinel's
/// manual.
fn is_promotable(replica: &HashMap<String, String>) -> bool {
    let number = |name: &str| replica.get(name).and_then(|text| text.parse::<i64>().ok());
    let has_responded = replica.get("runid").is_some_and(|id| !id.is_empty());
    let is_down = replica.get("flags").is_some_and(|flags| flags.contains("s_down"));
    let max_unlinked_ms = number("down-after-milliseconds").map(|ms| ms.saturating_mul(10));
    let is_outdated = number("master-link-down-time") > max_unlinked_ms;

    has_responded && !is_down && !is_outdated && number("slave-priority") != Some(0)
}

fn is_replica(connection: &mut Connection) -> Result<bool> {
    let info: InfoDict = connection.query(redis::cmd("INFO").arg("replication"))?;
    Ok(info.get::<String>("role").is_some_and(|role| role != "master"))
}

/// Returns `None` if the server does not offer the command, or not to this user.
fn if_supported<T>(result: Result<T>) -> Result<Option<T>> {
    match result {
        Err(error) if error.is_unsupported_command() => Ok(None),
        result => result.map(Some),
    }
}
