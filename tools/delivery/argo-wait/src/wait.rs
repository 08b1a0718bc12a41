//! Asking, watching, and when to give up.

use std::time::{Duration, Instant};

use cli::{Answer, Error, Out, Result, RunContext};
use delivery_records::App;
use fault::FaultKind;

use crate::application::{Application, Operation};
use crate::clone::{Clone, Kin};
use crate::judge::{Standing, Wanted, is_same, judge};
use crate::place::{Name, Place};

/// The first pause before another question, and the longest.
const PAUSES: (Duration, Duration) = (Duration::from_millis(200), Duration::from_secs(5));

/// Somebody who waits.
pub(crate) struct Wait<'a> {
    name: &'a Name,
    /// The name, for people.
    target: String,
    wanted: Wanted,
    /// Who knows which commits will do for those.
    clone: Option<Clone>,
    /// How long it may be degraded.
    grace: Duration,
    look: RunContext,
    /// Since when it is.
    degraded: Option<Instant>,
    /// What was printed last.
    told: Option<App>,
    /// What is still missing.
    missing: String,
}

impl<'a> Wait<'a> {
    pub(crate) fn new(
        name: &'a Name,
        wanted: Wanted,
        clone: Option<Clone>,
        grace: Duration,
        look: RunContext,
    ) -> Self {
        let target = name.namespace.iter().chain([&name.name]).cloned().collect::<Vec<_>>().join("/");
        let missing = String::new();
        Self { name, target, wanted, clone, grace, look, degraded: None, told: None, missing }
    }

    /// Asks first: of an application that is there already no change comes (argo-cd#12211).
    pub(crate) fn run(mut self, place: &Place, out: &mut Out) -> Result {
        let mut idle = 0;
        while !self.is_over() {
            let asked = Instant::now();
            match place.ask(self.name) {
                Ok(Some(app)) => {
                    if let Some(answer) = self.watch(place, &app, out)? {
                        return Ok(answer);
                    }
                }
                Ok(None) => return self.nobody(out),
                // Who has answered once may be starting anew.
                Err(error) if self.told.is_some() && error.kind() == FaultKind::Unavailable => {
                    if idle == 0 && !self.is_over() {
                        cli::warn(error.to_string());
                    }
                }
                Err(error) => return Err(error),
            }
            // Changes that end at once are asked for less and less often.
            idle = if asked.elapsed() < PAUSES.1 { idle + 1 } else { 0 };
            let pause = process::backoff_delay(PAUSES.0, PAUSES.1, idle.max(1));
            self.look.stop.sleep(pause.min(self.until().saturating_duration_since(Instant::now())));
        }
        self.late(out)
    }

    /// Judges what is there, then every change; none if it has to be asked for again.
    fn watch(&mut self, place: &Place, app: &Application, out: &mut Out) -> Result<Option<Answer>> {
        if let Some(name) = self.wanted.no_commit().filter(|_| app.is_of_git()) {
            let why = format!("{name} is not a commit, and Argo CD only reports commits");
            return Err(Error::invalid("reading arguments", why).hint(format!("git rev-parse {name}")));
        }
        if let Some(answer) = self.see(app, out)? {
            return Ok(Some(answer));
        }
        let until = self.until();
        for app in place.watch(self.name, app, until).into_iter().flatten() {
            let answer = self.see(&app, out)?;
            // The grace may end before the watch does.
            if answer.is_some() || self.until() < until || self.is_over() {
                return Ok(answer);
            }
        }
        Ok(None)
    }

    /// Tells a change; the answer, once there is one.
    fn see(&mut self, app: &Application, out: &mut Out) -> Result<Option<Answer>> {
        let replaced = self.compare(app);
        let standing = judge(app, &self.wanted);
        let mut record = app.record(&self.target);
        let (answer, why) = match (standing, replaced) {
            (Standing::Coming(_), Some((wanted, by))) => {
                record.error = Some("replaced".to_owned());
                (Some(Answer::No), format!("{wanted} will never run: {by} has changed the files again"))
            }
            (Standing::There, _) => (Some(Answer::Yes), String::new()),
            (Standing::Failed(why), _) => {
                record.error = Some("failed".to_owned());
                (Some(Answer::No), format!("its sync failed: {why}"))
            }
            (Standing::Degraded(why), _) => {
                let since = *self.degraded.get_or_insert_with(Instant::now);
                let is_enough = since.elapsed() >= self.grace;
                record.error = is_enough.then(|| "degraded".to_owned());
                (is_enough.then_some(Answer::No), format!("it is degraded: {why}"))
            }
            (Standing::Coming(why), None) => {
                self.degraded = None;
                (None, why)
            }
        };
        if answer == Some(Answer::No) {
            cli::warn(format!("{}: {}{}", self.target, why.trim_end_matches(": "), names(&record)));
        }
        self.missing = conditions(app, why);
        self.tell(record, out)?;
        Ok(answer)
    }

    /// Learns which of its commits will do; a commit that is wanted and was replaced, and by which.
    fn compare(&mut self, app: &Application) -> Option<(String, String)> {
        let clone = self.clone.as_mut()?;
        let (files, now) = (app.files(), app.status.sync.revisions());
        let last = app.status.operation_state.iter().flat_map(Operation::revisions);
        let mut replaced = None;
        for there in now.iter().cloned().chain(last) {
            for wanted in self.wanted.revisions.iter().filter(|wanted| !is_same(&there, wanted)) {
                match clone.kin(wanted, &there, &files) {
                    Kin::Same => {
                        self.wanted.alike.insert((wanted.clone(), there.clone()));
                    }
                    Kin::Replaced if now.contains(&there) => {
                        replaced = Some((wanted.clone(), there.clone()));
                    }
                    Kin::Replaced | Kin::Other => {}
                }
            }
        }
        replaced
    }

    fn tell(&mut self, record: App, out: &mut Out) -> Result<()> {
        if self.told.as_ref() != Some(&record) {
            out.emit(&record)?;
            out.flush()?;
            self.told = Some(record);
        }
        Ok(())
    }

    /// When there is something to decide, whatever happens until then.
    fn until(&self) -> Instant {
        let grace = self.degraded.map(|since| since + self.grace);
        grace.map_or(self.look.deadline, |end| end.min(self.look.deadline))
    }

    fn is_over(&self) -> bool {
        self.look.stop.is_requested() || Instant::now() >= self.look.deadline
    }

    fn nobody(mut self, out: &mut Out) -> Result {
        let record =
            App { target: self.target.clone(), error: Some("not_found".to_owned()), ..App::default() };
        cli::warn(format!("{}: no such application, or no permission to see it", self.target));
        self.tell(record, out)?;
        Ok(Answer::No)
    }

    fn late(mut self, out: &mut Out) -> Result {
        let doing = format!("waiting for {}", self.target);
        if self.look.stop.is_requested() {
            return Err(Error::unavailable(doing, self.look.stop.reason()));
        }
        if let Some(told) = self.told.clone() {
            self.tell(App { error: Some("timeout".to_owned()), ..told }, out)?;
        }
        Err(Error::unavailable(doing, format!("time limit reached: {}", self.missing)))
    }
}

/// What is not well, for people.
fn names(record: &App) -> String {
    let names = record.bad_resources.iter().map(|it| match it.why.as_str() {
        "" => format!("{} {}", it.kind, it.name),
        why => format!("{} {} ({why})", it.kind, it.name),
    });
    let names = names.collect::<Vec<_>>().join(", ");
    if names.is_empty() { names } else { format!("; {names}") }
}

/// Why it does not come, where Argo CD knows: a repository that does not answer, manifests that make no sense.
fn conditions(app: &Application, why: String) -> String {
    let errors = app.status.conditions.iter().flatten().filter(|it| it.kind.ends_with("Error"));
    errors.fold(why, |why, it| format!("{why}; {}: {}", it.kind, it.message))
}
