//! A simulated site: ssh-fan, node-roll and `host.sh` in front of the hosts. It reads the real command lines.

use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::rc::Rc;

use cluster_records::rotation::KEYS_FILE;
use platform::Platform;
use records::host_files::FIREWALL_RULES;
use serde_json::{Value, json};

use super::finding;
use super::hosts::{CA, CERTIFICATE_KEY, Call, Cluster, Response, key_of, next_keys, option};

/// The hosts have all commands in this directory.
const OWN_COMMANDS: &str = "/opt/tools/";

/// node-roll's journal of an unfinished roll.
#[derive(Clone, Debug, Default, PartialEq)]
pub(super) struct Journal {
    pub(super) name: String,
    pub(super) step: String,
    pub(super) done: BTreeSet<String>,
    /// The host that is out of service.
    pub(super) active: Option<String>,
}

#[derive(Clone, Default)]
pub(super) struct Site {
    pub(super) cluster: Cluster,
    pub(super) journal: Option<Journal>,
    pub(super) is_locked: bool,
    pub(super) down: BTreeSet<String>,
    /// The machines that answer in place of those of the entries.
    pub(super) machines: BTreeMap<String, Value>,
    /// A host on which ssh-fan does not report, for command lines with this text.
    pub(super) unreported: Option<(&'static str, &'static str)>,
    /// Responses that replace the simulation, for lines of the log that start with a text.
    pub(super) responses: Vec<(String, Response)>,
    /// A line `HOST: COMMAND` for each command; the operator's machine is `local`.
    pub(super) log: Vec<String>,
    /// If set, collects the operator's command lines, and the files that they name except for the document.
    pub(super) transcript: Option<String>,
    documents: BTreeMap<String, Rc<Platform>>,
}

pub(super) fn read(path: &str) -> String {
    fs::read_to_string(path).unwrap()
}

fn file_name(path: &str) -> &str {
    path.rsplit('/').next().unwrap()
}

pub(super) fn is_temporary(path: &str) -> bool {
    path.contains("/bareplane/run-")
}

impl Site {
    pub(super) fn parse(&mut self, text: &str) -> Rc<Platform> {
        Rc::clone(self.documents.entry(text.into()).or_insert_with(|| platform::parse(text).unwrap().into()))
    }

    fn prepared_response(&mut self, host: &str, words: &[&str]) -> Option<Response> {
        let line = format!("{host}: {}", words.join(" "));
        let found = self.responses.iter().find(|(start, _)| line.starts_with(start));
        self.log.push(line);
        found.map(|(_, response)| response.clone())
    }

    /// Runs any program of the operator's machine but `node-roll apply`.
    pub(super) fn run(&mut self, words: &[&str]) -> Response {
        if let Some(transcript) = &mut self.transcript {
            *transcript += &words.join(" ");
            let files = words.iter().filter_map(|word| fs::read_to_string(word).ok());
            transcript.extend(files.filter(|text| !text.contains("node_cidrs")));
        }
        if words[0] == "ssh-fan" {
            return self.ssh_fan(words);
        }

        self.prepared_response("local", words).unwrap_or_else(|| match (words, &self.journal) {
            (["node-roll", "status", ..], Some(journal)) => {
                let status = json!({"record": "roll", "cluster": "shop", "name": journal.name, "state": "unfinished", "done": [], "out_of_service": Vec::from_iter(&journal.active)});
                Response::records(1, &[status])
            }
            (["node-roll", "guard", ..], Some(journal)) if !journal.name.starts_with(option(words, "--name").unwrap()) => {
                Response::records(1, &[finding("shop", "node-roll", "unfinished", "critical")])
            }
            (["node-roll", "abort", ..], _) => {
                self.journal = None;
                Response::default()
            }
            (["kubeadm-reconfigure", "next-keys", "--out", out, document, files @ ..], _) => {
                let wanted = key_of(&self.parse(&read(document)));
                let current: Vec<_> = files.iter().map(|path| read(path)).collect();
                let Some(keys) = next_keys(&wanted, &current) else { return Response::default() };
                fs::write(out, &keys).unwrap();
                Response::records(1, &[finding("shop", "kubeadm-reconfigure", if keys == wanted { "remove-key" } else { "add-key" }, "high")])
            }
            _ => Response::default(),
        })
    }

    fn ssh_fan(&mut self, words: &[&str]) -> Response {
        let stdin = option(words, "--stdin").map_or_default(read);
        let mut records = Vec::new();
        let mut status = 0;
        let mut disrupted = Vec::new();
        for line in read(option(words, "--hosts").unwrap()).lines() {
            let host = line.split("\"name\":\"").nth(1).and_then(|rest| rest.split('"').next()).unwrap();
            if self.unreported.is_some_and(|(name, text)| name == host && words.join(" ").contains(text)) {
                continue;
            }
            if self.down.contains(host) {
                records.push(json!({"record": "ssh-result", "host": host, "error": "unreachable"}));
                status = 1;
                continue;
            }

            let after = |is_marker: fn(&str) -> bool| {
                &words[words.iter().position(|word| is_marker(word)).unwrap() + 1..]
            };
            let response = match words[1] {
                "copy" => self.copy(host, &after(|word| word == "--host-timeout")[1..]),
                "script" => self.host_script(host, line, after(|word| word.contains("/script-"))),
                _ if words.contains(&"batch") => self.batch(host, after(|word| word == "--"), &stdin),
                _ => self.command(host, after(|word| word == "--"), &stdin),
            };

            if response.is_disruptive {
                disrupted.push(host.to_owned());
            }

            status = status.max(response.status.min(1));
            let error = if response.status != 0 { Some("host-failed") } else { None };
            let mut result =
                json!({"record": "ssh-result", "host": host, "error": error, "rc": response.status});
            if words.contains(&"--records") {
                for mut record in
                    response.stdout.lines().filter_map(|line| serde_json::from_str::<Value>(line).ok())
                {
                    record["host"] = host.into();
                    records.push(record);
                }
            } else {
                result["stdout"] = response.stdout.into();
            }

            records.push(result);
        }

        // ssh-fan works on all hosts at once, and has no guard.
        assert!(disrupted.len() <= 1, "etcd loses its quorum: {words:?}");
        Response::records(status, &records)
    }

    fn copy(&mut self, host: &str, paths: &[&str]) -> Response {
        let (target, sources) = paths.split_last().unwrap();
        let files = &mut self.cluster.host(host).files;
        let run_dir = target.split_inclusive('/').take(4).collect::<String>();
        assert!(
            !is_temporary(target) || files.contains_key(&run_dir),
            "{target} would be in a public directory"
        );

        for source in sources {
            let content = read(source);
            assert!(
                host.starts_with("cp") || !content.contains(CERTIFICATE_KEY),
                "{host} gets the certificate key"
            );

            files.insert(
                if target.ends_with('/') {
                    format!("{target}{}", file_name(source))
                } else {
                    (*target).into()
                },
                content,
            );
        }

        Response::default()
    }

    fn host_script(&mut self, name: &str, entry: &str, words: &[&str]) -> Response {
        let address = serde_json::from_str::<Value>(entry).unwrap()["ip"].take();
        let own_machine = json!({"hostname": name, "addresses": [address], "instance": name, "cluster": ""});
        let host = self.cluster.host(name);
        let own = format!("/bareplane/run-{}/", words[1]);
        if ["create", "link", "find_step"].contains(&words[0]) {
            host.files.retain(|path, _| {
                path.contains(&own) || !(own.contains("-locked/") && path.contains("-locked/"))
            });
            host.files.insert(format!("/run{own}"), String::new());
        }

        let has_firewall = host.views.get("firewall").is_some_and(|view| !view.is_null());
        let files =
            [host.files.contains_key(KEYS_FILE).then_some(KEYS_FILE), has_firewall.then_some(FIREWALL_RULES)];
        let files = files.map(Option::unwrap_or_default).join(" ");
        let record = match words {
            ["state", ..] => json!({"record": "node-state", "joined": host.kubelet.is_some(), "uid": 0,
                "ca": host.files.get(CA).map_or("", String::as_str), "roll": self.journal.is_some(),
                "files": files, "endpoint": host.endpoint, "flags": host.flags,
                "machine": self.machines.get(name).unwrap_or(&own_machine)}),
            ["show", path] => return Response::text(host.files.get(*path).cloned().unwrap_or_default()),
            ["find_step", ..] => json!({"record": "node-step", "is_beside": true, "is_current": true}),
            ["link", _, dir, commands @ ..] => {
                let names = commands.iter().filter_map(|word| word.split('=').next());
                if !names.clone().all(|name| host.files.contains_key(&format!("{dir}/{name}"))) {
                    return Response::default();
                }
                host.files.extend(names.map(|name| (format!("/run{own}bin/{name}"), String::new())));
                json!({"record": "linked"})
            }
            _ => {
                host.files.retain(|path, _| words[0] != "remove" || !path.contains(&own));
                return Response::default();
            }
        };
        Response::records(0, &[record])
    }

    /// Runs `node-step batch`.
    fn batch(&mut self, host: &str, line: &[&str], stdin: &str) -> Response {
        let [_, "--dir", run_dir, "batch", "--", words @ ..] = line else { panic!("no batch: {line:?}") };
        if let Some(response) = self.prepared_response(host, &["batch"]) {
            return response;
        }

        let request: Value = serde_json::from_str(stdin).unwrap();
        for (name, base64) in request["files"].as_object().unwrap() {
            let content = data_encoding::BASE64.decode(base64.as_str().unwrap().as_bytes()).unwrap();
            let content = String::from_utf8(content).unwrap();
            if let Some(transcript) = &mut self.transcript {
                *transcript += &content;
            }
            self.cluster.host(host).files.insert(format!("{run_dir}/{name}"), content);
        }

        let mut outputs = Vec::new();
        for command in words.split(|word| *word == ";") {
            assert!(!command.contains(&"apply"), "{command:?} runs ahead of its turn");
            let response = self.command(host, command, request["document"].as_str().unwrap());
            outputs.push(json!({"status": response.status, "stdout": response.stdout, "stderr": ""}));
        }
        Response::text(json!(outputs).to_string())
    }

    /// Runs a command, whose program and files must be on the host.
    pub(super) fn command(&mut self, host: &str, line: &[&str], stdin: &str) -> Response {
        let is_step = line.get(4).is_some_and(|word| word.ends_with("/node-step"));
        let program = line[if is_step { 4 } else { 0 }];
        let mut words = if is_step {
            match line {
                [_, _, _, _, _, "--dir", _, "--host", _, "--document", "-", step @ ..] => step.to_vec(),
                _ => line[5..].to_vec(),
            }
        } else {
            line.to_vec()
        };

        words[0] = file_name(words[0]);
        let files = &self.cluster.host(host).files;
        let paths = words
            .iter()
            .filter_map(|word| word.rsplit('=').next())
            .filter(|path| path.starts_with("/run/") && !path.ends_with("/agents"));
        for path in paths.chain([program]).filter(|path| {
            path.starts_with('/') && !path.starts_with(OWN_COMMANDS) && Some(*path) != option(line, "--out")
        }) {
            assert!(files.contains_key(path), "{host} lacks {path}");
        }

        let document =
            words.iter().find(|word| word.ends_with("/platform.yaml")).map(|path| files[*path].clone());
        let platform =
            document.as_deref().or(line.contains(&"-").then_some(stdin)).map(|text| self.parse(text));
        assert!(
            platform
                .iter()
                .flat_map(|platform| &platform.addons)
                .all(|addon| addon.values.keys().all(|key| key == "addresses")),
            "{host} gets values"
        );
        assert!(words.get(1) != Some(&"apply") || self.is_locked, "{words:?} runs without the lock");
        let call = Call { host, words: &words, stdin, platform: platform.as_deref() };
        self.prepared_response(host, &words).unwrap_or_else(|| self.cluster.execute(&call))
    }

    /// Makes the next change of `node-roll apply`: takes a host out, or runs its step and puts it back. Returns the exit
    /// status when the roll has ended.
    pub(super) fn advance_roll(&mut self, words: &[&str]) -> Option<u8> {
        let (options, step) = words.split_at(words.iter().position(|word| *word == "--").unwrap());
        let name = option(options, "--name").unwrap();
        let stdin = option(options, "--stdin").map_or_default(read);
        let run = |site: &mut Self, host: &str, line: &[&str]| {
            let program = format!("{}/{}", option(options, "--commands").unwrap(), line[0]);
            site.command(host, &[&[program.as_str()], &line[1..]].concat(), &stdin).status
        };
        let journal_step = options
            .iter()
            .filter_map(|word| word.strip_prefix("--journal-step="))
            .collect::<Vec<_>>()
            .join(" ");

        let mut journal = self.journal.clone().unwrap_or(Journal { name: name.into(), ..Journal::default() });
        if journal.step != journal_step {
            journal.step = journal_step;
            journal.done = BTreeSet::new();
        }

        if let Some(host) = journal.active.take()
            && journal.name == name
        {
            if self.down.contains(&host) || run(self, &host, &step[1..]) != 0 {
                return Some(3);
            }
            journal.done.insert(host);
            self.journal = Some(journal);
            return None;
        }

        let selector: platform::Selector = option(options, "--select").unwrap().parse().unwrap();
        let check = option(options, "--check").map(|line| {
            line.trim_end_matches(" >/dev/null")
                .split(' ')
                .map(|word| word.trim_matches('\''))
                .collect::<Vec<_>>()
        });

        let platform = self.parse(&read(option(options, "--snapshot").unwrap()));
        let mut hosts = platform.host_entries().filter(|host| selector.matches(host)).map(|host| host.name);
        journal.active = hosts.find(|host| {
            check.as_ref().map_or(!journal.done.contains(host), |check| run(self, host, check) == 1)
        });
        if journal.active.is_none() {
            self.journal.take_if(|journal| journal.name == name);
            return Some(0);
        }

        // The guard.
        if journal.name != name || self.down.iter().any(|host| host.starts_with("cp")) {
            return Some(1);
        }

        self.journal = Some(journal);
        None
    }
}
