//! Runs diff, plan, apply and undo against a NiFi.

use std::collections::BTreeMap;
use std::path::Path;

use cli::{Answer, Context, Error, Out, StepReporter};
use nifi::{Api, ParameterContext, PropertyDefaults, Version};
use pipeline::Pipeline;
use records::{Action, Change, Difference, Finding, Rule, Severity, Status};
use serde_json::Value;

use crate::kept::{Kept, Lines, Observed, Place};
use crate::parameters::{self, Secrets, Update, Updates};
use crate::server::Server;
use crate::{How, flow};

const TOOL: &str = env!("CARGO_PKG_NAME");
const OTHER_GROUP: Rule =
    Rule::new(TOOL, "other-owner", Severity::High, "this process group was not created for this pipeline")
        .fix("rename the group or the pipeline, or choose another parent with --parent-group");
const OTHER_CONTEXT: Rule = Rule::new(
    TOOL,
    "other-owner",
    Severity::High,
    "the parameter context of this name belongs to another flow",
)
.fix("rename the pipeline: NiFi has one parameter context for each name");
const ADDED: Rule = Rule::new(
    TOOL,
    "added-components",
    Severity::High,
    "the change would remove or break what a user has added",
)
.fix("move or delete these components in NiFi");
const INEFFECTIVE: Rule =
    Rule::new(TOOL, "in-effect", Severity::High, "NiFi accepted the change, but it is not in effect")
        .fix("diff shows the difference");
const LEFT_OVER: Rule = Rule::new(TOOL, "left-over", Severity::Low, "the flow no longer uses this secret")
    .fix("delete the parameter in NiFi");

/// A NiFi, and the flow that the document wants in it.
pub(crate) struct Site<'a> {
    server: &'a Server,
    api: Api,
    pipeline: Pipeline,
    within: String,
    /// The ID and the snapshot of the pipeline's group.
    group: Option<(String, Value)>,
    context: Option<ParameterContext>,
    defaults: PropertyDefaults,
    wanted: Value,
}

/// What apply would do.
struct Plan {
    /// The rendered flow, with what users have added.
    flow: Value,
    parameters: Updates,
    /// If one of them fails, nothing is changed.
    findings: Vec<Finding>,
}

impl<'a> Site<'a> {
    pub(crate) fn open(server: &'a Server, how: &How) -> cli::Result<Self> {
        let pipeline = how.pipeline()?;
        let api = server.api()?;
        let version: Version = api.version().context(server.asking())?;
        let wanted = flow::render(&pipeline, how, &version)
            .map_err(|wrong| Error::invalid_all(format!("rendering {}", pipeline.name), wrong))?;
        let (within, group) =
            api.find_group(server.parent_group.as_deref(), &pipeline.name).context(server.asking())?;
        let defaults = PropertyDefaults::default();
        let mut site = Self { server, api, pipeline, within, group: None, context: None, defaults, wanted };
        site.refresh(group)?;
        Ok(site)
    }

    fn refresh(&mut self, group: Option<String>) -> cli::Result<()> {
        let asking = self.server.asking();
        self.context = self.api.parameter_context(&self.pipeline.name).context(&asking)?;
        self.group = None;
        if let Some(group) = group {
            let processors = self.api.processors(&group).context(&asking)?;
            let services = self.api.services(&group).context(&asking)?;
            self.defaults = PropertyDefaults::from_components(&processors, &services);
            let snapshot = self.api.snapshot(&group).context(&asking)?;
            self.group = Some((group, snapshot));
        }
        Ok(())
    }

    fn group_id(&self) -> Option<String> {
        self.group.as_ref().map(|(id, _)| id.clone())
    }

    fn observed(&self) -> Observed<'_> {
        let parameters = self.context.as_ref().map(|context| &context.parameters);
        Observed::new(self.group.as_ref().map(|(_, snapshot)| snapshot), parameters, &self.defaults)
    }

    /// Adds the live flow's manual components and settings to `flow`.
    fn merged(&self, flow: &Value) -> Result<Value, Box<Finding>> {
        let Some((_, live)) = &self.group else { return Ok(flow.clone()) };
        // Given all its defaults, NiFi leaves a service enabled, and then fails to update it.
        let keeps = |class: &str, name: &str, value: &Value| {
            flow::is_manual_property(class, name) && self.defaults.is_overridden(class, name, value)
        };
        nifi::merge(flow, live, &keeps)
            .map_err(|lost| ADDED.pass_if(&self.pipeline.name, false).with_current(lost.join(", ")).into())
    }

    /// Returns the names of the groups outside the pipeline's that use its parameter context.
    fn other_users_of_context(&self) -> Vec<&str> {
        let group = self.group.as_ref().map(|(id, _)| id.as_str());
        self.context.as_ref().map(|context| context.bound_groups_outside(group)).unwrap_or_default()
    }

    fn decide(&self, secrets: Secrets) -> cli::Result<Plan> {
        let name = &self.pipeline.name;
        let mut parameters =
            parameters::updates(&self.pipeline, &self.wanted, self.context.as_ref(), secrets)?;
        let mut findings = Vec::new();
        if self.group.as_ref().is_some_and(|(_, live)| !flow::is_rendered_for(live, name)) {
            findings.push(OTHER_GROUP.pass_if(name, false));
        }
        let flow = self.merged(&self.wanted).unwrap_or_else(|finding| {
            findings.push(*finding);
            self.wanted.clone()
        });
        let Some(context) = &self.context else { return Ok(Plan { flow, parameters, findings }) };

        // Users may create the context beforehand to hold the secrets, and may use ours in their own groups.
        let others = self.other_users_of_context();
        let is_foreign = match self.group {
            Some(_) => others.contains(&name.as_str()),
            None => !others.is_empty() || context.description != flow::COMMENT,
        };
        let overwritten =
            parameters.iter().filter(|(_, update)| !parameters::value(update.before.as_ref()).is_null());
        let overwritten: Vec<_> = overwritten.map(|(name, _)| name.as_str()).collect();
        if is_foreign && !overwritten.is_empty() {
            findings.push(
                OTHER_CONTEXT
                    .pass_if(name, false)
                    .with_current(format!("other values of {}", overwritten.join(", "))),
            );
        }

        let (rendered, text) =
            (parameters::rendered(&self.wanted, &self.pipeline), flow["flowContents"].to_string());
        for (parameter, live) in context.parameters.iter().filter(|(_, live)| parameters::is_rendered(live)) {
            let is_referenced =
                ["#{", "#{'"].iter().any(|start| text.contains(&format!("{start}{parameter}")));
            if rendered.contains_key(parameter.as_str()) || is_referenced || !others.is_empty() {
                continue;
            }
            if parameters::holds_secret(live) {
                findings.push(LEFT_OVER.finding(&format!("parameter {parameter} of {name}"), Status::Warn));
            } else {
                parameters.insert(
                    parameter.clone(),
                    Update { before: Some(parameters::writable(live)), after: None },
                );
            }
        }
        Ok(Plan { flow, parameters, findings })
    }

    /// Returns one record for each source, one for what they share, and one for the parameters.
    fn changes(&self, plan: &Plan) -> Vec<Change> {
        let observed = self.observed();
        let part = |line: &str| line.split_once('/').map_or(String::new(), |(group, _)| format!("/{group}"));
        let mut parts: BTreeMap<String, [String; 2]> = BTreeMap::new();
        for (at, lines) in [&observed.lines, &observed.lines_of(Some(&plan.flow))].into_iter().enumerate() {
            for (name, value) in lines {
                parts.entry(part(name)).or_default()[at] += &format!("{name}: {value}\n");
            }
        }
        let name = &self.pipeline.name;
        let flow =
            parts.into_iter().filter_map(|(part, [old, new])| change(format!("{name}{part}"), &old, &new));
        flow.chain(self.parameter_change(&plan.parameters)).collect()
    }

    fn parameter_change(&self, updates: &Updates) -> Option<Change> {
        let mut texts = [Lines::new(), Lines::new()];
        for (name, update) in updates {
            let (before, after) =
                (parameters::shown(update.before.as_ref()), parameters::shown(update.after.as_ref()));
            // A renewed secret looks the same before and after.
            texts[0].extend(
                before.filter(|before| Some(before) != after.as_ref()).map(|text| (name.clone(), text)),
            );
            texts[1].extend(after.map(|text| (name.clone(), text)));
        }
        change(format!("parameters of {}", self.pipeline.name), &text(&texts[0]), &text(&texts[1]))
    }

    pub(crate) fn plan(&self, secrets: Secrets, out: &mut Out) -> cli::Result {
        let plan = self.decide(secrets)?;
        if out.emit_findings(&plan.findings)? == Answer::No {
            return Ok(Answer::No);
        }
        let changes = self.changes(&plan);
        changes.iter().try_for_each(|change| out.emit(change))?;
        Ok(Answer::from(changes.is_empty()))
    }

    pub(crate) fn diff(&self, out: &mut Out) -> cli::Result {
        let (plan, observed) = (self.decide(Secrets::None)?, self.observed());
        let (mut ours, mut there) = (observed.lines_of(Some(&plan.flow)), observed.lines);
        for (name, update) in &plan.parameters {
            let line = |parameter: Option<&Value>| {
                parameters::shown(parameter).map(|text| (format!("parameters.{name}"), text))
            };
            ours.extend(line(update.after.as_ref()));
            there.extend(line(update.before.as_ref()));
        }
        let mut paths: Vec<_> = ours.keys().chain(there.keys()).collect();
        paths.sort();
        paths.dedup();
        let mut same =
            out.emit_findings(plan.findings.iter().filter(|finding| finding.is_failing()))? == Answer::Yes;
        for path in paths.into_iter().filter(|path| ours.get(*path) != there.get(*path)) {
            same = false;
            let (before, after) = (ours.get(path).cloned(), there.get(path).cloned());
            out.emit(&Difference { path: path.clone(), before, after })?;
        }
        Ok(Answer::from(same))
    }

    pub(crate) fn apply(&mut self, secrets: Secrets, keep: &Path, out: &mut Out) -> cli::Result {
        let plan = self.decide(secrets)?;
        if out.emit_findings(&plan.findings)? == Answer::No {
            return Ok(Answer::No);
        }
        let changes = self.changes(&plan);
        let place = Place::of(keep, &self.pipeline.name, &self.within);
        let url = self.server.url()?;
        let unfinished = place.unfinished(&self.observed()).filter(|kept| kept.is_for(&url));
        if changes.is_empty() && unfinished.is_none() {
            return Ok(Answer::Yes);
        }
        let mut kept = unfinished.unwrap_or_else(|| Kept {
            before: self.group.as_ref().map(|(_, live)| nifi::rendered_part(live)),
            had_parameters: self.context.is_some(),
            url: Some(url),
            ..Kept::default()
        });
        if !changes.is_empty() {
            kept.add(&plan.flow, &plan.parameters);
            place.begin(&kept)?;
            let wanted = self.wanted.clone();
            self.converge(&wanted, &plan.parameters)?;
        }
        (kept.after, kept.wanted) = (self.observed().lines, None);
        place.finish(&kept)?;
        changes.iter().try_for_each(|change| out.emit(change))?;
        let left = self.changes(&self.decide(Secrets::Missing)?);
        out.emit_findings(left.iter().map(|change| INEFFECTIVE.pass_if(&change.target, false)))
    }

    /// Writes a flow and its parameters, and reads them back. Parameters exist before the flow that uses
    /// them, and are deleted after it.
    fn converge(&mut self, flow: &Value, updates: &Updates) -> cli::Result<()> {
        let doing = format!("changing {}", self.pipeline.name);
        let had_context = self.context.is_some();
        self.write_parameters(updates, |update| update.after.is_some())?;
        let group = if let Some(group) = self.group_id() {
            let merged = self.merged(flow).map_err(|finding| Error::invalid(&doing, finding.why))?;
            let observed = self.observed();
            if observed.lines_of(Some(&merged)) != observed.lines {
                self.api.replace_group(&group, &merged).context(&doing)?;
            }
            group
        } else {
            self.api.create_group(&self.within, &self.pipeline.name, flow).context(&doing)?
        };
        self.refresh(Some(group))?;
        self.write_parameters(updates, |update| !had_context || update.after.is_none())
    }

    fn write_parameters(&mut self, updates: &Updates, is_due: impl Fn(&Update) -> bool) -> cli::Result<()> {
        let due = updates.iter().filter(|(_, update)| is_due(update));
        let requests: Vec<_> =
            due.map(|(name, update)| parameters::request(name, update.after.as_ref())).collect();
        let Some(context) = self.context.as_ref().filter(|_| !requests.is_empty()) else { return Ok(()) };
        self.api
            .set_parameters(&context.id, &requests)
            .context(format!("changing {}", self.pipeline.name))?;
        self.refresh(self.group_id())
    }

    /// Restores what the last apply found.
    pub(crate) fn undo(&mut self, keep: &Path, out: &mut Out) -> cli::Result {
        let name = self.pipeline.name.clone();
        let place = Place::of(keep, &name, &self.within);
        let mut refuse = |error: &str, why: &str, hint: &str| -> cli::Result {
            cli::warn_with_hint(format!("undoing the change of {name}: {error}: {why}"), hint);
            StepReporter::new(out).failed("undo", error)?;
            Ok(Answer::No)
        };
        let same_options = "give undo the same --url and --parent-group as apply";
        if place.is_only_for_other_parents() {
            return refuse(
                "other-target",
                "the last apply changed another NiFi or parent group",
                same_options,
            );
        }
        let Some(kept) = place.last(&self.observed())? else {
            return refuse(
                "changed_since",
                "the flow was changed by another user",
                "nifi-flow diff shows the change",
            );
        };
        if !kept.is_for(&self.server.url()?) {
            let why = format!("the last apply changed {}", kept.url.unwrap_or_default());
            return refuse("other-target", &why, same_options);
        }
        let added = match (&kept.before, &self.group) {
            (Some(before), _) => self.merged(before).err().and_then(|finding| finding.current),
            (None, Some((_, live))) => Some(nifi::added_components(&live["flowContents"]).join(", ")),
            (None, None) => None,
        };
        if let Some(added) = added.filter(|added| !added.is_empty()) {
            return refuse(
                "changed_since",
                &format!("a user has added {added}"),
                "move or delete that in NiFi",
            );
        }

        let there = self.observed().lines;
        // Parameters that another group has begun to use stay when their flow is deleted.
        let is_shared = kept.before.is_none() && !self.other_users_of_context().is_empty();
        let reverts = if is_shared { Updates::new() } else { kept.reverts(&self.observed()) };
        match kept.before.clone() {
            Some(mut before) => {
                if kept.url.is_some() {
                    // NiFi would add the snapshot's parameters, also those that users have deleted since.
                    before["parameterContexts"] = serde_json::json!({});
                }
                self.converge(&before, &reverts)?;
            }
            None => self.remove(kept.had_parameters, &reverts)?,
        }
        let observed = self.observed();
        let flow = change(name.clone(), &text(&there), &text(&observed.lines));
        flow.into_iter().chain(self.parameter_change(&reverts)).try_for_each(|change| out.emit(&change))?;
        let restored =
            kept.before.as_ref().map(|before| self.merged(before).unwrap_or_else(|_| before.clone()));
        if observed.lines_of(restored.as_ref()) != observed.lines
            || !is_shared && !kept.reverts(&observed).is_empty()
        {
            return out.emit_findings([INEFFECTIVE.pass_if(&name, false)]);
        }
        place.forget(&kept)?;
        Ok(Answer::Yes)
    }

    /// Deletes the group, and its parameter context unless that was there before or holds more now.
    fn remove(&mut self, had_context: bool, reverts: &Updates) -> cli::Result<()> {
        let doing = format!("undoing the change of {}", self.pipeline.name);
        if let Some(group) = self.group_id() {
            self.api.delete_group(&group).context(&doing)?;
            self.refresh(None)?;
        }
        let Some(context) = self.context.as_ref().filter(|_| self.other_users_of_context().is_empty()) else {
            return Ok(());
        };
        if had_context || !context.parameters.values().all(parameters::is_rendered) {
            return self.write_parameters(reverts, |_| true);
        }
        self.api.delete_parameter_context(&context.id).context(&doing)?;
        self.refresh(None)
    }
}

fn text(lines: &Lines) -> String {
    lines.iter().flat_map(|(name, value)| [name, ": ", value, "\n"]).collect()
}

fn change(target: String, old: &str, new: &str) -> Option<Change> {
    let action = match (old, new) {
        (old, new) if old == new => return None,
        ("", _) => Action::Create,
        (_, "") => Action::Delete,
        _ => Action::Update,
    };
    let sha256 = |text: &str| (!text.is_empty()).then(|| files::sha256_hex(text.as_bytes()));
    let diff = similar::TextDiff::from_lines(old, new).unified_diff().context_radius(0).to_string();
    let (before_sha256, after_sha256) = (sha256(old), sha256(new));
    Some(Change { target, path: None, action, before_sha256, after_sha256, diff: Some(diff) })
}
