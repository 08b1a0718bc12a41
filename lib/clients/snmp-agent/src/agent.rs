//! A machine that is asked for values.

use std::ops::ControlFlow;

use snmp::{Oid, Pdu, PduType, Value, VarBind};

use crate::error::of_status;
use crate::exchange::Exchange;
use crate::{Access, Error, Result, Who};

/// How many names one question has.
const NAMES: usize = 24;

/// How long a machine has been up: everyone has it.
const UPTIME: &[u32] = &[1, 3, 6, 1, 2, 1, 1, 3, 0];

const CONTINUE: ControlFlow<()> = ControlFlow::Continue(());

/// A machine that is asked for values.
#[derive(Debug)]
pub struct Agent {
    exchange: Exchange,
    tries: u32,
    /// How many values an answer of a walk may have: fewer once some were too many.
    repetitions: u32,
    /// Whether it is asked for one value after the other: it knows no other question.
    is_plain: bool,
}

/// A name that a walk is not through with, by its place, and how far it has come.
type Open = (usize, Oid);

/// Who takes the values of a walk: the name it stands below, by its place, and the value, or why
/// there are no more of that name.
pub type Each<'a> = dyn FnMut(usize, Result<VarBind>) -> ControlFlow<()> + 'a;

impl Agent {
    /// The machine at an address, perhaps with a port. It is not asked yet.
    ///
    /// # Errors
    /// Fails if there is no such address.
    pub fn open(address: &str, access: &Access) -> Result<Self> {
        let exchange = Exchange::open(address, access)?;
        let is_plain = matches!(access.who, Who::Old(_));
        Ok(Self { exchange, tries: access.tries, repetitions: access.repetitions, is_plain })
    }

    /// Questions asked so far.
    pub fn requests(&self) -> u64 {
        self.exchange.asked
    }

    /// The values of these names, each with its own luck.
    ///
    /// # Errors
    /// Fails if the machine does not answer at all.
    pub fn get(&mut self, names: &[Oid]) -> Result<Vec<Result<Value>>> {
        Ok(self.each(PduType::Get, names)?.into_iter().map(|one| one.map(|binding| binding.value)).collect())
    }

    /// What comes next after each of these names.
    ///
    /// # Errors
    /// As [`Agent::get`].
    pub fn next(&mut self, names: &[Oid]) -> Result<Vec<Result<VarBind>>> {
        self.each(PduType::GetNext, names)
    }

    fn each(&mut self, kind: PduType, names: &[Oid]) -> Result<Vec<Result<VarBind>>> {
        let mut found = Vec::with_capacity(names.len());
        for names in names.chunks(NAMES) {
            let answer = self.exchange.ask(Pdu { kind, ..Pdu::request(names) }, self.tries)?;
            match (of_status(answer.error_status), names) {
                (None, _) if answer.bindings.len() == names.len() => {
                    found.extend(answer.bindings.into_iter().map(Ok));
                }
                (None, _) => {
                    return Err(Error::unavailable("protocol", "its answer does not match the request"));
                }
                (Some(error), [name]) if error.is_not_found() => {
                    found.push(Ok(VarBind { oid: name.clone(), value: Value::NoSuchObject }));
                }
                (Some(error), [_]) => found.push(Err(error)),
                // One of them is to blame, or they are too many.
                (Some(_), many) => {
                    let (some, others) = many.split_at(many.len() / 2);
                    found.extend(self.each(kind, some)?);
                    found.extend(self.each(kind, others)?);
                }
            }
        }
        Ok(found)
    }

    /// All values below these names, those of one name in their order. Names that end early do not
    /// keep the others from being read.
    ///
    /// # Errors
    /// Fails if the machine stops answering.
    pub fn walk(&mut self, names: &[Oid], each: &mut Each) -> Result<()> {
        self.go_on(names, names.iter().cloned().enumerate().collect(), each).map(|_| ())
    }

    /// Goes on from where each name has come to.
    fn go_on(&mut self, names: &[Oid], mut open: Vec<Open>, each: &mut Each) -> Result<ControlFlow<()>> {
        while !open.is_empty() {
            let after: Vec<_> = open.iter().map(|(_, last)| last.clone()).collect();
            let told = match self.bulk(&after) {
                Ok(answer) if answer.bindings.is_empty() => {
                    return Err(Error::unavailable("protocol", "its answer to a walk is empty"));
                }
                Ok(answer) => sort(names, &mut open, answer.bindings, each),
                Err(error) if !self.is_of_one(&error) => return Err(error),
                Err(error) => return self.one_by_one(names, open, error, each),
            };
            if told.is_break() {
                return Ok(told);
            }
        }
        Ok(CONTINUE)
    }

    /// One of these names is to blame: each goes on alone, until it is known which.
    fn one_by_one(
        &mut self,
        names: &[Oid],
        open: Vec<Open>,
        error: Error,
        each: &mut Each,
    ) -> Result<ControlFlow<()>> {
        if let [(name, _)] = open[..] {
            // Those who know no better word for the end are at it.
            return Ok(if error.is_not_found() { CONTINUE } else { each(name, Err(error)) });
        }
        for one in open {
            if self.go_on(names, vec![one], each)?.is_break() {
                return Ok(ControlFlow::Break(()));
            }
        }
        Ok(CONTINUE)
    }

    /// Whether an error says something of the names that were asked for, and not of the machine.
    /// Some are silent about one table alone.
    fn is_of_one(&mut self, error: &Error) -> bool {
        match error.code {
            "timeout" => self.exchange.is_answered && self.get(&[Oid::default().join(UPTIME)]).is_ok(),
            word => matches!(word, "absent" | "failed" | "forbidden" | "too-big"),
        }
    }

    /// Asks for many values at once, and for half as many each time that was too much.
    fn bulk(&mut self, after: &[Oid]) -> Result<Pdu> {
        let width = u32::try_from(after.len()).unwrap_or(u32::MAX).max(1);
        while !self.is_plain {
            // The first question is small: silence then means that nobody is there.
            let rows = if self.exchange.is_answered { (self.repetitions / width).max(1) } else { 1 };
            let question = Pdu { kind: PduType::GetBulk, error_index: rows, ..Pdu::request(after) };
            let answer = self.put(question, if rows > 1 { 1 } else { self.tries });
            let is_too_much =
                |error: &Error| matches!(error.code, "timeout" | "protocol" | "failed" | "too-big");
            if !answer.as_ref().is_err_and(is_too_much) {
                return answer;
            }
            if rows == 1 {
                // Some do not know this question at all.
                let plain = self.put(Pdu { kind: PduType::GetNext, ..Pdu::request(after) }, 1);
                self.is_plain = plain.is_ok();
                return plain.or(answer);
            }
            self.repetitions = rows * width / 2;
        }
        self.put(Pdu { kind: PduType::GetNext, ..Pdu::request(after) }, self.tries)
    }

    /// Puts a question whose answer has to be one.
    fn put(&mut self, question: Pdu, tries: u32) -> Result<Pdu> {
        let answer = self.exchange.ask(question, tries)?;
        of_status(answer.error_status).map_or(Ok(answer), Err)
    }
}

/// Hands over what an answer has for each name, and notes where each has come to. Names that have
/// come to their end are open no more.
fn sort(names: &[Oid], open: &mut Vec<Open>, bindings: Vec<VarBind>, each: &mut Each) -> ControlFlow<()> {
    let mut ended = vec![false; open.len()];
    for (at, binding) in bindings.into_iter().enumerate() {
        let at = at % open.len();
        let (name, last) = &mut open[at];
        if ended[at] {
            continue;
        }
        if binding.value == Value::EndOfMibView || binding.oid.strip_prefix(&names[*name]).is_none() {
            ended[at] = true;
        } else if binding.oid > *last {
            last.clone_from(&binding.oid);
            each(*name, Ok(binding))?;
        } else {
            ended[at] = true;
            let why = format!("its values repeat: after {last} comes {}", binding.oid);
            each(*name, Err(Error::invalid("loop", why)))?;
        }
    }
    let mut ended = ended.into_iter();
    open.retain(|_| !ended.next().unwrap_or_default());
    CONTINUE
}
