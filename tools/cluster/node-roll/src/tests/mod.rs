//! Whole rolls against a simulated cluster.

mod application;
mod simulation;

use std::panic::{self, AssertUnwindSafe};
use std::sync::Mutex;

use clap::Parser;
use serde_json::Value;

use self::application::NEVER;
use self::simulation::{Fault, Killed, Simulation, WEB_BACKEND};
use crate::failure::Kind;
use crate::protocol::{API_BACKEND, AdminState, ServerName, Unit};
use crate::report::Sink;
use crate::{Args, Command, execute};

const DEDICATED: &str =
    "lb1:lb lb2:lb cp1:control-plane cp2:control-plane cp3:control-plane w1:worker w2:worker";
const COMBINED: &str = "a:lb,control-plane b:lb,control-plane c:control-plane,worker w1:worker";
const EXTERNAL_ETCD: &str =
    "lb1:lb lb2:lb cp1:control-plane cp2:control-plane cp3:control-plane e1:etcd e2:etcd e3:etcd";
const SMALL: &str = "lb1:lb cp1:control-plane w1:worker";
const LISTENER: &str = ", listeners: [{name: web, port: 80, node_port: 30080}]";

/// Builds a cluster from `NAME:ROLE,…` words, and further keys of `load_balancing`.
fn cluster(hosts: &str, balancing: &str) -> Simulation {
    let host = |(number, word): (u32, &str)| {
        let (name, roles) = word.split_once(':').unwrap();
        format!("- {{name: {name}, roles: [{roles}], ip: 10.1.{}.{}}}\n", number / 200, number % 200 + 1)
    };
    let hosts: String = (0..).zip(hosts.split(' ')).map(host).collect();
    let document = format!(
        "version: 1\ncluster: {{name: sim, kubernetes: '1.34.3'}}\n\
         network: {{node_cidrs: [10.1.0.0/16], pod_cidr: 10.128.0.0/12, service_cidr: 10.96.0.0/16, vips: [10.1.99.1]}}\n\
         load_balancing: {{vrid: 7, interface: eth0, port: 8443{balancing}}}\nhosts:\n{hosts}"
    );
    Simulation::new(platform::parse(&document).unwrap())
}

impl Sink for Mutex<Vec<Value>> {
    fn write(&self, record: &Value) -> cli::Result<()> {
        self.lock().unwrap().push(record.clone());
        Ok(())
    }
}

#[derive(Debug)]
struct Run {
    /// The exit status and the failure's code, such as `1 quorum`; or `killed`.
    result: String,
    records: Vec<Value>,
}

impl Run {
    /// Returns the hosts of the records whose `field` has this value.
    fn hosts(&self, field: &str, value: &str) -> String {
        let records = self.records.iter().filter(|record| record[field] == value);
        records.filter_map(|record| record["host"].as_str()).collect::<Vec<_>>().join(" ")
    }
}

fn roll(cluster: &Simulation, command_line: &str) -> Run {
    let args = Args::try_parse_from(std::iter::once("node-roll").chain(command_line.split(' '))).unwrap();
    let (Command::Plan(options)
    | Command::Apply(options)
    | Command::Guard(options)
    | Command::Status(options)
    | Command::Abort(options)) = &args.command
    else {
        panic!("not the operator's command")
    };

    let platform = cluster.world().platform.clone();
    let records = Mutex::new(Vec::new());
    let result = match panic::catch_unwind(AssertUnwindSafe(|| {
        execute(
            &args.command,
            options,
            &platform,
            &serde_json::json!(platform).to_string(),
            cluster,
            &records,
        )
    })) {
        Ok(Ok(answer)) => answer.status().to_string(),
        Ok(Err(failure)) => match failure.kind {
            Kind::Refused => format!("1 {}", failure.code),
            Kind::Invalid => format!("2 {}", failure.code),
            Kind::Unavailable => format!("3 {}", failure.code),
        },
        Err(cause) if cause.is::<Killed>() => "killed".to_owned(),
        Err(cause) => panic::resume_unwind(cause),
    };
    cluster.world().kill_after = None;
    Run { result, records: records.into_inner().unwrap() }
}

fn add_fault(cluster: &Simulation, host: &str, fault: Fault) {
    cluster.world().machine(host).faults.push(fault);
}

fn repair(cluster: &Simulation, host: &str) {
    cluster.world().machine(host).faults.clear();
}

fn server(backend: &str, server: &str) -> ServerName {
    ServerName { backend: backend.to_owned(), server: server.to_owned() }
}

/// Lists what differs from a cluster in service.
fn leftovers(cluster: &Simulation) -> Vec<String> {
    let mut found = Vec::new();
    for (name, machine) in &cluster.world().machines {
        if machine.is_cordoned {
            found.push(format!("{name} cordoned"));
        }
        found.extend(
            machine.states.keys().map(|state| format!("{name} drains {}/{}", state.backend, state.server)),
        );
        found.extend(machine.unchecked.iter().map(|server| format!("{name} does not check {server}")));
        let is_running = machine.keepalived == Unit { is_active: true, is_enabled: true };
        if !is_running {
            found.push(format!("{name} has no keepalived"));
        }
    }

    found
}

fn assert_unharmed(cluster: &Simulation, context: &str) {
    assert_eq!(leftovers(cluster), [""; 0], "{context}");
    assert_eq!(cluster.world().harm.clone(), [""; 0], "{context}");
}

fn assert_refused(cluster: &Simulation, command_line: &str, result: &str) {
    let changes = cluster.world().changes;
    assert_eq!(roll(cluster, command_line).result, result, "{command_line}");
    assert_eq!(cluster.world().changes, changes, "{command_line}");
}

/// Kills a roll after each of its changes in turn, and finishes it with `continuation`.
fn kill_everywhere(hosts: &str, balancing: &str, continuation: &str, check: impl Fn(&Simulation, &str)) {
    for changes in 1.. {
        let cluster = cluster(hosts, balancing);
        cluster.world().kill_after = Some(changes);
        let result = roll(&cluster, "apply --drain --reboot --check has-rebooted -- step").result;
        let context = format!("killed after {changes} changes");
        assert_eq!(roll(&cluster, continuation).result, "0", "{context}");
        assert_unharmed(&cluster, &context);
        assert_eq!(roll(&cluster, "status").result, "0", "{context}");
        check(&cluster, &context);
        if result != "killed" {
            assert!(result == "0" && changes > 50, "{result} after {changes} changes");
            return;
        }
    }
}

fn assert_resumes_everywhere(hosts: &str, balancing: &str) {
    kill_everywhere(
        hosts,
        balancing,
        "apply --drain --reboot --check has-rebooted -- step",
        |cluster, context| {
            let is_done =
                cluster.world().machines.values().all(|machine| machine.boots == 1 && machine.runs >= 1);
            assert!(is_done, "{context}");
        },
    );
}

#[test]
fn finishes_without_harm_after_a_kill_at_any_change() {
    assert_resumes_everywhere(DEDICATED, LISTENER);
}

#[test]
fn finishes_without_harm_on_hosts_with_several_roles_and_preemption() {
    assert_resumes_everywhere(COMBINED, ", preempt: true");
}

#[test]
fn abort_puts_everything_back_after_a_kill_at_any_change() {
    kill_everywhere(COMBINED, ", preempt: true", "abort", |_, _| ());
}

#[test]
fn etcd_goes_first_and_the_holder_last() {
    for (hosts, order) in [
        (DEDICATED, "cp1 cp2 cp3 w1 w2 lb2 lb1"),
        (COMBINED, "b c a w1"),
        (EXTERNAL_ETCD, "e1 e2 e3 cp1 cp2 cp3 lb2 lb1"),
    ] {
        let cluster = cluster(hosts, "");
        assert_eq!(roll(&cluster, "plan --reboot").hosts("record", "roll-host"), order);
        assert_eq!(cluster.world().changes, 0);
        assert_eq!(roll(&cluster, "apply --reboot").hosts("step", "reboot"), order);
        assert_unharmed(&cluster, hosts);
    }
}

#[test]
fn a_balancer_with_further_roles_keeps_the_address_unless_asked() {
    let cluster = cluster(COMBINED, "");
    assert_eq!(roll(&cluster, "apply -- step").hosts("step", "hand-over"), "");
    assert_eq!(roll(&cluster, "apply --hand-over -- step").hosts("step", "hand-over"), "b a");
    assert_unharmed(&cluster, "");
}

#[test]
fn refuses_everything_while_an_etcd_member_is_down() {
    for (hosts, member) in [(DEDICATED, "cp2"), (EXTERNAL_ETCD, "e3")] {
        for fault in [Fault::EtcdDown, Fault::Dead] {
            let cluster = cluster(hosts, "");
            add_fault(&cluster, member, fault);
            for options in
                ["--drain", "--allow-downtime", "--select role=lb", &format!("--select name={member}")]
            {
                assert_refused(&cluster, &format!("apply --reboot {options}"), "1 quorum");
            }
            assert_eq!(roll(&cluster, "guard").records[0]["current"], "quorum");
        }
    }
}

#[test]
fn continues_with_the_member_that_its_own_step_took_down_but_with_no_other() {
    let cluster = cluster(DEDICATED, "");
    add_fault(&cluster, "cp2", Fault::StepFails);
    assert_eq!(roll(&cluster, "apply -- step").result, "1 host-failed");
    assert_eq!(leftovers(&cluster), ["lb1 drains apiservers/cp2", "lb2 drains apiservers/cp2"]);
    add_fault(&cluster, "cp3", Fault::EtcdDown);
    assert_refused(&cluster, "apply -- step", "1 quorum");
    repair(&cluster, "cp3");
    add_fault(&cluster, "cp2", Fault::EtcdDown);

    assert_eq!(roll(&cluster, "guard").result, "0");
    assert_eq!(roll(&cluster, "apply -- step").hosts("step", "run"), "cp2");
    repair(&cluster, "cp2");
    assert_eq!(roll(&cluster, "apply -- step").hosts("step", "run"), "cp2 cp3 w1 w2 lb2 lb1");
    assert_unharmed(&cluster, "");
}

#[test]
fn a_missing_spare_needs_allow_downtime_and_a_broken_one_is_refused() {
    let small = cluster(SMALL, "");
    assert_refused(&small, "apply --reboot --select role=control-plane", "1 quorum");
    assert_refused(&small, "apply --reboot --select role=lb", "1 guard");
    assert_eq!(roll(&small, "apply --reboot --select role=worker").result, "0");
    assert_eq!(roll(&small, "apply --reboot --drain --allow-downtime").hosts("step", "reboot"), "cp1 w1 lb1");
    assert_eq!(leftovers(&small), [""; 0]);

    let broken = cluster(EXTERNAL_ETCD, "");
    add_fault(&broken, "cp2", Fault::ApiDown);
    assert_eq!(roll(&broken, "guard --select name=cp1").result, "0");
    add_fault(&broken, "cp3", Fault::ApiDown);
    assert_refused(&broken, "apply --allow-downtime --select name=cp1 -- step", "1 guard");
    repair(&broken, "cp2");
    repair(&broken, "cp3");
    broken.world().machine("lb2").keepalived.is_active = false;
    assert_refused(&broken, "apply --allow-downtime --reboot", "1 guard");
    assert_eq!(roll(&broken, "apply --reboot --select name=lb2").result, "0");
}

#[test]
fn a_dead_balancer_stops_only_the_hosts_that_are_its_servers() {
    for (balancing, worker_result) in [("", "0"), (LISTENER, "1 guard")] {
        let cluster = cluster(DEDICATED, balancing);
        add_fault(&cluster, "lb2", Fault::Dead);
        assert_refused(&cluster, "apply --select role=control-plane -- step", "1 guard");
        assert_eq!(roll(&cluster, "apply --select role=worker -- step").result, worker_result);
    }
}

#[test]
fn keeps_what_an_administrator_has_cordoned_or_drained() {
    let cluster = cluster(DEDICATED, "");
    cluster.world().machine("w1").is_cordoned = true;
    cluster.world().machine("lb1").states.insert(server(API_BACKEND, "cp3"), AdminState::Drain);
    assert_eq!(roll(&cluster, "apply --drain --reboot").result, "0");
    assert_eq!(leftovers(&cluster), ["lb1 drains apiservers/cp3", "w1 cordoned"]);
    cluster.world().machine("lb1").states.insert(server(API_BACKEND, "cp2"), AdminState::Maint);
    assert_refused(&cluster, "apply --select name=cp1 -- step", "1 guard");
}

#[test]
fn a_batch_leaves_each_listener_a_server() {
    let mut cluster = cluster(&format!("{DEDICATED} w3:worker w4:worker w5:worker"), LISTENER);
    cluster.max_parallel = 5;
    assert_refused(&cluster, "apply --select role=worker --max-unavailable 100% -- step", "1 guard");

    let plan = roll(&cluster, "plan --select role=worker --max-unavailable 50% -- step");
    assert_eq!(plan.records.iter().map(|record| &record["batch"]).collect::<Vec<_>>(), [1, 1, 2, 2, 3]);
    assert_eq!(
        roll(&cluster, "apply --select role=worker --drain --max-unavailable 50% -- step").result,
        "0"
    );
    assert!(cluster.world().max_cordoned <= 2);
    assert_unharmed(&cluster, "");
}

#[test]
fn a_budget_that_blocks_puts_the_host_back_and_stops_the_roll() {
    let cluster = cluster(DEDICATED, LISTENER);
    add_fault(&cluster, "w1", Fault::BudgetBlocks);
    let run = roll(&cluster, "apply --drain --drain-timeout 3s -- step");
    assert_eq!((run.result.as_str(), run.hosts("step", "run")), ("1 budget", "cp1 cp2 cp3".to_owned()));
    assert_unharmed(&cluster, "");
    repair(&cluster, "w1");
    assert_eq!(roll(&cluster, "apply --drain -- step").hosts("step", "run"), "w1 w2 lb2 lb1");
}

#[test]
fn a_stale_ready_condition_does_not_count() {
    for work in ["-- step", "--reboot"] {
        let cluster = cluster(DEDICATED, LISTENER);
        add_fault(&cluster, "w1", Fault::KubeletDown);
        let run = roll(&cluster, &format!("apply --select role=worker --ready-timeout 9s {work}"));
        assert_eq!((run.result.as_str(), run.hosts("step", "ready")), ("3 timeout", "w1".to_owned()));
        assert!(cluster.world().machine("lb1").states.contains_key(&server(WEB_BACKEND, "w1")));
    }
}

#[test]
fn a_dead_worker_is_skipped_and_fails_the_run() {
    for check in ["", " --check has-run"] {
        let cluster = cluster(DEDICATED, "");
        add_fault(&cluster, "w1", Fault::Dead);
        let run = roll(&cluster, &format!("apply --select role=worker{check} -- step"));
        assert_eq!((run.result.as_str(), run.hosts("step", "run")), ("3 unreachable", "w2".to_owned()));
        assert_eq!(roll(&cluster, "status").result, "0");
    }
}

#[test]
fn another_roll_waits_for_an_unfinished_one_unless_it_has_nothing_to_do() {
    let cluster = cluster(DEDICATED, "");
    add_fault(&cluster, "w2", Fault::StepFails);
    assert_eq!(roll(&cluster, "apply --name upgrade-nodes --drain -- step").result, "1 host-failed");
    assert_refused(&cluster, "apply --reboot", "1 unfinished");
    assert_refused(&cluster, "apply --name upgrade-planes --check false -- step", "1 unfinished");
    assert_refused(&cluster, "apply --name upgrade-planes --check true -- step", "0");
    assert_refused(&cluster, "abort --name reboot", "1 unfinished");
    for (name, result) in [("upgrade", "1"), ("upgrade-nodes", "1"), ("up", "0")] {
        assert_eq!(roll(&cluster, &format!("status --name {name}")).result, result, "{name}");
    }

    assert_eq!(roll(&cluster, "abort").result, "0");
    assert_unharmed(&cluster, "");
    assert_eq!(roll(&cluster, "apply --reboot").result, "0");
}

#[test]
fn a_machine_that_is_not_that_of_its_entry_is_left_alone() {
    let cluster = cluster(DEDICATED, "");
    add_fault(&cluster, "w2", Fault::OtherMachine);
    let run = roll(&cluster, "apply --select name=w2 --drain -- step");
    assert_eq!([run.hosts("step", "run"), run.result], ["", "1 other-target"]);
    assert_unharmed(&cluster, "");
}

#[test]
fn a_corrected_step_runs_on_the_hosts_that_were_done_too() {
    let cluster = cluster(DEDICATED, "");
    add_fault(&cluster, "w2", Fault::StepFails);
    assert_eq!(roll(&cluster, "apply --select role=worker -- step old").result, "1 host-failed");
    repair(&cluster, "w2");
    assert_eq!(roll(&cluster, "apply --select role=worker -- step new").hosts("step", "run"), "w2 w1");
}

#[test]
fn checks_decide_what_is_due_and_what_reboots() {
    let cluster = cluster(DEDICATED, "");
    cluster.world().machine("w1").boots = 1;
    let command_line =
        "apply --select role=worker --check has-run --recheck --reboot-check has-rebooted -- step";
    let run = roll(&cluster, command_line);
    assert_eq!(
        (run.hosts("step", "run"), run.hosts("step", "reboot")),
        ("w1 w2".to_owned(), "w2".to_owned())
    );
    assert_refused(&cluster, command_line, "0");
    assert_eq!(roll(&cluster, "apply --check false --recheck -- step").result, "1 still-due");
    assert_unharmed(&cluster, "");
}

const WORKERS: &str = "apply --select role=worker --drain -- step";

#[test]
fn replicas_on_the_nodes_of_one_batch_leave_one_after_the_other() {
    let mut cluster = cluster(&format!("{DEDICATED} w3:worker"), "");
    cluster.max_parallel = 2;
    assert_eq!(roll(&cluster, "apply --select role=worker --drain --max-unavailable 2 -- step").result, "0");
    assert_unharmed(&cluster, "");
}

#[test]
fn waiting_for_replacements_does_not_count_towards_the_drain_timeout() {
    let cluster = cluster(DEDICATED, "");
    assert_eq!(roll(&cluster, "apply --select role=worker --drain --drain-timeout 3s -- step").result, "0");
    assert_unharmed(&cluster, "");
}

#[test]
fn a_replacement_that_never_starts_stalls_the_roll_until_it_does() {
    let cluster = cluster(DEDICATED, "");
    cluster.world().application.start_time = NEVER;
    for hosts in ["w1", ""] {
        let run = roll(&cluster, WORKERS);
        assert_eq!((run.result.as_str(), run.hosts("step", "run").as_str()), ("3 stalled", hosts));
        assert_eq!(roll(&cluster, "status").records[0]["error"], "stalled");
    }
    cluster.world().application.repair();
    assert_eq!(roll(&cluster, WORKERS).hosts("step", "run"), "w2");
    assert_unharmed(&cluster, "");
}

#[test]
fn a_stalled_drain_keeps_the_last_replica_in_the_next_run_too() {
    let cluster = cluster(DEDICATED, "");
    assert_eq!(roll(&cluster, "apply --select name=w1 --drain -- step").result, "0");
    cluster.world().application.start_time = NEVER;
    for _ in 0..2 {
        assert_eq!(roll(&cluster, "apply --select name=w2 --drain -- step").hosts("error", "stalled"), "w2");
        assert_unharmed(&cluster, "");
        assert_eq!(roll(&cluster, "status").records[0]["out_of_service"], serde_json::json!([]));
    }

    cluster.world().application.repair();
    assert_eq!(roll(&cluster, "apply --select name=w2 --drain -- step").hosts("step", "run"), "w2");
    assert_unharmed(&cluster, "");
}

#[test]
fn a_daemon_set_that_the_step_breaks_keeps_the_node_cordoned() {
    let cluster = cluster(DEDICATED, "");
    cluster.world().application.daemon_start_time = NEVER;
    let run = roll(&cluster, "apply --select role=worker --drain --reboot");
    assert_eq!((run.hosts("error", "stalled"), run.hosts("step", "reboot")), ("w1".into(), "w1".into()));
    assert_eq!(leftovers(&cluster), ["w1 cordoned"]);
}

#[test]
fn replicas_that_have_no_other_node_do_not_block() {
    for is_cordoned in [false, true] {
        let cluster = cluster(SMALL, "");
        cluster.world().machine("w1").is_cordoned = is_cordoned;
        cluster.world().application.set_schedulable("w1", !is_cordoned, std::time::Duration::ZERO);
        assert_eq!(roll(&cluster, WORKERS).result, "0");
    }
}

#[test]
fn the_document_sets_the_defaults_and_its_check_stops_the_roll() {
    let cluster = cluster(SMALL, "");
    cluster.world().platform.maintenance.allow_downtime = true;
    let check = platform::TurnCheck { command: "test $BAREPLANE_HOST != w1".to_owned(), timeout_s: 2 };
    cluster.world().platform.maintenance.check = Some(check);

    for hosts in ["cp1 w1", "w1"] {
        let run = roll(&cluster, "apply -- step");
        assert_eq!(
            (run.result.as_str(), run.hosts("step", "between-nodes").as_str()),
            ("1 check-failed", hosts)
        );
    }

    cluster.world().platform.maintenance.check = None;
    assert_eq!(roll(&cluster, "apply -- step").hosts("step", "run"), "lb1");
}

#[test]
fn plans_a_thousand_workers() {
    let workers: String = (3..=1000).map(|number| format!(" w{number}:worker")).collect();
    let plan =
        roll(&cluster(&format!("{DEDICATED}{workers}"), LISTENER), "plan --reboot --max-unavailable 10%");
    assert_eq!((plan.result.as_str(), plan.records.len()), ("1", 1005));
    assert_eq!(plan.records[1004]["batch"], 3 + 10 + 2);
}
