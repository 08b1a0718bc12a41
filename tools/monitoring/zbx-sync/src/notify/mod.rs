//! The subcommand `notify`: the objects by which Zabbix tells a person of a problem.
//!
//! `desired` and `actions` build them from the document, `objects` brings Zabbix into line, `audit` looks for any action that reaches
//! a person, and `test` sends a message.

mod actions;
mod audit;
mod desired;
mod objects;
pub(crate) mod silence;
mod test;

use cli::{Answer, Error, Out, Result, RunContext};
use http_options::{ConnectionArgs, Url};
use platform::Platform;
use platform::alerting::Route;
use platform_options::PlatformArgs;
use records::{Finding, Rule, Severity, Status};
use serde_json::{Value, json};

use self::actions::Actions;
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
    let group_id = &host_group_id(&server, &platform)?;
    let mut objects = Objects {
        server: &server,
        is_writing: args.step == Step::Apply,
        changes: Vec::new(),
        kept: Vec::new(),
    };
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
    if args.step == Step::Check {
        out.emit_findings(silence::active(&server, &platform)?)?;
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

/// Returns null if the cluster has no hosts in Zabbix yet.
fn host_group_id(server: &Server, platform: &Platform) -> Result<Value> {
    let query = json!({"output": ["groupid"], "filter": {"name": cluster_group(&platform.cluster.name)}});
    Ok(server.query_list::<Value>("hostgroup.get", &query)?.pop().unwrap_or_default()["groupid"].clone())
}

fn object_name(platform: &Platform) -> String {
    format!("Bareplane {} ({TOOL})", platform.cluster.name)
}

/// Creates each object before those that refer to it, and deletes it after them.
fn converge(objects: &mut Objects, platform: &Platform, group_id: &Value) -> Result<()> {
    let name = object_name(platform);
    objects.kept.clear();
    if let Some((monitoring, notify)) =
        platform.monitoring.as_ref().and_then(|monitoring| Some((monitoring, monitoring.notify.as_ref()?)))
    {
        let actions = Actions { notify, host_group_id: group_id };
        add_recipients(objects, platform, &actions)?;
        if let Some(heartbeat) = &notify.heartbeat {
            let (name, api) = (platform.heartbeat_user(), &objects.server.api);
            let type_id =
                objects.ensure(&MEDIA_TYPE, &name, desired::heartbeat_type(heartbeat.webhook.as_deref())?)?;
            let user_group_id =
                objects.ensure(&USER_GROUP, &name, desired::user_group(group_id, true, api))?;
            let password =
                platform::alerting::heartbeat_password(&read_secret(&monitoring.psk)?, files::sha256_hex);
            // Zabbix does not return a password, so another field shows which one the user has.
            let user = json!({"usrgrps": [{"usrgrpid": user_group_id}], "medias": [desired::medium(&type_id, &json!("heartbeat"))],
                "surname": files::sha256_hex(password.as_bytes())[..12], "passwd": password});
            let user_id = objects.ensure(&USER, &name, user)?;
            objects.ensure(&ACTION, &name, actions.heartbeat(&user_id))?;
        }
    }
    [ACTION, USER, USER_GROUP, MEDIA_TYPE].iter().try_for_each(|kind| objects.remove_others(kind, &name))
}

/// Adds a user and actions for `notify` itself, and for each route.
fn add_recipients(objects: &mut Objects, platform: &Platform, actions: &Actions) -> Result<()> {
    let (notify, name, api) = (actions.notify, object_name(platform), &objects.server.api);
    let mail_type = notify
        .mail
        .as_ref()
        .map(|mail| desired::mail_type(mail, platform.logins.get("mail"), api))
        .transpose()?;
    let mail_type_id =
        mail_type.map(|fields| objects.ensure(&MEDIA_TYPE, &format!("{name} mail"), fields)).transpose()?;
    let user_group_id =
        objects.ensure(&USER_GROUP, &name, desired::user_group(actions.host_group_id, false, api))?;
    let own = Route {
        to: notify.mail.iter().flat_map(|mail| mail.to.clone()).collect(),
        webhook: notify.webhook.clone(),
        webhook_format: notify.webhook_format,
        routing_key: notify.routing_key.clone(),
        ..Route::default()
    };
    for route in std::iter::once(None).chain(notify.routes.iter().map(Some)) {
        let name = route.map_or(name.clone(), |route| format!("{name} route {}", route.name));
        let Route { to, webhook, webhook_format, routing_key, .. } = route.unwrap_or(&own);
        let mut media = Vec::from_iter(
            mail_type_id.as_ref().filter(|_| !to.is_empty()).map(|id| desired::medium(id, &json!(to))),
        );
        if let Some(source) = webhook {
            let fields = desired::webhook_type(source, *webhook_format, routing_key.as_deref())?;
            media.push(desired::medium(
                &objects.ensure(&MEDIA_TYPE, &format!("{name} webhook"), fields)?,
                &json!("webhook"),
            ));
        }
        let user_id = objects.ensure(
            &USER,
            &name,
            json!({"usrgrps": [{"usrgrpid": user_group_id}], "medias": media}),
        )?;
        for (level, action) in actions.of(route, &user_id) {
            objects.ensure(&ACTION, format!("{name} {level}").trim_end(), action)?;
        }
    }
    Ok(())
}

fn read_secret(reference: &str) -> Result<String> {
    cli::read_secret(
        &reference
            .parse::<fault::SecretRef>()
            .map_err(|reason| Error::invalid("reading a secret", reason))?,
    )
}
