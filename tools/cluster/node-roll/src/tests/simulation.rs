//! A simulated cluster in place of the agents. It notes each change that would cost a client a request.

use std::collections::{BTreeMap, BTreeSet};
use std::panic;
use std::sync::{Mutex, MutexGuard};
use std::time::{Duration, Instant};

use etcd::{Member, Members};
use maintenance::drain::Round;
use maintenance::survey::EtcdState;
use platform::{Host, Platform, Role};
use serde_json::{Value, json};

use super::application::Application;
use crate::cluster::Transport;
use crate::failure::{Failure, UNREACHABLE};
use crate::journal::Journal;
use crate::protocol::{
    API_BACKEND, AdminState, ApiRequest, Balancer, BalancerRequest, EtcdRequest, HostState, Outcome, Reply,
    Request, Server, ServerName, Stored, Unit, Vrrp,
};

const BOOT_TIME: Duration = Duration::from_secs(3);
const API_START_TIME: Duration = Duration::from_secs(2);
pub(super) const WEB_BACKEND: &str = "workers-web";

/// The payload with which the simulation unwinds the operator's threads.
pub(super) struct Killed;

#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Fault {
    Dead,
    EtcdDown,
    ApiDown,
    KubeletDown,
    StepFails,
    BudgetBlocks,
    OtherMachine,
}

pub(super) struct Machine {
    host: Host,
    pub(super) faults: Vec<Fault>,
    pub(super) boots: u32,
    pub(super) runs: u32,
    pub(super) is_cordoned: bool,
    /// The servers of its haproxy that are not in the state `ready`.
    pub(super) states: BTreeMap<ServerName, AdminState>,
    pub(super) unchecked: BTreeSet<String>,
    pub(super) keepalived: Unit,
    pub(super) journal: Option<Journal>,
    up_at: Duration,
    api_up_at: Duration,
    api_pid: u32,
    /// Whether clients have connections to its API server.
    has_clients: bool,
    quiesced_at: Option<Duration>,
}

pub(super) struct World {
    pub(super) platform: Platform,
    pub(super) machines: BTreeMap<String, Machine>,
    pub(super) holder: Option<String>,
    pub(super) application: Application,
    pub(super) harm: Vec<String>,
    /// The requests that changed something.
    pub(super) changes: usize,
    /// The number of changes after which the operator is killed.
    pub(super) kill_after: Option<usize>,
    pub(super) max_cordoned: usize,
    leader: String,
    clock: Duration,
    holding_etcd: BTreeSet<String>,
}

pub(super) struct Simulation {
    pub(super) max_parallel: usize,
    started_at: Instant,
    world: Mutex<World>,
}

impl Simulation {
    pub(super) fn new(platform: Platform) -> Self {
        let machine = |host: &Host| Machine {
            host: host.clone(),
            faults: Vec::new(),
            boots: 0,
            runs: 0,
            is_cordoned: false,
            states: BTreeMap::new(),
            unchecked: BTreeSet::new(),
            keepalived: Unit { is_active: true, is_enabled: true },
            journal: None,
            up_at: Duration::ZERO,
            api_up_at: Duration::ZERO,
            api_pid: 1,
            has_clients: true,
            quiesced_at: None,
        };

        let holder = platform.balancers().next().map(|host| host.name.clone());
        let leader = platform.with_role(Role::Etcd).next().unwrap().name.clone();
        let world = World {
            machines: platform.hosts.iter().map(|host| (host.name.clone(), machine(host))).collect(),
            application: Application::new(
                platform.with_role(Role::Worker).map(|host| host.name.clone()).collect(),
            ),
            platform,
            holder,
            leader,
            harm: Vec::new(),
            changes: 0,
            kill_after: None,
            max_cordoned: 0,
            clock: Duration::ZERO,
            holding_etcd: BTreeSet::new(),
        };
        Self { max_parallel: 1, started_at: Instant::now(), world: Mutex::new(world) }
    }

    pub(super) fn world(&self) -> MutexGuard<'_, World> {
        self.world.lock().unwrap()
    }
}

impl Transport for Simulation {
    fn call(&self, host: &str, request: &Request) -> Reply {
        let mut world = self.world();
        if world.kill_after == Some(world.changes) {
            drop(world);
            panic::resume_unwind(Box::new(Killed));
        }
        let reply = world.answer(host, request);
        if matches!(request, Request::Reboot | Request::Balancer { .. }) {
            world.elect();
        }
        reply
    }

    fn disconnect(&self, _host: &str) {}

    fn max_parallel(&self) -> usize {
        self.max_parallel
    }

    fn now(&self) -> Instant {
        self.started_at + self.world().clock
    }

    fn sleep(&self, duration: Duration) {
        let mut world = self.world();
        world.clock += duration;
        world.elect();
    }
}

fn succeed_if(condition: bool, value: Value) -> Reply {
    if condition { Ok(value) } else { Err(Failure::unavailable("unavailable", "down")) }
}

impl World {
    pub(super) fn machine(&mut self, name: &str) -> &mut Machine {
        self.machines.get_mut(name).unwrap()
    }

    fn names(&self, role: Role) -> Vec<String> {
        self.platform.with_role(role).map(|host| host.name.clone()).collect()
    }

    fn is_up(&self, name: &str, fault: Fault) -> bool {
        let machine = &self.machines[name];
        machine.up_at <= self.clock
            && !machine.faults.contains(&Fault::Dead)
            && !machine.faults.contains(&fault)
    }

    fn is_api_ready(&self, name: &str) -> bool {
        self.is_up(name, Fault::ApiDown)
            && self.is_up(name, Fault::EtcdDown)
            && self.machines[name].api_up_at <= self.clock
    }

    fn balancer(&self, name: &str) -> Balancer {
        let machine = &self.machines[name];
        let backend = |backend: &str, role| {
            let server = |server: String| {
                let is_up = if role == Role::Worker {
                    self.is_up(&server, Fault::Dead)
                } else {
                    self.is_api_ready(&server)
                };
                let state =
                    machine.states.get(&ServerName { backend: backend.to_owned(), server: server.clone() });
                (server, Server { is_up, admin: state.copied().unwrap_or(AdminState::Ready) })
            };
            (backend.to_owned(), self.names(role).into_iter().map(server).collect())
        };

        let mut backends = BTreeMap::from([backend(API_BACKEND, Role::ControlPlane)]);
        if self.platform.load_balancing.as_ref().is_some_and(|settings| !settings.listeners.is_empty()) {
            backends.extend([backend(WEB_BACKEND, Role::Worker)]);
        }

        let mut balancer = Balancer { backends, vrrp: Vrrp::Backup, keepalived: machine.keepalived };
        balancer.vrrp = match (machine.keepalived.is_active, balancer.serves_without(API_BACKEND, &[])) {
            (false, _) => Vrrp::Stopped,
            (true, false) => Vrrp::Fault,
            (true, true) if self.holder.as_deref() == Some(name) => Vrrp::Master,
            (true, true) => Vrrp::Backup,
        };
        balancer
    }

    fn running_balancers(&self) -> Vec<(String, Balancer)> {
        let names = self.names(Role::Lb).into_iter().filter(|name| self.is_up(name, Fault::Dead));
        names.map(|name| (name.clone(), self.balancer(&name))).collect()
    }

    /// Moves the address as keepalived would. The balancers are in the order of their priorities.
    fn elect(&mut self) {
        let balancers = self.running_balancers();
        let able: Vec<_> =
            balancers.iter().filter(|(_, state)| state.can_hold_address()).map(|(name, _)| name).collect();
        let preempts = self.platform.load_balancing.as_ref().is_some_and(|settings| settings.preempt);
        let keeper = self.holder.as_ref().filter(|holder| !preempts && able.contains(holder));
        let holder = keeper.or(able.first().copied()).cloned();
        if let Some(old) = self.holder.clone().filter(|old| Some(old) != holder.as_ref()) {
            let quiesced_at = self.machine(&old).quiesced_at.take();
            if holder.is_none() || quiesced_at != Some(self.clock) {
                self.harm.push(format!("{old} lost the address under its clients"));
            }
        }

        self.holder = holder;
    }

    /// Notes what a step or reboot of the host would break now.
    fn disrupt(&mut self, name: &str) {
        let machine = &self.machines[name];
        let is_api_server = machine.host.has_role(Role::ControlPlane);
        let gets_sessions = |(balancer, state): &(String, Balancer)| {
            // Its own haproxy forgets the drain when it boots, and has no clients then.
            balancer != name && state.servers_of(name).any(|(_, server)| server.admin == AdminState::Ready)
        };
        let is_other_down = |other: &String| other != name && !self.is_up(other, Fault::EtcdDown);
        let harms = [
            (self.running_balancers().iter().any(gets_sessions), "gets new sessions"),
            (is_api_server && machine.has_clients, "has clients"),
            (self.leader == name, "is etcd's leader"),
            (
                machine.host.has_role(Role::Etcd) && self.names(Role::Etcd).iter().any(is_other_down),
                "is the second member down",
            ),
        ];
        self.harm
            .extend(harms.iter().filter(|(is_true, _)| *is_true).map(|(_, harm)| format!("{name} {harm}")));
    }

    fn answer(&mut self, name: &str, request: &Request) -> Reply {
        if !self.is_up(name, Fault::Dead) {
            return Err(Failure::unavailable(UNREACHABLE, "no route to host"));
        }

        let machine = &self.machines[name];
        match request {
            Request::ReadJournal { .. } => {
                return Ok(json!(Stored { journal: machine.journal.clone(), holder: None }));
            }
            Request::Host { .. } => {
                let boot_id = machine.boots.to_string();
                let api_server_pid = Some(machine.api_pid);
                let (hostname, addresses) = if machine.faults.contains(&Fault::OtherMachine) {
                    ("hypervisor".to_owned(), vec![[198, 51, 100, 7].into()])
                } else {
                    (name.to_owned(), machine.host.addresses().collect())
                };
                return Ok(json!(HostState {
                    boot_id,
                    is_shutting_down: false,
                    api_server_pid,
                    hostname,
                    addresses
                }));
            }
            Request::Run { args, .. } => return Ok(json!(self.run(name, args.last().unwrap()))),
            Request::Api { request, .. } => return self.answer_api(name, request),
            Request::Etcd(request) => return self.answer_etcd(name, request),
            Request::Balancer { request, .. } => return Ok(self.answer_balancer(name, request)),
            Request::WriteJournal { journal, .. } => {
                self.machine(name).journal = Some(*journal.clone());
                // One kill for each write: after a minority of the copies, or after a majority, in turn.
                let position = if journal.sequence % 2 == 0 { 0 } else { 2 };
                if self.platform.hosts[position].name != name {
                    return Ok(Value::Null);
                }
            }
            Request::StopApiServer { .. } => {
                if self
                    .running_balancers()
                    .iter()
                    .any(|(balancer, _)| !self.machines[balancer].unchecked.contains(name))
                {
                    self.harm.push(format!("haproxy cuts the requests of {name}"));
                }
                let api_up_at = self.clock + API_START_TIME;
                let machine = self.machine(name);
                machine.api_pid += 1;
                machine.api_up_at = api_up_at;
                machine.has_clients = false;
            }
            Request::Reboot => {
                self.disrupt(name);
                let up_at = self.clock + BOOT_TIME;
                let machine = self.machine(name);
                (machine.boots, machine.up_at, machine.api_up_at) =
                    (machine.boots + 1, up_at, up_at + API_START_TIME);
                machine.keepalived.is_active = machine.keepalived.is_enabled;
                machine.states.clear();
                machine.unchecked.clear();
                self.application.restart(name, up_at);
            }
        }

        self.changes += 1;
        Ok(Value::Null)
    }

    /// Runs a check, or else the step.
    fn run(&mut self, name: &str, program: &str) -> Outcome {
        let machine = &self.machines[name];
        let has_failed = match program {
            "has-run" => machine.runs == 0,
            "has-rebooted" => machine.boots == 0,
            "true" => false,
            "false" => true,
            _ => {
                self.disrupt(name);
                self.changes += 1;
                self.machine(name).runs += 1;
                self.machine(name).faults.contains(&Fault::StepFails)
            }
        };
        Outcome { status: Some(has_failed.into()), ..Outcome::default() }
    }

    fn node(&self, name: &str) -> Value {
        let machine = &self.machines[name];
        // The API shows the last report of a kubelet that has died.
        let (boots, heartbeat) =
            if self.is_up(name, Fault::KubeletDown) { (machine.boots, self.clock.as_secs()) } else { (0, 0) };
        json!({"lease_renewed_at": heartbeat.to_string(), "node": {
            "metadata": {"name": name, "uid": name}, "spec": {"unschedulable": machine.is_cordoned},
            "status": {"conditions": [{"type": "Ready", "status": "True"}], "nodeInfo": {"bootID": boots.to_string()},
                "addresses": [{"type": "InternalIP", "address": machine.host.ip}]}}})
    }

    fn answer_api(&mut self, server: &str, request: &ApiRequest) -> Reply {
        succeed_if(self.is_api_ready(server), Value::Null)?;
        Ok(match request {
            ApiRequest::Ready | ApiRequest::CheckEvictable { .. } => Value::Null,
            ApiRequest::Forecast(_) => json!([]),
            ApiRequest::Pods { node, .. } => json!(self.application.pods_of(node, self.clock)),
            ApiRequest::Nodes => {
                let names: BTreeSet<_> = [Role::ControlPlane, Role::Worker]
                    .into_iter()
                    .flat_map(|role| self.names(role))
                    .collect();
                names.iter().map(|name| self.node(name)["node"].take()).collect()
            }
            ApiRequest::Node { name } => self.node(name),
            ApiRequest::SetSchedulable { name, is_schedulable, .. } => {
                self.changes += 1;
                self.machine(name).is_cordoned = !is_schedulable;
                self.application.set_schedulable(name, *is_schedulable, self.clock);
                self.max_cordoned = self
                    .max_cordoned
                    .max(self.machines.values().filter(|machine| machine.is_cordoned).count());
                Value::Null
            }
            ApiRequest::Evict { name, .. } if self.machines[name].faults.contains(&Fault::BudgetBlocks) => {
                let remaining = vec!["shop/web".to_owned()];
                let blocker = Some("a budget".to_owned());
                json!(Round { remaining, blocker, is_blocked_by_budget: true, ..Round::default() })
            }
            ApiRequest::Evict { only, .. } => {
                let round = self.application.evict(only.as_ref().unwrap(), self.clock);
                self.changes += round.removed.len();
                if !round.removed.is_empty() && self.application.is_down(self.clock) {
                    self.harm.push("the application has no ready replica".to_owned());
                }
                json!(round)
            }
        })
    }

    fn answer_etcd(&mut self, origin: &str, request: &EtcdRequest) -> Reply {
        let hosts: Vec<_> = (1..).zip(self.platform.with_role(Role::Etcd).cloned()).collect();
        let url = |host: &Host| maintenance::survey::client_url(host).unwrap();
        let alive: Vec<_> =
            hosts.iter().filter(|(_, host)| self.is_up(&host.name, Fault::EtcdDown)).collect();
        match request {
            EtcdRequest::Survey { .. } => {
                let member = |(id, host): &(u64, Host)| Member {
                    id: *id,
                    name: Some(host.name.clone()),
                    peer_urls: vec![url(host)],
                    client_urls: vec![url(host)],
                    is_learner: false,
                };
                let state = EtcdState {
                    members: Members { cluster_id: 1, list: hosts.iter().map(member).collect() },
                    alive_ids: alive.iter().map(|(id, _)| *id).collect(),
                    leader_id: alive.iter().find(|(_, host)| host.name == self.leader).map(|(id, _)| *id),
                    leaderless_count: 0,
                    urls: alive.iter().map(|(id, host)| (*id, url(host))).collect(),
                };
                return succeed_if(!alive.is_empty(), json!(state));
            }
            EtcdRequest::Read { url: asked } => {
                return succeed_if(alive.iter().any(|(_, host)| url(host) == *asked), Value::Null);
            }
            EtcdRequest::MoveLeader { successor_id, .. } => {
                if self
                    .names(Role::ControlPlane)
                    .iter()
                    .any(|name| name != origin && !self.holding_etcd.contains(name))
                {
                    self.harm.push("etcd drops a write".to_owned());
                }
                self.leader.clone_from(&alive.iter().find(|(id, _)| id == successor_id).unwrap().1.name);
            }
            EtcdRequest::HoldRequests { is_held: true } => self.holding_etcd.extend([origin.to_owned()]),
            EtcdRequest::HoldRequests { is_held: false } => self.holding_etcd.retain(|name| name != origin),
        }

        self.changes += 1;
        Ok(Value::Null)
    }

    fn answer_balancer(&mut self, name: &str, request: &BalancerRequest) -> Value {
        let now = self.clock;
        let mut reply = Value::Null;
        match request {
            BalancerRequest::State => return json!(self.balancer(name)),
            BalancerRequest::Sessions(_) => return json!(0),
            BalancerRequest::SetStates(states) => {
                for (server, state) in states {
                    self.machine(name).states.insert(server.clone(), *state);
                    // The balancer that takes the address back has no clients yet.
                    if *state == AdminState::Ready && self.holder.as_deref() == Some(name) {
                        self.machine(&server.server).has_clients = true;
                    }
                }
                self.machine(name).states.retain(|_, state| *state != AdminState::Ready);
            }
            BalancerRequest::SetHealthChecks { server, is_enabled } => {
                let unchecked = &mut self.machine(name).unchecked;
                unchecked.remove(&server.server);
                if !is_enabled {
                    unchecked.insert(server.server.clone());
                }
            }
            BalancerRequest::Quiesce => (self.machine(name).quiesced_at, reply) = (Some(now), json!([])),
            BalancerRequest::StopKeepalived { disable } => {
                let machine = self.machine(name);
                machine.keepalived =
                    Unit { is_active: false, is_enabled: machine.keepalived.is_enabled && !disable };
                machine.quiesced_at = Some(now);
                reply = json!([]);
            }
            BalancerRequest::StartKeepalived { enable } => {
                let machine = self.machine(name);
                machine.keepalived =
                    Unit { is_active: true, is_enabled: machine.keepalived.is_enabled || *enable };
            }
        }

        self.changes += 1;
        reply
    }
}
