//! Get, get-next and walk operations on one SNMP agent.

use std::ops::ControlFlow;

use crate::{Oid, Pdu, PduType, Value, VarBind};

use crate::agent::error::status_error;
use crate::agent::transport::Transport;
use crate::agent::{AgentConfig, Credentials, Error, Result};

/// The maximum number of OIDs in one request.
const MAX_OIDS_PER_REQUEST: usize = 24;

/// The OID of `sysUpTime.0`, which every agent has.
const SYS_UPTIME: &[u32] = &[1, 3, 6, 1, 2, 1, 1, 3, 0];

const CONTINUE: ControlFlow<()> = ControlFlow::Continue(());

/// Client for one SNMP agent.
#[derive(Debug)]
pub struct Agent {
    transport: Transport,
    max_attempts: u32,
    /// The maximum number of values in one response of a walk; reduced after a response was too big.
    max_repetitions: u32,
    /// Whether walks use `GetNext`, because the agent does not support `GetBulk`.
    uses_get_next: bool,
}

/// An unfinished subtree of a walk: the index of its root and the last OID received.
type WalkCursor = (usize, Oid);

/// Callback that receives the values of a walk: the index of the subtree's root, and either a binding or the
/// error that ended that subtree.
pub type WalkVisitor<'a> = dyn FnMut(usize, Result<VarBind>) -> ControlFlow<()> + 'a;

impl Agent {
    /// Creates a client for the agent at `address`, with an optional port. Sends nothing yet.
    ///
    /// # Errors
    /// Fails if the address cannot be resolved.
    pub fn open(address: &str, config: &AgentConfig) -> Result<Self> {
        let transport = Transport::open(address, config)?;
        let uses_get_next = matches!(config.credentials, Credentials::V1(_));
        Ok(Self {
            transport,
            max_attempts: config.max_attempts,
            max_repetitions: config.max_repetitions,
            uses_get_next,
        })
    }

    /// Returns the number of requests so far, not counting retries.
    pub fn requests(&self) -> u64 {
        self.transport.request_count
    }

    /// Fetches the values of `oids`; each can fail separately.
    ///
    /// # Errors
    /// Fails if the agent does not respond.
    pub fn get(&mut self, oids: &[Oid]) -> Result<Vec<Result<Value>>> {
        Ok(self
            .request_bindings(PduType::Get, oids)?
            .into_iter()
            .map(|result| result.map(|binding| binding.value))
            .collect())
    }

    /// Fetches the binding that follows each of `oids`.
    ///
    /// # Errors
    /// See [`Agent::get`].
    pub fn get_next(&mut self, oids: &[Oid]) -> Result<Vec<Result<VarBind>>> {
        self.request_bindings(PduType::GetNext, oids)
    }

    fn request_bindings(&mut self, kind: PduType, oids: &[Oid]) -> Result<Vec<Result<VarBind>>> {
        let mut results = Vec::with_capacity(oids.len());
        for oids in oids.chunks(MAX_OIDS_PER_REQUEST) {
            let response = self.transport.request(Pdu { kind, ..Pdu::request(oids) }, self.max_attempts)?;
            match (status_error(response.error_status), oids) {
                (None, _) if response.bindings.len() == oids.len() => {
                    results.extend(response.bindings.into_iter().map(Ok));
                }
                (None, _) => {
                    return Err(Error::unavailable("protocol", "its answer does not match the request"));
                }
                (Some(error), [oid]) if error.is_not_found() => {
                    results.push(Ok(VarBind { oid: oid.clone(), value: Value::NoSuchObject }));
                }
                (Some(error), [_]) => results.push(Err(error)),
                // Either one of the OIDs causes the error or there are too many, so bisect.
                (Some(_), batch) => {
                    let (first_half, second_half) = batch.split_at(batch.len() / 2);
                    results.extend(self.request_bindings(kind, first_half)?);
                    results.extend(self.request_bindings(kind, second_half)?);
                }
            }
        }

        Ok(results)
    }

    /// Walks the subtrees below `roots` and passes their values to `visit`, each subtree in order. A subtree
    /// that ends early does not affect the others.
    ///
    /// # Errors
    /// Fails if the agent stops responding.
    pub fn walk(&mut self, roots: &[Oid], visit: &mut WalkVisitor) -> Result<()> {
        self.continue_walk(roots, roots.iter().cloned().enumerate().collect(), visit).map(|_| ())
    }

    /// Continues the walk from each cursor.
    fn continue_walk(
        &mut self,
        roots: &[Oid],
        mut cursors: Vec<WalkCursor>,
        visit: &mut WalkVisitor,
    ) -> Result<ControlFlow<()>> {
        while !cursors.is_empty() {
            let last_oids: Vec<_> = cursors.iter().map(|(_, last)| last.clone()).collect();
            let flow = match self.get_bulk(&last_oids) {
                Ok(response) if response.bindings.is_empty() => {
                    return Err(Error::unavailable("protocol", "its answer to a walk is empty"));
                }
                Ok(response) => dispatch_bindings(roots, &mut cursors, response.bindings, visit),
                Err(error) if !self.is_oid_specific(&error) => return Err(error),
                Err(error) => return self.walk_separately(roots, cursors, error, visit),
            };
            if flow.is_break() {
                return Ok(flow);
            }
        }

        Ok(CONTINUE)
    }

    /// Continues each subtree on its own, to isolate the one that caused `error`.
    fn walk_separately(
        &mut self,
        roots: &[Oid],
        cursors: Vec<WalkCursor>,
        error: Error,
        visit: &mut WalkVisitor,
    ) -> Result<ControlFlow<()>> {
        if let [(root, _)] = cursors[..] {
            // Some agents signal the end of a subtree with `noSuchName`.
            return Ok(if error.is_not_found() { CONTINUE } else { visit(root, Err(error)) });
        }
        for cursor in cursors {
            if self.continue_walk(roots, vec![cursor], visit)?.is_break() {
                return Ok(ControlFlow::Break(()));
            }
        }
        Ok(CONTINUE)
    }

    /// Whether `error` concerns the requested OIDs rather than the agent as a whole. Some agents time out on
    /// one table only.
    fn is_oid_specific(&mut self, error: &Error) -> bool {
        match error.code {
            "timeout" => self.transport.has_responded && self.get(&[Oid::default().join(SYS_UPTIME)]).is_ok(),
            code => matches!(code, "absent" | "failed" | "forbidden" | "too-big"),
        }
    }

    /// Sends a `GetBulk` request, halving the repetitions each time the agent cannot handle them.
    fn get_bulk(&mut self, last_oids: &[Oid]) -> Result<Pdu> {
        let oid_count = u32::try_from(last_oids.len()).unwrap_or(u32::MAX).max(1);
        while !self.uses_get_next {
            // The first request is small, so that a timeout means that the agent is unreachable.
            let rows =
                if self.transport.has_responded { (self.max_repetitions / oid_count).max(1) } else { 1 };
            // In a `GetBulk` request, the field `error_index` holds `max-repetitions`.
            let request = Pdu { kind: PduType::GetBulk, error_index: rows, ..Pdu::request(last_oids) };
            // A request for several rows is not repeated as it is, but with fewer rows.
            let max_attempts = if rows > 1 { 1 } else { self.max_attempts };
            let response = self.request_checked(request, max_attempts);
            let is_overload =
                |error: &Error| matches!(error.code, "timeout" | "protocol" | "failed" | "too-big");
            if !response.as_ref().is_err_and(is_overload) {
                return response;
            }

            if rows == 1 {
                // Some agents do not support `GetBulk` at all.
                let get_next_response =
                    self.request_checked(Pdu { kind: PduType::GetNext, ..Pdu::request(last_oids) }, 1);
                self.uses_get_next = get_next_response.is_ok();
                return get_next_response.or(response);
            }
            self.max_repetitions = rows * oid_count / 2;
        }

        self.request_checked(Pdu { kind: PduType::GetNext, ..Pdu::request(last_oids) }, self.max_attempts)
    }

    /// Sends a request and converts an error status in the response into an error.
    fn request_checked(&mut self, request: Pdu, max_attempts: u32) -> Result<Pdu> {
        let response = self.transport.request(request, max_attempts)?;
        status_error(response.error_status).map_or(Ok(response), Err)
    }
}

/// Passes a response's bindings to `visit`, advances the cursors, and removes those whose subtree has ended.
fn dispatch_bindings(
    roots: &[Oid],
    cursors: &mut Vec<WalkCursor>,
    bindings: Vec<VarBind>,
    visit: &mut WalkVisitor,
) -> ControlFlow<()> {
    let mut subtree_ended = vec![false; cursors.len()];
    for (position, binding) in bindings.into_iter().enumerate() {
        let column = position % cursors.len();
        let (root, last_oid) = &mut cursors[column];
        if subtree_ended[column] {
            continue;
        }

        if binding.value == Value::EndOfMibView || binding.oid.strip_prefix(&roots[*root]).is_none() {
            subtree_ended[column] = true;
        } else if binding.oid > *last_oid {
            last_oid.clone_from(&binding.oid);
            visit(*root, Ok(binding))?;
        } else {
            subtree_ended[column] = true;
            let message = format!("its values repeat: after {last_oid} comes {}", binding.oid);
            visit(*root, Err(Error::invalid("loop", message)))?;
        }
    }

    let mut subtree_ended = subtree_ended.into_iter();
    cursors.retain(|_| !subtree_ended.next().unwrap_or_default());
    CONTINUE
}
