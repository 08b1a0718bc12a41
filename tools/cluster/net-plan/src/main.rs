//! Checks the platform's networks for conflicts.
//!
//! `check` compares all networks of the platform document with each other, with
//! reserved ranges, and with the limits of kubeadm and Calico. With `--routes`, it
//! also checks the routes of a machine. `size` shows how much room the networks
//! have. `suggest` proposes free networks for pods and services that conflict.
//!
//! To check the networks:
//!
//! ```console
//! $ net-plan check platform.yaml && echo fine
//! fine
//! $ sed 's/10.96.0.0/10.244.0.0/' platform.yaml | net-plan check
//! {"record":"finding","tool":"net-plan","target":"network.service_cidr","check":"overlap","status":"fail",[..]
//! $ echo '[{"dst":"10.244.7.0/24","dev":"eth1"}]' | net-plan check --routes - platform.yaml || echo conflict
//! {"record":"finding","tool":"net-plan","target":"network.pod_cidr","check":"route",[..]
//! conflict
//! ```
//!
//! To see the size of the pod network, and to replace a service network that
//! conflicts:
//!
//! ```console
//! $ net-plan size platform.yaml | grep pod_cidr
//! {"record":"network-size","network":"network.pod_cidr","cidr":"10.244.0.0/16","addresses":65536,"taken":null,"blocks":1024,"most_nodes":256,"pods_per_node":256,"pod_mtu_bytes":1450}
//! $ sed 's/10.96.0.0/10.244.0.0/' platform.yaml | net-plan suggest
//! {"record":"difference","path":"network.service_cidr","before":"10.244.0.0/16","after":"10.96.0.0/16"}
//! ```
//!
//! # Checks
//!
//! - overlap: two networks overlap, or a virtual address or `network.api_endpoint`
//!   lies in the pod or service network
//! - reserved: link-local, loopback or multicast addresses; docker0's and
//!   documentation addresses only warn
//! - route: a route of the machine leads into the pod or service network
//! - private: a network outside RFC 1918 and RFC 4193 (warning)
//! - service-size, pod-size: kubeadm's limits
//! - pool-size, pool-room, blocks, encap: Calico's limits
//! - mtu: too small after encapsulation
//!
//! # Exit status
//!
//! 0 no problems found, or only warnings; 1 conflicts, or no free network to
//! suggest; 2 invalid arguments, document or routes.
//!
//! # Notes
//!
//! A network with host bits set, such as 192.167.0.0/12, is an error in the
//! document (status 2).
//!
//! `--routes` takes the output of `ip -json route`, `ip -json -6 route`, or both
//! together. Routes of Calico, Flannel, Cilium and CNI bridges are ignored.

// `plan` parses the document into a `NetworkPlan`. `overlap`, `route` and `limits` check it, `size` reports
// its capacity, and `suggest` proposes replacements for conflicting networks.
mod limits;
mod overlap;
mod plan;
mod route;
mod size;
mod suggest;

use std::process::ExitCode;

use clap::{Args as Group, Parser, Subcommand, ValueEnum};
use cli::{Answer, Error, Input};

use crate::plan::NetworkPlan;
use crate::route::Route;

#[derive(Parser)]
struct Args {
    #[command(subcommand)]
    command: Command,
}

#[derive(Subcommand)]
enum Command {
    /// Check the networks for conflicts
    Check {
        /// Allow this overlap
        #[arg(long, value_name = "PAIR")]
        allow: Vec<AllowedOverlap>,
        #[command(flatten)]
        source: InputArgs,
    },
    /// Show the size of each network
    Size {
        /// The platform document; standard input if `-`
        #[arg(default_value = "-")]
        file: Input,
    },
    /// Suggest free networks for pods and services that conflict
    Suggest {
        #[command(flatten)]
        source: InputArgs,
    },
}

/// An overlap that the user accepts.
#[derive(Clone, Copy, PartialEq, Eq, ValueEnum)]
enum AllowedOverlap {
    /// Pods and services in the same network
    PodsServices,
}

#[derive(Group)]
struct InputArgs {
    /// A machine's routes, as `ip -json route` prints them
    #[arg(long, value_name = "FILE")]
    routes: Option<Input>,
    /// The platform document; standard input if `-`
    #[arg(default_value = "-")]
    file: Input,
}

impl InputArgs {
    fn read_plan_and_routes(&self) -> cli::Result<(NetworkPlan, Vec<Route>)> {
        if self.routes == Some(Input::Stdin) && self.file == Input::Stdin {
            return Err(Error::invalid(
                "reading arguments",
                "only one of document and routes can be standard input",
            ));
        }

        let routes = match &self.routes {
            Some(input) => input
                .parse_json(16 << 20, route::parse_routes)
                .map_err(|error| error.hint("ip -json route"))?,
            None => Vec::new(),
        };
        Ok((read_plan(&self.file)?, routes))
    }
}

fn main() -> ExitCode {
    cli::main(&cli::tool!(), run)
}

fn run(args: &Args, out: &mut cli::Out) -> cli::Result {
    match &args.command {
        Command::Check { allow, source } => {
            let (plan, routes) = source.read_plan_and_routes()?;
            let mut findings = overlap::findings(&plan, allow.contains(&AllowedOverlap::PodsServices));
            findings.extend(route::findings(&plan, &routes));
            findings.extend(limits::findings(&plan));
            out.emit_findings(findings)
        }
        Command::Size { file } => {
            for size in &size::sizes(&read_plan(file)?) {
                out.emit(size)?;
            }
            Ok(Answer::Yes)
        }
        Command::Suggest { source } => {
            let (plan, routes) = source.read_plan_and_routes()?;
            let (suggestions, unresolved_paths) = suggest::suggestions(&plan, &routes);
            for difference in &suggestions {
                out.emit(difference)?;
            }
            for path in &unresolved_paths {
                cli::warn(format!("no private network of that size is free for {path}"));
            }
            Ok(Answer::from(unresolved_paths.is_empty()))
        }
    }
}

fn read_plan(file: &Input) -> cli::Result<NetworkPlan> {
    file.parse_document(|text| NetworkPlan::new(text, &file.to_string()))
}
