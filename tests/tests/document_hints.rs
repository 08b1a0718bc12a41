//! Puts typical slips into every key of the documents, and follows the advice of each message.
//!
//! The keys, each in a valid document, come from `tests/keys`.

use std::collections::{BTreeMap, BTreeSet};
use std::fs;

use serde_json::{Value, json};
use yaml::Problem;

use crate::common;

/// Values that are wrong for most keys.
const SLIPS: &str = r#"[60, 1.30, 25, true, "yes", "*", "*.lan", "!x", "a: b", "Web_1", "_7", "v1.2.3", "127.0.0.1/8", "9100", "trim a"]"#;
/// Problems of a well-formed value that does not fit the rest of the document. Advice cannot foresee them.
const CONFLICTS: [&str; 10] = [
    "no topic",
    "no database",
    "no capture",
    "; it has: ",
    "no lake",
    "no warehouse",
    "no entry of addons",
    "no host is called",
    "no host has the role",
    "versions behind",
];

struct Kind {
    name: &'static str,
    problems: fn(&str) -> Vec<Problem>,
}

const PLATFORM: Kind =
    Kind { name: "platform", problems: |text| platform::parse(text).err().unwrap_or_default() };
const PIPELINE: Kind =
    Kind { name: "pipeline", problems: |text| pipeline::parse(text).err().unwrap_or_default() };

fn read_yaml(text: &str) -> Option<Value> {
    Some(yaml::parse(&text.replace("CHECKSUM", &"a".repeat(64))).ok()?.value.to_json())
}

/// Returns the document as YAML that is not JSON.
fn to_yaml(document: &Value) -> String {
    format!("# by hand\n{document}")
}

fn with_value(document: &Value, pointer: &str, value: Value) -> Value {
    let mut changed = document.clone();
    *pointer.split('/').skip(1).fold(&mut changed, |parent, step| match step.parse::<usize>() {
        Ok(index) => &mut parent[index],
        Err(_) => &mut parent[step.replace("~1", "/")],
    }) = value;
    changed
}

fn collect_keys(value: &Value, pointer: &str, path: &str, keys: &mut Vec<(String, String)>) {
    let fields = value.as_object().into_iter().flatten();
    let fields = fields.map(|(key, value)| (key.replace('/', "~1"), format!("{path}.{key}"), value));
    let items = value.as_array().into_iter().flatten().enumerate();
    for (step, path, child) in
        fields.chain(items.map(|(n, item)| (n.to_string(), format!("{path}[{n}]"), item)))
    {
        let pointer = format!("{pointer}/{step}");
        collect_keys(child, &pointer, &path, keys);
        keys.push((pointer, path.trim_start_matches('.').to_owned()));
    }
}

impl Kind {
    /// Returns a valid document and the JSON Pointer of each key, by the key's path.
    fn keys(&self) -> BTreeMap<String, (Value, String)> {
        let read = |path: String| fs::read_to_string(common::root().join(path)).unwrap_or_default();
        let example = read_yaml(&read(format!("tests/fixtures/examples/{}.yaml", self.name))).expect("YAML");
        let tables =
            ["", "-flows"].map(|suffix| read(format!("tests/keys/{}{suffix}.txt", self.name))).concat();
        let change = |document: &Value, row: &str| {
            let (path, value) = row.split_once(' ')?;
            Some(with_value(document, &format!("/{}", path.replace('.', "/")), read_yaml(value)?))
        };

        let others = read(format!("tests/keys/other-{}-keys.yaml", self.name));
        assert_eq!((self.problems)(&others), []);
        let mut group = example.clone();
        let mut documents = vec![example.clone()];
        documents.extend(read_yaml(&others));

        for line in tables.lines().filter(|line| !line.starts_with(['#', '-'])) {
            if line.starts_with("$ ") {
                group = example.clone();
            } else if let Some(row) = line.strip_prefix("+ ") {
                group = change(&group, row).expect(row);
            } else if let Some((row, _)) = line.split_once(" =>") {
                documents.extend(change(&group, row));
            }
        }

        let mut found = BTreeMap::new();
        for document in documents.iter().filter(|document| (self.problems)(&to_yaml(document)).is_empty()) {
            let mut keys = Vec::new();
            collect_keys(document, "", "", &mut keys);
            for (pointer, path) in keys {
                found.entry(without_indexes(&path)).or_insert_with(|| (document.clone(), pointer));
            }
        }

        let names: BTreeSet<_> = found.keys().flat_map(|path| path.split(['.', '['])).collect();
        let schema = serde_json::from_str(&read(format!("schemas/{}.json", self.name))).expect("a schema");
        let mut in_schema = Vec::new();
        collect_keys(&schema, "", "", &mut in_schema);

        let in_schema =
            in_schema.iter().filter_map(|(pointer, _)| Some(pointer.rsplit_once("/properties/")?.1));
        let absent: BTreeSet<_> =
            in_schema.filter(|name| !name.contains('/') && !names.contains(name)).collect();
        assert!(absent.is_empty(), "no document has the keys {absent:?}");
        found
    }

    /// Returns the problems of a key and of its items.
    fn problems_at(&self, document: &Value, path: &str) -> Vec<Problem> {
        let mut problems = (self.problems)(&to_yaml(document));
        problems.retain(|problem| without_indexes(&problem.path).starts_with(path));
        problems
    }

    fn follow_advice(&self) {
        let slips: Vec<Value> = serde_json::from_str(SLIPS).expect("a list");
        let mut count = 0;
        let mut failures = Vec::new();
        for (path, (document, pointer)) in self.keys() {
            let own = slips_of(document.pointer(&pointer).expect(&path));
            for slip in own.iter().chain(&slips) {
                let problems = self.problems_at(&with_value(&document, &pointer, slip.clone()), &path);
                let is_own = |problem: &&Problem| without_indexes(&problem.path) == path;
                for advice in problems.iter().filter(is_own).filter_map(advised_text) {
                    count += 1;
                    let Some(value) = read_yaml(advice) else {
                        failures.push(format!("{path}: {slip}: {advice} is not YAML"));
                        continue;
                    };
                    let mut remaining = self.problems_at(&with_value(&document, &pointer, value), &path);
                    remaining.retain(|problem| !CONFLICTS.iter().any(|text| problem.message.contains(text)));
                    failures
                        .extend(remaining.iter().map(|problem| format!("{slip}, then {advice}: {problem}")));
                }
            }
        }

        assert!(count > 300 && failures.is_empty(), "{count} hints\n{}", failures.join("\n"));
    }

    /// Puts each example that a message can show into a valid document.
    fn try_examples(&self, examples: &'static str) {
        let keys = self.keys();
        let mut failures = Vec::new();
        for line in examples.lines() {
            let kind = yaml::DocumentKind { key: "", file_name: "", examples: line };
            let found = keys
                .iter()
                .find_map(|(path, key)| Some((path, key, kind.example(&path.replace("[]", "[0]"))?)));
            let Some((path, (document, pointer), example)) = found else {
                failures.push(format!("{line}: no such key"));
                continue;
            };
            let mut problems =
                self.problems_at(&with_value(document, pointer, read_yaml(example).expect(line)), path);
            problems.retain(|problem| !CONFLICTS.iter().any(|text| problem.message.contains(text)));
            failures.extend(problems.iter().map(|problem| format!("{line}: {problem}")));
        }

        assert!(failures.is_empty(), "{}", failures.join("\n"));
    }

    /// Empties each key, follows the advice, and returns the protections, which may not be empty.
    fn protections(&self) -> BTreeSet<String> {
        let mut warned = BTreeSet::new();
        for (path, (document, pointer)) in self.keys() {
            let problems = self.problems_at(&with_value(&document, &pointer, Value::Null), &path);
            let is_own = |problem: &Problem| {
                without_indexes(&problem.path) == path && problem.message == "has no value"
            };
            for warning in problems.into_iter().filter(is_own) {
                let example = advised_text(&warning).and_then(read_yaml).expect("an example in YAML");
                let followed = with_value(&document, &pointer, example);
                let mut remaining = self.problems_at(&followed, &path);
                remaining.retain(|problem| !CONFLICTS.iter().any(|text| problem.message.contains(text)));
                assert_eq!(remaining, [], "{warning}");
                warned.insert(path.clone());
            }
        }

        warned
    }
}

fn without_indexes(path: &str) -> String {
    let mut parts = path.split('[');
    let first = parts.next().unwrap_or_default().to_owned();
    parts.fold(first, |path, part| path + "[" + part.trim_start_matches(|c: char| c.is_ascii_digit()))
}

/// Returns the ways in which customers mistype a valid value.
fn slips_of(value: &Value) -> Vec<Value> {
    match value {
        Value::Array(items) => items.first().cloned().into_iter().collect(),
        Value::String(text) => {
            let typed = [text.to_uppercase(), format!("v{text}"), format!("{text}/24"), format!("{text}s")];
            typed.into_iter().map(Value::from).chain(read_yaml(text)).collect()
        }
        other => vec![json!(other.to_string())],
    }
}

/// Returns the value that a hint advises for its key.
fn advised_text(problem: &Problem) -> Option<&str> {
    let hint = problem.hint.as_deref()?;
    if let Some((_, rest)) = hint.split_once("write for example `") {
        return Some(rest.split('`').next()?.split_once(": ")?.1);
    }
    if let Some(rest) = hint.strip_prefix("did you mean `") {
        return rest.split('`').next();
    }

    let text = hint.strip_prefix("write ")?;
    let has_placeholder = ["NAME", "NEW", "PORT"].iter().any(|word| text.contains(word));
    let is_prose = text.contains(' ') && !text.starts_with(['[', '{', '"']) && !text.ends_with([']', '}']);
    if !has_placeholder && !is_prose { Some(text) } else { None }
}

#[test]
fn advice_for_a_platform_removes_the_problem() {
    PLATFORM.follow_advice();
}

#[test]
fn advice_for_a_pipeline_removes_the_problem() {
    PIPELINE.follow_advice();
}

#[test]
fn examples_for_a_platform_are_valid() {
    PLATFORM.try_examples(include_str!("../../lib/documents/platform/examples.txt"));
}

#[test]
fn examples_for_a_pipeline_are_valid() {
    PIPELINE.try_examples(include_str!("../../lib/documents/pipeline/examples.txt"));
}

fn assert_warned(kind: &Kind, paths: &str) {
    let warned = kind.protections();
    let silent: Vec<_> = paths.split_whitespace().filter(|path| !warned.contains(*path)).collect();
    assert!(silent.is_empty(), "{silent:?} among {warned:?}");
}

#[test]
fn each_protection_of_a_platform_without_a_value_is_named() {
    assert_warned(
        &PLATFORM,
        "firewall firewall.open[].allow load_balancing.listeners[].allow hardening tls cluster.encryption cluster.audit
        cluster.pod_security cluster.kubelet_certificates cluster.cni.wireguard cluster.oidc.required_claims
        cluster.node_groups[].taints cluster.backup cluster.backup.offsite cluster.certificate_renewal maintenance.check
        logins.kafka monitoring monitoring.notify monitoring.notify.mail monitoring.notify.webhook logging logging.audit
        logging.keep addons[].sha256 image_updates.images[].public_key image_updates.images[].constraint
        image_updates.images[].allow image_updates.images[].min_age",
    );
}

#[test]
fn each_protection_of_a_pipeline_without_a_value_is_named() {
    assert_warned(
        &PIPELINE,
        "kafka.login kafka.security topics.V.schema sources[].columns sources[].clean sources[].clean[].hash.key
        captures[].rules captures[].rules.customers.columns captures[].rules.customers.clean
        captures[].rules.customers.clean[].hash.key transforms[].clean[].hash.key windows[].dedupe watch.lag_max watch.age_max watch.freshness",
    );
}

#[test]
fn commands_refuse_an_empty_protection_and_accept_their_example() {
    let example = |name: &str| {
        fs::read_to_string(common::root().join(format!("tests/fixtures/examples/{name}.yaml"))).unwrap()
    };
    let stage = |key| format!("stages:\n- name: deploy\n  image: tools:1\n  run: [make]\n  {key}");
    let mut runs = vec![
        ("inventory validate", example("platform") + "firewall:"),
        ("lb-render --node lb1", example("platform") + "hardening:"),
        ("dag-render", example("pipeline").replacen("topics:\n", "topics:\n  extra: {schema:}\n", 1)),
    ];

    runs.extend(
        ["approval:", "branches:", "tags:", "user:"].map(|key| ("ci-render --target gitlab", stage(key))),
    );
    common::build(["inventory", "lb-render", "dag-render", "ci-render"].into_iter());

    let file = tempfile::NamedTempFile::new().unwrap();
    for (line, document) in runs {
        let run = |text: &str| {
            fs::write(&file, text).unwrap();
            let words: Vec<_> = line.split(' ').collect();
            let mut command = std::process::Command::new(common::binary(words[0]));
            let output = command.args(&words[1..]).arg(file.path()).output().unwrap();
            let messages = String::from_utf8_lossy(&output.stderr).into_owned();
            let refusal = messages.lines().find(|message| message.contains("has no value"));
            assert_eq!(
                output.status.code(),
                Some(if refusal.is_some() { 2 } else { 0 }),
                "{line}: {messages}"
            );
            refusal.map(str::to_owned)
        };
        let refusal = run(&document).expect(line);
        let advice = refusal.split('`').nth(1).unwrap();
        let key = advice.split(' ').next().unwrap();
        assert_eq!(run(&document.replacen(key, advice, 1)), None);
    }
}
