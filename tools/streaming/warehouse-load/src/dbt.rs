//! Connects a dbt project to the copies in a pipeline's warehouse.

mod outcome;
mod profile;
mod sources;

use std::path::Path;
use std::process::{Command, Stdio};
use std::sync::Arc;
use std::time::{Duration, Instant};

use capture_stream::{DbtBuild, now_ms};
use cli::{Answer, Context, Error, Input, Out};
use copies::Login;
use kafka_options::BrokerArgs;
use pipeline::{Dbt, Pipeline, Span};
use process::StopSignal;

#[derive(clap::Args)]
pub(crate) struct DbtArgs {
    /// Pipeline document
    #[arg(long, value_name = "FILE")]
    pipeline: Input,
    #[command(flatten)]
    platform: platform_options::PlatformArgs,
    /// Time limit
    #[arg(long, value_name = "TIME")]
    timeout: Option<Span>,
}

impl DbtArgs {
    fn catch_signals(&self) -> cli::Result<Arc<StopSignal>> {
        let deadline = self.timeout.map(|timeout| Instant::now() + Duration::from(timeout));
        let stop = StopSignal::on_signals().and_then(|stop| stop.with_deadline(deadline));
        Ok(Arc::new(stop.context("catching signals")?))
    }

    fn login(&self, pipeline: &Pipeline, stop: &Arc<StopSignal>) -> cli::Result<Login> {
        let warehouses = pipeline.dbt_warehouses();
        let Some(warehouse) = warehouses.first() else {
            return Err(Error::invalid(
                format!("reading {}", self.pipeline),
                "it does not have exactly one warehouse in PostgreSQL",
            )
            .hint("name one in dbt.warehouse"));
        };
        Login::new(&warehouse.url, warehouse.password.as_ref(), stop)
    }
}

pub(crate) fn print_sources(args: &DbtArgs, out: &mut Out) -> cli::Result {
    let pipeline = pipeline_options::read(&args.pipeline)?;
    let login = args.login(&pipeline, &args.catch_signals()?)?;
    let document = sources::describe(&pipeline, &login.session()?)?;

    let text = yaml::write(&document, values::quoting::yaml_scalar);
    out.write(
        format!("# Written by warehouse-load dbt-sources: change the pipeline, not this file.\n{text}")
            .as_bytes(),
    )?;
    Ok(Answer::Yes)
}

pub(crate) fn build(args: &DbtArgs, out: &mut Out) -> cli::Result {
    let pipeline = pipeline_options::read(&args.pipeline)?;
    let Some(settings) = &pipeline.dbt else {
        return Err(Error::invalid(format!("reading {}", args.pipeline), "it has no `dbt`")
            .hint("add dbt: {project: FOLDER}"));
    };

    let connection = BrokerArgs::from_documents(args.platform.clone()).connection(pipeline.kafka.as_ref())?;
    let stop = args.catch_signals()?;

    match run_dbt(args, &pipeline, settings, &stop) {
        Ok(build) => {
            build.publish(&pipeline, &connection)?;
            out.emit_findings(build.findings(&pipeline))
        }
        // An outage (status 3) is not published. If it lasts, it shows in the age of the last build.
        Err(error) if error.status() == 3 => Err(error),
        Err(error) => {
            let build = DbtBuild { at_ms: now_ms(), failure: Some(error.to_string()), ..DbtBuild::default() };
            build.publish(&pipeline, &connection)?;
            Err(error)
        }
    }
}

fn run_dbt(
    args: &DbtArgs,
    pipeline: &Pipeline,
    settings: &Dbt,
    stop: &Arc<StopSignal>,
) -> cli::Result<DbtBuild> {
    let context = "running dbt";
    let project = args.pipeline.locate(&settings.project);
    if !Path::new(&project).join("dbt_project.yml").is_file() {
        return Err(Error::invalid(context, format!("{project} has no dbt_project.yml")));
    }

    let login = args.login(pipeline, stop)?;
    // dbt replaces any table that has the name of a model.
    if sources::schemas(pipeline, &login.session()?)?.contains(&settings.schema) {
        return Err(Error::invalid(context, format!("the schema {} has the copies", settings.schema))
            .hint("name another in dbt.schema"));
    }

    // The project may be read-only, or be in use by a person.
    let directory = tempfile::tempdir().context(context)?;
    let mut command = Command::new("dbt");
    command.args(["build", "--no-use-colors", "--no-send-anonymous-usage-stats", "--project-dir", &project]);
    for option in ["--target-path", "--log-path"] {
        command.arg(option).arg(directory.path());
    }

    profile::add_to(&mut command, directory.path(), &login, &settings.schema)?;
    command.stdin(Stdio::null()).stdout(std::io::stderr());

    let mut child = process::spawn_group(&mut command, stop).invalid(context)?;
    let status = child.wait().context(context)?;
    if stop.is_requested() {
        return Err(Error::unavailable(context, stop.reason()));
    }
    outcome::read(directory.path(), status)
}
