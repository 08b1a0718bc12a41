//! From a topic to standard output or another topic.

use std::collections::BTreeMap;
use std::time::{Duration, Instant};

use kafka::{Cluster, Consumer, Event, Isolation, Message};
use process::Stop;

use crate::form::{self, Bad, Form, Load};
use crate::job::{Begin, Every, Job, Place, Until};
use crate::print::Print;
use crate::progress::{Ended, Pace, Progress, Result, told};
use crate::rejects::{Rejection, Rejects};
use crate::target::Target;

/// Relays until the end that was asked for, a signal, or a failure.
pub(crate) fn relay(
    job: &Job,
    topic: &str,
    stop: &Stop,
    progress: &mut Progress,
    print: &mut Print,
) -> Result<()> {
    let doing = format!("reading topic {topic}");
    let cluster = job.connection.cluster().map_err(told(&doing))?;
    let places = cluster.known(topic).map_err(told(&doing))?.places();
    let ends = match job.until {
        None | Some(Until::Count(_)) => None,
        Some(Until::End) => Some(cluster.ends_by_now(&places).map_err(told(&doing))?),
        Some(Until::Since(time_ms)) => Some(cluster.since(&places, time_ms).map_err(told(&doing))?),
    };
    let target = match &job.to {
        Place::Pipe => None,
        Place::Topic(name) => Some(Target::open(job, name)?),
    };
    let rejects = Rejects::open(job.reject.as_ref())?;
    let consumer = reader(job, topic).map_err(told(&doing))?;
    let there = places.len();
    let parts = places.into_iter().map(|place| {
        let end = ends.as_ref().and_then(|ends| ends.get(&place).copied());
        Part::new(place, end)
    });
    let mut relay = Relay {
        job,
        doing,
        stop,
        cluster,
        consumer,
        parts: parts.collect(),
        there,
        target,
        rejects,
        progress,
        print,
        pace: Pace::of(job.rate),
        writer: message::Writer::default(),
        line: Vec::new(),
        pending: Pending::default(),
        taken: false,
        told: false,
        begun: false,
        came: Instant::now(),
        committed: Instant::now(),
        asked: Instant::now(),
        looked: Instant::now(),
    };
    if job.group.is_none() {
        let all: Vec<_> = relay.parts.iter().map(|part| part.place.clone()).collect();
        relay.take(&all)?;
    }
    let went = relay.until_replaced(topic);
    let ended = relay.finish(went);
    if let Some(target) = &relay.target {
        relay.progress.to = target.delivered();
    }
    relay.rejects.flush()?;
    if ended.is_ok() && relay.parts.iter().any(|part| part.assigned) && job.group.is_some() {
        relay.consumer.leave();
    }
    ended
}

fn reader(job: &Job, topic: &str) -> kafka::Result<Consumer> {
    match &job.group {
        Some(group) => {
            let instance = job.txn_id.as_deref();
            Consumer::subscribed(&job.connection, group, instance, Isolation::Committed, &[topic])
        }
        None => Consumer::assigned(&job.connection, None, Isolation::Committed, &BTreeMap::new()),
    }
}

/// A partition that is read.
struct Part {
    place: kafka::Place,
    assigned: bool,
    /// Where it ends, if the run does.
    end: Option<i64>,
    /// All there is was read, for now.
    at_end: bool,
    /// The offset of the next message.
    next: i64,
    /// What was read since the last commit.
    run: Option<kafka::Run>,
    /// Whether `next` is to be committed.
    moved: bool,
}

impl Part {
    fn new(place: kafka::Place, end: Option<i64>) -> Self {
        Self { place, assigned: false, end, at_end: false, next: 0, run: None, moved: false }
    }

    /// Whether there is nothing more to be read in it.
    fn is_done(&self) -> bool {
        self.end.is_some_and(|end| self.next >= end)
    }
}

/// Makes room for these: the topic may have got more partitions since the run began.
fn grow(parts: &mut Vec<Part>, places: &[kafka::Place]) {
    // Where an end was asked for, nothing of a new one lies before it.
    let end = parts.first().and_then(|part| part.end).map(|_| 0);
    for place in places {
        while let Ok(number) = i32::try_from(parts.len())
            && number <= place.partition
        {
            parts.push(Part::new(kafka::Place::new(&place.topic, number), end));
        }
    }
}

/// What was done since the last commit.
#[derive(Default)]
struct Pending {
    read: u64,
    rejected: u64,
}

struct Relay<'a, 'o> {
    job: &'a Job,
    doing: String,
    stop: &'a Stop,
    cluster: Cluster,
    consumer: Consumer,
    /// By their numbers.
    parts: Vec<Part>,
    /// How many there were when the run began.
    there: usize,
    target: Option<Target>,
    rejects: Rejects,
    progress: &'a mut Progress,
    print: &'a mut Print<'o>,
    pace: Pace,
    writer: message::Writer,
    line: Vec<u8>,
    pending: Pending,
    /// Whether somebody has said what to read.
    taken: bool,
    /// Whether it was looked at whether the group begins anew.
    told: bool,
    /// Whether the group is yet to be told where the latest was when we began.
    begun: bool,
    /// When a message came last.
    came: Instant,
    committed: Instant,
    /// When we asked last how far the others are.
    asked: Instant,
    /// When we looked last for partitions that were added.
    looked: Instant,
}

/// How long a transaction may be open where only messages are counted.
const LONGEST: Duration = Duration::from_secs(10);

/// How often partitions that were added are looked for, where no group tells of them.
const LOOK: Duration = Duration::from_secs(10);

/// How many messages go by between two looks at the clock.
const STRIDE: u32 = 1000;

impl Relay<'_, '_> {
    /// Relays, and joins the group again if that fences us although no other run has taken over.
    fn until_replaced(&mut self, topic: &str) -> Result<()> {
        loop {
            let went = self.through();
            let (Err(Ended::Fenced(_)), Some(target)) = (&went, &mut self.target) else { return went };
            let group = self.consumer.group_metadata().map_err(told(&self.doing))?;
            if target.is_replaced(self.job, &kafka::Place::new(topic, 0), group)? {
                return went;
            }
            cli::warn(format!("{}: {}", self.doing, kafka::JOINING_AGAIN));
            self.let_fall();
            (self.taken, self.came) = (false, Instant::now());
            self.consumer = reader(self.job, topic).map_err(told(&self.doing))?;
        }
    }

    fn through(&mut self) -> Result<()> {
        loop {
            if self.is_done()? || self.print.is_closed() {
                return Ok(());
            }
            self.interrupted()?;
            if self.is_due() {
                self.commit()?;
            }
            if self.job.group.is_none() && self.looked.elapsed() >= LOOK {
                self.look()?;
            }
            if let Some(wait) = self.pace.hold() {
                self.stop.sleep(wait);
                self.came = Instant::now();
            } else if !self.some(Duration::ZERO)? {
                // Nobody waits for what is in our hands.
                self.print.flush()?;
                if !self.some(Duration::from_millis(50))? {
                    self.stalled()?;
                }
            }
        }
    }

    /// Relays what is there; false if nothing was.
    fn some(&mut self, timeout: Duration) -> Result<bool> {
        let mut any = false;
        for _ in 0..STRIDE {
            let step = match self
                .consumer
                .poll(if any { Duration::ZERO } else { timeout })
                .map_err(told(&self.doing))?
            {
                Event::Nothing => return Ok(any),
                Event::Message(message) => {
                    let Some(part) =
                        usize::try_from(message.partition()).ok().and_then(|n| self.parts.get_mut(n))
                    else {
                        continue;
                    };
                    let offset = message.offset();
                    if !part.assigned || part.end.is_some_and(|end| offset >= end) {
                        part.next = part.next.max(part.end.unwrap_or(part.next));
                        continue;
                    }
                    let bytes = message.value().map_or(0, <[u8]>::len);
                    let number = self.progress.read + self.pending.read + 1;
                    let bad = pass(
                        &message,
                        self.job.form,
                        self.target.as_mut(),
                        self.print,
                        &mut self.writer,
                        &mut self.line,
                    )?;
                    if let Some(bad) = bad {
                        self.line.clear();
                        write(&message, &mut self.writer, &mut self.line);
                        let rejection = Rejection {
                            line: number,
                            bad: &bad,
                            row: &self.line,
                            row_bytes: self.line.len() as u64,
                            message: Some(&message),
                        };
                        let doing =
                            format!("{}/{} offset {offset}, message", self.doing, part.place.partition);
                        self.rejects.put(&doing, &rejection, self.target.as_ref())?;
                        self.pending.rejected += 1;
                    }
                    self.pending.read += 1;
                    part.next = offset + 1;
                    part.moved = true;
                    part.at_end = false;
                    let run = part.run.get_or_insert(kafka::Run { first: offset, last: offset, count: 0 });
                    run.last = offset;
                    run.count += 1;
                    any = true;
                    Step::Message(bytes)
                }
                Event::End(place, offset) => Step::End(place, offset),
                Event::Assigned(places) => Step::Take(places),
                Event::Revoked(_) => Step::LetGo,
            };
            match step {
                Step::Message(bytes) => {
                    if self.pace.spend(bytes) || self.is_full() {
                        break;
                    }
                }
                Step::End(place, offset) => {
                    if let Some(part) =
                        usize::try_from(place.partition).ok().and_then(|n| self.parts.get_mut(n))
                    {
                        part.at_end = true;
                        if part.assigned && part.next < offset {
                            part.next = offset;
                            part.moved = true;
                        }
                    }
                    return Ok(true);
                }
                Step::Take(places) => {
                    self.take(&places)?;
                    return Ok(true);
                }
                Step::LetGo => {
                    self.let_go()?;
                    return Ok(true);
                }
            }
        }
        if any {
            self.came = Instant::now();
        }
        Ok(true)
    }

    /// Reads partitions that were added, beside the others.
    fn look(&mut self) -> Result<()> {
        self.looked = Instant::now();
        // Brokers that are away may come back; then they are asked again.
        let found = self.parts.first().and_then(|part| self.cluster.topic(&part.place.topic).ok());
        let places = found.map(|topic| topic.places()).unwrap_or_default();
        if places.len() <= self.parts.len() {
            return Ok(());
        }
        self.commit()?;
        self.take(&places[self.parts.len()..])
    }

    /// A group without offsets is a new one, or one that was away for so long that Kafka has forgotten
    /// them: then the topic that is written to has been copied to before.
    fn tell_of_beginning(&self, places: &[kafka::Place]) -> Result<()> {
        let (Some(group), Place::Topic(to)) = (&self.job.group, &self.job.to) else { return Ok(()) };
        let all: Vec<_> = self.parts.iter().map(|part| part.place.clone()).chain(places.to_vec()).collect();
        if self.job.begin == Begin::Latest
            || !self.consumer.committed(&all).map_err(told(&self.doing))?.is_empty()
        {
            return Ok(());
        }
        let there = self.cluster.known(to).map_err(told(&self.doing))?.places();
        if self.cluster.ends(&there).map_err(told(&self.doing))?.values().any(|end| *end > 0) {
            cli::warn_hint(
                format!(
                    "{}: group {group} has no offsets, so it starts over, but {to} already has messages",
                    self.doing
                ),
                "if the group is not new, Kafka has deleted its offsets (offsets.retention.minutes), and messages will be duplicated",
            );
        }
        Ok(())
    }

    /// Begins to read these: where the group has come to, or where it was said.
    fn take(&mut self, places: &[kafka::Place]) -> Result<()> {
        if !self.told {
            self.told = true;
            self.tell_of_beginning(places)?;
        }
        let mut from = self.whereabouts(places)?;
        if self.job.group.is_none() {
            let ours = self.parts.iter().filter(|part| part.assigned);
            from.extend(ours.map(|part| (part.place.clone(), part.next)));
        }
        grow(&mut self.parts, places);
        for part in &mut self.parts {
            part.assigned = from.contains_key(&part.place);
            (part.at_end, part.run) = (false, None);
            // Where the latest was is committed at once: the next run would pass over what comes till then.
            // A file is written by every run, also if nothing comes.
            part.moved = part.assigned && (self.job.begin == Begin::Latest || self.job.keeps);
            self.begun |= part.moved && self.job.group.is_some();
            if let Some(offset) = from.get(&part.place) {
                part.next = *offset;
            }
        }
        for part in self.parts.iter().filter(|part| part.is_done()) {
            from.remove(&part.place);
        }
        self.taken = true;
        self.came = Instant::now();
        self.consumer.take(&from).map_err(told(&self.doing))
    }

    /// The group wants them back: what was read of them is finished first.
    fn let_go(&mut self) -> Result<()> {
        if self.consumer.has_lost() {
            self.forget()?;
        } else {
            self.commit()?;
        }
        self.parts.iter_mut().for_each(|part| part.assigned = false);
        self.taken = false;
        self.came = Instant::now();
        self.consumer.let_go().map_err(told(&self.doing))
    }

    /// Others have the partitions: they read again what we could not commit.
    fn forget(&mut self) -> Result<()> {
        if let Some(target) = &mut self.target {
            target.abort().map_err(told(target.doing().to_owned()))?;
        }
        self.let_fall();
        Ok(())
    }

    fn let_fall(&mut self) {
        self.pending = Pending::default();
        for part in &mut self.parts {
            (part.assigned, part.moved, part.run) = (false, false, None);
        }
    }

    /// The transaction has no end: a new writer breaks it off, and what was in it is read again.
    fn begin_again(&mut self) -> Result<()> {
        let ours: Vec<_> =
            self.parts.iter().filter(|part| part.assigned).map(|part| part.place.clone()).collect();
        self.let_fall();
        if let Some(target) = &mut self.target {
            cli::note(format!(
                "{}: no group coordinator within the time limit: starting again",
                target.doing()
            ));
            target.again(self.job)?;
        }
        self.take(&ours)
    }

    /// Everything read is out, then the group's offsets move on; with transactions both at once.
    fn commit(&mut self) -> Result<()> {
        (self.committed, self.begun) = (Instant::now(), false);
        if !self.parts.iter().any(|part| part.moved) {
            return self.print.flush();
        }
        self.rejects.flush()?;
        let next =
            self.parts.iter().filter(|part| part.moved).map(|part| (part.place.clone(), part.next)).collect();
        let done = match &mut self.target {
            Some(target) if self.job.txn_id.is_some() => {
                let group = self.consumer.group_metadata().map_err(told(&self.doing))?;
                target.commit(Some((&next, group)))
            }
            Some(target) => target.commit(None).and_then(|()| self.moved_on(&next)),
            None => {
                if !self.print.taken()? {
                    return Ok(());
                }
                self.moved_on(&next)
            }
        };
        match done {
            Err(kafka::Error::Rebalanced) if self.job.txn_id.is_some() => return self.forget(),
            Err(kafka::Error::Stuck) => return self.begin_again(),
            // Without transactions what was written stays, and others will read it again.
            Ok(()) | Err(kafka::Error::Rebalanced) => {}
            Err(error) => {
                return Err(told(self.target.as_ref().map_or(self.doing.as_str(), Target::doing))(error));
            }
        }
        self.print.keep(self.parts.iter().map(|part| (part.place.clone(), part.next)).collect())?;
        self.count();
        Ok(())
    }

    fn moved_on(&self, next: &BTreeMap<kafka::Place, i64>) -> std::result::Result<(), kafka::Error> {
        if self.job.group.is_some() { self.consumer.commit(next) } else { Ok(()) }
    }

    /// What was pending is done.
    fn count(&mut self) {
        let Pending { read, rejected } = std::mem::take(&mut self.pending);
        self.progress.read += read;
        self.progress.rejected += rejected;
        self.progress.out += read - rejected;
        for part in &mut self.parts {
            part.moved = false;
            if let Some(run) = part.run.take() {
                let all =
                    self.progress.from.entry(part.place.clone()).or_insert(kafka::Run { count: 0, ..run });
                all.add(run);
            }
        }
    }

    /// After the end, or a failure: what is in our hands is finished or broken off.
    fn finish(&mut self, went: Result<()>) -> Result<()> {
        match went {
            Ok(()) => self.commit().inspect_err(|_| self.break_off()),
            Err(Ended::Stopped(why)) => {
                self.commit().inspect_err(|_| self.break_off())?;
                // Who reads without an end has come to it.
                if why.is_none() && self.job.until.is_none() { Ok(()) } else { Err(Ended::Stopped(why)) }
            }
            // A bad message: what came before it is out.
            Err(Ended::Failed(error)) if error.status() == 2 => {
                if self.commit().is_err() {
                    self.break_off();
                }
                Err(error.into())
            }
            Err(ended) => {
                self.break_off();
                Err(ended)
            }
        }
    }

    fn break_off(&mut self) {
        if let Some(target) = &mut self.target {
            let _ = target.abort();
        }
    }

    fn interrupted(&self) -> Result<()> {
        match (self.stop.requested(), self.stop.is_over()) {
            (false, _) => Ok(()),
            (true, false) => Err(Ended::Stopped(None)),
            (true, true) => Err(Ended::Stopped(Some(self.stop.why().to_owned()))),
        }
    }

    fn stalled(&self) -> Result<()> {
        let Some(patience) = self.job.stall.filter(|patience| self.came.elapsed() > *patience) else {
            return Ok(());
        };
        let waits = |part: &&Part| part.assigned && !part.at_end && !part.is_done();
        let why = match self.parts.iter().find(waits) {
            Some(part) => format!("nothing received from {} for {} s", part.place, patience.as_secs()),
            None if !self.taken => format!("the group assigned no partitions for {} s", patience.as_secs()),
            None => return Ok(()),
        };
        let error = self.consumer.explain(kafka::Error::Other(why));
        Err(Ended::Stopped(Some(format!("stalled: {error}"))))
    }

    fn is_due(&self) -> bool {
        match self.job.every {
            _ if self.begun => true,
            Every::Time(time) => self.committed.elapsed() >= time,
            // A transaction is not left open while nothing comes.
            Every::Messages(_) => {
                let since =
                    self.came.elapsed() > Duration::from_secs(1) || self.committed.elapsed() > LONGEST;
                self.is_full() || since && self.pending.read > 0
            }
        }
    }

    /// Whether so many messages are pending as there should be, or the last of those wanted.
    fn is_full(&self) -> bool {
        let due = matches!(self.job.every, Every::Messages(count) if self.pending.read >= count);
        due || self.has_counted()
    }

    fn has_counted(&self) -> bool {
        matches!(self.job.until, Some(Until::Count(count)) if self.progress.read + self.pending.read >= count)
    }

    /// Whether all that was asked for was read, by us and the other members of the group.
    fn is_done(&mut self) -> Result<bool> {
        if self.job.until.is_none() {
            return Ok(false);
        }
        if self.has_counted() {
            return Ok(true);
        }
        if !self.taken || self.parts.iter().any(|part| part.end.is_none() || part.assigned && !part.is_done())
        {
            return Ok(false);
        }
        let others: Vec<_> = self.parts.iter().filter(|part| !part.assigned).collect();
        if others.is_empty() {
            return Ok(true);
        }
        if self.asked.elapsed() < Duration::from_millis(200) {
            return Ok(false);
        }
        self.asked = Instant::now();
        // They may be waiting for us as well.
        let places: Vec<_> = others.iter().map(|part| part.place.clone()).collect();
        self.commit()?;
        // What a member has that is gone will be given to us.
        let come = self.whereabouts(&places)?;
        let has = |part: &Part| part.end.is_some_and(|end| come.get(&part.place) >= Some(&end));
        Ok(self.parts.iter().filter(|part| !part.assigned).all(has))
    }

    /// Where the group has come to in these; where it has no offset, where it would begin.
    fn whereabouts(&self, places: &[kafka::Place]) -> Result<BTreeMap<kafka::Place, i64>> {
        let doing = || told(&self.doing);
        let mut from = BTreeMap::new();
        if self.job.group.is_some() {
            let committed = self.consumer.committed(places).map_err(doing())?;
            from.extend(committed.into_iter().map(|(place, committed)| (place, committed.offset)));
        }
        if let Some(state) = &self.print.state {
            for (place, end) in self.cluster.ends(places).map_err(doing())? {
                // A topic that ends before was made anew, and is read from its beginning.
                match state.kept.next.get(&place.to_string()) {
                    Some(next) if *next <= end => drop(from.insert(place, *next)),
                    Some(next) => cli::warn(format!(
                        "{}: {place} ends at offset {end}, before {next} of the state: it was created again, or this is another cluster; starting over",
                        self.doing
                    )),
                    None => {}
                }
            }
        }
        let new = places.iter().filter(|place| !from.contains_key(place)).cloned();
        // All of a partition that was added since the run began is later than the latest was.
        let is_later = |place: &kafka::Place| {
            let number = usize::try_from(place.partition).unwrap_or_default();
            self.job.begin == Begin::Latest && number >= self.there
        };
        let (later, new): (Vec<_>, Vec<_>) = new.partition(is_later);
        from.extend(self.cluster.begins(&later).map_err(doing())?);
        from.extend(
            match self.job.begin {
                Begin::Earliest => self.cluster.begins(&new),
                Begin::Latest => self.cluster.ends(&new),
                Begin::Since(time_ms) => self.cluster.since(&new, time_ms),
            }
            .map_err(doing())?,
        );
        Ok(from)
    }
}

enum Step {
    Message(usize),
    End(kafka::Place, i64),
    Take(Vec<kafka::Place>),
    LetGo,
}

/// Hands a message on; `Some` says why it cannot be.
#[inline]
fn pass(
    message: &Message,
    form: Form,
    target: Option<&mut Target>,
    print: &mut Print,
    writer: &mut message::Writer,
    line: &mut Vec<u8>,
) -> Result<Option<Bad>> {
    if let Some(target) = target {
        return target.send(Load {
            partition: Some(message.partition()),
            time_ms: message.time_ms(),
            key: message.key().map(Into::into),
            value: message.value().map(Into::into),
            headers: message.headers().map(|(name, value)| (name.into(), value.map(Into::into))).collect(),
        });
    }
    if form == Form::Raw {
        match form::raw(message.value()) {
            Err(bad) => return Ok(Some(bad)),
            Ok(value) => print.line(value)?,
        }
    } else {
        line.clear();
        write(message, writer, line);
        print.line(line)?;
    }
    Ok(None)
}

fn write(message: &Message, writer: &mut message::Writer, line: &mut Vec<u8>) {
    let parts = message::Parts {
        topic: Some(message.topic()),
        partition: Some(message.partition()),
        offset: Some(message.offset()),
        time_ms: message.time_ms(),
        key: message.key(),
        value: message.value(),
    };
    writer.write(&parts, message.headers(), line);
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_partition_that_is_new_is_read_like_the_others() {
        let place = |number| kafka::Place::new("V", number);
        let mut parts = vec![Part::new(place(0), None)];
        grow(&mut parts, &[place(3), place(0)]);
        assert!(parts.iter().zip(0..).all(|(part, number)| part.place == place(number)));
        assert_eq!((parts.len(), parts[3].is_done()), (4, false));
        let mut parts = vec![Part::new(place(0), Some(7))];
        grow(&mut parts, &[place(1)]);
        assert!(parts[1].is_done() && !parts[0].is_done());
    }
}
