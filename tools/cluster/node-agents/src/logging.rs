//! Renders the log shippers and the heartbeat.

use cli::Context;
use platform::Role;
use records::host_files::SHIPPER_DIR;

use crate::section::{Section, Setting};
use crate::sources::{SHIPPER_CA, SHIPPER_SECRET};
use crate::unit_file::{environment, exec_start, minutely_timer, service, wanted_at_boot};

pub(crate) const JOURNAL_SERVICE: &str = "/etc/systemd/system/bareplane-logs-journal.service";
pub(crate) const PODS_SERVICE: &str = "/etc/systemd/system/bareplane-logs-pods.service";
pub(crate) const METADATA_SERVICE: &str = "/etc/systemd/system/bareplane-logs-metadata.service";
pub(crate) const AUDIT_SERVICE: &str = "/etc/systemd/system/bareplane-logs-audit.service";
const HEARTBEAT_SERVICE: &str = "/etc/systemd/system/bareplane-heartbeat.service";
pub(crate) const HEARTBEAT_TIMER: &str = "/etc/systemd/system/bareplane-heartbeat.timer";
const BOOT_DROP_IN: &str = "/etc/systemd/system/multi-user.target.d/50-bareplane-logging.conf";
const PATHS: [&str; 9] = [
    SHIPPER_SECRET,
    SHIPPER_CA,
    JOURNAL_SERVICE,
    PODS_SERVICE,
    METADATA_SERVICE,
    AUDIT_SERVICE,
    HEARTBEAT_SERVICE,
    HEARTBEAT_TIMER,
    BOOT_DROP_IN,
];

const RESTART: &str =
    "StateDirectory=bareplane/shipper\nStateDirectoryMode=0700\nRestart=always\nRestartSec=10\n";
/// The kubelet may list the pods of its own node, and no others.
const KUBECONFIG: &str = "/etc/kubernetes/kubelet.conf";

pub(crate) fn render(setting: &Setting) -> cli::Result<Section> {
    let mut section = Section::new(&PATHS);
    let Setting { platform, host, sources, .. } = setting;
    let Some(logging) = &platform.logging else { return Ok(section) };
    section.add_source(SHIPPER_SECRET, sources)?;

    let has_ca = section.add_source(SHIPPER_CA, sources)?;
    let masks = Masks::new(&logging.masks)?;
    // Returns the settings of a unit in which `command` reads the logs of `source`, and pipes them through `filters`
    // into efk-ship. `filters` is empty, or a pipeline that ends with `| `.
    let shipper = |source: &str, command: &str, filters: &str, operands: &[&str]| {
        let (variables, ship) = ship_command(setting, has_ca, source);
        let state = format!("--state={SHIPPER_DIR}/{source}");
        let program = setting.tool(command);
        let into = format!("{filters}{ship}");
        let metrics = format!("--metrics={SHIPPER_DIR}/{source}.prom");
        let limit = logging.max_spool_bytes.as_ref().map(|size| format!("--max-spool-bytes={size}"));
        let mut words = vec![program.as_str(), "-q", &state, &metrics, "--roll-age=2s"];
        words.extend(limit.as_deref().into_iter().chain(["--into", &into]).chain(operands.iter().copied()));
        format!("{variables}{}{RESTART}", exec_start(&words, false))
    };

    let options: Vec<_> = masks.options.iter().map(String::as_str).collect();
    section
        .add(JOURNAL_SERVICE, service("Ship the journal", &shipper("journal", "journal-tail", "", &options)));

    let mut units = vec!["bareplane-logs-journal.service", "bareplane-heartbeat.timer"];
    if logging.image.is_none() && (host.has_role(Role::ControlPlane) || host.has_role(Role::Worker)) {
        let pods = format!("{SHIPPER_DIR}/known-pods");
        let exclusion = if logging.exclude_annotated { " --exclude-annotated" } else { "" };
        let filters = format!(
            "log-parse -q --checkpoint {SHIPPER_DIR}/parsed --pods {pods}{} | kube-enrich -q --kubeconfig {KUBECONFIG} \
             --node \"$NODE\" --state {pods}{exclusion} | ",
            masks.shell_options
        );
        let settings =
            shipper("pods", "log-tail", &filters, &["--host", &host.name, "/var/log/pods/*/*/*.log"]);

        let node = environment(&format!("NODE={}", host.name));
        section.add(PODS_SERVICE, service("Ship the logs of pods", &(node + &masks.variables + &settings)));
        let program = setting.tool("kube-enrich");
        let watch = [
            &*program,
            "-q",
            "--watch-only",
            "--kubeconfig",
            KUBECONFIG,
            "--node",
            &host.name,
            "--state",
            &pods,
        ];

        section.add(
            METADATA_SERVICE,
            service("Watch the pods of this node", &(exec_start(&watch, false) + RESTART)),
        );
        units.extend(["bareplane-logs-pods.service", "bareplane-logs-metadata.service"]);
    }

    if let Some(path) = platform.shipped_audit_log()
        && host.has_role(Role::ControlPlane)
    {
        let filters =
            format!("log-parse -q --checkpoint {SHIPPER_DIR}/parsed-audit{} | ", masks.shell_options);
        let settings = shipper("audit", "log-tail", &filters, &["--host", &host.name, path]);
        section.add(AUDIT_SERVICE, service("Ship the audit log", &(masks.variables + &settings)));
        units.push("bareplane-logs-audit.service");
    }

    // `LogLevelMax` below hides systemd's own two lines about each run.
    let heartbeat = exec_start(
        &["/usr/bin/logger", "-t", "bareplane-heartbeat", "-p", "daemon.notice", &host.name],
        false,
    );
    section.add(
        HEARTBEAT_SERVICE,
        service("Log a heartbeat", &format!("Type=oneshot\nLogLevelMax=notice\n{heartbeat}")),
    );
    section.add(HEARTBEAT_TIMER, minutely_timer("Log a heartbeat every minute"));
    section.add(BOOT_DROP_IN, wanted_at_boot(&units));
    Ok(section)
}

/// The document's masks, as a command and as a shell get them.
#[derive(Default)]
struct Masks {
    options: Vec<String>,
    /// The lines of a unit that `shell_options` needs.
    variables: String,
    shell_options: String,
}

impl Masks {
    fn new(patterns: &[String]) -> cli::Result<Self> {
        let mut masks = Self::default();
        for (index, pattern) in patterns.iter().enumerate() {
            log_formats::masks::Regex::new(pattern).invalid(format!("reading logging.masks[{index}]"))?;
            masks.options.push(format!("--mask={pattern}"));
            masks.variables += &environment(&format!("MASK{index}={pattern}"));
            masks.shell_options += &format!(" --mask=\"$MASK{index}\"");
        }
        Ok(masks)
    }
}

/// Returns the unit's variables, and the shell command that uses them. The document's values reach the shell
/// only as variables.
fn ship_command(setting: &Setting, has_ca: bool, source: &str) -> (String, String) {
    let mut variables = vec![
        setting.search_path(),
        format!("URL={}", setting.platform.endpoints.elasticsearch.join(",")),
        format!("INDEX={}", setting.platform.log_stream(source)),
    ];
    let login_options = match setting.platform.shipper_login().map(|login| &login.user) {
        None => String::new(),
        // A login without a user has a token.
        Some(None) => format!(" --token file:{SHIPPER_SECRET}"),
        Some(Some(user)) => {
            variables.push(format!("LOGIN={user}"));
            format!(" --user \"$LOGIN\" --password file:{SHIPPER_SECRET}")
        }
    };

    let trust = if has_ca { format!(" --ca-file {SHIPPER_CA}") } else { String::new() };
    let command = format!(
        "efk-ship -q --url \"$URL\" --index \"$INDEX\"{login_options}{trust} --reject {SHIPPER_DIR}/rejected-{source}"
    );
    (variables.iter().map(|assignment| environment(assignment)).collect(), command)
}
