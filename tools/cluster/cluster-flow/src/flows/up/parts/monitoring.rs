//! The part `monitoring`: the server of the role `monitor`, the hosts in Zabbix, and their agents and checks.

use platform::Login;
use records::host_files::MONITOR_DOCUMENT;

use crate::flows::up::{Up, sections, servers, zabbix_server};
use crate::hosts::Hosts;
use crate::options::words;
use crate::outcome::{Outcome, Verb};
use crate::part::{Commands, Part};
use crate::remote::{HostFile, NO_TIME_LIMIT, Remote};
use crate::reply::Reply;
use crate::run::Run;

const SECTION: &str = "monitoring";
const POLLER_COMMANDS: &[&str] = &["redfish-metrics", "ipmi-metrics", "thresh", "zbx-lld"];
const REPORTER_COMMANDS: &[&str] = &["bareplane", "zbx-send"];
/// Runs the checks until Zabbix has accepted their values. Zabbix 6.0 knows a new host only after a minute.
const AWAIT_VALUES: &str = "cd /etc/bareplane/agents; sent=/var/lib/bareplane/monitor/sent
    until [[ $sent -nt platform.json && $sent -nt zabbix.psk ]]; do
      ((SECONDS < 180)) && sleep $((SECONDS > 0 ? 5 : 0)) && systemctl start bareplane-checks.service || exit 1
    done";
/// Loopback, and the interfaces that come and go with pods. Zabbix's own filter lacks Calico's.
const INTERFACE_FILTER: &str = "{$NET.IF.IFNAME.NOT_MATCHES}=^(lo$|veth|cali|docker[0-9]|br-[0-9a-f]{12})";
const REFUSAL_NOTE: &str = "the hosts that Zabbix has refused keep their agents' settings; to change the key in \
    Zabbix 7, first turn the hosts' encryption off there";

pub(in crate::flows::up) struct Monitoring;

#[derive(Default)]
pub(in crate::flows::up) struct Secrets {
    of_agents: Vec<HostFile>,
    /// `None` if the document has no host with the role `monitor`.
    of_server: Option<HostFile>,
}

impl Part<Up> for Monitoring {
    type Checked = Secrets;

    fn name(&self) -> &'static str {
        "monitoring"
    }

    fn keys(&self) -> &'static [&'static str] {
        &["monitoring."]
    }

    fn is_needed(&self, run: &Run) -> bool {
        run.platform().monitoring.is_some() || run.any_host(|host| host.has_agents(SECTION))
    }

    fn commands(&self, run: &Run) -> Commands {
        Commands::of_area("monitoring")
            .locally_if(true, &["node-agents", "zbx-sync", "zbx-lld"])
            .locally_if(run.options.commands.is_none(), POLLER_COMMANDS)
            .on_all(&["node-agents"])
            .on_all(REPORTER_COMMANDS)
    }

    fn hosts(&self, run: &Run, _: &Up) -> Hosts {
        run.selected()
    }

    fn preflight(&self, run: &mut Run, up: &mut Up, _: &Hosts) -> Outcome<Secrets> {
        let mut secrets = Secrets::default();
        if run.platform().monitoring.is_none() {
            return Ok(secrets);
        }

        if let Some(address) = run.platform().monitor_address() {
            if up.is_runnable {
                secrets.of_server = zabbix_server::prepare(run, address)?;
            }
            if secrets.of_server.is_none() {
                return Ok(secrets);
            }
        }

        sections::check_login(run, "zabbix");
        if let Some(notify) = run.platform().monitoring.clone().and_then(|monitoring| monitoring.notify) {
            sections::check_login(run, "mail");
            run.or_local_problem(sections::read_login_files(&Login {
                token: notify.webhook,
                ..Login::default()
            }));
        }

        if !run.findings.has_local_failure() && secrets.of_server.is_none() {
            servers::try_plan(run, "zabbix", &["zbx-sync", "notify", "plan"])?;
        }
        if up.has_local_commands {
            secrets.of_agents = sections::stage_agent_files(run, SECTION)?;
            secrets.of_agents.extend(stage_mail_exchanger(run)?);
        }
        Ok(secrets)
    }

    fn plan(&self, run: &mut Run, _: &mut Up, hosts: &Hosts, secrets: Secrets) -> Outcome {
        converge(run, hosts, secrets, Verb::Plan)
    }

    fn apply(&self, run: &mut Run, up: &mut Up, hosts: &Hosts, secrets: Secrets) -> Outcome {
        let has_recipients =
            run.platform().monitoring.as_ref().is_some_and(|settings| settings.notify.is_some());
        let has_new_server = zabbix_server::is_new(run, hosts)?;
        converge(run, hosts, secrets, Verb::Apply)?;

        // Only a message shows that the mail server takes the mail of a new host.
        if up.sends_test_alarm || (has_new_server && has_recipients) {
            notify(run, "test")?;
            test_direct_alarm(run, hosts)?;
        }
        if run.platform().monitor().is_some() {
            zabbix_server::start_dumps(run, &run.available(hosts))?;
            zabbix_server::print_login(run);
        }
        Ok(())
    }
}

fn converge(run: &mut Run, hosts: &Hosts, secrets: Secrets, verb: Verb) -> Outcome {
    let Some(settings) = run.platform().monitoring.clone() else {
        run.report.message("the hosts stay in Zabbix with their history, and will be reported as silent; disable or delete them there");
        return sections::converge_agents(run, hosts, SECTION, verb);
    };
    if let Some(of_server) = &secrets.of_server {
        zabbix_server::converge(run, hosts, of_server, verb)?;
    }

    let install = Remote::node_step("programs", verb).arg("/usr/sbin/zabbix_agentd=zabbix-agent,/usr/bin/jq");
    run.step(hosts, &install.timeout(NO_TIME_LIMIT))?;
    if settings.notify.is_some() || secrets.of_server.is_some() {
        run.step(
            &hosts.control_planes(),
            &Remote::node_step("programs", verb).arg("/usr/bin/curl").timeout(NO_TIME_LIMIT),
        )?;
    }

    let synced = sync_hosts(run, &settings, verb)?;
    let findings = synced.findings()?;

    // An agent must not get a key that Zabbix has refused for its host.
    let failures = findings.iter().filter(|finding| verb == Verb::Apply && finding.is_failing());
    let refused = hosts.named(failures.map(|finding| finding.target.as_str()));
    if !refused.is_empty() {
        run.report.message(REFUSAL_NOTE);
    }

    // The actions come before the agents, since Zabbix runs one only for a problem that opens after it.
    // Status 1 means pending changes or findings; a higher one, that the hosts could not be compared.
    if synced.status <= 1 {
        notify(run, verb.as_str())?;
    }

    let hosts = hosts.without(&refused);
    let poller = hosts.named(run.platform().bmc_poller().map(|host| host.name.as_str()));
    if verb == Verb::Apply {
        run.provide_commands(&hosts, REPORTER_COMMANDS)?;
        run.provide_commands(&poller, POLLER_COMMANDS)?;
    }

    send_secrets(run, &hosts, &poller, secrets.of_agents)?;
    sections::converge_agents(run, &hosts, SECTION, verb)?;

    if verb == Verb::Apply {
        await_values(run, &hosts)?;
    }
    Ok(())
}

/// The BMCs' logins go only to the poller, and those for alarms only to the control planes.
fn send_secrets(run: &mut Run, hosts: &Hosts, poller: &Hosts, files: Vec<HostFile>) -> Outcome {
    let (for_poller, others): (Vec<_>, Vec<_>) =
        files.into_iter().partition(|file| file.name().starts_with("agents/bmc-"));
    let (for_control_planes, for_all): (Vec<_>, Vec<_>) =
        others.into_iter().partition(|file| file.name().starts_with("agents/notify-"));

    run.send(hosts, &for_all)?;
    run.send(&hosts.control_planes(), &for_control_planes)?;
    run.send(poller, &for_poller)
}

/// Looks up where the control planes send their own mail, if the document names no server.
fn stage_mail_exchanger(run: &mut Run) -> Outcome<Option<HostFile>> {
    let notify = run.platform().monitoring.as_ref().and_then(|monitoring| monitoring.notify.as_ref());
    if notify.and_then(|notify| notify.mail.as_ref()).is_none_or(|mail| mail.server.is_some()) {
        return Ok(None);
    }

    let reply = run.try_local(&["zbx-sync", "notify", "mail-server", "--platform", &run.work.snapshot()])?;
    run.findings.add_local_status(reply.status);
    Ok(Some(run.stage("agents/notify-mail-server", reply.text)?))
}

fn notify(run: &mut Run, subcommand: &str) -> Outcome {
    let command = ["zbx-sync", "notify", subcommand, "--platform", &run.work.snapshot()];
    sections::run_on_server(run, "zabbix", &command).map(drop)
}

/// Has a control plane send a message by itself, as it does during an outage of Zabbix.
fn test_direct_alarm(run: &mut Run, hosts: &Hosts) -> Outcome {
    let control_planes = run.available(&hosts.control_planes());
    let Some((_, host)) = control_planes.one_by_one().next() else { return Ok(()) };
    run.step(&host, &Remote::command("bareplane", "monitor").args(["--test-alarm", MONITOR_DOCUMENT]))
}

fn await_values(run: &mut Run, hosts: &Hosts) -> Outcome {
    let results = run.fan_out(hosts, &Remote::system("bash").args(["-c", AWAIT_VALUES]))?.results()?;
    for result in results.iter().filter(|result| result.error.is_some()) {
        let why = "Zabbix has accepted no value of this host";
        let fix = "see `journalctl -u bareplane-checks` on it";
        run.report_unresolved(&[run.finding(&result.host, "first-values", why, fix)]);
    }
    Ok(())
}

/// Zabbix also gets the selected hosts that are down.
fn sync_hosts(run: &mut Run, settings: &platform::Monitoring, verb: Verb) -> Outcome<Reply> {
    let templates = run.local_output(&["zbx-lld", "--template"])?;
    let mut args = words(&[
        "--import",
        &run.work.write("templates.yaml", templates)?,
        "--template=Bareplane checks",
        "--template=Bareplane platform",
        "--cluster-template=Bareplane platform",
        "--bmc-template=Bareplane machine",
        "--interfaces=agent",
        "--tag=role={role}",
        &format!("--psk={}", settings.psk),
        &format!("--psk-identity={}", run.platform().psk_identity()),
        &run.work.write("monitored", run.inventory.selected().to_records()?)?,
    ]);

    args.extend(settings.templates.iter().map(|name| format!("--template={name}")));
    // Each pod that ends would send a message about its link.
    if settings.notify.is_some() {
        args.push(format!("--macro={INTERFACE_FILTER}"));
    }
    sections::on_server(run, "zabbix", "zbx-sync", verb, &args)
}
