//! The `hosts` subcommand: takes each host of a platform away in turn, and counts the requests that fail.

mod clients;
mod cluster;
mod fault;
mod plan;
mod site;
mod table;
mod turn;

use std::path::PathBuf;
use std::time::Duration;

use cli::{Answer, Context, Error, Input, Out};
use cluster_records::DrillHost;
use kube_options::KubeconfigArgs;
use platform::{Host, Platform};
use process::StopSignal;

use crate::argv::Argv;
use crate::observe::application::{Application, UrlArgs};
use cluster::Cluster;
use plan::Snapshot;
use site::Site;
use turn::Drill;

const MAX_DURATION: Duration = Duration::from_mins(30);
const MAX_DEADLINE: Duration = Duration::from_secs(10);

#[derive(Clone, Debug, clap::Args)]
pub(crate) struct Options {
    /// The platform document
    #[arg(value_name = "PLATFORM")]
    file: PathBuf,
    #[command(flatten)]
    cluster: KubeconfigArgs,
    #[command(flatten)]
    applications: UrlArgs,
    /// Print the turns, and which of them would be refused; break nothing
    #[arg(long)]
    plan: bool,
    /// Take only these hosts, in this order [default: all]
    #[arg(long = "host", value_name = "NAME", value_delimiter = ',')]
    hosts: Vec<String>,
    /// How long each fault lasts [default: 65s for a worker, else 30s, and 10s for a balancer alone]
    #[arg(long, value_name = "TIME")]
    duration: Option<cli::Duration>,
    /// Run this here instead of cutting the network; {node} is the host's name
    #[arg(long, value_name = "CMD", requires = "heal")]
    inject: Option<Argv>,
    /// Command that ends that fault; `true` if none is needed
    #[arg(long, value_name = "CMD", requires = "inject")]
    heal: Option<Argv>,
    /// Time limit for each request
    #[arg(long, value_name = "TIME", default_value = "2s")]
    deadline: cli::Duration,
    /// Fail (status 1) if more requests to one URL, or to the API, fail in a turn
    #[arg(long, value_name = "N", default_value_t = 3)]
    max_failed: u64,
    /// How long to wait until all is healthy, before and after each turn
    #[arg(long, value_name = "TIME", default_value = "10m")]
    settle_timeout: cli::Duration,
}

impl Options {
    fn selected_hosts<'a>(&self, platform: &'a Platform) -> cli::Result<Vec<&'a Host>> {
        if self.hosts.is_empty() {
            return Ok(platform.hosts.iter().collect());
        }
        let unknown = |name| Error::invalid("reading --host", format!("the document has no host {name}"));
        self.hosts.iter().map(|name| platform.host(name).ok_or_else(|| unknown(name))).collect()
    }

    fn check_limits(&self) -> cli::Result<()> {
        if self.duration.is_some_and(|duration| duration.as_secs() == 0 || *duration > MAX_DURATION) {
            return Err(Error::invalid("reading arguments", "--duration must be from 1s to 30m"));
        }
        if self.deadline.is_zero() || *self.deadline > MAX_DEADLINE {
            return Err(Error::invalid("reading arguments", "--deadline must be above 0, and at most 10s"));
        }
        Ok(())
    }
}

pub(crate) fn run(options: &Options, out: &mut Out) -> cli::Result {
    options.check_limits()?;
    let mut platform = Input::File(options.file.clone()).parse_document(platform::parse)?;
    platform.resolve_paths(options.file.parent().unwrap_or(&options.file));

    let hosts = options.selected_hosts(&platform)?;
    let drill = Drill {
        options,
        site: Site { platform: &platform, document: &options.file },
        cluster: Cluster::connect(options.cluster.config()?, &platform)?,
        applications: Application::prepare_all(&options.applications, *options.deadline)?,
        stop: StopSignal::on_signals().unavailable("watching for signals")?,
    };

    let mut turns = Vec::new();
    let result = run_turns(&drill, &hosts, &mut turns, out);
    if !out.is_json() && !turns.is_empty() {
        out.write(table::render(&turns).as_bytes())?;
    }
    result.map(|()| Answer::from(turns.iter().all(|turn| turn.error.is_none())))
}

fn run_turns(drill: &Drill, hosts: &[&Host], turns: &mut Vec<DrillHost>, out: &mut Out) -> cli::Result<()> {
    // A plan moves no pod, so one snapshot serves all its turns.
    let snapshot_of_plan = if drill.options.plan { Some(Snapshot::fetch(drill)?) } else { None };

    for host in hosts {
        let mut turn = if let Some(snapshot) = &snapshot_of_plan {
            plan::plan_turn(drill, snapshot, host)?
        } else {
            drill.await_health()?;
            plan::plan_turn(drill, &Snapshot::fetch(drill)?, host)?
        };

        if !drill.options.plan && turn.error.is_none() {
            cli::info(format!("{}: {} for {} s", host.name, turn.fault, turn.duration_ms / 1000));
            drill.run_turn(host, &mut turn)?;
        }
        if out.is_json() {
            out.emit(&turn)?;
            out.flush()?;
        }

        let must_stop = matches!(turn.error.as_deref(), Some("not-injected" | "not-healed" | "interrupted"));
        turns.push(turn);
        if must_stop {
            break;
        }
    }

    Ok(())
}
