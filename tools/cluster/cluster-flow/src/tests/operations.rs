//! Each operation is killed before each of its steps. At steps that `SEED` chooses, it is terminated, a host fails, or
//! other runs start beside it; with `SOAK=1`, at every step. The simulated hosts assert what must hold throughout.

use super::hosts::{Cluster, key_of, settings_of};
use super::site::is_temporary;
use super::{DOCUMENT, Lab, SIGKILL};

const SIGTERM: u8 = 15;
const HOSTS: [&str; 6] = ["lb1", "cp1", "cp2", "cp3", "w1", "w2"];
/// One step in this many gets the other disturbances.
const SAMPLING: usize = 10;

struct Operation {
    lab: Lab,
    document: String,
    line: &'static str,
    /// Tells whether the operation has had its effect, beyond matching the document.
    is_done: fn(&Cluster) -> bool,
}

/// Returns a number below `limit` that depends only on `SEED` and the label.
pub(super) fn draw(label: &str, limit: usize) -> usize {
    let seed = std::env::var("SEED").unwrap_or_default();
    usize::from_str_radix(&files::sha256_hex(format!("{seed} {label}").as_bytes())[..6], 16).unwrap() % limit
}

fn assert_plan_writes_nothing(lab: &Lab, document: &str, line: &str) -> u8 {
    let before = lab.site.borrow().clone();
    let status = lab.run(document, &format!("{line} plan")).status;
    let after = lab.site.borrow();
    assert_eq!((&before.cluster, &before.journal), (&after.cluster, &after.journal));
    status
}

fn has_temporary_files(lab: &Lab) -> bool {
    lab.site.borrow().cluster.hosts.values().flat_map(|host| host.files.keys()).any(|path| is_temporary(path))
}

impl Operation {
    fn test(&self) {
        for name in HOSTS {
            self.lab.site.borrow_mut().cluster.host(name);
        }

        assert_eq!(assert_plan_writes_nothing(&self.lab, &self.document, self.line), 1);
        let step_count = self.finish(&self.lab.fork(), "undisturbed");

        // The last steps, the note in the history and the cleanup, follow the result.
        for step in 0..step_count - 2 {
            self.interrupt(step, SIGKILL);
            if std::env::var_os("SOAK").is_some() || draw(&format!("{} {step}", self.document), SAMPLING) == 0
            {
                self.interrupt(step, SIGTERM);
                self.fail_host(step, HOSTS[draw(&format!("host {step}"), HOSTS.len())]);
                self.run_others_beside(step);
            }
        }
    }

    /// Runs the operation to its end, and returns the number of steps.
    fn finish(&self, lab: &Lab, context: &str) -> usize {
        let finished = lab.run(&self.document, self.line);
        assert_eq!(finished.status, 0, "{context}: {:?}", finished.output);
        self.assert_done(lab, context);
        assert!(!has_temporary_files(lab), "{context}");
        finished.step_count
    }

    fn assert_done(&self, lab: &Lab, context: &str) {
        let mut site = lab.site.borrow_mut();
        let platform = site.parse(&self.document);
        let cluster = &site.cluster;
        let version = Some(&platform.cluster.kubernetes);
        for node in HOSTS[1..].iter().map(|name| &cluster.hosts[*name]) {
            assert_eq!(
                (node.kubelet.as_ref(), &node.settings),
                (version, &settings_of(&platform)),
                "{context}"
            );
        }

        for plane in cluster.control_planes() {
            assert_eq!(
                (plane.api_server.as_ref(), plane.keys()),
                (version, vec![&*key_of(&platform)]),
                "{context}"
            );
        }

        assert_eq!((&cluster.settings, &site.journal), (&settings_of(&platform), &None), "{context}");
        assert!((self.is_done)(cluster), "{context}: {cluster:?}");
    }

    fn interrupt(&self, step: usize, signal: u8) {
        let lab = self.lab.fork();
        let context = format!("signal {signal} before step {step}");
        let finished =
            lab.run_disturbed(
                &self.document,
                self.line,
                move |number| if number == step { Some(signal) } else { None },
            );
        assert_eq!(finished.status, 128 + signal, "{context}");
        assert!(signal == SIGKILL || !has_temporary_files(&lab), "{context}");
        self.finish(&lab, &context);
    }

    fn fail_host(&self, step: usize, host: &'static str) {
        let lab = self.lab.fork();
        let context = format!("{host} fails before step {step}");
        let site = lab.site.clone();
        let finished = lab.run_disturbed(&self.document, self.line, move |number| {
            site.borrow_mut().down.extend((number == step).then(|| host.to_owned()));
            None
        });
        if finished.status == 0 {
            self.assert_done(&lab, &context);
        }

        lab.site.borrow_mut().down.clear();
        self.finish(&lab, &context);
    }

    fn run_others_beside(&self, step: usize) {
        let lab = self.lab.fork();
        let context = format!("other runs before step {step}");
        let other = lab.clone();
        let line = self.line;
        let draft = DOCUMENT.replace("max_pods: 100", "max_pods: 7");
        let finished = lab.run_disturbed(&self.document, line, move |number| {
            if number == step {
                assert_plan_writes_nothing(&other, &draft, line);
                let is_locked = other.site.borrow().is_locked;
                if is_locked {
                    for line in &[line, "cluster-reboot", "cluster-reset --destroy shop"] {
                        let refused = other.run(&draft, line);
                        assert!(
                            refused.status == 3 && refused.output.messages.contains("a colleague"),
                            "{line}"
                        );
                    }
                }
            }

            None
        });
        assert_eq!(finished.status, 0, "{context}: {:?}", finished.output);
        self.assert_done(&lab, &context);
    }
}

fn change_document(from: &str, to: &str, is_done: fn(&Cluster) -> bool) {
    Operation { lab: Lab::running(), document: DOCUMENT.replace(from, to), line: "cluster-up", is_done }
        .test();
}

#[test]
fn set_up() {
    let is_done = |cluster: &Cluster| {
        cluster.control_planes().filter(|host| host.applied.contains("backup-timer")).count() == 3
    };
    Operation { lab: Lab::bare(), document: DOCUMENT.into(), line: "cluster-up --key FILE", is_done }.test();
}

#[test]
fn upgrade() {
    change_document("1.35.3", "1.36.3", |cluster| {
        cluster.backups.last().is_some_and(|versions| versions.iter().eq(["1.35.3"]))
    });
}

#[test]
fn changed_settings() {
    change_document("max_pods: 100", "max_pods: 80", |cluster| cluster.backups.is_empty());
}

#[test]
fn key_rotation() {
    change_document("generation: 1", "generation: 2", |cluster| cluster.secret_keys.len() == 1);
}

#[test]
fn renewal() {
    // A run after a finished roll renews all nodes again. A continued roll repeats none.
    let is_done = |cluster: &Cluster| {
        let counts: Vec<_> = HOSTS[1..4].iter().map(|name| cluster.hosts[*name].renewals).collect();
        counts.iter().all(|count| *count == counts[0])
            && HOSTS[1..].iter().all(|name| cluster.hosts[*name].renewals > 0)
    };
    Operation { lab: Lab::running(), document: DOCUMENT.into(), line: "cluster-renew", is_done }.test();
}

#[test]
fn restore() {
    let is_done = |cluster: &Cluster| cluster.control_planes().all(|host| host.restore_phase == 4);
    Operation {
        lab: Lab::running(),
        document: DOCUMENT.into(),
        line: "cluster-restore --from FILE",
        is_done,
    }
    .test();
}

#[test]
fn ca_rotation() {
    let is_done = |cluster: &Cluster| {
        let nodes = || HOSTS[1..].iter().map(|name| &cluster.hosts[*name]);
        let has_finished =
            |node: &super::hosts::Host| node.rotation.0 == cluster.rotations && node.rotation.1 >= 5;
        nodes()
            .all(|node| has_finished(node) && !node.files.contains_key(cluster_records::rotation::KEYS_FILE))
    };
    Operation { lab: Lab::running(), document: DOCUMENT.into(), line: "cluster-renew --rotate-ca", is_done }
        .test();
}
