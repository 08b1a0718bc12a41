//! Runs the flows against a simulated site. `operations` disturbs them at each step; `histories` edits the
//! document many times; `decisions` tests single rules; `prefetch` compares plans with and without it.

mod decisions;
mod histories;
mod hosts;
mod identity;
mod keys;
mod operations;
mod prefetch;
mod site;

use std::cell::{Cell, RefCell};
use std::fs;
use std::path::PathBuf;
use std::rc::Rc;
use std::time::{Duration, Instant};

use clap::ValueEnum;
use serde_json::{Value, json};

use self::hosts::Response;
use self::site::Site;
use crate::flows::FlowName;
use crate::lock::{LockRequest, busy_error};
use crate::outcome::{Outcome, Stop};
use crate::pipe::Stream;
use crate::reply::Reply;
use crate::system::{Process, System, Terminal};

const DOCUMENT: &str = "version: 1
cluster: {name: shop, kubernetes: '1.35.3', max_pods: 100, encryption: {key_generation: 1}}
network: {node_cidrs: [192.0.2.0/24], pod_cidr: 10.244.0.0/16, service_cidr: 10.96.0.0/16, vips: [192.0.2.100]}
load_balancing: {vrid: 51, interface: eth0}
hosts:
  - {name: lb1, roles: [lb], ip: 192.0.2.11}
  - {name: cp1, roles: [control-plane, etcd], ip: 192.0.2.21}
  - {name: cp2, roles: [control-plane, etcd], ip: 192.0.2.22}
  - {name: cp3, roles: [control-plane, etcd], ip: 192.0.2.23}
  - {name: w1, roles: [worker], ip: 192.0.2.31}
  - {name: w2, roles: [worker], ip: 192.0.2.32}
";
const SIGKILL: u8 = 9;

fn finding(host: &str, tool: &str, check: &str, severity: &str) -> Value {
    json!({"record": "finding", "tool": tool, "target": host, "check": check, "status": "fail", "severity": severity, "why": "it differs"})
}

fn change(host: &str, path: &str) -> Value {
    json!({"record": "change", "target": host, "path": path, "action": "update"})
}

/// A site, and a directory with the operators' files and programs.
#[derive(Clone)]
struct Lab {
    site: Rc<RefCell<Site>>,
    dir: Rc<tempfile::TempDir>,
}

struct Finished {
    status: u8,
    output: Reply,
    step_count: usize,
}

impl Finished {
    /// Returns the status, and the host and check of each finding.
    fn summary(&self) -> String {
        let findings = self.output.findings().unwrap();
        self.status.to_string()
            + &findings
                .iter()
                .map(|finding| format!(", {} {}", finding.target, finding.check))
                .collect::<String>()
    }
}

impl Lab {
    fn bare() -> Self {
        let lab = Self { site: Rc::default(), dir: tempfile::tempdir().unwrap().into() };
        fs::write(lab.path("file"), "the backup").unwrap();
        lab
    }

    fn running() -> Self {
        let lab = Self::bare();
        assert_eq!(lab.run(DOCUMENT, "cluster-up").summary(), "0");
        lab.site.borrow_mut().log.clear();
        lab
    }

    /// Returns an independent site in the same state.
    fn fork(&self) -> Self {
        Self { site: RefCell::new(self.site.borrow().clone()).into(), dir: Rc::clone(&self.dir) }
    }

    fn path(&self, name: &str) -> String {
        self.dir.path().join(name).display().to_string()
    }

    fn operator(&self, before_step: impl Fn(usize) -> Option<u8> + 'static) -> Rc<Operator> {
        Rc::new(Operator {
            lab: self.clone(),
            before_step: Box::new(before_step),
            step_count: Cell::new(0),
            signal: Cell::new(None),
            has_lock: Cell::new(false),
            now: Cell::new(Instant::now()),
            output: RefCell::default(),
        })
    }

    /// Runs a command line, in which `FILE` is an existing file.
    fn run(&self, document: &str, line: &str) -> Finished {
        self.run_disturbed(document, line, |_| None)
    }

    /// Calls `before_step` with the number of each step. It may return a signal for the flow. All runs share the
    /// document's path, so one that starts meanwhile also edits this run's document.
    fn run_disturbed(
        &self,
        document: &str,
        line: &str,
        before_step: impl Fn(usize) -> Option<u8> + 'static,
    ) -> Finished {
        fs::write(self.path("site.yaml"), document).unwrap();
        let mut words: Vec<_> =
            line.split_whitespace().map(|word| word.replace("FILE", &self.path("file"))).collect();
        let flow = FlowName::from_str(&words[0], false).unwrap();
        words[0] = format!("--platform={}", self.path("site.yaml"));

        let operator = self.operator(before_step);
        let status = flow.run(&words, operator.clone()).unwrap_or_else(|error| {
            operator.print(Stream::Stderr, &format!("{error}\n{}", error.hint_text().unwrap_or_default()));
            error.status()
        });
        self.site.borrow_mut().is_locked &= !operator.has_lock.get();
        Finished { status, output: operator.output.take(), step_count: operator.step_count.get() }
    }
}

/// The machine of one run. A step is a program, or a change within a roll.
struct Operator {
    lab: Lab,
    before_step: Box<dyn Fn(usize) -> Option<u8>>,
    step_count: Cell<usize>,
    signal: Cell<Option<u8>>,
    has_lock: Cell<bool>,
    now: Cell<Instant>,
    output: RefCell<Reply>,
}

impl Process for Response {
    fn wait(&mut self, on_line: &mut dyn FnMut(Stream, &str)) -> Outcome<u8> {
        for line in self.stdout.lines() {
            on_line(Stream::Stdout, line);
        }
        Ok(self.status)
    }
}

impl System for Operator {
    fn start(&self, words: &[String], _: Option<&str>) -> Outcome<Box<dyn Process>> {
        let words: Vec<_> = words.iter().map(String::as_str).collect();
        loop {
            let number = self.step_count.replace(self.step_count.get() + 1);
            if let Some(signal) = self.signal.get().or_else(|| (self.before_step)(number)) {
                self.signal.set(Some(signal));
                return Err(Stop::Signal(signal));
            }
            let mut site = self.lab.site.borrow_mut();
            if words[..2] != ["node-roll", "apply"] {
                return Ok(Box::new(site.run(&words)));
            }
            if let Some(status) = site.advance_roll(&words) {
                return Ok(Box::new(Response::records(status, &[])));
            }
        }
    }

    fn find(&self, name: &str) -> Option<PathBuf> {
        let path = self.lab.dir.path().join(name);
        if path.exists() || fs::write(&path, "").is_ok() { Some(path) } else { None }
    }

    fn lock(&self, _: &LockRequest) -> Outcome<bool> {
        if std::mem::replace(&mut self.lab.site.borrow_mut().is_locked, true) {
            return Err(busy_error("a colleague").into());
        }
        self.has_lock.set(true);
        Ok(true)
    }

    fn begin_cleanup(&self) {
        self.signal.update(|signal| signal.filter(|signal| *signal == SIGKILL));
    }

    fn now(&self) -> Instant {
        self.now.get()
    }

    /// Time passes faster than requested, which keeps the retries few.
    fn sleep(&self, duration: Duration) -> Outcome {
        self.now.update(|now| now + duration.max(Duration::from_mins(1)));
        Ok(())
    }

    fn terminal(&self) -> Terminal {
        Terminal::default()
    }

    fn print(&self, stream: Stream, line: &str) {
        let Reply { text, messages, .. } = &mut *self.output.borrow_mut();
        if stream == Stream::Stdout { text } else { messages }.extend([line, "\n"]);
    }
}
