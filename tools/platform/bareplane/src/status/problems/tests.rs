use cluster_records::subject::{Component, ObjectRef, Subject};
use records::{Severity, Status};

use super::*;

/// A sender, and what Zabbix makes of its values.
#[derive(Default)]
struct History {
    tracker: Tracker,
    planned_hosts: Option<Vec<String>>,
    is_night: bool,
    last_list: String,
    /// The title and the area of each open problem.
    open: BTreeMap<String, [String; 2]>,
    items: BTreeSet<String>,
    messages: Vec<String>,
}

impl History {
    fn new() -> Self {
        Self::default()
    }

    /// Repeats a run, and returns its messages. Each finding is `AREA CHECK TARGET`, perhaps with `warn`, `young` or a reference.
    fn run(&mut self, count: usize, findings: &[impl AsRef<str>]) -> Vec<String> {
        let report = |finding: &str| {
            let words: Vec<_> = finding.split(' ').collect();
            let mut report =
                Report::new(platform::alerting::AREAS.iter().find(|area| **area == words[0]).unwrap());
            let status = if words.contains(&"warn") {
                Status::Warn
            } else if words[1].ends_with("-checked") {
                Status::Unknown
            } else {
                Status::Fail
            };

            let finding =
                report.add(status, words[1], &words[2].replace('+', " "), "it has {$SECRET}", "true");
            finding.reference =
                words[3..].iter().find(|word| word.contains('/')).map(|word| (*word).to_owned());
            finding.severity = if words.contains(&"young") { Severity::Info } else { finding.severity };
            report
        };

        let reports: Vec<_> = findings.iter().map(|finding| report(finding.as_ref())).collect();
        let operation = &self.planned_hosts.clone().map_or(Operation::None, Operation::Running);
        for _ in 0..count {
            let situation = Situation { counter: Counter::Host, operation, is_working_time: !self.is_night };
            let values = evaluate(&reports, &situation, &mut self.tracker).values("h");
            let [discovery, list] = [0, 1].map(|index| values[index]["value"].as_str().unwrap());

            for row in serde_json::from_str::<Vec<Value>>(discovery).unwrap() {
                let [id, title, area] =
                    ["{#ID}", "{#TITLE}", "{#AREA}"].map(|name| row[name].as_str().unwrap().to_owned());
                assert!(list.contains(&id) && row["{#COUNT}"] == 1);
                self.items.insert(id.clone());
                if self.open.insert(id, [title.clone(), area]).is_none() {
                    self.messages.push(title);
                }
            }

            let lists = format!("{list}{}", std::mem::replace(&mut self.last_list, list.to_owned()));
            let ended = self.open.extract_if(.., |id, [_, area]| {
                !lists.contains(id) && !lists.contains(&format!("unchecked={area}"))
            });
            self.messages.extend(ended.map(|(_, [title, _])| format!("resolved: {title}")));
        }

        std::mem::take(&mut self.messages)
    }
}

const HEALTHY: [&str; 0] = [];

fn workloads(range: std::ops::Range<usize>, namespaces: usize, suffix: &str) -> Vec<String> {
    range
        .map(|number| format!("rollouts deployment team-{}/app-{number}{suffix}", number % namespaces))
        .collect()
}

#[test]
fn each_form_of_a_target_has_its_subject() {
    let object = |namespace, kind, name| Subject::Object(ObjectRef { namespace, kind, name });
    let on_host = |component, host| Subject::Component { component, host };
    for (target, subject) in [
        ("shop/pvc/data", object(Some("shop"), "pvc", "data")),
        ("pv/data", object(None, "pv", "data")),
        ("kubelet on w1", on_host(Component::Kubelet, "w1")),
        ("haproxy api/cp1 on lb1", on_host(Component::Haproxy { proxy: Some("api/cp1") }, "lb1")),
        ("kube-scheduler on cp1", on_host(Component::Pod("kube-scheduler"), "cp1")),
        ("https://shop.lan", Subject::Named("https://shop.lan")),
        ("w1", Subject::Named("w1")),
    ] {
        assert_eq!(Subject::decode("any", target), subject);
        assert_eq!(subject.to_string(), target);
    }

    assert_eq!(Subject::decode("deployment", "shop/api"), object(Some("shop"), "deployment", "api"));
}

#[test]
fn a_dead_control_plane_is_one_problem_and_hides_no_other() {
    let failures = [
        "etcd unreachable cp2",
        "nodes node-ready cp2",
        "nodes api-ready cp2",
        "nodes calico-ready calico-node",
        "nodes node-ready w1",
    ];
    assert_eq!(History::new().run(20, &failures), ["cp2 is not ready", "w1 is not ready"]);
}

#[test]
fn what_was_not_read_stays_as_it_was() {
    let mut history = History::new();
    assert_eq!(
        history.run(2, &["rollouts crash-loop shop/deployment/api", "rollouts deployment shop/api"]),
        ["shop/deployment/api has ($SECRET)"]
    );
    assert_eq!(
        history
            .run(99, &["etcd unreachable cp2", "etcd quorum cluster", "rollouts rollouts-not-checked lab"]),
        ["etcd has no quorum"]
    );

    let mut history = History::new();
    history.run(
        2,
        &["rollouts volume-full shop/pvc/a kubelet/w1", "rollouts volume-full shop/pvc/b kubelet/w2"],
    );
    assert_eq!(
        history.run(10, &["nodes component kubelet+on+w1 warn"]),
        ["resolved: shop/pvc/b has ($SECRET)"]
    );
}

#[test]
fn a_roll_excuses_its_own_host_and_closes_nothing() {
    let mut history = History::new();
    history.run(2, &["rollouts deployment shop/old"]);
    history.planned_hosts = Some(vec!["w1".to_owned()]);

    let failures = [
        "nodes node-ready w1",
        "nodes node-ready w2",
        "rollouts deployment shop/db",
        "rollouts deployment shop/old",
        "urls url shop",
    ];
    assert_eq!(history.run(20, &failures), ["shop has ($SECRET)", "w2 is not ready"]);
}

#[test]
fn a_problem_that_comes_and_goes_is_one_problem() {
    for (up, expected) in [(1, 1), (3, 1), (20, 3)] {
        let mut history = History::new();
        let messages =
            (0..10).flat_map(|_| [history.run(2, &["urls url shop"]), history.run(up, &HEALTHY)].concat());
        assert_eq!(messages.count(), expected, "{up} runs between failures");
        assert_eq!(history.run(32, &HEALTHY), ["resolved: shop has ($SECRET)"]);
    }
}

#[test]
fn one_cause_sends_one_message_and_another_when_it_reaches_a_hundred() {
    let site = ["urls url shop".to_owned()];
    for (namespaces, suffix, cause) in
        [(40, " registry/r.lan", "pulled from r.lan"), (40, "", "40 namespaces"), (1, "", "in 1 namespace")]
    {
        let mut history = History::new();
        let mut messages = Vec::new();
        for count in [60, 120, 220] {
            messages.extend(history.run(4, &[&workloads(0..count, namespaces, suffix)[..], &site].concat()));
        }
        assert!(
            messages.len() == 3 && messages[0].starts_with("shop") && messages[1].contains(cause),
            "{messages:?}"
        );
        assert!(history.run(9, &[&workloads(0..2, namespaces, suffix)[..], &site].concat()).is_empty());
        assert_eq!(history.run(4, &HEALTHY).len(), 3);
    }

    let stranded = [workloads(0..30, 30, " node/w2"), vec!["nodes node-ready w2".to_owned()]].concat();
    assert_eq!(History::new().run(20, &stranded), ["30 workloads are down: w2 is not ready"]);
}

#[test]
fn a_group_that_is_never_repaired_hides_no_later_failure() {
    let mut history = History::new();
    assert_eq!(
        history.run(30, &workloads(0..5, 1, "")),
        ["5 workloads are down in the namespace team-0 (deployment)"]
    );
    assert_eq!(history.run(2, &workloads(0..6, 1, "")), ["team-0/app-5 has ($SECRET)"]);
}

fn pods(count: usize, check: &str, suffix: &str) -> Vec<String> {
    (0..count).map(|number| format!("rollouts {check} batch/pod/{check}-{number}{suffix}")).collect()
}

#[test]
fn a_group_hides_no_problem_of_another_kind() {
    for count in [5, 30] {
        let mut history = History::new();
        let failed = pods(count, "pod-failed", " warn");
        let volume = ["rollouts volume-full batch/pvc/data warn kubelet/w1".to_owned()];
        let messages = history.run(12, &[&failed[..], &volume].concat());
        assert!(
            messages.len() == 2
                && messages[0].starts_with("batch/pvc/data")
                && messages[1].ends_with("(pod-failed)"),
            "{messages:?}"
        );

        // The group still takes further pods, but nothing else.
        let later =
            [pods(count + 1, "pod-failed", " warn"), volume.into(), pods(1, "crash-loop", " warn")].concat();
        assert_eq!(history.run(2, &later), ["batch/pod/crash-loop-0 has ($SECRET)"]);
    }
}

#[test]
fn a_group_hides_no_problem_of_another_cause() {
    let mut findings = pods(30, "pod-ready", " reason/Unschedulable");
    findings.extend(
        ["web registry/r.lan", "api reason/CreateContainerConfigError", "db"]
            .map(|rest| format!("rollouts pod-ready batch/deployment/{rest}")),
    );

    let messages = History::new().run(2, &findings);
    let subjects: Vec<_> = messages.iter().filter_map(|message| message.split(' ').next()).collect();
    assert_eq!(subjects, ["batch/deployment/web", "batch/deployment/api", "batch/deployment/db", "30"]);
}

#[test]
fn a_member_whose_symptom_changes_stays_in_its_group() {
    let with = |check: &str| -> Vec<_> {
        (0..5).map(|number| format!("rollouts {check} shop/deployment/app-{number}")).collect()
    };

    let mut history = History::new();
    assert_eq!(history.run(2, &with("pod-ready")).len(), 1);
    assert!(history.run(40, &with("crash-loop")).is_empty());
}

/// The state is that of release 0.3.0 after 14 runs with these problems.
#[test]
fn the_alarms_of_an_earlier_release_continue() {
    let state = tempfile::NamedTempFile::new().unwrap();
    std::fs::write(&state, include_str!("state-of-0.3.0.json")).unwrap();
    let mut history = History { tracker: Tracker::read(state.path()).unwrap(), ..History::new() };
    let open: BTreeSet<_> = history.tracker.raised().map(str::to_owned).collect();

    let mut findings = [
        "nodes node-ready w2",
        "rollouts pod-ready web/deployment/site",
        "rollouts deployment batch/late",
        "rollouts job-failed batch/job/j warn",
        "rollouts volume-full db/pvc/data warn",
    ]
    .map(str::to_owned)
    .to_vec();

    findings.extend((0..25).map(|number| format!("rollouts pod-failed batch/pod/old-{number} warn")));
    findings.extend((0..5).map(|number| format!("rollouts crash-loop shop/deployment/app-{number}")));

    history.run(40, &findings);
    assert_eq!(open.len(), 5);
    assert_eq!(history.items, open);
    assert!(history.open.keys().eq(&open));
}

#[test]
fn the_limit_of_alarms_hides_no_problem_of_another_kind() {
    let mut failures: Vec<_> = (0..70).map(|number| format!("nodes node-ready w{number}")).collect();
    failures.push("rollouts volume-full shop/pvc/data".to_owned());

    let messages = History::new().run(2, &failures);
    assert!(messages[50].starts_with("shop/pvc/data") && messages[51].starts_with("20 more"), "{messages:?}");
}

#[test]
fn a_summary_counts_what_is_beyond_the_limit() {
    let failures: Vec<_> = (0..70)
        .map(|number| format!("nodes node-ready w{number}"))
        .chain(["urls url shop".to_owned()])
        .collect();
    let messages = History::new().run(2, &failures);

    assert!(
        messages.len() == 51
            && messages[0].starts_with("shop")
            && messages[50].starts_with("21 more problems"),
        "{messages:?}"
    );
}

#[test]
fn warnings_wait_for_working_hours() {
    let mut history = History { is_night: true, ..History::new() };
    let findings = ["hosts disk w1 warn", "hosts disk w2"];
    assert_eq!(history.run(60, &findings), ["w2 has ($SECRET)"]);
    history.is_night = false;
    assert_eq!(history.run(1, &findings), ["w1 has ($SECRET)"]);
}

#[test]
fn a_month_of_short_lived_pods_leaves_no_item_and_no_state() {
    let mut history = History::new();
    for minute in 0..30 * 1440 {
        // One in four is seen once with a problem that is old enough.
        let pods = [0, 1, 2, 3].map(|number| {
            format!(
                "rollouts pod-ready ci/pod/{minute}-{number} warn{}",
                if number == 0 { "" } else { " young" }
            )
        });
        history.run(1, &pods);
    }

    assert!(history.items.is_empty() && history.tracker.len() <= 16);
}
