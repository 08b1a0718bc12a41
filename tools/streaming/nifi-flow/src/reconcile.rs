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

    fn reload(&mut self, group: Option<String>) -> cli::Result<()> {
        let context = self.server.error_context();
        self.parameter_context = self.api.parameter_context(&self.pipeline.name).context(&context)?;
        self.group = None;
        if let Some(group) = group {
            let processors = self.api.processors(&group).context(&context)?;
            let services = self.api.services(&group).context(&context)?;
            self.defaults = PropertyDefaults::from_components(&processors, &services);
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
        let mut parameters = parameters::required_updates(
            &self.pipeline,
            &self.desired_flow,
            self.parameter_context.as_ref(),
            secrets,
        )?;

        let mut findings = Vec::new();
        if self.group.as_ref().is_some_and(|(_, live)| !flow::is_rendered_for(live, name)) {
            findings.push(FOREIGN_GROUP_RULE.pass_if(name, false));
        }

        let flow = self.with_manual_changes(&self.desired_flow).unwrap_or_else(|finding| {
            findings.push(*finding);
            self.desired_flow.clone()
        });
        let Some(context) = &self.parameter_context else { return Ok(Plan { flow, parameters, findings }) };

        // Users may create the context beforehand to hold the secrets, and may use the rendered one in their
        // own groups.
        let other_groups = self.other_users_of_context();
        let is_foreign = match self.group {
            Some(_) => other_groups.contains(&name.as_str()),
            None => !other_groups.is_empty() || context.description != flow::RENDERED_COMMENT,
        };
        let overwritten_parameters =
            parameters.iter().filter(|(_, update)| !parameters::value(update.before.as_ref()).is_null());
        let overwritten_parameters: Vec<_> = overwritten_parameters.map(|(name, _)| name.as_str()).collect();

        if is_foreign && !overwritten_parameters.is_empty() {
            findings.push(
                FOREIGN_CONTEXT_RULE
                    .pass_if(name, false)
                    .with_current(format!("other values of {}", overwritten_parameters.join(", "))),
            );
        }

        let rendered_parameters = parameters::rendered_parameters(&self.desired_flow, &self.pipeline);
        let flow_json = flow["flowContents"].to_string();
        for (parameter, live_parameter) in
            context.parameters.iter().filter(|(_, live_parameter)| parameters::is_rendered(live_parameter))
        {
            let is_referenced =
                ["#{", "#{'"].iter().any(|prefix| flow_json.contains(&format!("{prefix}{parameter}")));
            if rendered_parameters.contains_key(parameter.as_str())
                || is_referenced
                || !other_groups.is_empty()
            {
                continue;
            }

            if parameters::holds_secret(live_parameter) {
                findings.push(
                    LEFT_OVER_SECRET_RULE.finding(&format!("parameter {parameter} of {name}"), Status::Warn),
                );
            } else {
                parameters.insert(
                    parameter.clone(),
                    Update { before: Some(parameters::writable_fields(live_parameter)), after: None },
                );
            }
        }

        Ok(Plan { flow, parameters, findings })
    }

    /// Returns one change record for each source, one for the shared components, and one for the parameters.
    fn changes(&self, plan: &Plan) -> Vec<Change> {
        let live_state = self.live_state();
        let group_path =
            |setting: &str| setting.split_once('/').map_or(String::new(), |(group, _)| format!("/{group}"));
        let mut texts_by_group: BTreeMap<String, [String; 2]> = BTreeMap::new();
        for (side, settings) in
            [&live_state.settings, &live_state.settings_of(Some(&plan.flow))].into_iter().enumerate()
        {
            for (name, value) in settings {
                texts_by_group.entry(group_path(name)).or_default()[side] += &format!("{name}: {value}\n");
            }
        }

        let name = &self.pipeline.name;
        let flow_changes = texts_by_group
            .into_iter()
            .filter_map(|(path, [old, new])| change_record(format!("{name}{path}"), &old, &new));
        flow_changes.chain(self.parameter_change(&plan.parameters)).collect()
    }

    fn parameter_change(&self, updates: &Updates) -> Option<Change> {
        let mut display_values = [FlowSettings::new(), FlowSettings::new()];
        for (name, update) in updates {
            let before = parameters::display_value(update.before.as_ref());
            let after = parameters::display_value(update.after.as_ref());
            // A renewed secret looks the same before and after.
            display_values[0].extend(
                before.filter(|before| Some(before) != after.as_ref()).map(|text| (name.clone(), text)),
            );
            display_values[1].extend(after.map(|text| (name.clone(), text)));
        }

        change_record(
            format!("parameters of {}", self.pipeline.name),
            &format_settings(&display_values[0]),
            &format_settings(&display_values[1]),
        )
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
            let to_setting = |parameter: Option<&Value>| {
                parameters::display_value(parameter).map(|text| (format!("parameters.{name}"), text))
            };
            desired_settings.extend(to_setting(update.after.as_ref()));
            live_settings.extend(to_setting(update.before.as_ref()));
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
        self.write_parameters(updates, |update| !had_context || update.after.is_none())
    }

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
        let mut refuse = |code: &str, reason: &str, hint: &str| -> cli::Result {
            cli::warn_with_hint(format!("undoing the change of {name}: {code}: {reason}"), hint);
            StepReporter::new(out).failed("undo", code)?;
            Ok(Answer::No)
        };

        let options_hint = "give undo the same --url and --parent-group as apply";
        if journal.is_only_for_other_parents() {
            return refuse(
                "other-target",
                "the last apply changed another NiFi or parent group",
                options_hint,
            );
        }

        let Some(entry) = journal.last_apply(&self.live_state())? else {
            return refuse(
                "changed_since",
                "the flow was changed by another user",
                "nifi-flow diff shows the change",
            );
        };
        if !entry.is_for(&self.server.url()) {
            let reason = format!("the last apply changed {}", entry.url.unwrap_or_default());
            return refuse("other-target", &reason, options_hint);
        }

        let added_components = match (&entry.before, &self.group) {
            (Some(before), _) => self.with_manual_changes(before).err().and_then(|finding| finding.current),
            (None, Some((_, live))) => Some(nifi::added_components(&live["flowContents"]).join(", ")),
            (None, None) => None,
        };
        if let Some(added_components) =
            added_components.filter(|added_components| !added_components.is_empty())
        {
            return refuse(
                "changed_since",
                &format!("a user has added {added_components}"),
                "move or delete that in NiFi",
            );
        }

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
        if live_state.settings_of(restored_flow.as_ref()) != live_state.settings
            || !is_shared && !entry.reverts(&live_state).is_empty()
        {
            return out.emit_findings([INEFFECTIVE_CHANGE_RULE.pass_if(&name, false)]);
        }

        journal.discard(&entry)?;
        Ok(Answer::Yes)
    }

    /// Deletes the group. Its parameter context is deleted too, unless it existed before the apply, has
    /// parameters that a user added, or is used by another group.
    fn remove_group(&mut self, had_context: bool, reverts: &Updates) -> cli::Result<()> {
        let error_context = format!("undoing the change of {}", self.pipeline.name);
        if let Some(group) = self.group_id() {
            self.api.delete_group(&group).context(&error_context)?;
            self.reload(None)?;
        }

        let Some(context) =
            self.parameter_context.as_ref().filter(|_| self.other_users_of_context().is_empty())
        else {
            return Ok(());
        };
        if had_context || !context.parameters.values().all(parameters::is_rendered) {
            return self.write_parameters(reverts, |_| true);
        }

        self.api.delete_parameter_context(&context.id).context(&error_context)?;
        self.reload(None)
    }
}

fn format_settings(settings: &FlowSettings) -> String {
    settings.iter().flat_map(|(name, value)| [name, ": ", value, "\n"]).collect()
}

fn change_record(target: String, old: &str, new: &str) -> Option<Change> {
    let action = match (old, new) {
        (old, new) if old == new => return None,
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
