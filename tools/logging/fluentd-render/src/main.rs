//! Renders a `DaemonSet` that ships the logs of every node, from the platform document.
//!
//! `--engine bareplane` uses log-tail, log-parse, kube-enrich and efk-ship. `fluentd` and `fluent-bit`
//! are for clusters that already have them. The output includes the configuration and the rights to
//! read pods and namespaces. The shipper runs on every node, whatever its taints.
//!
//! To see what it creates:
//!
//! ```console
//! $ fluentd-render --engine fluentd --url https://es.lan:9200 platform.yaml 2>/dev/null | grep ^kind:
//! kind: Namespace
//! kind: ServiceAccount
//! kind: ClusterRole
//! kind: ClusterRoleBinding
//! kind: ConfigMap
//! kind: DaemonSet
//! ```
//!
//! To install the shipper, whose pods wait for the Secret with the password:
//!
//! ```sh
//! $ fluentd-render --engine bareplane --journal logs-node-default --secret-name elasticsearch platform.yaml | kubectl apply -f -
//! $ kubectl create secret generic elasticsearch --namespace logging --from-literal=username=ship --from-file=password
//! ```
//!
//! The servers, the CA, the login and the section `logging` are taken from the document, as for the units of
//! node-agents(1); options win. Another server, named by `--url`, gets neither that login nor that CA.
//! Without that section, prepare the data stream with
//! es-setup(1): without its mapping, the labels `app` and `app.kubernetes.io/name` conflict.
//!
//! # Images
//! For `bareplane`, platform-images(1) builds the image. `--journal` also needs journalctl in it:
//! `--engine bareplane --file recipe` prints such a build file.
//! Without `--image` its name is `logging.image`, or `node-logs` in the first registry of the
//! document. With `logging.image`, cluster-up(1) installs these manifests and the Secret.
//!
//! # Security
//! Passwords are only in the Secret, with the keys `username` and `password`. Logs are mounted
//! read-only. Each node keeps its position and unsent events in `/var/lib/node-logs`.
//!
//! # Defaults
//! - Logs are read from the first line and only once, also after a rotation, and for pods that live for
//!   seconds.
//! - Waiting events are in files of limited size. If these are full, reading pauses, and the logs of pods that end
//!   may be lost. The `bareplane` engine counts them, for `bareplane status`.
//! - Requests are far below the size limit of Elasticsearch, and repeated events make no duplicates.
//! - Events that the server refuses stay on the node, with the reason in the log.
//! - A shipper is not killed because its server is away.
//!
//! # Engines
//! All give the fields that the dashboards use the same names: `message`, `log.level`, `app`, `stream`, `host.name`,
//! `kubernetes.…`, `url.original` and `http.response.status_code`. Fluentd and Fluent Bit find the level in JSON,
//! klog, logfmt, access logs and simple headers, and join no stack traces. A warning names the losses that they cannot
//! avoid. Fluent Bit uses only the first server.
//!
//! # Exit status
//! 0 rendered; 2 invalid arguments or document.

// `setup::Setup` combines the platform document and the options into the template variables. `render` fills
// the templates in `templates/` with them. `documented` tests the output against the engines' documented
// options.
#[cfg(test)]
mod documented;
mod levels;
mod render;
mod setup;

use std::process::ExitCode;

use clap::{Parser, ValueEnum};
use cli::{Answer, Context, Error, Input, Out};

#[derive(Parser)]
struct Args {
    /// Platform document; `-` is standard input
    #[arg(value_name = "FILE", default_value = "-")]
    document: Input,
    #[command(flatten)]
    options: setup::Options,
    /// Print only this file, instead of the manifests
    #[arg(long, value_name = "KIND")]
    file: Option<FileKind>,
}

/// The files that `--file` can print.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
enum FileKind {
    /// Configuration of the engine
    Config,
    /// Build file of the image for `--engine bareplane`
    Recipe,
}

fn main() -> ExitCode {
    cli::main(&cli::tool!(), run)
}

fn run(args: &Args, out: &mut Out) -> cli::Result {
    if args.file == Some(FileKind::Recipe) {
        out.write(render::CONTAINERFILE.as_bytes())?;
        return Ok(Answer::Yes);
    }

    let platform = args.document.parse_document(platform::parse)?;
    let setup = setup::Setup::new(&platform, &args.options)?;
    let context = "rendering";
    let rendered_text = match args.file {
        Some(_) => render::render_config(&setup).invalid(context)?.ok_or_else(|| {
            Error::invalid(context, "the bareplane engine has no configuration file")
                .hint("its manifests contain all settings")
        })?,
        None => render::render_manifests(&setup).invalid(context)?,
    };
    out.write(rendered_text.as_bytes())?;
    setup.engine.unavoidable_losses().inspect(|losses| cli::warn(*losses));
    Ok(Answer::Yes)
}
