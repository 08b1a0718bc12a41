//! A part of a flow, and the order in which a list of parts runs.

use platform::Role;

use crate::hosts::Hosts;
use crate::outcome::Outcome;
use crate::run::{Query, Run};

/// One job of a flow. `F` holds the flow's options, and the facts that its parts share.
///
/// A run first calls `hosts` and `preflight` of every part that is needed. If no finding forbids the run, it then calls
/// either `plan` or `apply` of each, in the same order, with the result of that part's preflight.
pub(crate) trait Part<F> {
    /// The result of the preflight, without which the part cannot be planned or applied.
    type Checked;

    /// Returns the name in the progress line and in `--part`; an empty one for a part that is not announced.
    fn name(&self) -> &str;

    /// Whether the part has any work in such a run.
    fn is_needed(&self, _: &Run) -> bool {
        true
    }

    /// Returns the commands that cluster-up looks for before any change.
    fn commands(&self, _: &Run) -> Commands {
        Commands::default()
    }

    /// Returns the prefixes of the document's keys that this part applies. A change of a key is complete when all parts
    /// with a matching prefix have run; if no part has one, when all parts have.
    fn keys(&self) -> &'static [&'static str] {
        &[]
    }

    /// Returns the settings and programs that it sets up under another name than its own, for the hint of `--part`.
    fn subjects(&self) -> &'static [&'static str] {
        &[]
    }

    fn hosts(&self, run: &Run, flow: &F) -> Hosts;

    /// Returns the commands that `preflight` and `plan` call on a running cluster that matches the document. A plan of
    /// cluster-up runs them all before the first preflight, so they must change nothing, and need no other to run first.
    fn queries(&self, _: &Run, _: &F, _: &Hosts) -> Vec<Query> {
        Vec::new()
    }

    /// Finds out what is to be done, and adds findings for all that would stop it. Changes nothing.
    fn preflight(&self, run: &mut Run, flow: &mut F, hosts: &Hosts) -> Outcome<Self::Checked>;

    /// Prints the changes that `apply` would make.
    fn plan(&self, run: &mut Run, flow: &mut F, hosts: &Hosts, checked: Self::Checked) -> Outcome;

    /// Makes the changes. The next run must be able to finish them after an interruption at any point.
    fn apply(&self, run: &mut Run, flow: &mut F, hosts: &Hosts, checked: Self::Checked) -> Outcome;
}

/// A part of an apply that has no preflight of its own. All its hosts finish it before the next begins.
pub(crate) struct Phase<F> {
    pub(crate) name: &'static str,
    /// Returns its hosts among the selected ones.
    pub(crate) hosts: fn(&Hosts) -> Hosts,
    pub(crate) work: fn(&mut Run, &F, &Hosts) -> Outcome,
}

impl<F> Part<F> for Phase<F> {
    type Checked = ();

    fn name(&self) -> &str {
        self.name
    }

    fn is_needed(&self, run: &Run) -> bool {
        !run.is_plan()
    }

    fn hosts(&self, run: &Run, _: &F) -> Hosts {
        (self.hosts)(&run.selected())
    }

    fn preflight(&self, _: &mut Run, _: &mut F, _: &Hosts) -> Outcome {
        Ok(())
    }

    fn plan(&self, _: &mut Run, _: &mut F, _: &Hosts, (): ()) -> Outcome {
        Ok(())
    }

    fn apply(&self, run: &mut Run, flow: &mut F, hosts: &Hosts, (): ()) -> Outcome {
        (self.work)(run, flow, hosts)
    }
}

/// The commands that a part runs.
#[derive(Default)]
pub(crate) struct Commands {
    /// The area that installs them, if it is not `cluster`.
    pub(crate) area: Option<&'static str>,
    pub(crate) local: Vec<&'static str>,
    /// The commands on the hosts, each for one role or for all hosts.
    pub(crate) remote: Vec<(Option<Role>, &'static str)>,
}

impl Commands {
    pub(crate) fn of_area(area: &'static str) -> Self {
        Self { area: Some(area), ..Self::default() }
    }

    pub(crate) fn locally_if(mut self, is_needed: bool, names: &[&'static str]) -> Self {
        if is_needed {
            self.local.extend(names);
        }
        self
    }

    pub(crate) fn on_all(mut self, names: &[&'static str]) -> Self {
        self.remote.extend(names.iter().map(|name| (None, *name)));
        self
    }

    pub(crate) fn on(mut self, role: Role, names: &[&'static str]) -> Self {
        self.remote.extend(names.iter().map(|name| (Some(role), *name)));
        self
    }

    pub(crate) fn on_nodes(self, names: &[&'static str]) -> Self {
        self.on(Role::ControlPlane, names).on(Role::Worker, names)
    }
}

type Work<'a, F> = Box<dyn FnOnce(&mut Run, &mut F) -> Outcome + 'a>;

/// A part that has its preflight's result, and can be planned or applied.
pub(crate) struct ReadyPart<'a, F> {
    pub(crate) name: &'a str,
    work: Work<'a, F>,
}

impl<F> ReadyPart<'_, F> {
    pub(crate) fn run(self, run: &mut Run, flow: &mut F) -> Outcome {
        (self.work)(run, flow)
    }
}

/// A [`Part`] without the type of its result, so that different parts fit into one list.
pub(crate) trait ListedPart<F> {
    fn title(&self) -> &str;
    fn takes_part(&self, run: &Run) -> bool;
    fn required_commands(&self, run: &Run) -> Commands;
    fn applies_key(&self, key: &str) -> bool;
    fn other_names(&self) -> &'static [&'static str];
    fn expected_queries(&self, run: &Run, flow: &F) -> Vec<Query>;
    fn prepare(&self, run: &mut Run, flow: &mut F) -> Outcome<ReadyPart<'_, F>>;
}

impl<F, P: Part<F, Checked: 'static>> ListedPart<F> for P {
    fn title(&self) -> &str {
        self.name()
    }

    fn takes_part(&self, run: &Run) -> bool {
        self.is_needed(run)
    }

    fn required_commands(&self, run: &Run) -> Commands {
        self.commands(run)
    }

    fn applies_key(&self, key: &str) -> bool {
        self.keys().iter().any(|prefix| key.starts_with(prefix))
    }

    fn other_names(&self) -> &'static [&'static str] {
        self.subjects()
    }

    fn expected_queries(&self, run: &Run, flow: &F) -> Vec<Query> {
        self.queries(run, flow, &self.hosts(run, flow))
    }

    fn prepare(&self, run: &mut Run, flow: &mut F) -> Outcome<ReadyPart<'_, F>> {
        let hosts = self.hosts(run, flow);
        let checked = self.preflight(run, flow, &hosts)?;

        let work: Work<'_, F> = Box::new(move |run, flow| {
            // An earlier part may have left a worker out.
            let hosts = run.available(&hosts);
            if !self.name().is_empty() {
                run.report.progress(self.name(), hosts.len());
            }
            if run.is_plan() {
                self.plan(run, flow, &hosts, checked)
            } else {
                self.apply(run, flow, &hosts, checked)
            }
        });
        Ok(ReadyPart { name: self.name(), work })
    }
}

pub(crate) type Parts<'a, F> = [&'a dyn ListedPart<F>];

impl Run {
    fn count_steps<F>(&self, parts: &Parts<F>) -> usize {
        parts.iter().filter(|part| part.takes_part(self) && !part.title().is_empty()).count()
    }

    /// Announces the preflight as the step before these parts.
    pub(crate) fn announce_preflight<F>(&mut self, name: &str, parts: &Parts<F>) {
        self.report.set_remaining_steps(1 + self.count_steps(parts));
        self.report.progress(name, self.hosts().len());
    }

    /// Runs the preflights of all parts. Unless a finding forbids it, then plans or applies the parts in order.
    pub(crate) fn run_parts<F>(&mut self, flow: &mut F, parts: &Parts<F>) -> Outcome {
        let ready_parts = self.prepare_parts(flow, parts)?;
        self.end_preflights(parts)?;
        for part in ready_parts {
            part.run(self, flow)?;
        }
        Ok(())
    }

    /// Runs the preflights of the parts that have work in this run.
    pub(crate) fn prepare_parts<'a, F>(
        &mut self,
        flow: &mut F,
        parts: &Parts<'a, F>,
    ) -> Outcome<Vec<ReadyPart<'a, F>>> {
        let mut ready_parts = Vec::new();
        for &part in parts {
            if part.takes_part(self) {
                ready_parts.push(part.prepare(self, flow)?);
            }
        }
        Ok(ready_parts)
    }

    /// Ends the run if a finding forbids it. Otherwise an apply may change the hosts from here on.
    pub(crate) fn end_preflights<F>(&mut self, parts: &Parts<F>) -> Outcome {
        self.finish_preflight()?;
        self.is_applying = !self.is_plan();
        self.report.set_remaining_steps(self.count_steps(parts));
        Ok(())
    }
}
