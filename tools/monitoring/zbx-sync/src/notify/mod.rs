//! The subcommand `notify`: the objects by which Zabbix tells a person of a problem.
//!
//! `desired`, `filter` and `actions` build them from the document, and `objects` brings Zabbix into line. `audit` looks for any
//! action that reaches a person, `unsent` for open problems that a recipient lacks, and `test` sends a message.

mod actions;
mod audit;
mod desired;
mod filter;
mod mail_server;
mod objects;
pub(crate) mod silence;
mod test;
mod unsent;

use cli::{Answer, Error, Out, Result, RunContext};
use http_options::{ConnectionArgs, Url};
use platform::Platform;
use platform::alerting::{Route, WebhookFormat};
use platform_options::PlatformArgs;
use records::{Change, Finding, Rule, Severity};
use serde::Deserialize;
use serde_json::json;

use self::actions::Actions;
use self::filter::Filter;
use self::objects::{ACTION, MEDIA_TYPE, Objects, USER, USER_GROUP};
use self::unsent::{Channel, Problem, Recipient, Unsent};
use crate::document::cluster_group;
use crate::server::Server;

const TOOL: &str = env!("CARGO_PKG_NAME");
/// A medium needs an address, although a webhook has its URL.
const WEBHOOK_ADDRESS: &str = "webhook";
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
    MailServer,
}

pub(crate) fn run(args: &NotifyArgs, out: &mut Out) -> Result {
    let Some(platform) = args.platform.document()? else {
        return Err(Error::invalid("reading arguments", "--platform must name a document"));
    };
    if args.step == Step::MailServer {
        return print_mail_server(&platform, out);
    }

    let context = RunContext::with_timeout(*args.timeout)?;
    let server = Server::open(&args.url, &args.access, &context)?;
    if args.step == Step::Test {
        let monitoring = platform.monitoring.as_ref().ok_or_else(|| missing_section("monitoring"))?;
        let findings = test::run(&server, &platform, &monitoring.psk, &context)?;
        return out.emit_findings(findings);
    }

    let group_id = host_group_id(&server, &platform)?;
    let group_id = group_id.as_deref();
    let mut findings = Vec::new();
    if args.step == Step::Apply {
        findings = apply(&server, &platform, group_id, &context, out)?;
    }

    // After an apply, this comparison verifies it.
    let mut objects = Objects::new(&server, false);
    let recipients = converge(&mut objects, &platform, group_id)?;
    let mut pending = objects.changes;
    let unsent = Unsent { server: &server, host_group_id: group_id, recipients: &recipients };

    if args.step == Step::Plan {
        for problem in unsent.list(!pending.is_empty())? {
            if problem.is_reopenable {
                pending.push(problem.change());
            } else {
                findings.push(problem.finding());
            }
        }
        emit_changes(&pending, out)?;
    } else {
        findings.extend(pending.iter().map(|change| DRIFT_RULE.pass_if(&change.target, false)));
    }

    if args.step == Step::Check {
        findings.extend(unsent.list(false)?.iter().map(Problem::finding));
        findings.extend(silence::active(&server, &platform)?);
    }

    // Our own actions reach a person once they are in line. Without `notify`, they are about to be deleted.
    if recipients.is_empty() {
        findings.extend(audit::run(&server, group_id, &object_name(&platform)));
    } else if args.step == Step::Check && !pending.is_empty() {
        findings.extend(audit::run(&server, group_id, &platform.heartbeat_user()));
    }

    let has_passed = out.emit_findings(findings)? == Answer::Yes;
    Ok(Answer::from(has_passed && pending.is_empty()))
}

fn missing_section(name: &str) -> Error {
    Error::invalid("reading arguments", format!("--platform must name a document with {name}"))
}

fn print_mail_server(platform: &Platform, out: &mut Out) -> Result {
    let notify = platform.monitoring.as_ref().and_then(|monitoring| monitoring.notify.as_ref());
    let mail = notify.and_then(|notify| notify.mail.as_ref()).ok_or_else(|| missing_section("mail"))?;

    let server = mail_server::find(mail)?;
    out.write(format!("{server}\n").as_bytes())?;
    Ok(Answer::Yes)
}

/// Writes the objects, and opens the unsent problems again. Returns a finding for each that cannot be.
fn apply(
    server: &Server,
    platform: &Platform,
    group_id: Option<&str>,
    context: &RunContext,
    out: &mut Out,
) -> Result<Vec<Finding>> {
    let mut objects = Objects::new(server, true);
    let result = converge(&mut objects, platform, group_id);
    // The changes before a failure are reported too.
    emit_changes(&objects.changes, out)?;
    let recipients = result?;

    let unsent = Unsent { server, host_group_id: group_id, recipients: &recipients };
    let problems = unsent.reopen(!objects.changes.is_empty(), context)?;
    let (reopened, stuck): (Vec<_>, Vec<_>) = problems.iter().partition(|problem| problem.is_reopenable);

    let changes: Vec<_> = reopened.into_iter().map(Problem::change).collect();
    emit_changes(&changes, out)?;
    Ok(stuck.into_iter().map(Problem::finding).collect())
}

fn emit_changes(changes: &[Change], out: &mut Out) -> Result<()> {
    for change in changes {
        out.emit(change)?;
    }
    out.flush()
}

#[derive(Deserialize)]
struct HostGroupId {
    groupid: String,
}

/// Returns `None` if the cluster has no hosts in Zabbix yet.
fn host_group_id(server: &Server, platform: &Platform) -> Result<Option<String>> {
    let query = json!({"output": ["groupid"], "filter": {"name": cluster_group(&platform.cluster.name)}});
    let mut groups: Vec<HostGroupId> = server.query_list("hostgroup.get", &query)?;
    Ok(groups.pop().map(|group| group.groupid))
}

fn object_name(platform: &Platform) -> String {
    format!("Bareplane {} ({TOOL})", platform.cluster.name)
}

/// Creates each object before those that refer to it, and deletes it after them.
fn converge(objects: &mut Objects, platform: &Platform, group_id: Option<&str>) -> Result<Vec<Recipient>> {
    let mut recipients = Vec::new();
    if let Some(monitoring) = &platform.monitoring
        && let Some(notify) = &monitoring.notify
    {
        let actions = Actions { notify, host_group_id: group_id };
        recipients = add_recipients(objects, platform, &actions)?;
        add_heartbeat(objects, platform, &actions, &monitoring.psk)?;
    }

    for kind in [ACTION, USER, USER_GROUP, MEDIA_TYPE] {
        objects.remove_others(&kind, &object_name(platform))?;
    }
    Ok(recipients)
}

fn add_heartbeat(objects: &mut Objects, platform: &Platform, actions: &Actions, psk: &str) -> Result<()> {
    let name = platform.heartbeat_user();
    let webhook = actions.notify.heartbeat.as_ref().and_then(|heartbeat| heartbeat.webhook.as_deref());
    let media_type = desired::heartbeat_type(webhook)?;
    let type_id = objects.ensure(&MEDIA_TYPE, &name, media_type)?;

    let user_group = desired::user_group(actions.host_group_id, true, &objects.server.api);
    let user_group_id = objects.ensure(&USER_GROUP, &name, user_group)?;

    let key = read_secret(psk)?;
    let password = platform::alerting::heartbeat_password(&key, files::sha256_hex);
    // Zabbix does not return a password, so another field shows which one the user has.
    let user = json!({
        "usrgrps": [{"usrgrpid": user_group_id}],
        "medias": [desired::medium(type_id.as_deref(), &json!("heartbeat"))],
        "surname": files::sha256_hex(password.as_bytes())[..12],
        "passwd": password,
    });
    let user_id = objects.ensure(&USER, &name, user)?;

    objects.ensure(&ACTION, &name, actions.heartbeat(user_id.as_deref()))?;
    Ok(())
}

/// The objects that all recipients share. An ID is `None` while the creation of its object is only planned.
struct Shared<'a> {
    cluster: &'a str,
    actions: &'a Actions<'a>,
    mail_type_id: Option<String>,
    user_group_id: Option<String>,
}

/// Adds a user and actions for `notify` itself, and for each route.
fn add_recipients(objects: &mut Objects, platform: &Platform, actions: &Actions) -> Result<Vec<Recipient>> {
    let notify = actions.notify;
    let name = object_name(platform);
    let api = &objects.server.api;

    let mut mail_type_id = None;
    if let Some(mail) = &notify.mail {
        let fields = desired::mail_type(mail, platform.logins.get("mail"), api)?;
        mail_type_id = objects.ensure(&MEDIA_TYPE, &format!("{name} mail"), fields)?;
    }

    let user_group = desired::user_group(actions.host_group_id, false, api);
    let user_group_id = objects.ensure(&USER_GROUP, &name, user_group)?;
    let shared = Shared { cluster: &platform.cluster.name, actions, mail_type_id, user_group_id };

    let own = Route {
        to: notify.mail.iter().flat_map(|mail| mail.to.clone()).collect(),
        webhook: notify.webhook.clone(),
        webhook_format: notify.webhook_format,
        routing_key: notify.routing_key.clone(),
        ..Route::default()
    };
    let filters = Filter::for_recipient(notify, None);
    let own_recipient = add_recipient(objects, &shared, &name, &own, filters)?;

    let mut recipients = vec![own_recipient];
    for route in &notify.routes {
        let name = format!("{name} route {}", route.name);
        let filters = Filter::for_recipient(notify, Some(route));
        let recipient = add_recipient(objects, &shared, &name, route, filters)?;
        recipients.push(recipient);
    }
    Ok(recipients)
}

/// Adds a user with the media of a route, and the actions for each filter.
fn add_recipient(
    objects: &mut Objects,
    shared: &Shared,
    name: &str,
    route: &Route,
    filters: Vec<Filter>,
) -> Result<Recipient> {
    let mut media = Vec::new();
    let mut channels = Vec::new();
    let has_mail_server = shared.actions.notify.mail.is_some();
    if has_mail_server && !route.to.is_empty() {
        media.push(desired::medium(shared.mail_type_id.as_deref(), &json!(route.to)));
        for address in &route.to {
            channels.push(Channel {
                media_type_id: shared.mail_type_id.clone(),
                address: address.clone(),
                is_redirected: false,
            });
        }
    }

    let mut webhook_type_id = None;
    if let Some(source) = &route.webhook {
        let type_name = format!("{name} webhook");
        let fields = desired::webhook_type(source, route, shared.cluster)?;
        webhook_type_id = objects.ensure(&MEDIA_TYPE, &type_name, fields)?;
        media.push(desired::medium(webhook_type_id.as_deref(), &json!(WEBHOOK_ADDRESS)));

        // The parameters have the URL.
        let is_redirected = objects.has_updated(&MEDIA_TYPE, &type_name, "parameters");
        channels.push(Channel {
            media_type_id: webhook_type_id.clone(),
            address: WEBHOOK_ADDRESS.to_owned(),
            is_redirected,
        });
    }

    let user = json!({"usrgrps": [{"usrgrpid": shared.user_group_id}], "medias": media});
    let user_id = objects.ensure(&USER, name, user)?;

    let is_alertmanager =
        route.webhook.is_some() && route.webhook_format == Some(WebhookFormat::Alertmanager);
    let mut action_ids = Vec::new();
    for filter in &filters {
        let action_name = format!("{name} {}", filter.level.name()).trim_end().to_owned();
        let messages = shared.actions.messages(filter, user_id.as_deref());
        let action_id = objects.ensure(&ACTION, &action_name, messages)?;
        action_ids.push(action_id);

        if is_alertmanager {
            let resends = shared.actions.resends(filter, user_id.as_deref(), webhook_type_id.as_deref());
            objects.ensure(&ACTION, &format!("{action_name} resend"), resends)?;
        }
    }

    Ok(Recipient { user_id, channels, filters, action_ids })
}

fn read_secret(reference: &str) -> Result<String> {
    let source: fault::SecretRef =
        reference.parse().map_err(|reason| Error::invalid("reading a secret", reason))?;
    cli::read_secret(&source)
}
