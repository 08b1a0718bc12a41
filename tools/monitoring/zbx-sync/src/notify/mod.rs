//! The subcommand `notify`: the objects by which Zabbix tells a person of a problem.
//!
//! `desired` builds them from the document, `objects` brings Zabbix into line, `audit` looks for any action that reaches
//! a person, and `test` sends a message.

mod audit;
mod desired;
mod objects;
mod test;

use cli::{Answer, Error, Out, Result, RunContext};
use http_options::{ConnectionArgs, Url};
use platform::Platform;
use platform_options::PlatformArgs;
use records::{Finding, Rule, Severity, Status};
use serde_json::{Value, json};

use self::objects::{ACTION, MEDIA_TYPE, Objects, USER, USER_GROUP};
use crate::document::cluster_group;
use crate::server::Server;

const TOOL: &str = env!("CARGO_PKG_NAME");
const DRIFT_RULE: Rule = Rule::new(
    TOOL,
    "notify",
    Severity::High,
    "it differs from monitoring.notify, so messages may not arrive",
)
.fix("apply the document");

#[derive(clap::Args)]
pub(crate) struct NotifyArgs {
    /// What to do
    step: Step,
    /// URL of the Zabbix frontend, such as <https://zabbix.lan>
    #[arg(long, value_name = "URL")]
    url: Url,
    #[command(flatten)]
    platform: PlatformArgs,
    /// Time limit for the whole run
    #[arg(long, value_name = "TIME", default_value = "3m")]
    timeout: cli::Duration,
    #[command(flatten)]
    access: ConnectionArgs,
}

#[derive(Clone, Copy, PartialEq, Eq, clap::ValueEnum)]
enum Step {
    Check,
    Plan,
    Apply,
    Test,
}

pub(crate) fn run(args: &NotifyArgs, out: &mut Out) -> Result {
    let missing =
        |what| Error::invalid("reading arguments", format!("--platform must name a document{what}"));
    let platform = args.platform.document()?.ok_or_else(|| missing(""))?;
    let context = RunContext::with_timeout(*args.timeout)?;
    let server = Server::open(&args.url, &args.access, &context)?;
    if args.step == Step::Test {
        let monitoring = platform.monitoring.as_ref().ok_or_else(|| missing(" with monitoring"))?;
        return out.emit_findings(test::run(&server, &platform, &monitoring.psk, &context)?);
    }
    let groups: Vec<Value> = server.query_list(
        "hostgroup.get",
        &json!({"output": ["groupid"], "filter": {"name": cluster_group(&platform.cluster.name)}}),
    )?;
    let group_id = groups.first().map_or(&Value::Null, |group| &group["groupid"]);
    let mut objects = Objects { server: &server, is_writing: args.step == Step::Apply, changes: Vec::new() };
    if objects.is_writing {
        let result = converge(&mut objects, &platform, group_id);
        objects.changes.drain(..).try_for_each(|change| out.emit(&change))?;
        result?;
        objects.is_writing = false;
    }
    converge(&mut objects, &platform, group_id)?;
    let changes = objects.changes;
    if args.step == Step::Plan {
        changes.iter().try_for_each(|change| out.emit(change))?;
    } else {
        out.emit_findings(changes.iter().map(|change| DRIFT_RULE.pass_if(&change.target, false)))?;
    }
    if platform.monitoring.as_ref().is_none_or(|monitoring| monitoring.notify.is_none()) {
        let mut finding = audit::run(&server, group_id, &object_name(&platform));
        if args.step != Step::Check {
            // The changes do not depend on it.
            finding = finding.map(|finding| Finding { status: Status::Warn, ..finding });
        }
        if out.emit_findings(finding)? == Answer::No {
            return Ok(Answer::No);
        }
    }
    Ok(Answer::from(changes.is_empty()))
}

fn object_name(platform: &Platform) -> String {
    format!("Bareplane {} ({TOOL})", platform.cluster.name)
}

/// Creates each object before those that refer to it, and deletes it after them.
fn converge(objects: &mut Objects, platform: &Platform, group_id: &Value) -> Result<()> {
    let name = object_name(platform);
    let [mail_name, webhook_name] = ["mail", "webhook"].map(|kind| format!("{name} {kind}"));
    let notify = platform.monitoring.as_ref().and_then(|monitoring| monitoring.notify.as_ref());
    let (mail, webhook) =
        (notify.and_then(|notify| notify.mail.as_ref()), notify.and_then(|notify| notify.webhook.as_ref()));
    let (mut media, api) = (Vec::new(), &objects.server.api);
    if let Some(mail) = mail {
        let id = objects.ensure(
            &MEDIA_TYPE,
            &mail_name,
            desired::mail_type(mail, platform.logins.get("mail"), api)?,
        )?;
        media.push(desired::medium(&id, &json!(mail.to)));
    }
    if let Some(source) = webhook {
        let id = objects.ensure(&MEDIA_TYPE, &webhook_name, desired::webhook_type(source)?)?;
        media.push(desired::medium(&id, &json!("webhook")));
    }
    if notify.is_some() {
        let user_group_id = objects.ensure(&USER_GROUP, &name, desired::user_group(group_id, api))?;
        let user_id = objects.ensure(
            &USER,
            &name,
            json!({"usrgrps": [{"usrgrpid": user_group_id}], "medias": media}),
        )?;
        objects.ensure(&ACTION, &name, desired::action(group_id, &user_id))?;
    } else {
        [ACTION, USER, USER_GROUP].iter().try_for_each(|kind| objects.remove(kind, &name))?;
    }
    let unused = [(mail_name, mail.is_none()), (webhook_name, webhook.is_none())];
    unused
        .iter()
        .filter(|(_, is_unused)| *is_unused)
        .try_for_each(|(name, _)| objects.remove(&MEDIA_TYPE, name))
}

fn read_secret(reference: &str) -> Result<String> {
    cli::read_secret(
        &reference
            .parse::<fault::SecretRef>()
            .map_err(|reason| Error::invalid("reading a secret", reason))?,
    )
}
