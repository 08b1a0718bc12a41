//! Runs diff, plan, apply and undo against a NiFi.

use std::collections::BTreeMap;
use std::path::Path;

use cli::{Answer, Context, Error, Out, StepReporter};
use nifi::{Api, ParameterContext, PropertyDefaults, Version};
use pipeline::Pipeline;
use records::{Action, Change, Difference, Finding, Rule, Severity, Status};
use serde_json::Value;

use crate::journal::{FlowSettings, Journal, JournalEntry, LiveState};
use crate::parameters::{self, SecretSelection, Update, Updates};
use crate::server::ServerArgs;
use crate::{RenderArgs, control, flow};

const TOOL: &str = env!("CARGO_PKG_NAME");
const FOREIGN_GROUP_RULE: Rule =
    Rule::new(TOOL, "other-owner", Severity::High, "this process group was not created for this pipeline")
        .fix("rename the group or the pipeline, or choose another parent with --parent-group");
const FOREIGN_CONTEXT_RULE: Rule = Rule::new(
    TOOL,
    "other-owner",
    Severity::High,
    "the parameter context of this name belongs to another flow",
)
.fix("rename the pipeline: NiFi has one parameter context for each name");
const ADDED_COMPONENTS_RULE: Rule = Rule::new(
    TOOL,
    "added-components",
    Severity::High,
    "the change would remove or break what a user has added",
)
.fix("move or delete these components in NiFi");
const INEFFECTIVE_CHANGE_RULE: Rule =
    Rule::new(TOOL, "in-effect", Severity::High, "NiFi accepted the change, but it is not in effect")
        .fix("diff shows the difference");
const LEFT_OVER_SECRET_RULE: Rule =
    Rule::new(TOOL, "left-over", Severity::Low, "the flow no longer uses this secret")
        .fix("delete the parameter in NiFi");

/// Compares the live flow in a NiFi with the rendered one, and applies or reverts the changes.
pub(crate) struct Reconciler<'a> {
    server: &'a ServerArgs,
    api: Api,
    pipeline: Pipeline,
    parent_id: String,
    /// The ID and the snapshot of the pipeline's group.
    group: Option<(String, Value)>,
    parameter_context: Option<ParameterContext>,
    defaults: PropertyDefaults,
    desired_flow: Value,
}

/// Whether the last apply can be reverted.
enum UndoDecision {
    Revert(Box<JournalEntry>),
    Refuse { code: &'static str, reason: String, hint: &'static str },
}

impl UndoDecision {
    fn other_target(reason: String) -> Self {
        let hint = "give undo the same --url and --parent-group as apply";
        Self::Refuse { code: "other-target", reason, hint }
    }

    fn changed_since(reason: String, hint: &'static str) -> Self {
        Self::Refuse { code: "changed_since", reason, hint }
    }
}

/// The changes that an apply would make.
struct Plan {
    /// The rendered flow, merged with the users' manual changes.
    flow: Value,
    parameters: Updates,
    /// The findings about the change. If one of them fails, nothing is changed.
    findings: Vec<Finding>,
}

impl<'a> Reconciler<'a> {
    pub(crate) fn open(server: &'a ServerArgs, options: &RenderArgs) -> cli::Result<Self> {
        let pipeline = options.read_pipeline()?;
        let api = server.connect()?;
        let version: Version = api.version().context(server.error_context())?;
        let mut desired_flow = flow::render(&pipeline, options, &version)
            .map_err(|errors| Error::invalid_all(format!("rendering {}", pipeline.name), errors))?;
        api.adapt_property_names(&mut desired_flow).context(server.error_context())?;

        let (parent_id, group) =
            api.find_group(server.parent_group.as_deref(), &pipeline.name).context(server.error_context())?;
        let defaults = PropertyDefaults::default();
        let mut reconciler = Self {
            server,
            api,
            pipeline,
            parent_id,
            group: None,
            parameter_context: None,
            defaults,
            desired_flow,
        };
        reconciler.reload(group)?;
        Ok(reconciler)
    }

    /// Reads the parameter context again, and the group with this ID.
    fn reload(&mut self, group: Option<String>) -> cli::Result<()> {
        let context = self.server.error_context();
        self.parameter_context = self.api.parameter_context(&self.pipeline.name).context(&context)?;
        self.group = None;
        if let Some(group) = group {
            self.defaults = self.api.property_defaults(&group).context(&context)?;
            let snapshot = self.api.snapshot(&group).context(&context)?;
            self.group = Some((group, snapshot));
        }

        Ok(())
    }

    fn group_id(&self) -> Option<String> {
        self.group.as_ref().map(|(id, _)| id.clone())
    }

    fn live_state(&self) -> LiveState<'_> {
        let parameters = self.parameter_context.as_ref().map(|context| &context.parameters);
        LiveState::new(self.group.as_ref().map(|(_, snapshot)| snapshot), parameters, &self.defaults)
    }

    /// Adds the live flow's manual components and settings to `flow`.
    fn with_manual_changes(&self, flow: &Value) -> Result<Value, Box<Finding>> {
        let Some((_, live_flow)) = &self.group else { return Ok(flow.clone()) };
        // Only overridden properties are kept: given all its defaults, NiFi leaves a service enabled, and
        // then fails to update it.
        let should_keep = |class: &str, name: &str, value: &Value| {
            flow::is_manual_property(class, name) && self.defaults.is_overridden(class, name, value)
        };
        nifi::merge(flow, live_flow, &should_keep).map_err(|lost| {
            ADDED_COMPONENTS_RULE.pass_if(&self.pipeline.name, false).with_current(lost.join(", ")).into()
        })
    }

    /// Returns the names of the groups outside the pipeline's that use its parameter context.
    fn other_users_of_context(&self) -> Vec<&str> {
        let group = self.group.as_ref().map(|(id, _)| id.as_str());
        self.parameter_context.as_ref().map_or_default(|context| context.bound_groups_outside(group))
    }

    fn build_plan(&self, secrets: SecretSelection) -> cli::Result<Plan> {
        let name = &self.pipeline.name;
        let parameters = parameters::required_updates(
            &self.pipeline,
            &self.desired_flow,
            self.parameter_context.as_ref(),
            secrets,
        )?;

        let mut findings = Vec::new();
        if self.group.as_ref().is_some_and(|(_, live)| !flow::is_rendered_for(live, name)) {
            findings.push(FOREIGN_GROUP_RULE.pass_if(name, false));
        }

        let flow = match self.with_manual_changes(&self.desired_flow) {
            Ok(flow) => flow,
            Err(finding) => {
                findings.push(*finding);
                self.desired_flow.clone()
            }
        };

        let mut plan = Plan { flow, parameters, findings };
        if let Some(context) = &self.parameter_context {
            self.check_context_owner(context, &mut plan);
            self.remove_unused_parameters(context, &mut plan);
        }
        Ok(plan)
    }

    /// Adds a finding if the plan would overwrite the parameters of another flow.
    fn check_context_owner(&self, context: &ParameterContext, plan: &mut Plan) {
        let name = &self.pipeline.name;
        // Users may create the context beforehand to hold the secrets, and may use the rendered one in their
        // own groups.
        let other_groups = self.other_users_of_context();
        let is_foreign = match self.group {
            Some(_) => other_groups.contains(&name.as_str()),
            None => !other_groups.is_empty() || context.description != flow::RENDERED_COMMENT,
        };

        let overwritten: Vec<_> = plan
            .parameters
            .iter()
            .filter(|(_, update)| !parameters::value(update.before.as_ref()).is_null())
            .map(|(name, _)| name.as_str())
            .collect();
        if is_foreign && !overwritten.is_empty() {
            let current = format!("other values of {}", overwritten.join(", "));
            plan.findings.push(FOREIGN_CONTEXT_RULE.pass_if(name, false).with_current(current));
        }
    }

    /// Plans to delete the rendered parameters that nothing uses any longer. A secret stays, with a warning.
    fn remove_unused_parameters(&self, context: &ParameterContext, plan: &mut Plan) {
        if !self.other_users_of_context().is_empty() {
            return;
        }

        let desired_parameters = parameters::rendered_parameters(&self.desired_flow, &self.pipeline);
        let flow_json = plan.flow["flowContents"].to_string();
        for (name, parameter) in &context.parameters {
            let is_desired = desired_parameters.contains_key(name.as_str());
            let is_referenced =
                ["#{", "#{'"].iter().any(|prefix| flow_json.contains(&format!("{prefix}{name}")));
            if !parameters::is_rendered(parameter) || is_desired || is_referenced {
                continue;
            }

            if parameters::holds_secret(parameter) {
                let target = format!("parameter {name} of {}", self.pipeline.name);
                plan.findings.push(LEFT_OVER_SECRET_RULE.finding(&target, Status::Warn));
            } else {
                let deletion = Update { before: Some(parameters::writable_fields(parameter)), after: None };
                plan.parameters.insert(name.clone(), deletion);
            }
        }
    }

    /// Returns one change record for each source, one for the shared components, and one for the parameters.
    fn changes(&self, plan: &Plan) -> Vec<Change> {
        let live_state = self.live_state();
        let planned_settings = live_state.settings_of(Some(&plan.flow));

        let mut texts_by_group: BTreeMap<String, (String, String)> = BTreeMap::new();
        for (name, value) in &live_state.settings {
            let (old, _) = texts_by_group.entry(group_path(name)).or_default();
            *old += &format!("{name}: {value}\n");
        }
        for (name, value) in &planned_settings {
            let (_, new) = texts_by_group.entry(group_path(name)).or_default();
            *new += &format!("{name}: {value}\n");
        }

        let name = &self.pipeline.name;
        let flow_changes = texts_by_group
            .into_iter()
            .filter_map(|(path, (old, new))| change_record(format!("{name}{path}"), &old, &new));
        flow_changes.chain(self.parameter_change(&plan.parameters)).collect()
    }

    fn parameter_change(&self, updates: &Updates) -> Option<Change> {
        let mut old_values = FlowSettings::new();
        let mut new_values = FlowSettings::new();
        for (name, update) in updates {
            let before = parameters::display_value(update.before.as_ref());
            let after = parameters::display_value(update.after.as_ref());

            // A renewed secret looks the same before and after, so it is shown as added.
            let looks_different = before != after;
            if looks_different && let Some(before) = before {
                old_values.insert(name.clone(), before);
            }
            if let Some(after) = after {
                new_values.insert(name.clone(), after);
            }
        }

        let target = format!("parameters of {}", self.pipeline.name);
        change_record(target, &format_settings(&old_values), &format_settings(&new_values))
    }

    pub(crate) fn plan(&self, secrets: SecretSelection, out: &mut Out) -> cli::Result {
        let plan = self.build_plan(secrets)?;
        if out.emit_findings(&plan.findings)? == Answer::No {
            return Ok(Answer::No);
        }
        let changes = self.changes(&plan);
        for change in &changes {
            out.emit(change)?;
        }
        Ok(Answer::from(changes.is_empty()))
    }

    pub(crate) fn diff(&self, out: &mut Out) -> cli::Result {
        let plan = self.build_plan(SecretSelection::None)?;
        let live_state = self.live_state();
        let mut desired_settings = live_state.settings_of(Some(&plan.flow));
        let mut live_settings = live_state.settings;
        for (name, update) in &plan.parameters {
            let key = format!("parameters.{name}");
            if let Some(text) = parameters::display_value(update.after.as_ref()) {
                desired_settings.insert(key.clone(), text);
            }
            if let Some(text) = parameters::display_value(update.before.as_ref()) {
                live_settings.insert(key, text);
            }
        }

        let mut paths: Vec<_> = desired_settings.keys().chain(live_settings.keys()).collect();
        paths.sort();
        paths.dedup();

        let mut is_equal =
            out.emit_findings(plan.findings.iter().filter(|finding| finding.is_failing()))? == Answer::Yes;
        for path in paths.into_iter().filter(|path| desired_settings.get(*path) != live_settings.get(*path)) {
            is_equal = false;
            let before = desired_settings.get(path).cloned();
            let after = live_settings.get(path).cloned();
            out.emit(&Difference { path: path.clone(), before, after })?;
        }
        Ok(Answer::from(is_equal))
    }

    pub(crate) fn apply(
        &mut self,
        secrets: SecretSelection,
        journal_dir: &Path,
        out: &mut Out,
    ) -> cli::Result {
        let plan = self.build_plan(secrets)?;
        if out.emit_findings(&plan.findings)? == Answer::No {
            return Ok(Answer::No);
        }

        let changes = self.changes(&plan);
        let journal = Journal::new(journal_dir, &self.pipeline.name, &self.parent_id);
        let url = self.server.url();
        let unfinished_apply = journal.unfinished(&self.live_state()).filter(|entry| entry.is_for(&url));
        if changes.is_empty() && unfinished_apply.is_none() {
            return Ok(Answer::Yes);
        }

        let mut entry = unfinished_apply.unwrap_or_else(|| JournalEntry {
            before: self.group.as_ref().map(|(_, live)| nifi::rendered_part(live)),
            had_parameters: self.parameter_context.is_some(),
            url: Some(url),
            ..JournalEntry::default()
        });
        if !changes.is_empty() {
            entry.record_changes(&plan.flow, &plan.parameters);
            journal.begin(&entry)?;
            let desired_flow = self.desired_flow.clone();
            self.converge(&desired_flow, &plan.parameters)?;
        }

        entry.after = self.live_state().settings;
        entry.pending_flow = None;
        journal.finish(&entry)?;
        for change in &changes {
            out.emit(change)?;
        }

        let remaining_changes = self.changes(&self.build_plan(SecretSelection::Missing)?);
        out.emit_findings(
            remaining_changes.iter().map(|change| INEFFECTIVE_CHANGE_RULE.pass_if(&change.target, false)),
        )
    }

    /// Writes a flow and its parameters, and reads them back. Parameters exist before the flow that uses
    /// them, and are deleted after it.
    fn converge(&mut self, flow: &Value, updates: &Updates) -> cli::Result<()> {
        let context = format!("changing {}", self.pipeline.name);
        let had_context = self.parameter_context.is_some();
        self.write_parameters(updates, |update| update.after.is_some())?;

        let group = if let Some(group) = self.group_id() {
            let merged_flow =
                self.with_manual_changes(flow).map_err(|finding| Error::invalid(&context, finding.why))?;
            let live_state = self.live_state();
            if live_state.settings_of(Some(&merged_flow)) != live_state.settings {
                let processors = self.api.processor_statuses(&group).context(&context)?;
                self.api.replace_group(&group, &merged_flow).context(&context)?;
                control::start_added_processors(&self.api, &group, &processors).context(&context)?;
            }
            group
        } else {
            self.api.create_group(&self.parent_id, &self.pipeline.name, flow).context(&context)?
        };
        self.reload(Some(group))?;
        // If there was no parameter context, the first call above wrote nothing, so all updates are written now.
        self.write_parameters(updates, |update| !had_context || update.after.is_none())
    }

    /// Writes the selected updates, and reloads the live state. Does nothing while there is no parameter context.
    fn write_parameters(
        &mut self,
        updates: &Updates,
        should_write: impl Fn(&Update) -> bool,
    ) -> cli::Result<()> {
        let selected_updates = updates.iter().filter(|(_, update)| should_write(update));
        let requests: Vec<_> = selected_updates
            .map(|(name, update)| parameters::update_request(name, update.after.as_ref()))
            .collect();
        if requests.is_empty() {
            return Ok(());
        }

        let Some(context) = self.parameter_context.as_ref() else {
            return Ok(());
        };
        self.api
            .set_parameters(&context.id, &requests)
            .context(format!("changing {}", self.pipeline.name))?;
        self.reload(self.group_id())
    }

    /// Restores the flow and the parameters from before the last apply.
    pub(crate) fn undo(&mut self, journal_dir: &Path, out: &mut Out) -> cli::Result {
        let name = self.pipeline.name.clone();
        let journal = Journal::new(journal_dir, &name, &self.parent_id);
        let entry = match self.undoable_apply(&journal)? {
            UndoDecision::Revert(entry) => entry,
            UndoDecision::Refuse { code, reason, hint } => {
                cli::warn_with_hint(format!("undoing the change of {name}: {code}: {reason}"), hint);
                StepReporter::new(out).failed("undo", code)?;
                return Ok(Answer::No);
            }
        };

        let settings_before = self.live_state().settings;
        // If the flow is deleted, keep the parameters that another group has started to use.
        let is_shared = entry.before.is_none() && !self.other_users_of_context().is_empty();
        let reverts = if is_shared { Updates::new() } else { entry.reverts(&self.live_state()) };
        match entry.before.clone() {
            Some(mut before) => {
                if entry.url.is_some() {
                    // NiFi would add the snapshot's parameters, also those that users have deleted since.
                    before["parameterContexts"] = serde_json::json!({});
                }
                self.converge(&before, &reverts)?;
            }
            None => self.remove_group(entry.had_parameters, &reverts)?,
        }

        let live_state = self.live_state();
        let flow_change = change_record(
            name.clone(),
            &format_settings(&settings_before),
            &format_settings(&live_state.settings),
        );
        for change in flow_change.into_iter().chain(self.parameter_change(&reverts)) {
            out.emit(&change)?;
        }

        let restored_flow = entry
            .before
            .as_ref()
            .map(|before| self.with_manual_changes(before).unwrap_or_else(|_| before.clone()));
        let is_flow_restored = live_state.settings_of(restored_flow.as_ref()) == live_state.settings;
        let are_parameters_restored = is_shared || entry.reverts(&live_state).is_empty();
        if !is_flow_restored || !are_parameters_restored {
            return out.emit_findings([INEFFECTIVE_CHANGE_RULE.pass_if(&name, false)]);
        }

        journal.discard(&entry)?;
        Ok(Answer::Yes)
    }

    /// Finds the last apply, and refuses if it had another target, or if users have changed the flow since.
    fn undoable_apply(&self, journal: &Journal) -> cli::Result<UndoDecision> {
        if journal.is_only_for_other_parents() {
            let reason = "the last apply changed another NiFi or parent group".to_owned();
            return Ok(UndoDecision::other_target(reason));
        }

        let Some(entry) = journal.last_apply(&self.live_state())? else {
            let reason = "the flow was changed by another user".to_owned();
            return Ok(UndoDecision::changed_since(reason, "nifi-flow diff shows the change"));
        };
        if !entry.is_for(&self.server.url()) {
            let reason = format!("the last apply changed {}", entry.url.unwrap_or_default());
            return Ok(UndoDecision::other_target(reason));
        }

        let lost_components = match (&entry.before, &self.group) {
            (Some(before), _) => match self.with_manual_changes(before) {
                Ok(_) => String::new(),
                Err(finding) => finding.current.unwrap_or_default(),
            },
            (None, Some((_, live))) => nifi::added_components(&live["flowContents"]).join(", "),
            (None, None) => String::new(),
        };
        if !lost_components.is_empty() {
            let reason = format!("a user has added {lost_components}");
            return Ok(UndoDecision::changed_since(reason, "move or delete that in NiFi"));
        }

        Ok(UndoDecision::Revert(Box::new(entry)))
    }

    /// Deletes the group. Its parameter context is deleted too, unless it existed before the apply, has
    /// parameters that a user added, or is used by another group.
    fn remove_group(&mut self, had_context: bool, reverts: &Updates) -> cli::Result<()> {
        let error_context = format!("undoing the change of {}", self.pipeline.name);
        if let Some(group) = self.group_id() {
            self.api.delete_group(&group).context(&error_context)?;
            self.reload(None)?;
        }

        let Some(context) = &self.parameter_context else { return Ok(()) };
        if !self.other_users_of_context().is_empty() {
            return Ok(());
        }
        if had_context || !context.parameters.values().all(parameters::is_rendered) {
            return self.write_parameters(reverts, |_| true);
        }

        self.api.delete_parameter_context(&context.id).context(&error_context)?;
        self.reload(None)
    }
}

/// Returns `/SOURCE` for a setting in the group of a source, and nothing for a shared one.
fn group_path(setting: &str) -> String {
    match setting.split_once('/') {
        Some((group, _)) => format!("/{group}"),
        None => String::new(),
    }
}

fn format_settings(settings: &FlowSettings) -> String {
    settings.iter().flat_map(|(name, value)| [name, ": ", value, "\n"]).collect()
}

fn change_record(target: String, old: &str, new: &str) -> Option<Change> {
    if old == new {
        return None;
    }

    let action = match (old, new) {
        ("", _) => Action::Create,
        (_, "") => Action::Delete,
        _ => Action::Update,
    };

    let sha256 = |text: &str| if text.is_empty() { None } else { Some(files::sha256_hex(text.as_bytes())) };
    let diff = similar::TextDiff::from_lines(old, new).unified_diff().context_radius(0).to_string();
    let before_sha256 = sha256(old);
    let after_sha256 = sha256(new);
    Some(Change { target, path: None, action, before_sha256, after_sha256, diff: Some(diff) })
}
