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
//! `kubernetes` or a label. A value may have `*`, `?` and `[0-9]`.
//! Each term that matches no host gets a warning.
//!
//! # Ansible groups
//!
//! `balancers`, `control_plane`, `etcd`, `workers`, `k8s_cluster` (the last three
//! together), and a group `KEY_VALUE` for each label, such as `zone_a`. If that is the
//! name of one of the others, the label's group is `label_KEY_VALUE`.
//!
//! # Exit status
//!
//! 0 valid, found, or no differences; 1 no host matches, nothing at that path, or
//! the documents differ; 2 invalid arguments or document.
//!
//! # Files
//!
//! `platform.yaml` is described in bareplane-platform(5).

// The `platform` crate parses and validates the document. Each module here renders one view of it: `ansible`,
// `discovery` (Prometheus, Zabbix), `text` (/etc/hosts, `ssh_config`), `value` (JSON) and `diff`.
mod ansible;
mod diff;
mod discovery;
mod source;
mod text;
mod value;

use std::process::ExitCode;

use clap::{Args as Group, Parser, Subcommand};
use cli::{Answer, Context, Error, Input};
use platform::{Platform, Selector};
use records::HostEntry;

#[derive(Parser)]
#[command(args_conflicts_with_subcommands = true)]
struct Args {
    #[command(subcommand)]
    command: Option<Command>,
    #[command(flatten)]
    script: ScriptArgs,
}

/// Options that Ansible passes to an inventory script.
#[derive(Group)]
struct ScriptArgs {
    /// Print the Ansible inventory, when called by Ansible
    #[arg(long)]
    list: bool,
    /// Print the variables of one host, when called by Ansible
    #[arg(long, value_name = "NAME", conflicts_with = "list")]
    host: Option<String>,
}

#[derive(Subcommand)]
enum Command {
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
    Nodes(SelectionArgs),
    /// Print lines for /etc/hosts
    Hosts(SelectionArgs),
    /// Print entries for `ssh_config`
    SshConfig(SelectionArgs),
    /// Print the inventory for Ansible
    Ansible {
        #[command(flatten)]
        script: ScriptArgs,
        /// The platform document; by default as when called by Ansible
        file: Option<Input>,
    },
    /// Print Prometheus targets for file-based service discovery
    PrometheusSd {
        /// The port to scrape on each host
        #[arg(long, value_name = "PORT", default_value_t = 9100)]
        port: u16,
        #[command(flatten)]
        view: SelectionArgs,
    },
    /// Print the hosts for Zabbix low-level discovery
    Zabbix(SelectionArgs),
    /// Show the differences between two documents
    Diff {
        /// The first document; standard input if `-`
        before: Input,
        /// The second document; standard input if `-`
        after: Input,
    },
}

/// A platform document and an optional host filter.
#[derive(Group)]
struct SelectionArgs {
    /// Only hosts that match this expression
    #[arg(long, value_name = "EXPR")]
    select: Option<Selector>,
    /// The platform document; standard input if `-`
    #[arg(default_value = "-")]
    file: Input,
}

impl SelectionArgs {
    fn hosts(&self) -> cli::Result<Vec<HostEntry>> {
        let platform = read_with_paths(&self.file)?;
        warn_implicit_etcd_members(&platform);
        if let Some(select) = &self.select {
            warn_unmatched_terms(select, &platform);
        }
        let is_selected = |host: &HostEntry| self.select.as_ref().is_none_or(|select| select.matches(host));
        Ok(platform.host_entries().filter(is_selected).collect())
    }
}

/// Reads the document, and makes its paths absolute, so that its host records work in any directory.
fn read_with_paths(file: &Input) -> cli::Result<Platform> {
    let mut platform = file.parse_with_secrets(platform::parse)?;
    if let Input::File(path) = file {
        let path = std::path::absolute(path).context("locating the document")?;
        platform.resolve_paths(path.parent().unwrap_or(&path));
    }
    Ok(platform)
}

/// Reports the document's errors and dangers, and warns of what would stop a part of cluster-up or may fail later.
fn validate(file: &Input) -> cli::Result {
    let text = file.parse_document(|text| platform::parse(text).map(|_| text.to_owned()))?;
    for warning in platform::warnings(&text) {
        cli::warn(warning.to_string());
    }
    for found in platform::setup_problems(&text) {
        cli::warn(format!("cluster-up would refuse its part {}: {}", found.part, found.problem));
    }

    let dangers = platform::dangers(&text, &[]);
    if dangers.is_empty() {
        Ok(Answer::Yes)
    } else {
        Err(Error::invalid_all(format!("reading {file}"), dangers))
    }
}

/// Warns of control planes that count as etcd members although the document does not give them that role.
fn warn_implicit_etcd_members(platform: &Platform) {
    let implicit_members =
        platform.hosts.iter().filter(|host| host.is_implicit_etcd_member).map(|host| host.name.as_str());
    let implicit_members = implicit_members.collect::<Vec<_>>().join(", ");
    if !implicit_members.is_empty() {
        let hint = "give them the role, or give etcd hosts that are no control planes";
        cli::warn_with_hint(
            format!("{implicit_members} counted as members of etcd: kubeadm runs one on each control plane"),
            hint,
        );
    }
}

fn main() -> ExitCode {
    cli::main(&cli::tool!(), run)
}

fn run(args: &Args, out: &mut cli::Out) -> cli::Result {
    let Some(command) = &args.command else { return run_inventory_script(&args.script, None, out) };
    match command {
        Command::Validate { file } => validate(file),
        Command::Normalise { file } => {
            print_value(&value::to_normalised_json(&file.parse_with_secrets(platform::parse)?)?, out)
        }
        Command::Get { path, file } => match value::lookup(&file.parse_with_secrets(platform::parse)?, path)?
        {
            Some(node) => print_value(&node, out),
            None => Ok(Answer::No),
        },
        Command::Select { expression, file } => {
            let platform = read_with_paths(file)?;
            warn_implicit_etcd_members(&platform);
            warn_unmatched_terms(expression, &platform);
            emit_hosts(platform.host_entries().filter(|host| expression.matches(host)), out)
        }
        Command::Nodes(view) => emit_hosts(view.hosts()?, out),
        Command::Hosts(view) => {
            let platform = view.file.parse_document(platform::parse)?;
            if let Some(select) = &view.select {
                warn_unmatched_terms(select, &platform);
            }
            let hosts_text = text::render_hosts_file(&platform, view.select.as_ref());
            out.write(hosts_text.as_bytes())?;
            Ok(Answer::from(!hosts_text.is_empty()))
        }
        Command::SshConfig(view) => print_rendered(&view.hosts()?, text::render_ssh_config, out),
        Command::Ansible { script: options, file } => run_inventory_script(options, file.as_ref(), out),
        Command::PrometheusSd { port, view } => {
            print_rendered(&view.hosts()?, |h| discovery::render_prometheus_targets(h, *port), out)
        }
        Command::Zabbix(view) => print_rendered(&view.hosts()?, discovery::render_zabbix_discovery, out),
        Command::Diff { before, after } => {
            if before == after && *before == Input::Stdin {
                return Err(Error::invalid("reading arguments", "only one document can be standard input"));
            }
            let differences = diff::differences(
                &before.parse_document(platform::parse)?,
                &after.parse_document(platform::parse)?,
            )?;
            for difference in &differences {
                out.emit(difference)?;
            }
            Ok(Answer::from(differences.is_empty()))
        }
    }
}

fn warn_unmatched_terms(select: &Selector, platform: &Platform) {
    for term in select.unmatched_terms(&platform.host_entries().collect::<Vec<_>>()) {
        cli::warn_with_hint(term.message, term.hint);
    }
}

/// Handles Ansible's `--list` or `--host`, reading `file` or else the default document.
fn run_inventory_script(options: &ScriptArgs, file: Option<&Input>, out: &mut cli::Out) -> cli::Result {
    if !options.list && options.host.is_none() {
        let hint = "try `inventory validate platform.yaml`, or --help";
        return Err(Error::invalid("reading arguments", "a verb, --list or --host is missing").hint(hint));
    }

    let platform: Platform = match file {
        Some(file) => file.parse_document(platform::parse)?,
        None => source::find_document()?.parse_document(platform::parse)?,
    };

    match &options.host {
        None => print_value(&ansible::build_inventory(&platform), out),
        Some(name) => match ansible::find_host_variables(&platform, name) {
            Some(variables) => print_value(&variables, out),
            None => Err(Error::invalid("reading arguments", format!("no host named {name}"))),
        },
    }
}

fn emit_hosts(hosts: impl IntoIterator<Item = HostEntry>, out: &mut cli::Out) -> cli::Result {
    let mut answer = Answer::No;
    for host in hosts {
        answer = Answer::Yes;
        out.emit(&host)?;
    }
    Ok(answer)
}

fn print_rendered(
    hosts: &[HostEntry],
    render: impl Fn(&[HostEntry]) -> String,
    out: &mut cli::Out,
) -> cli::Result {
    out.write(render(hosts).as_bytes())?;
    Ok(Answer::from(!hosts.is_empty()))
}

/// Prints a string unquoted, and any other value as JSON.
fn print_value(value: &serde_json::Value, out: &mut cli::Out) -> cli::Result {
    let output = match value {
        serde_json::Value::String(text) => format!("{text}\n"),
        other => format!("{other:#}\n"),
    };
    out.write(output.as_bytes())?;
    Ok(Answer::Yes)
}
