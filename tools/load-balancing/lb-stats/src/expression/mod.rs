//! Expressions of `--assert`: their syntax tree and evaluation.

mod call;
mod parse;

use std::fmt;
use std::str::FromStr;

use records::{Finding, Severity, Status};

pub(crate) use call::Snapshot;
use call::{Call, Value};

/// A parsed assertion, with its source text.
#[derive(Clone, Debug)]
pub(crate) struct Expression {
    source_text: String,
    root: Node,
}

#[derive(Clone, Debug, PartialEq, Eq)]
enum Node {
    Or(Box<Node>, Box<Node>),
    And(Box<Node>, Box<Node>),
    Not(Box<Node>),
    Compare(Term, Operator, Term),
}

#[derive(Clone, Debug, PartialEq, Eq)]
enum Term {
    Number(u64),
    Status(String),
    Call(Call),
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Operator {
    Less,
    LessOrEqual,
    Equal,
    NotEqual,
    GreaterOrEqual,
    Greater,
}

/// Error for a backend or server that haproxy does not have.
#[derive(Debug, PartialEq, Eq)]
pub(crate) struct UnknownName(String);

impl fmt::Display for UnknownName {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "haproxy has no {}", self.0)
    }
}

impl std::error::Error for UnknownName {}

impl FromStr for Expression {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        Ok(Self { source_text: text.to_owned(), root: parse::parse(text)? })
    }
}

impl fmt::Display for Expression {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.source_text)
    }
}

impl Expression {
    pub(crate) fn needs_servers(&self) -> bool {
        self.root.calls().iter().any(|call| !call.is_about_workers())
    }

    pub(crate) fn needs_workers(&self) -> bool {
        self.root.calls().iter().any(|call| call.is_about_workers())
    }

    /// Evaluates the assertion into a finding. The caller sets the finding's `target`.
    pub(crate) fn evaluate(&self, snapshot: &Snapshot) -> Result<Finding, UnknownName> {
        let is_true = self.root.evaluate(snapshot)?;
        let mut call_values = Vec::new();
        for call in self.root.calls() {
            let call_value = format!("{call} = {}", call.evaluate(snapshot)?);
            if !call_values.contains(&call_value) {
                call_values.push(call_value);
            }
        }

        Ok(Finding {
            tool: "lb-stats".into(),
            check: "assert".into(),
            status: if is_true { Status::Pass } else { Status::Fail },
            severity: Severity::High,
            current: Some(call_values.join(", ")),
            want: Some(self.source_text.clone()),
            why: "it was asserted".into(),
            ..Finding::default()
        })
    }
}

impl Node {
    fn evaluate(&self, snapshot: &Snapshot) -> Result<bool, UnknownName> {
        Ok(match self {
            // No short-circuiting, so that an unknown name on either side is always an error.
            Self::Or(a, b) => a.evaluate(snapshot)? | b.evaluate(snapshot)?,
            Self::And(a, b) => a.evaluate(snapshot)? & b.evaluate(snapshot)?,
            Self::Not(a) => !a.evaluate(snapshot)?,
            Self::Compare(a, operator, b) => operator.compare(&a.evaluate(snapshot)?, &b.evaluate(snapshot)?),
        })
    }

    fn calls(&self) -> Vec<&Call> {
        match self {
            Self::Or(a, b) | Self::And(a, b) => [a.calls(), b.calls()].concat(),
            Self::Not(a) => a.calls(),
            Self::Compare(a, _, b) => [a, b]
                .into_iter()
                .filter_map(|term| match term {
                    Term::Call(call) => Some(call),
                    _ => None,
                })
                .collect(),
        }
    }
}

impl Term {
    fn evaluate(&self, snapshot: &Snapshot) -> Result<Value, UnknownName> {
        match self {
            Self::Number(number) => Ok(Value::Number(*number)),
            Self::Status(status) => Ok(Value::Status(status.clone())),
            Self::Call(call) => call.evaluate(snapshot),
        }
    }

    fn is_status(&self) -> bool {
        match self {
            Self::Number(_) => false,
            Self::Status(_) => true,
            Self::Call(call) => call.is_status(),
        }
    }
}

impl Operator {
    fn compare(self, a: &Value, b: &Value) -> bool {
        match self {
            Self::Less => a < b,
            Self::LessOrEqual => a <= b,
            Self::Equal => a == b,
            Self::NotEqual => a != b,
            Self::GreaterOrEqual => a >= b,
            Self::Greater => a > b,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn servers() -> Vec<cluster_records::LbServer> {
        let stat_rows = |backend, server, status, sessions| {
            let rows = [("pxname", backend), ("svname", server), ("status", status), ("scur", sessions)];
            rows.map(|(name, value)| format!("S.{backend}.{server}.0.{name}.1:K:str:{value}\n")).concat()
        };
        let stats_output = [
            stat_rows("api", "cp1", "UP", "3"),
            stat_rows("api", "cp2", "DOWN", "0"),
            stat_rows("api", "cp3", "DRAIN", "4"),
            stat_rows("web", "w1", "no check", "1"),
        ];
        balancer::haproxy::parse_servers(&stats_output.concat()).unwrap()
    }

    fn evaluate(text: &str) -> Result<bool, UnknownName> {
        let workers = balancer::haproxy::parse_processes(
            "1 master 2 [failed: 1] 0d00h00m09s 2.6\n# workers\n2 worker 0 0d00h00m01s 2.6\n# old workers\n3 worker 1 0d00h01m01s 2.6\n",
        );
        let snapshot = Snapshot { servers: &servers(), workers: &workers.unwrap() };
        text.parse::<Expression>().unwrap().evaluate(&snapshot).map(|finding| finding.status == Status::Pass)
    }

    #[test]
    fn evaluates_every_function() {
        for text in [
            "up(api) = 1",
            "up() == 2",
            "down(api)==1",
            "drain(api) == 1 && maint(api) == 0",
            "total(api) >= 3",
            "total() == 4",
            "sessions(api/cp3) == 4",
            "sessions(api) == 7",
            "status(api/cp2) = down",
            "status(web/w1) != up",
            "workers() == 1 && old_workers() == 1",
            "oldest() > 60 && oldest() < 62",
            "failed_reloads() == 1",
        ] {
            assert_eq!(evaluate(text), Ok(true), "{text}");
        }
    }

    #[test]
    fn operators_have_c_precedence() {
        for (text, expected) in [
            ("up(api) >= 2", false),
            ("!(up(api) >= 2)", true),
            ("up(api) >= 2 || up(web) == 1 && total(web) == 1", true),
            ("(up(api) >= 2 || up(web) == 1) && total(web) == 9", false),
            ("2 > up(api)", true),
            ("up(api) < total(api)", true),
        ] {
            assert_eq!(evaluate(text), Ok(expected), "{text}");
        }
    }

    #[test]
    fn unknown_backend_or_server_is_an_error() {
        assert!(evaluate("up(nosuch) == 0").is_err());
        assert!(evaluate("up(api) == 1 || status(api/cp9) = up").is_err());
    }

    #[test]
    fn the_finding_shows_each_value_once() {
        let snapshot = Snapshot { servers: &servers(), workers: &[] };
        let finding = "up(api)>=2||up(api)<1".parse::<Expression>().unwrap().evaluate(&snapshot).unwrap();
        assert_eq!(finding.current.as_deref(), Some("up(api) = 1"));
        assert_eq!(finding.want.as_deref(), Some("up(api)>=2||up(api)<1"));
    }
}
