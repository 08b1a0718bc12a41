//! The values and conditions that the flows ask for, by name.

use clap::ValueEnum;
use platform::Platform;

use crate::hosts::Group;
use crate::parts::{self, Part};
use crate::run::Run;
use crate::sections::{SHIPPERS_ADDON, UPDATES_ADDON, is_remote};
use crate::settings::KeyRound;

#[derive(Clone, Copy, Debug, ValueEnum)]
pub(crate) enum Query {
    ClosingLine,
    Parts,
    StepCount,
    Containerd,
    CalicoManifest,
    CalicoColumns,
    CalicoDaemonSets,
    VerifyTimeout,
    // Commands for the hosts
    NodeCommands,
    NeededCommands,
    PollerCommands,
    ShipperCommands,
    PodShipperCommands,
    // Arguments of commands
    DownloadArgs,
    NewSourceArgs,
    JoinedSourceArgs,
    BalancerSourceArgs,
    NewRepositoryArgs,
    JoinedRepositoryArgs,
    VipArgs,
    UpgradeArgs,
    VerifyArgs,
    // The document's sections
    StagedSections,
    AddonSources,
    AddonSteps,
    AddonNames,
    Helm,
    ZabbixArgs,
    LogServerKind,
    JournalStream,
    Dashboards,
    // The other flows
    BackupPath,
    LockedOut,
}

#[derive(Clone, Copy, Debug, ValueEnum)]
pub(crate) enum Condition {
    /// This machine has all that the run needs
    LocallyComplete,
    /// Add-ons are to be downloaded
    AddonDownloadDue,
    /// The backups have a schedule that may be invalid
    ScheduleCustom,
    /// The hosts can run the commands
    Runnable,
    /// A download has arrived that new nodes need
    KeyNew,
    /// The hosts can be compared with the document
    Comparable,
    /// So can the settings of joined nodes
    SettingsComparable,
    /// The cluster existed when the run started
    Running,
    /// The cluster exists, or this run creates it
    Present,
    /// A selected part may roll the nodes
    Rollable,
    /// No difference forbids the run so far
    Allowed,
    /// Calico's versions are compared
    CalicoCompared,
    /// Calico's pools are still to be compared with the manifest
    PoolsDue,
    /// Calico gets another version
    CalicoDue,
    /// Calico's rollout has changed since the last look
    CalicoAdvancing,
    /// All pods of Calico have the document's version
    CalicoCurrent,
    /// Nodes or Calico get another version
    UpgradeDue,
    /// Nodes get another version, or their roll is unfinished
    NodeUpgradeDue,
    /// The upgrade's roll and skew are to be checked
    UpgradeGuarded,
    /// The upgrade needs a backup first
    BackupDue,
    /// Settings are to be rolled out
    ReconfigurationDue,
    /// The encryption keys change
    RotationDue,
    /// All control planes have the final keys
    RotationDone,
    /// The next round removes a key
    KeyRemovalDue,
    /// Docker's repository must hold the containerd that new nodes have got
    ContainerdHoldDue,
    /// The document has the section of the running part
    Configured,
    /// A daemon set ships the logs of pods
    ShippedByPods,
    /// The run may start pods that send traffic
    TrafficAllowed,
    /// The unfinished roll stopped because its step refused a node
    StepRefused,
    /// The roll runs node-prep
    NodePrepDue,
    /// Certificates have expired
    Expired,
    /// The control planes are to be restored
    RestoreDue,
}

impl Run {
    pub(crate) fn is(&self, condition: Condition) -> cli::Result<bool> {
        use Condition as C;
        let lacks = |check: &str| self.missing.iter().any(|finding| finding.check == check);
        Ok(match condition {
            C::AddonDownloadDue => {
                !self.lacks_local_commands
                    && self.staged_addons(&self.document()?).any(|addon| is_remote(&addon))
            }
            C::ScheduleCustom => self
                .document()?
                .cluster
                .backup
                .is_some_and(|backup| !["daily", "off"].contains(&&*backup.schedule)),
            C::LocallyComplete => self.local_status == 0,
            C::Runnable => !lacks("commands"),
            C::KeyNew => self.sources.has_new_key,
            C::Comparable => {
                self.has_logins() && self.seed().is_some() && !self.selects_only(&[Part::Verify])
            }
            C::SettingsComparable => {
                self.has(&[Group::Joined]) && !self.selects_only(&[Part::Repositories, Part::Packages])
            }
            C::Running => self.is_running(),
            C::Present => self.has_cluster(),
            C::Rollable => {
                self.is_running()
                    && [Part::Upgrade, Part::Runtime, Part::Reconfigure]
                        .iter()
                        .any(|part| self.is_selected(*part))
            }
            C::Allowed => !self.is_forbidden(),
            C::CalicoCompared => self.compares_calico(),
            C::PoolsDue => {
                self.is_running() && self.sources.calico.file().is_some() && !self.calico.has_compared_pools
            }
            C::CalicoDue => !self.calico.changes.is_empty(),
            C::CalicoAdvancing => self.calico.has_advanced,
            C::CalicoCurrent => self.calico.is_current,
            C::UpgradeDue => self.is_upgrade_due(),
            C::NodeUpgradeDue => self.is_node_upgrade_due(),
            // A refusal for a version says more than one of the guard.
            C::UpgradeGuarded => {
                self.has(&[Group::Upgrading])
                    && self.differences.iter().all(|finding| finding.check != "kubernetes-version")
            }
            C::BackupDue => self.is_backup_due(),
            C::ReconfigurationDue => self.is_reconfiguration_due(),
            C::RotationDue => self.settings.has_new_keys,
            C::RotationDone => self.settings.key_round == KeyRound::Done,
            C::KeyRemovalDue => self.settings.key_round == KeyRound::Prune,
            C::ContainerdHoldDue => {
                !self.is_plan()
                    && self.is_selected(Part::Repositories)
                    && self.sources.docker_key.file().is_some()
            }
            C::Configured => self.part.is_some_and(|part| self.sections.contains(&part)),
            C::ShippedByPods => {
                self.uses_section(Part::Logging) && self.document()?.shipper_image().is_some()
            }
            C::TrafficAllowed => {
                let mut skipped = self.options.get("skip-checks").unwrap_or_default().split(',');
                !self.is_plan() && self.has_cluster() && skipped.all(|check| check != "traffic")
            }
            C::StepRefused => self.has_refused_step,
            C::NodePrepDue => self.options.uses_node_prep(),
            C::Expired => self.operations.has_expired,
            C::RestoreDue => self.operations.is_restore_due,
        })
    }

    pub(crate) fn get(&self, query: Query) -> cli::Result<Vec<String>> {
        use Query as Q;
        let words = |text: &str| text.split_whitespace().map(str::to_owned).collect::<Vec<_>>();
        let options = &self.options;
        Ok(match query {
            Q::ClosingLine => self.closing_line.iter().cloned().collect(),
            Q::Parts => self.parts().into_iter().map(Part::name).collect(),
            Q::StepCount => {
                vec![(1 + self.parts().len() + usize::from(options.has("kubeconfig-out"))).to_string()]
            }
            Q::Containerd => vec![self.containerd()],
            Q::CalicoManifest => {
                self.sources.calico.file().iter().map(|path| path.display().to_string()).collect()
            }
            Q::CalicoColumns => vec![crate::calico::COLUMNS.into()],
            Q::CalicoDaemonSets => self.calico.daemon_sets().flatten().map(str::to_owned).collect(),
            Q::VerifyTimeout => vec![self.verify_timeout_s().to_string()],
            Q::NodeCommands if self.is_plan() => words(parts::NODE_COMMANDS),
            Q::NodeCommands => [words(parts::NODE_COMMANDS), words(parts::OPERATION_COMMANDS)].concat(),
            Q::NeededCommands => self.host_commands().into_iter().map(str::to_owned).collect(),
            Q::PollerCommands => words(parts::POLLER_COMMANDS),
            Q::ShipperCommands => words(parts::SHIPPER_COMMANDS),
            Q::PodShipperCommands => words(parts::POD_SHIPPER_COMMANDS),
            Q::DownloadArgs => self.download_args(),
            Q::NewSourceArgs => self.source_args(Group::New),
            Q::JoinedSourceArgs => self.source_args(Group::Joined),
            Q::BalancerSourceArgs => self.source_args(Group::OnlyBalancers),
            Q::NewRepositoryArgs => self.repository_args(Group::New),
            Q::JoinedRepositoryArgs => self.repository_args(Group::Joined),
            Q::VipArgs => self.vip_args()?,
            Q::UpgradeArgs => {
                [self.mirror_args(), self.keys(Group::Joined).1, options.node_args(), options.kubeadm_args()]
                    .concat()
            }
            Q::VerifyArgs => {
                // After the plan of an upgrade, cluster-verify would report the same versions as failures.
                let versions = (self.is_plan() && self.has(&[Group::Upgrading])).then_some("versions");
                let checks: Vec<_> = options.get("skip-checks").into_iter().chain(versions).collect();
                checks.first().map(|_| format!("--skip={}", checks.join(","))).into_iter().collect()
            }
            Q::StagedSections | Q::AddonSources if self.lacks_local_commands => Vec::new(),
            Q::StagedSections => [Part::Monitoring, Part::Logging]
                .into_iter()
                .filter(|part| self.uses_section(*part))
                .map(Part::name)
                .collect(),
            Q::BackupPath => self.operations.backup.iter().map(|backup| backup.path.clone()).collect(),
            Q::LockedOut => self.operations.locked_out.concat(),
            _ => self.get_from_document(query, &self.document()?)?,
        })
    }

    fn get_from_document(&self, query: Query, platform: &Platform) -> cli::Result<Vec<String>> {
        use Query as Q;
        let logging = platform.logging.as_ref();
        Ok(match query {
            Q::AddonSources => self.addon_sources(platform)?,
            Q::AddonSteps => self.addon_steps(platform).concat(),
            Q::AddonNames => {
                let addons = platform.resolved_addons();
                let names = addons.iter().map(|addon| addon.name.as_str());
                vec![names.chain([UPDATES_ADDON, SHIPPERS_ADDON]).collect::<Vec<_>>().join(",")]
            }
            Q::Helm => {
                let is_needed =
                    platform.resolved_addons().iter().any(|addon| addon.chart.is_some() || addon.remove);
                (is_needed && crate::preflight::is_in_path("helm"))
                    .then(|| "helm".to_owned())
                    .into_iter()
                    .collect()
            }
            Q::ZabbixArgs => {
                let settings = platform.monitoring.iter().flat_map(|monitoring| {
                    let templates = monitoring.templates.iter().map(|name| format!("--template={name}"));
                    templates.chain([format!("--psk={}", monitoring.psk)])
                });
                settings.chain([format!("--psk-identity={}", platform.psk_identity())]).collect()
            }
            Q::LogServerKind => logging.iter().map(|logging| logging.kind.clone()).collect(),
            Q::JournalStream => vec![platform.log_stream("journal")],
            // Nothing without Kibana; an empty value means our own dashboards.
            Q::Dashboards if platform.endpoints.kibana.is_some() => {
                let path = logging
                    .and_then(|logging| logging.dashboards.as_ref())
                    .map(|path| self.document_path(path));
                vec![path.transpose()?.unwrap_or_default().display().to_string()]
            }
            _ => Vec::new(),
        })
    }
}
