//! Validates the platform document or converts it for other tools.
//!
//! `platform.yaml` describes the cluster's machines, networks and versions.
//! `validate` reports all errors in it at once. The other commands print it, or
//! parts of it, for scripts and other tools.
//!
//! To validate the document:
//!
//! ```console
//! $ inventory validate platform.yaml && echo fine
//! fine
//! $ sed 's/roles: .worker./rolls: [worker]/' platform.yaml | inventory validate
//! inventory: reading standard input: line 27 column 5: hosts[5].roles: missing
//! inventory: reading standard input: line 27 column 16: hosts[5].rolls: unknown key; did you mean `roles`?
//! inventory: reading standard input: line 28 column 5: hosts[6].roles: missing
//! inventory: reading standard input: line 28 column 16: hosts[6].rolls: unknown key; did you mean `roles`?
//! ```
//!
//! To select hosts, read one value, or print lines for /etc/hosts:
//!
//! ```console
//! $ inventory select 'role=worker && zone!=b' platform.yaml | cut -c 1-60
//! {"record":"host","cluster":"lab","name":"w1","roles":["worke
//! $ inventory get 'network.vips[0]' platform.yaml
//! 10.77.0.100
//! $ inventory hosts --select role=lb platform.yaml
//! 10.77.0.11 lb1
//! 10.77.0.12 lb2
//! ```
//!
//! The program is also a dynamic inventory for Ansible. It then reads the file
//! named by `BAREPLANE_PLATFORM`, or `platform.yaml` beside the link.
//!
//! To link it into an inventory directory:
//!
//! ```sh
//! $ ln -s "$(command -v inventory)" inventory/lab && cp platform.yaml inventory/
//! $ ansible -i inventory/lab control_plane --list-hosts
//! ```
//!
//! # Selecting
//!
//! An expression joins `KEY=VALUE` and `KEY!=VALUE` with `&&`, `||`, `!` and
//! parentheses. A key is `role`, `name`, `os`, `ip`, `ip6`, `interface`,
//! `kubernetes` or a label. In a value, `*` matches any text.
//!
//! # Ansible groups
//!
//! `balancers`, `control_plane`, `etcd`, `workers`, `k8s_cluster` (the last three
//! together), and a group `KEY_VALUE` for each label, such as `zone_a`.
//!
//! # Exit status
//!
//! 0 valid, found, or no differences; 1 no host matches, nothing at that path, or
//! the documents differ; 2 invalid arguments or document.
//!
//! # Files
//!
//! `platform.yaml` is described in bareplane-platform(5).

mod ansible;
mod diff;
mod discovery;
mod source;
mod text;
mod value;

use std::collections::BTreeSet;
use std::process::ExitCode;

use clap::{Args as Group, Parser, Subcommand};
use cli::{Answer, Error, Input};
use host_records::HostEntry;
use platform::{Platform, Selector};

#[derive(Parser)]
#[command(args_conflicts_with_subcommands = true)]
struct Args {
    #[command(subcommand)]
    verb: Option<Verb>,
    #[command(flatten)]
    script: Script,
}

/// What Ansible asks an inventory script.
#[derive(Group)]
struct Script {
    /// Print the Ansible inventory, when called by Ansible
    #[arg(long)]
    list: bool,
    /// Print the variables of one host, when called by Ansible
    #[arg(long, value_name = "NAME", conflicts_with = "list")]
    host: Option<String>,
}

#[derive(Subcommand)]
enum Verb {
    /// Report all errors in the document
    Validate {
        /// The platform document; standard input if `-`
        #[arg(default_value = "-")]
        file: Input,
    },
    /// Print the document as sorted JSON, with all defaults filled in
    Normalise {
        /// The platform document; standard input if `-`
        #[arg(default_value = "-")]
        file: Input,
    },
    /// Print the value at a path
    Get {
        /// The path, such as `network.vips[0]`; hosts also go by name: `hosts[cp1].ip`
        path: String,
        /// The platform document; standard input if `-`
        #[arg(default_value = "-")]
        file: Input,
    },
    /// Print the records of the hosts that match an expression
    Select {
        /// The expression, such as `role=worker && zone!=b`
        expression: Selector,
        /// The platform document; standard input if `-`
        #[arg(default_value = "-")]
        file: Input,
    },
    /// Print the records of all hosts
    Nodes(View),
    /// Print lines for /etc/hosts
    Hosts(View),
    /// Print entries for `ssh_config`
    SshConfig(View),
    /// Print the inventory for Ansible
    Ansible {
        #[command(flatten)]
        script: Script,
        /// The platform document; by default as when called by Ansible
        file: Option<Input>,
    },
    /// Print Prometheus targets for file-based service discovery
    PrometheusSd {
        /// The port to scrape on each host
        #[arg(long, value_name = "PORT", default_value_t = 9100)]
        port: u16,
        #[command(flatten)]
        view: View,
    },
    /// Print the hosts for Zabbix low-level discovery
    Zabbix(View),
    /// Show the differences between two documents
    Diff {
        /// The first document; standard input if `-`
        before: Input,
        /// The second document; standard input if `-`
        after: Input,
    },
}

/// Some hosts of a document.
#[derive(Group)]
struct View {
    /// Only hosts that match this expression
    #[arg(long, value_name = "EXPR")]
    select: Option<Selector>,
    /// The platform document; standard input if `-`
    #[arg(default_value = "-")]
    file: Input,
}

impl View {
    fn hosts(&self) -> cli::Result<Vec<HostEntry>> {
        let platform = self.file.parse_document(platform::parse)?;
        warn_of_members(&platform);
        self.select.iter().for_each(|select| warn_of_labels(select, &platform));
        let wanted = |host: &HostEntry| self.select.as_ref().is_none_or(|select| select.matches(host));
        Ok(platform.host_entries().filter(wanted).collect())
    }
}

/// Says where etcd is though the document does not.
fn warn_of_members(platform: &Platform) {
    let unsaid =
        platform.hosts.iter().filter(|host| host.is_implicit_etcd_member).map(|host| host.name.as_str());
    let unsaid = unsaid.collect::<Vec<_>>().join(", ");
    if !unsaid.is_empty() {
        let way = "give them the role, or give etcd hosts that are no control planes";
        cli::warn_with_hint(
            format!("{unsaid} counted as members of etcd: kubeadm runs one on each control plane"),
            way,
        );
    }
}

fn main() -> ExitCode {
    cli::main(&cli::tool!(), run)
}

fn run(args: &Args, out: &mut cli::Out) -> cli::Result {
    let Some(verb) = &args.verb else { return script(&args.script, None, out) };
    match verb {
        Verb::Validate { file } => file.parse_document(platform::parse).map(|_| Answer::Yes),
        Verb::Normalise { file } => show(&value::normalised(&file.parse_document(platform::parse)?)?, out),
        Verb::Get { path, file } => match value::at(&file.parse_document(platform::parse)?, path)? {
            Some(found) => show(&found, out),
            None => Ok(Answer::No),
        },
        Verb::Select { expression, file } => {
            let platform = file.parse_document(platform::parse)?;
            warn_of_members(&platform);
            warn_of_labels(expression, &platform);
            records(platform.host_entries().filter(|host| expression.matches(host)), out)
        }
        Verb::Nodes(view) => records(view.hosts()?, out),
        Verb::Hosts(view) => {
            let text = text::hosts(&view.file.parse_document(platform::parse)?, view.select.as_ref());
            out.write(text.as_bytes())?;
            Ok(Answer::from(!text.is_empty()))
        }
        Verb::SshConfig(view) => lines(&view.hosts()?, text::ssh_config, out),
        Verb::Ansible { script: asked, file } => script(asked, file.as_ref(), out),
        Verb::PrometheusSd { port, view } => lines(&view.hosts()?, |h| discovery::prometheus(h, *port), out),
        Verb::Zabbix(view) => lines(&view.hosts()?, discovery::zabbix, out),
        Verb::Diff { before, after } => {
            if before == after && *before == Input::Stdin {
                return Err(Error::invalid("reading arguments", "only one document can be standard input"));
            }
            let found = diff::differences(
                &before.parse_document(platform::parse)?,
                &after.parse_document(platform::parse)?,
            )?;
            found.iter().try_for_each(|difference| out.emit(difference))?;
            Ok(Answer::from(found.is_empty()))
        }
    }
}

/// Says which labels of an expression no host has: it means none by them.
fn warn_of_labels(select: &Selector, platform: &Platform) {
    let known: BTreeSet<_> = platform.host_entries().flat_map(|host| host.labels.into_keys()).collect();
    for label in select.labels().into_iter().filter(|label| !known.contains(*label)) {
        let known = known.iter().map(String::as_str).collect::<Vec<_>>().join(", ");
        cli::warn_with_hint(format!("no host has a label {label}"), format!("there are: {known}"));
    }
}

/// Answers Ansible, from the file given or the one it is set up with.
fn script(asked: &Script, file: Option<&Input>, out: &mut cli::Out) -> cli::Result {
    if !asked.list && asked.host.is_none() {
        let hint = "try `inventory validate platform.yaml`, or --help";
        return Err(Error::invalid("reading arguments", "a verb, --list or --host is missing").hint(hint));
    }
    let platform: Platform = match file {
        Some(file) => file.parse_document(platform::parse)?,
        None => source::of_script()?.parse_document(platform::parse)?,
    };
    match &asked.host {
        None => show(&ansible::list(&platform), out),
        Some(name) => match ansible::host(&platform, name) {
            Some(variables) => show(&variables, out),
            None => Err(Error::invalid("reading arguments", format!("no host named {name}"))),
        },
    }
}

fn records(hosts: impl IntoIterator<Item = HostEntry>, out: &mut cli::Out) -> cli::Result {
    let mut any = Answer::No;
    for host in hosts {
        any = Answer::Yes;
        out.emit(&host)?;
    }
    Ok(any)
}

fn lines(hosts: &[HostEntry], render: impl Fn(&[HostEntry]) -> String, out: &mut cli::Out) -> cli::Result {
    out.write(render(hosts).as_bytes())?;
    Ok(Answer::from(!hosts.is_empty()))
}

/// Text as it is, all else as JSON.
fn show(value: &serde_json::Value, out: &mut cli::Out) -> cli::Result {
    let shown = match value {
        serde_json::Value::String(text) => format!("{text}\n"),
        other => format!("{other:#}\n"),
    };
    out.write(shown.as_bytes())?;
    Ok(Answer::Yes)
}
