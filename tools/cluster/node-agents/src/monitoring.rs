//! Renders the Zabbix agent's configuration, and the timers for checks and BMCs.

use cli::{Context, Error};
use platform::{Host, Platform, Role};
use records::HostEntry;
use records::host_files::{AGENTS_DIR, MONITOR_DOCUMENT, ZABBIX_PSK};

use crate::section::{Section, Setting};
use crate::sources::{BMC_CA, BMC_LIMITS, BMC_SECRET, NOTIFY_FILES, OWN_BMC_PREFIX, URLS_CA, own_bmc_paths};
use crate::unit_file::{
    HEADER, environment, exec_start, minutely_timer, service, staggered_timer, timer, wanted_at_boot,
};

pub(crate) const AGENT_CONFIG: &str = "/etc/bareplane/agents/zabbix_agentd.conf";
pub(crate) const AGENT_DROP_IN: &str = "/etc/systemd/system/zabbix-agent.service.d/50-bareplane.conf";
const CHECKS_SERVICE: &str = "/etc/systemd/system/bareplane-checks.service";
pub(crate) const CHECKS_TIMER: &str = "/etc/systemd/system/bareplane-checks.timer";
const HARDWARE_SERVICE: &str = "/etc/systemd/system/bareplane-hardware.service";
pub(crate) const HARDWARE_TIMER: &str = "/etc/systemd/system/bareplane-hardware.timer";
const ZABBIX_SERVICE: &str = "/etc/systemd/system/bareplane-zabbix.service";
pub(crate) const ZABBIX_TIMER: &str = "/etc/systemd/system/bareplane-zabbix.timer";
const BOOT_DROP_IN: &str = "/etc/systemd/system/multi-user.target.d/50-bareplane-monitoring.conf";
const BMC_HOSTS: &str = "/etc/bareplane/agents/bmc-hosts.ndjson";
const MONITOR_CHECK: &str = "/usr/local/lib/bareplane/monitor-check";
const MONITOR_BMC: &str = "/usr/local/lib/bareplane/monitor-bmc";
const SCRIPT_LIBRARY: &str = "/usr/local/lib/bareplane/lib/common.sh";
const PATHS: [&str; 19] = [
    ZABBIX_PSK,
    URLS_CA,
    BMC_SECRET,
    BMC_CA,
    BMC_LIMITS,
    BMC_HOSTS,
    MONITOR_DOCUMENT,
    SCRIPT_LIBRARY,
    MONITOR_CHECK,
    MONITOR_BMC,
    AGENT_CONFIG,
    AGENT_DROP_IN,
    CHECKS_SERVICE,
    CHECKS_TIMER,
    HARDWARE_SERVICE,
    HARDWARE_TIMER,
    ZABBIX_SERVICE,
    ZABBIX_TIMER,
    BOOT_DROP_IN,
];

/// The limits of sensors if the document names none.
const MACHINE_LIMITS: &str = "version: 1\nlimits:\n- from: machine\n";

pub(crate) fn render(setting: &Setting) -> cli::Result<Section> {
    let mut section = Section::new(&[&NOTIFY_FILES[..], &PATHS].concat());
    let Setting { platform, host, sources, root, .. } = setting;
    // The section owns the BMCs' logins that are installed, so that those which the document has dropped are removed.
    let installed = root.join(AGENTS_DIR.trim_start_matches('/')).read_dir().into_iter().flatten().flatten();
    let installed = installed.map(|entry| format!("{AGENTS_DIR}/{}", entry.file_name().display()));
    for path in installed.filter(|path| path.starts_with(OWN_BMC_PREFIX)) {
        section.add_path(&path);
    }
    if platform.monitoring.is_none() {
        return Ok(section);
    }

    let Some(zabbix) = platform.endpoints.zabbix.as_ref() else {
        return Ok(section);
    };

    section.add_source(ZABBIX_PSK, sources)?;
    section.add(AGENT_CONFIG, agent_config(platform, host, &zabbix.server)?);
    section.add(AGENT_DROP_IN, format!("{HEADER}{}", include_str!("../templates/zabbix-agent.conf")));
    section.add(SCRIPT_LIBRARY, include_str!("../../../../scripts/lib/common.sh"));
    section.add_script(MONITOR_CHECK, include_str!("../../../../scripts/monitor-check"));

    let server = [
        "--server",
        &zabbix.server,
        "--psk-identity",
        &platform.psk_identity(),
        "--psk",
        &format!("file:{ZABBIX_PSK}"),
    ]
    .map(str::to_owned);

    section.add_source(URLS_CA, sources)?;
    if host.has_role(Role::ControlPlane) {
        for path in &NOTIFY_FILES {
            section.add_source(path, sources)?;
        }
    }

    let monitor = [
        &setting.tool("bareplane"),
        "monitor",
        "--host",
        &host.name,
        "--commands",
        setting.tools_dir,
        MONITOR_DOCUMENT,
    ];

    let settings = oneshot(setting) + &exec_start(&monitor, true);
    section.add(CHECKS_SERVICE, service("Send the platform's checks to Zabbix", &settings));
    let index = platform.hosts.iter().take_while(|other| other.name != host.name).count();
    section.add(CHECKS_TIMER, staggered_timer("Run the platform's checks every minute", index));
    section.add_document(MONITOR_DOCUMENT, platform)?;

    let mut units = vec!["zabbix-agent.service", "bareplane-checks.timer"];
    if platform.bmc_poller().is_some_and(|poller| poller.name == host.name) {
        add_bmc_poller(&mut section, setting, &server)?;
        units.push("bareplane-hardware.timer");
    }
    if platform.monitor().is_some() && (host.has_role(Role::Monitor) || host.has_role(Role::ControlPlane)) {
        add_zabbix_upkeep(&mut section, setting);
        units.push("bareplane-zabbix.timer");
    }

    section.add(BOOT_DROP_IN, wanted_at_boot(&units));
    Ok(section)
}

fn add_zabbix_upkeep(section: &mut Section, setting: &Setting) {
    let tool = setting.tool("node-step");
    let words =
        [&tool, "--document", MONITOR_DOCUMENT, "--host", &setting.host.name, "zabbix-upkeep", "apply"];
    let settings = oneshot(setting) + &exec_start(&words, false);
    section.add(ZABBIX_SERVICE, service("Keep a dump of Zabbix's database", &settings));
    section.add(
        ZABBIX_TIMER,
        timer("Regular dumps of Zabbix's database", "OnActiveSec=5min\nOnUnitActiveSec=15min\n"),
    );
}

/// Returns the settings of a service that a timer starts. Its records go to Zabbix, not into the journal.
fn oneshot(setting: &Setting) -> String {
    format!(
        "Type=oneshot\nStandardOutput=null\nStandardError=journal\nTimeoutStartSec=10min\nNice=10\n{}",
        environment(&setting.search_path())
    )
}

fn agent_config(platform: &Platform, host: &Host, server: &str) -> cli::Result<String> {
    let address: values::Address =
        server.parse().map_err(|reason| Error::invalid("reading endpoints.zabbix.server", reason))?;
    Ok(format!(
        "{HEADER}Hostname={}\nServer={}\nServerActive={server}\nLogType=console\nPidFile=/run/bareplane-zabbix/agent.pid\n\
         TLSConnect=psk\nTLSAccept=psk\nTLSPSKIdentity={}\nTLSPSKFile=/run/credentials/zabbix-agent.service/psk\n\
         Include=/run/bareplane-zabbix/include/*.conf\n",
        host.name,
        address.host,
        platform.psk_identity()
    ))
}

/// Gives the poller the own password and CA of a host's BMC, and points the record to them. If the operator's machine
/// cannot read one, the poller keeps its copy, or else looks where the document says.
fn provide_own_login(section: &mut Section, setting: &Setting, mut host: HostEntry) -> Option<HostEntry> {
    let bmc = host.bmc.as_mut()?;
    let [secret_path, ca_path] = own_bmc_paths(&host.name);
    for (reference, scheme, path) in
        [(&mut bmc.password, "file:", secret_path), (&mut bmc.ca_file, "", ca_path)]
    {
        let earlier_copy = |_| std::fs::read(setting.root.join(&path[1..])).ok();
        if let Some(content) = setting.sources.read(&path).unwrap_or_else(earlier_copy) {
            section.add_path(&path);
            section.add_secret(&path, content);
            *reference = Some(format!("{scheme}{path}"));
        }
    }

    Some(host)
}

fn add_bmc_poller(section: &mut Section, setting: &Setting, server: &[String]) -> cli::Result<()> {
    let Setting { platform, sources, .. } = setting;
    let hosts = platform.host_entries().filter_map(|host| provide_own_login(section, setting, host));
    let hosts = hosts.map(|host| serde_json::to_string(&host).map(|line| line + "\n"));
    let hosts = hosts.collect::<Result<String, _>>().invalid("printing the hosts")?;
    section.add(BMC_HOSTS, hosts);
    section.add_script(MONITOR_BMC, include_str!("../../../../scripts/monitor-bmc"));
    if !section.add_source(BMC_LIMITS, sources)? {
        section.add(BMC_LIMITS, MACHINE_LIMITS);
    }

    let mut words =
        [&[MONITOR_BMC.to_owned()][..], server, &["--limits".to_owned(), BMC_LIMITS.to_owned()]].concat();
    if section.add_source(BMC_SECRET, sources)? {
        let user = platform.logins.get("bmc").and_then(|login| login.user.clone());
        words.extend(user.into_iter().flat_map(|user| ["--user".to_owned(), user]));
        words.extend(["--password".to_owned(), format!("file:{BMC_SECRET}")]);
    }
    if section.add_source(BMC_CA, sources)? {
        words.extend(["--ca-file".to_owned(), BMC_CA.to_owned()]);
    }

    // Status 1 means that a value is critical, which Zabbix has been told.
    let settings = format!(
        "{}StandardInput=file:{BMC_HOSTS}\nSuccessExitStatus=1\n{}",
        oneshot(setting),
        exec_start(&words, false)
    );
    section.add(HARDWARE_SERVICE, service("Send the readings of the BMCs to Zabbix", &settings));
    section.add(HARDWARE_TIMER, minutely_timer("Poll the BMCs every minute"));
    Ok(())
}
