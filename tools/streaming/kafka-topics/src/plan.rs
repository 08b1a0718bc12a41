//! Compares desired and current topics, and decides which changes to make and which to refuse.

use std::collections::BTreeMap;
use std::fmt::Write;

use fault::FaultKind;
use kafka::Partitioner;
use pipeline::clean::Decimal;
use records::{Action, Change};
use serde::{Deserialize, Serialize};

use crate::ownership::{self, Claim, Claims};

/// A topic's current or desired partitions, replicas and topic-level settings.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct TopicSpec {
    pub(crate) partitions: u32,
    pub(crate) replicas: u16,
    pub(crate) config: BTreeMap<String, String>,
}

impl TopicSpec {
    /// Renders the spec as text, for diffs and hashes.
    fn render(&self) -> String {
        let mut spec_text = format!("partitions: {}\nreplicas: {}\n", self.partitions, self.replicas);
        for (name, value) in &self.config {
            // Writing into memory does not fail.
            let _ = writeln!(spec_text, "{name}: {value}");
        }
        spec_text
    }
}

#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct TopicState {
    pub(crate) spec: TopicSpec,
    /// The effective value of every setting, including broker defaults.
    pub(crate) effective_config: BTreeMap<String, String>,
    pub(crate) message_count: u64,
    /// `None` on brokers older than 2.8.
    pub(crate) id: Option<String>,
    /// The partitioner that the document names, if the topic's messages were placed by another one.
    pub(crate) partitioner_change: Option<PartitionerChange>,
}

/// A difference between the partitioner of a topic's messages and that of the document.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct PartitionerChange {
    pub(crate) current: Partitioner,
    pub(crate) desired: Partitioner,
}

impl PartitionerChange {
    pub(crate) fn fix(self) -> String {
        format!("set partitioner: {}, or copy it to a new topic", self.current)
    }
}

/// The creation, update or deletion of one topic.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct TopicChange {
    pub(crate) topic: String,
    pub(crate) before: Option<TopicSpec>,
    pub(crate) after: Option<TopicSpec>,
    /// The pipeline's claim on the topic before the change; `owned_after` is the claim after it.
    pub(crate) owned_before: Option<Claim>,
    pub(crate) owned_after: Option<Claim>,
}

impl TopicChange {
    pub(crate) fn to_record(&self) -> Change {
        let spec_texts = [&self.before, &self.after].map(|spec| spec.as_ref().map(TopicSpec::render));
        let [old_text, new_text] = spec_texts.clone().map(Option::unwrap_or_default);
        let diff =
            similar::TextDiff::from_lines(&old_text, &new_text).unified_diff().context_radius(99).to_string();
        let [before_sha256, after_sha256] =
            spec_texts.map(|text| text.map(|text| files::sha256_hex(text.as_bytes())));
        let action = match (&self.before, &self.after) {
            (None, _) => Action::Create,
            (Some(_), None) => Action::Delete,
            (Some(_), Some(_)) => Action::Update,
        };

        Change {
            target: self.topic.clone(),
            path: None,
            action,
            before_sha256,
            after_sha256,
            diff: Some(diff),
        }
    }

    /// Returns the settings that an update changes. `None` resets a setting to the brokers' default.
    pub(crate) fn changed_settings(&self) -> BTreeMap<String, Option<String>> {
        let (Some(before), Some(after)) = (&self.before, &self.after) else { return BTreeMap::new() };
        let names = before.config.keys().chain(after.config.keys());
        let changed_names = names.filter(|name| before.config.get(*name) != after.config.get(*name));
        changed_names.map(|name| (name.clone(), after.config.get(name).cloned())).collect()
    }
}

/// The reason why a topic cannot be brought to its desired state.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Refusal {
    pub(crate) topic: String,
    pub(crate) code: &'static str,
    pub(crate) reason: String,
    pub(crate) fix: String,
    /// `Invalid` if the change is impossible, `Unavailable` if it may work later, `None` if an option or a
    /// manual step can resolve it.
    pub(crate) kind: Option<FaultKind>,
}

/// The options that permit risky changes.
#[derive(Clone, Copy, Debug, Default, clap::Args)]
#[expect(clippy::struct_excessive_bools, reason = "independent flags")]
pub(crate) struct Permissions {
    /// Add partitions, although keys move to other ones
    #[arg(id = "allow_partition_increase", long = "allow-partition-increase")]
    pub(crate) partition_increase: bool,
    /// Delete empty topics of this pipeline that the document no longer has
    #[arg(long)]
    pub(crate) prune: bool,
    /// Delete such topics even if they contain messages
    #[arg(long)]
    pub(crate) prune_messages: bool,
    /// Take over this pipeline's topics from other pipelines, or from another engine
    #[arg(long)]
    pub(crate) adopt: bool,
}

impl Permissions {
    pub(crate) fn should_prune(self) -> bool {
        self.prune || self.prune_messages
    }
}

/// The observed cluster state from which a plan is made.
#[derive(Debug, Default)]
pub(crate) struct ClusterState {
    pub(crate) topics: BTreeMap<String, TopicState>,
    pub(crate) claims: Claims,
    /// The claims of other pipelines, by topic and pipeline.
    pub(crate) other_claims: BTreeMap<String, BTreeMap<String, Claim>>,
    pub(crate) broker_count: usize,
}

impl ClusterState {
    /// Takes over the claims of other pipelines on this one's topics; returns each pipeline and topic.
    pub(crate) fn adopt(&mut self, desired: &BTreeMap<String, TopicSpec>) -> Vec<(String, String)> {
        let mut adopted_claims = Vec::new();
        for (topic, claims_by_pipeline) in &mut self.other_claims {
            if desired.contains_key(topic) || self.claims.contains_key(topic) {
                for (pipeline, claim) in std::mem::take(claims_by_pipeline) {
                    self.claims.entry(topic.clone()).or_default().merge(&claim);
                    adopted_claims.push((pipeline, topic.clone()));
                }
            }
        }
        adopted_claims
    }
}

/// The changes to make, and those that are refused.
#[derive(Debug, Default, PartialEq, Eq)]
pub(crate) struct Plan {
    pub(crate) changes: Vec<TopicChange>,
    pub(crate) refusals: Vec<Refusal>,
    /// The topics that this pipeline created or configured, and the document no longer has.
    pub(crate) left_over_topics: Vec<String>,
}

/// Computes the changes that bring the cluster to the desired state.
pub(crate) fn plan(
    desired: &BTreeMap<String, TopicSpec>,
    state: &ClusterState,
    permissions: Permissions,
) -> Plan {
    let mut plan = Plan::default();
    for (topic, spec) in desired {
        let claim = state.claims.get(topic);
        match state.topics.get(topic) {
            None => plan.create(topic, spec, claim, state.broker_count),
            Some(current) => plan.update(topic, spec, current, claim, permissions),
        }
    }

    for (topic, claim) in &state.claims {
        let is_left_over = (claim.is_creator || !claim.config.is_empty()) && !desired.contains_key(topic);
        if !is_left_over {
            continue;
        }
        let Some(current_topic) = state.topics.get(topic) else { continue };
        plan.left_over_topics.push(topic.clone());
        if permissions.should_prune() && claim.is_creator {
            plan.prune(topic, current_topic, claim, permissions);
        } else if permissions.should_prune() {
            let spec_without_config = TopicSpec { config: BTreeMap::new(), ..current_topic.spec };
            plan.update(topic, &spec_without_config, current_topic, Some(claim), permissions);
        }
    }

    plan.refuse_conflicts(state);
    plan
}

impl Plan {
    /// Turns the changes that would harm another pipeline into refusals.
    pub(crate) fn refuse_conflicts(&mut self, state: &ClusterState) {
        for change in std::mem::take(&mut self.changes) {
            match state
                .other_claims
                .get(&change.topic)
                .and_then(|others| ownership::find_conflict(&change, others))
            {
                None => self.changes.push(change),
                Some((pipeline, reason)) => {
                    let fix =
                        format!("change the document of {pipeline}, or take the topic over with --adopt");
                    self.refuse(&change.topic, "other_pipeline", reason, fix, Some(FaultKind::Invalid));
                }
            }
        }
    }

    fn create(&mut self, topic: &str, spec: &TopicSpec, claim: Option<&Claim>, broker_count: usize) {
        if usize::from(spec.replicas) > broker_count {
            return self.refuse(
                topic,
                "not_enough_brokers",
                format!("{} replicas wanted, but only {broker_count} brokers are running", spec.replicas),
                "start the missing brokers, or use fewer replicas",
                // Retryable: a broker that is down may come back.
                Some(FaultKind::Unavailable),
            );
        }

        let new_claim = Claim { is_creator: true, config: spec.config.keys().cloned().collect(), id: None };
        self.changes.push(TopicChange {
            topic: topic.to_owned(),
            before: None,
            after: Some(spec.clone()),
            owned_before: claim.cloned(),
            owned_after: Some(new_claim),
        });
    }

    fn update(
        &mut self,
        topic: &str,
        desired_spec: &TopicSpec,
        current_topic: &TopicState,
        claim: Option<&Claim>,
        permissions: Permissions,
    ) {
        let current_spec = &current_topic.spec;
        let mut new_spec = current_spec.clone();
        if desired_spec.partitions < current_spec.partitions {
            self.refuse(
                topic,
                "partition_decrease",
                format!(
                    "it has {} partitions, and Kafka cannot remove any: {} wanted",
                    current_spec.partitions, desired_spec.partitions
                ),
                format!("set partitions: {}, or copy it to a new topic", current_spec.partitions),
                Some(FaultKind::Invalid),
            );
        } else if desired_spec.partitions > current_spec.partitions && !permissions.partition_increase {
            self.refuse(
                topic,
                "partition_increase",
                format!(
                    "it has {} partitions, {} wanted: keys would move to other partitions, which breaks the order of their rows",
                    current_spec.partitions, desired_spec.partitions
                ),
                "--allow-partition-increase",
                None,
            );
        } else {
            new_spec.partitions = desired_spec.partitions;
        }

        if desired_spec.replicas != current_spec.replicas {
            self.refuse(
                topic,
                "replicas_change",
                format!(
                    "it has {} replicas, {} wanted: changing that copies all its data",
                    current_spec.replicas, desired_spec.replicas
                ),
                format!("use kafka-reassign-partitions.sh, or set replicas: {}", current_spec.replicas),
                Some(FaultKind::Invalid),
            );
        }

        if let Some(change @ PartitionerChange { current, desired }) = current_topic.partitioner_change {
            let reason = format!(
                "its messages are partitioned by {current}, {desired} wanted: keys would move to other partitions"
            );
            self.refuse(topic, "partitioner_change", reason, change.fix(), Some(FaultKind::Invalid));
        }

        let mut managed_settings = claim.map_or_default(|claim| claim.config.clone());
        // Reset the settings that this pipeline set and the document no longer has.
        for removed_setting in managed_settings.iter().filter(|name| !desired_spec.config.contains_key(*name))
        {
            new_spec.config.remove(removed_setting);
        }

        managed_settings.retain(|name| desired_spec.config.contains_key(name));
        for (name, value) in &desired_spec.config {
            if !is_equivalent(current_topic.effective_config.get(name), Some(value)) {
                new_spec.config.insert(name.clone(), value.clone());
                managed_settings.insert(name.clone());
            }
        }

        if new_spec != *current_spec {
            let is_creator = claim.is_some_and(|claim| claim.is_creator);
            self.changes.push(TopicChange {
                topic: topic.to_owned(),
                before: Some(current_spec.clone()),
                after: Some(new_spec),
                owned_before: claim.cloned(),
                owned_after: Some(Claim {
                    is_creator,
                    config: managed_settings,
                    id: current_topic.id.clone(),
                }),
            });
        }
    }

    fn prune(&mut self, topic: &str, current: &TopicState, claim: &Claim, permissions: Permissions) {
        if current.message_count > 0 && !permissions.prune_messages {
            return self.refuse(
                topic,
                "not_empty",
                format!("no longer in the document, but it has {} messages", current.message_count),
                "use --prune-messages to delete it with them",
                None,
            );
        }

        self.changes.push(TopicChange {
            topic: topic.to_owned(),
            before: Some(current.spec.clone()),
            after: None,
            owned_before: Some(claim.clone()),
            owned_after: None,
        });
    }

    pub(crate) fn refuse(
        &mut self,
        topic: &str,
        code: &'static str,
        reason: impl Into<String>,
        fix: impl Into<String>,
        kind: Option<FaultKind>,
    ) {
        self.refusals.push(Refusal {
            topic: topic.to_owned(),
            code,
            reason: reason.into(),
            fix: fix.into(),
            kind,
        });
    }
}

/// Whether two values of a setting are equivalent. Brokers normalize values: they report `compact, delete`
/// without the space, `TRUE` as `true`, and `0.50` as `0.5`.
pub(crate) fn is_equivalent(left: Option<&String>, right: Option<&String>) -> bool {
    match (left, right) {
        (Some(left), Some(right)) => list_items(&left.to_lowercase()).eq(list_items(&right.to_lowercase())),
        (left, right) => left == right,
    }
}

/// Splits a value at commas, and parses the items that are numbers.
fn list_items(value: &str) -> impl Iterator<Item = Result<Decimal, &str>> {
    value.split(',').map(str::trim).map(|item| Decimal::parse(item).ok_or(item))
}

/// Plans the undo of these changes in reverse order, with a refusal for each one that cannot be reverted.
pub(crate) fn plan_undo(changes: &[TopicChange], topics: &BTreeMap<String, TopicState>) -> Plan {
    let mut plan = Plan::default();
    for applied_change in changes.iter().rev() {
        let mut inverse_change = TopicChange {
            topic: applied_change.topic.clone(),
            before: applied_change.after.clone(),
            after: applied_change.before.clone(),
            owned_before: applied_change.owned_after.clone(),
            owned_after: applied_change.owned_before.clone(),
        };

        let current_topic = topics.get(&applied_change.topic);
        match (&applied_change.before, &applied_change.after, current_topic) {
            // The change was never applied, or has already been reverted by other means.
            (None, _, None) | (_, None, Some(_)) | (Some(_), Some(_), None) => continue,
            // The apply has created the topic. It is deleted, unless it has got messages or other settings.
            (None, _, Some(current_topic)) if current_topic.message_count > 0 => {
                plan.refuse(
                    &applied_change.topic,
                    "not_empty",
                    format!(
                        "created for this pipeline, but it has {} messages now",
                        current_topic.message_count
                    ),
                    "delete it yourself if they are not needed",
                    None,
                );
                continue;
            }
            (None, Some(after), Some(current_topic))
                if !current_topic
                    .spec
                    .config
                    .iter()
                    .all(|(name, value)| is_equivalent(after.config.get(name), Some(value))) =>
            {
                let reason = "created for this pipeline, but its settings were changed since";
                plan.refuse(
                    &applied_change.topic,
                    "changed_since",
                    reason,
                    "delete it yourself if it is not needed",
                    None,
                );
                continue;
            }
            (None, _, Some(current_topic)) => inverse_change.before = Some(current_topic.spec.clone()),
            // The apply has updated the topic. Only the settings that it has changed are restored.
            (Some(before), Some(after), Some(current_topic)) => {
                let changed_settings = applied_change.changed_settings();
                let foreign_setting = changed_settings.keys().find(|name| {
                    let is_current = |spec: &TopicSpec| {
                        is_equivalent(current_topic.spec.config.get(*name), spec.config.get(*name))
                    };
                    !is_current(after) && !is_current(before)
                });
                if let Some(name) = foreign_setting {
                    plan.refuse(
                        &applied_change.topic,
                        "changed_since",
                        format!("{name} was changed since"),
                        "set it by hand",
                        None,
                    );
                    continue;
                }

                let mut restored_spec = current_topic.spec.clone();
                for name in changed_settings.keys() {
                    match before.config.get(name) {
                        Some(value) => drop(restored_spec.config.insert(name.clone(), value.clone())),
                        None => drop(restored_spec.config.remove(name)),
                    }
                }

                if current_topic.spec.partitions > before.partitions && after.partitions > before.partitions {
                    plan.refuse(
                        &applied_change.topic,
                        "partition_decrease",
                        format!(
                            "its {} partitions stay: Kafka cannot remove any",
                            current_topic.spec.partitions
                        ),
                        "write them into the document",
                        None,
                    );
                }

                if restored_spec == current_topic.spec {
                    continue;
                }

                inverse_change.before = Some(current_topic.spec.clone());
                inverse_change.after = Some(restored_spec);
            }
            // The apply has deleted the topic, and the inverse change creates it again.
            (Some(_), None, None) => {}
        }

        plan.changes.push(inverse_change);
    }

    plan
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use super::*;

    fn spec(partitions: u32, replicas: u16, config: &[(&str, &str)]) -> TopicSpec {
        let config = config.iter().map(|(name, value)| ((*name).to_owned(), (*value).to_owned()));
        TopicSpec { partitions, replicas, config: config.collect() }
    }

    fn topic_state(spec: &TopicSpec, message_count: u64) -> TopicState {
        let mut effective_config = spec.config.clone();
        effective_config.entry("cleanup.policy".to_owned()).or_insert_with(|| "delete".to_owned());
        TopicState { spec: spec.clone(), effective_config, message_count, ..TopicState::default() }
    }

    fn topics<T: Clone>(topics: &[(&str, T)]) -> BTreeMap<String, T> {
        topics.iter().map(|(name, topic)| ((*name).to_owned(), topic.clone())).collect()
    }

    fn cluster(current: &[(&str, TopicState)]) -> ClusterState {
        ClusterState { topics: topics(current), broker_count: 3, ..ClusterState::default() }
    }

    fn refusal_codes(plan: &Plan) -> Vec<&'static str> {
        plan.refusals.iter().map(|refusal| refusal.code).collect()
    }

    #[test]
    fn creates_a_missing_topic_and_is_idempotent() {
        let desired_topics = topics(&[("V", spec(4, 3, &[("retention.ms", "1")]))]);
        let first_plan = plan(&desired_topics, &cluster(&[]), Permissions::default());
        assert_eq!(first_plan.changes[0].after, Some(desired_topics["V"].clone()));
        assert!(first_plan.changes[0].owned_after.as_ref().is_some_and(|claim| claim.is_creator));

        let second_plan = plan(
            &desired_topics,
            &cluster(&[("V", topic_state(&desired_topics["V"], 0))]),
            Permissions::default(),
        );
        assert_eq!(second_plan, Plan::default());

        let too_few_brokers = ClusterState { broker_count: 2, ..cluster(&[]) };
        assert_eq!(
            refusal_codes(&plan(&desired_topics, &too_few_brokers, Permissions::default())),
            ["not_enough_brokers"]
        );
    }

    #[test]
    fn partitions_never_decrease_and_increase_only_if_allowed() {
        let desired_topics = topics(&[("V", spec(4, 1, &[])), ("W", spec(4, 1, &[]))]);
        let state =
            cluster(&[("V", topic_state(&spec(8, 1, &[]), 0)), ("W", topic_state(&spec(2, 1, &[]), 0))]);
        assert_eq!(
            refusal_codes(&plan(&desired_topics, &state, Permissions::default())),
            ["partition_decrease", "partition_increase"]
        );

        let permissions = Permissions { partition_increase: true, ..Permissions::default() };
        let increase_plan = plan(&desired_topics, &state, permissions);
        assert_eq!(refusal_codes(&increase_plan), ["partition_decrease"]);
        assert_eq!(increase_plan.changes[0].after.as_ref().unwrap().partitions, 4);
    }

    #[test]
    fn updates_drifted_settings_and_resets_removed_ones() {
        let desired_topics =
            topics(&[("V", spec(1, 1, &[("cleanup.policy", "delete"), ("retention.ms", "2")]))]);
        let mut state = cluster(&[(
            "V",
            topic_state(&spec(1, 1, &[("retention.ms", "1"), ("foreign", "x"), ("old", "y")]), 0),
        )]);
        let claim = Claim { is_creator: false, config: BTreeSet::from(["old".to_owned()]), id: None };
        state.claims = topics(&[("V", claim)]);

        let plan = plan(&desired_topics, &state, Permissions::default());
        let settings = plan.changes[0].changed_settings();
        assert_eq!(settings, topics(&[("retention.ms", Some("2".to_owned())), ("old", None)]));
    }

    #[test]
    fn values_normalized_by_brokers_are_not_drift() {
        let requested_config = [("cleanup.policy", "compact, delete"), ("min.cleanable.dirty.ratio", "0.50")];
        let normalized_config = [("cleanup.policy", "compact,delete"), ("min.cleanable.dirty.ratio", "0.5")];
        let desired_topics = topics(&[("V", spec(1, 1, &requested_config))]);
        let state = cluster(&[("V", topic_state(&spec(1, 1, &normalized_config), 0))]);
        let empty_plan = plan(&desired_topics, &state, Permissions::default());
        assert_eq!(empty_plan, Plan::default());

        let pipeline = pipeline::parse("{version: 1, name: p, kafka: {}, topics: {V: {}}}").unwrap();
        let findings = crate::findings::compare(&pipeline, &desired_topics, &state, &empty_plan);
        assert!(findings.iter().all(|finding| finding.status == records::Status::Pass));

        let applied_change = TopicChange {
            topic: "V".to_owned(),
            before: Some(spec(1, 1, &[])),
            after: Some(spec(1, 1, &requested_config)),
            owned_before: None,
            owned_after: Some(Claim::default()),
        };
        assert!(plan_undo(&[applied_change], &state.topics).refusals.is_empty());
    }

    #[test]
    fn prunes_only_own_topics_and_messages_only_if_allowed() {
        let mut state = cluster(&[
            ("mine", topic_state(&spec(1, 1, &[]), 0)),
            ("full", topic_state(&spec(1, 1, &[]), 5)),
            ("foreign", topic_state(&spec(1, 1, &[]), 0)),
            ("tuned", topic_state(&spec(1, 1, &[]), 0)),
        ]);

        let claim = Claim { is_creator: true, ..Claim::default() };
        state.claims = topics(&[
            ("mine", claim.clone()),
            ("full", claim.clone()),
            ("gone", claim),
            ("tuned", Claim::default()),
        ]);

        let no_topics = BTreeMap::new();
        let default_plan = plan(&no_topics, &state, Permissions::default());
        assert_eq!(
            (default_plan.left_over_topics.as_slice(), default_plan.changes.len()),
            (["full".to_owned(), "mine".to_owned()].as_slice(), 0)
        );

        let prune_plan = plan(&no_topics, &state, Permissions { prune: true, ..Permissions::default() });
        assert_eq!(
            (prune_plan.changes[0].topic.as_str(), refusal_codes(&prune_plan)),
            ("mine", vec!["not_empty"])
        );

        let prune_messages_plan = plan(
            &no_topics,
            &state,
            Permissions { prune: true, prune_messages: true, ..Permissions::default() },
        );
        assert_eq!((prune_messages_plan.changes.len(), prune_messages_plan.refusals.len()), (2, 0));
    }

    #[test]
    fn undo_preserves_changes_made_by_others() {
        let old_spec = spec(1, 1, &[("a", "1")]);
        let new_spec = spec(2, 1, &[("a", "2"), ("b", "3")]);
        let applied_change = TopicChange {
            topic: "V".to_owned(),
            before: Some(old_spec.clone()),
            after: Some(new_spec.clone()),
            owned_before: None,
            owned_after: Some(Claim::default()),
        };

        let creation = TopicChange { before: None, topic: "W".to_owned(), ..applied_change.clone() };
        let state = |config: &[(&str, &str)], messages| {
            topics(&[("V", topic_state(&spec(2, 1, config), 0)), ("W", topic_state(&new_spec, messages))])
        };
        let changes = [applied_change, creation];
        let plan = plan_undo(&changes, &state(&[("a", "2"), ("b", "3"), ("c", "4")], 0));
        assert_eq!(plan.changes[0].after, None);
        assert_eq!(plan.changes[1].after, Some(spec(2, 1, &[("a", "1"), ("c", "4")])));

        assert_eq!(refusal_codes(&plan), ["partition_decrease"]);
        let plan = plan_undo(&changes, &state(&[("a", "9"), ("b", "3")], 7));
        assert_eq!((plan.changes.len(), refusal_codes(&plan)), (0, vec!["not_empty", "changed_since"]));
        let interrupted_plan = plan_undo(&changes[..1], &topics(&[("V", topic_state(&old_spec, 0))]));
        assert_eq!(interrupted_plan, Plan::default());
    }

    #[test]
    fn a_topic_of_another_pipeline_can_be_used_but_only_changed_after_adopting_it() {
        let shared_spec = spec(1, 1, &[("retention.ms", "1")]);
        let mut state = cluster(&[("V", topic_state(&shared_spec, 0))]);
        state.other_claims =
            topics(&[("V", topics(&[("billing", Claim { is_creator: true, ..Claim::default() })]))]);

        let permissions = Permissions { partition_increase: true, ..Permissions::default() };
        assert_eq!(plan(&topics(&[("V", spec(1, 1, &[]))]), &state, permissions), Plan::default());
        assert_eq!(
            refusal_codes(&plan(&topics(&[("V", spec(2, 1, &[]))]), &state, permissions)),
            ["other_pipeline"]
        );

        let desired_topics = topics(&[("V", spec(1, 1, &[("retention.ms", "2")]))]);
        assert_eq!(refusal_codes(&plan(&desired_topics, &state, permissions)), ["other_pipeline"]);
        state.adopt(&desired_topics);
        assert_eq!(plan(&desired_topics, &state, permissions).changes.len(), 1);
    }

    #[test]
    fn change_record_contains_a_diff() {
        let change = TopicChange {
            topic: "V".to_owned(),
            before: Some(spec(1, 1, &[("a", "1")])),
            after: Some(spec(2, 1, &[])),
            owned_before: None,
            owned_after: None,
        };
        let diff = change.to_record().diff.unwrap();
        assert_eq!(diff, "@@ -1,3 +1,2 @@\n-partitions: 1\n+partitions: 2\n replicas: 1\n-a: 1\n");
    }
}
