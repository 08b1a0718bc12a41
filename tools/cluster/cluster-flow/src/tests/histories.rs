//! Seeded histories of edits, drawn from all keys, with `--select`, `--part`, stale copies, kills and restores.
//!
//! A complete run leaves the hosts as a fresh set-up from its document would, or is refused before any change. The
//! simulated hosts assert that no run brings them an impossible change. `SEED` chooses the histories; with `SOAK=1`
//! they have every edit.

#![expect(clippy::print_stdout, reason = "the test harness shows it after a failure")]

use std::collections::BTreeSet;

use cluster_records::AppliedDocument;
use serde_json::{Value, json};

use super::hosts::{Cluster, Response};
use super::keys::{parse, repository_file, with_value};
use super::operations::draw;
use super::site::is_temporary;
use super::{Lab, SIGKILL};

const HISTORIES: usize = 6;
const EDITS_PER_HISTORY: usize = 6;
const HOSTS: [&str; 8] = ["lb1", "lb2", "cp1", "cp2", "cp3", "w1", "w2", "w9"];
const UP: &str = "cluster-up --key FILE";
const SCOPES: [&str; 8] = [
    "--select role=lb",
    "--select role=worker",
    "--select name!=cp1",
    "--select name=cp2",
    "--part balancers",
    "--part hosts,nodes,addons",
    "--part reconfigure",
    "--part balancers,addons --select name!=w1",
];

/// The assignments of one edit: those that its key needs, and then its own.
type Edit = Vec<String>;

/// Returns the rows of the tables of keys, and of `histories.txt`, which has the keys that they leave out.
fn edits() -> Vec<Edit> {
    let mut edits = Vec::new();
    let mut context = Vec::new();
    let tables = ["platform.txt", "platform-flows.txt", "histories.txt"]
        .map(|name| repository_file(&format!("tests/keys/{name}")));
    for line in tables.iter().flat_map(|table| table.lines()).filter(|line| !line.is_empty()) {
        match line.split_at(2) {
            ("$ ", _) => context.clear(),
            ("+ ", assignment) => context.push(assignment.to_owned()),
            ("# " | "- ", _) => {}
            _ => edits.push([&context[..], &[line.split(" =>").next().unwrap().to_owned()]].concat()),
        }
    }

    edits
}

#[test]
fn each_key_has_an_edit() {
    let paths: Vec<_> =
        edits().iter().map(|edit| edit.last().unwrap().split(' ').next().unwrap().to_owned()).collect();
    let is_edited = |key: &str| {
        let pattern = key.replace("[]", ".*");
        paths.iter().any(|path| {
            let mut steps = path.split('.');
            pattern.split('.').all(|wanted| steps.next().is_some_and(|step| wanted == "*" || wanted == step))
        })
    };

    let keys = platform::key_classes().into_iter().map(|(key, _)| key);
    // These have no other valid value. The values of the add-ons by name are edited as a whole.
    let unused = ["token", "ca_file"].map(|name| format!("cluster.backup.offsite.node_logins[].{name}"));
    let missing: Vec<_> = keys
        .filter(|key| !unused.contains(key))
        .filter(|key| {
            !["version", "defaults.ssh.host"].contains(&key.as_str())
                && !key.contains("].values.")
                && !is_edited(key)
        })
        .collect();
    assert_eq!(missing, [""; 0]);
}

struct History {
    lab: Lab,
    name: String,
    /// The documents that were applied whole, and the cluster after each.
    past: Vec<(Value, Cluster)>,
    /// The events so far, for the message of a failure.
    log: Vec<String>,
}

impl Drop for History {
    fn drop(&mut self) {
        if std::thread::panicking() {
            println!("history {}:\n{}", self.name, self.log.join("\n"));
        }
    }
}

/// Returns a site whose hosts also accept the commands of the optional sections.
fn new_site() -> Lab {
    let lab = Lab::bare();
    for host in HOSTS {
        let site = &mut *lab.site.borrow_mut();
        site.responses.extend(
            ["node-agents", "test", "node-groups", "hardening"]
                .map(|name| (format!("{host}: {name}"), Response::default())),
        );
    }

    let heartbeats = Response::records(0, &HOSTS.map(|host| json!({"message": host})));
    lab.site.borrow_mut().responses.push(("local: es-query".into(), heartbeats));
    lab
}

/// Returns what a document decides: the state of its hosts, and its add-ons.
fn state_of(lab: &Lab, document: &Value) -> Value {
    let site = lab.site.borrow();
    let hosts = document["hosts"].as_array().unwrap().iter().map(|entry| {
        let host = &site.cluster.hosts[entry["name"].as_str().unwrap()];
        // A package stays when nothing needs it any more.
        let views: Vec<_> = host.views.iter().filter(|(_, view)| !view.is_null()).collect();
        json!([
            entry["name"],
            views,
            host.kubelet,
            host.api_server,
            host.settings,
            host.keys(),
            host.endpoint
        ])
    });

    let addons = platform::parse(&document.to_string()).unwrap().resolved_addons();
    let addons: Vec<_> = addons.iter().map(|addon| site.cluster.addons.get(&addon.name)).collect();
    json!([hosts.collect::<Vec<_>>(), site.cluster.settings, addons])
}

/// Returns the cluster without the files of runs.
fn snapshot(lab: &Lab) -> Cluster {
    let mut cluster = lab.site.borrow().cluster.clone();
    for host in cluster.hosts.values_mut() {
        host.files.retain(|path, _| !is_temporary(path));
    }
    cluster.hosts.retain(|_, host| *host != super::hosts::Host::default());
    cluster
}

impl History {
    fn start(name: String) -> Self {
        let mut document = parse(&repository_file("tests/fixtures/examples/platform.yaml"));
        document["cluster"] = json!({"name": "lab", "kubernetes": "1.35.1"});
        let mut history = Self { lab: new_site(), name, past: Vec::new(), log: Vec::new() };
        assert!(history.apply_whole(&document));
        history
    }

    fn draw(&self, limit: usize) -> usize {
        draw(&format!("{} {} {limit}", self.name, self.log.len()), limit)
    }

    fn run(&mut self, document: &Value, line: &str, kill_at: Option<usize>) -> super::Finished {
        let before = snapshot(&self.lab);
        self.log.push(format!("{line}, killed at {kill_at:?}"));
        let finished = self.lab.run_disturbed(&document.to_string(), line, move |step| {
            if Some(step) == kill_at { Some(SIGKILL) } else { None }
        });
        self.log.push(format!("  {} {}", finished.summary(), finished.output.messages.trim()));

        let after = snapshot(&self.lab);
        if finished.output.messages.contains("refused") || finished.status == 2 {
            assert!(before == after, "a refused run has changed something");
        }
        for addon in before.claims.difference(&after.claims) {
            assert!(line.contains(&format!("--delete-data {addon}/")), "the claim of {addon} is gone");
        }
        finished
    }

    /// Returns whether the document is in effect; otherwise it was refused.
    fn apply_whole(&mut self, document: &Value) -> bool {
        let before = snapshot(&self.lab);
        if self.run(document, UP, None).status != 0 {
            assert!(before == snapshot(&self.lab), "a run has neither succeeded nor left the hosts alone");
            return false;
        }

        let fresh = Lab { dir: self.lab.dir.clone(), ..new_site() };
        let finished = fresh.run(&document.to_string(), UP);
        assert_eq!(finished.status, 0, "{:?}", finished.output);
        assert_eq!(state_of(&self.lab, document), state_of(&fresh, document));

        let cluster = snapshot(&self.lab);
        for plane in cluster.control_planes() {
            let record: AppliedDocument = serde_json::from_str(&plane.files[AppliedDocument::PATH]).unwrap();
            assert!(
                record.is_finished && record.changes.iter().all(|change| !change.is_pending),
                "{record:?}"
            );
        }

        let plan = self.run(document, &format!("{UP} plan"), None);
        assert!(!plan.output.text.contains("change"), "{}", plan.output.text);
        self.past.push((document.clone(), cluster));
        true
    }

    fn current(&self) -> Value {
        self.past.last().unwrap().0.clone()
    }

    /// Makes an edit, and returns what became of it.
    fn edit(&mut self, edit: &Edit) -> &'static str {
        let edit = edit.iter().map(|assignment| assignment.replace("FILE", &self.lab.path("file")));
        let document =
            edit.clone().fold(self.current(), |document, assignment| with_value(document, &assignment));
        if platform::parse(&document.to_string()).is_err() {
            return "invalid here";
        }

        self.log.push(format!("edit {:?}", edit.collect::<Vec<_>>()));
        for _ in 0..self.draw(3) {
            let line = format!("{UP} {}", SCOPES.get(self.draw(SCOPES.len() + 3)).unwrap_or(&""));
            let kill_at = if self.draw(2) == 0 { Some(10 + self.draw(40)) } else { None };
            self.run(&document, &line, kill_at);
        }
        if self.apply_whole(&document) {
            return "applied";
        }

        assert!(self.apply_whole(&self.current()), "there is no way back from a refused edit");
        "refused"
    }

    /// Makes an edit, which a stale copy or a restore may follow.
    fn advance(&mut self, edit: &Edit) -> &'static str {
        let outcome = self.edit(edit);
        match self.draw(6) {
            0 => self.apply_stale_copy(),
            1 => self.restore(),
            _ => {}
        }
        outcome
    }

    /// An earlier document must not take back what a colleague has applied since. One's own work may go.
    fn apply_stale_copy(&mut self) {
        let stale = self.past[self.draw(self.past.len())].0.clone();
        let [old, new] =
            [&stale, &self.current()].map(|document| platform::parse(&document.to_string()).unwrap());
        self.log.push("a stale copy".into());

        let colleagues = self.lab.fork();
        for host in colleagues.site.borrow_mut().cluster.hosts.values_mut() {
            if let Some(record) = host.files.get_mut(AppliedDocument::PATH) {
                *record = record.replace(&crate::lock::operator(), "ada@desk");
            }
        }

        let refused = colleagues.run(&stale.to_string(), &format!("{UP} plan --select role=lb --part hosts"));
        let summary = refused.summary();
        assert_eq!(summary.contains("taken-back"), !platform::changes(&new, &old).is_empty(), "{summary}");
        self.apply_whole(&stale);
    }

    /// The cluster's objects go back to an earlier time, and the hosts' files stay.
    fn restore(&mut self) {
        let document = self.current();
        let earlier = self.past[self.draw(self.past.len())].1.clone();
        for host in self.lab.site.borrow_mut().cluster.hosts.values_mut() {
            host.restore_phase = 0;
        }
        assert_eq!(self.run(&document, "cluster-restore --from FILE", None).status, 0);
        self.lab.site.borrow_mut().cluster.settings = earlier.settings;
        self.lab.site.borrow_mut().cluster.addons = earlier.addons;
        self.apply_whole(&document);
    }
}

#[test]
fn histories_end_as_a_fresh_set_up_or_are_refused() {
    let mut edits = edits();
    edits.sort_by_cached_key(|edit| draw(&edit.concat(), 1 << 24));
    let count = if std::env::var_os("SOAK").is_some() { usize::MAX } else { HISTORIES };
    let run = |(number, edits): (usize, &[Edit])| {
        let mut history = History::start(number.to_string());
        edits.iter().map(|edit| history.advance(edit)).collect::<Vec<_>>()
    };

    // One failure does not hide the others.
    let histories = edits.chunks(EDITS_PER_HISTORY).take(count).enumerate();
    let results: Vec<_> = histories.map(|history| std::panic::catch_unwind(|| run(history)).ok()).collect();
    assert_eq!(results.iter().filter(|result| result.is_none()).count(), 0);

    let outcomes: Vec<_> = results.into_iter().flatten().flatten().collect();
    for outcome in BTreeSet::from_iter(&outcomes) {
        println!("{outcome}: {}", outcomes.iter().filter(|other| *other == outcome).count());
    }
    assert!(outcomes.contains(&"applied"));
}

#[test]
fn the_address_moves_only_in_three_steps() {
    let mut history = History::start("address".into());
    let addresses = |vip: &str, extra: &str| {
        vec![format!("network.vips [10.77.0.{vip}]"), format!("network.extra_vips [{extra}]")]
    };
    let [prepare, swap, finish] =
        [addresses("100", "10.77.0.101"), addresses("101", "10.77.0.100"), addresses("101", "")];
    let steps = [
        (&swap, "refused"),
        (&finish, "refused"),
        (&prepare, "applied"),
        (&finish, "refused"),
        (&swap, "applied"),
        (&finish, "applied"),
    ];
    for (edit, outcome) in steps {
        assert_eq!(history.edit(edit), outcome);
    }
}

#[test]
fn kafka_keeps_its_quorum_and_only_a_named_claim_goes() {
    let mut history = History::start("kafka".into());
    let kafka = |keys: &str| vec![format!("addons [{{name: kafka, {keys}}}, {{name: web, manifest: FILE}}]")];
    for (values, outcome) in [
        ("replicas: 1", "applied"),
        ("replicas: 2", "refused"),
        ("replicas: 1, storage: 1Ti", "applied"),
        ("replicas: 1", "refused"),
    ] {
        assert_eq!(history.edit(&kafka(&format!("values: {{{values}}}"))), outcome);
    }

    let removed =
        with_value(history.current(), "addons [{name: kafka, remove: true}, {name: web, remove: true}]");
    assert_eq!(
        history.run(&removed, &format!("{UP} --delete-data web/PersistentVolumeClaim/data"), None).status,
        0
    );
    let claims = snapshot(&history.lab).claims;
    assert!(claims.contains("kafka") && !claims.contains("web"));
}
