//! Whoever takes writes, among several hosts.

use std::sync::Arc;

use process::StopSignal;
use serde_json::Value;

use crate::connection::Connection;
use crate::place::host;
use crate::{Document, Error, Place, Result};

/// A conversation with the primary of a database, begun again when it breaks.
pub struct Client {
    place: Place,
    password: Option<String>,
    stop: Arc<StopSignal>,
    connection: Option<Connection>,
}

/// Its name or address, and its port.
type Host = (String, u16);

/// What a host is.
enum Greeted {
    /// It takes writes.
    Primary(Connection),
    /// It knows who else may; the primary first.
    Others(Vec<Host>),
}

impl std::fmt::Debug for Client {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Client").field("place", &self.place).finish_non_exhaustive()
    }
}

impl Client {
    /// One that has not said anything yet. An answer is waited for until [`StopSignal`] is requested, or
    /// for 30 seconds.
    pub fn new(place: Place, password: Option<String>, stop: &Arc<StopSignal>) -> Self {
        Self { place, password, stop: Arc::clone(stop), connection: None }
    }

    /// Runs a command; a list it is about goes beside it, so that it may be longer than a document.
    ///
    /// # Errors
    /// Fails if nobody takes writes or lets us in, or if the answer is not `ok`. Where the
    /// conversation is over by that, the next command begins a new one.
    pub fn run(&mut self, command: &Document, list: Option<(&str, &[Document])>) -> Result<Value> {
        let mut connection = match self.connection.take() {
            Some(connection) => connection,
            None => self.open()?,
        };
        let answer = connection.run(&self.place.database, command, list);
        if !answer.as_ref().is_err_and(Error::ends_it) {
            self.connection = Some(connection);
        }
        answer
    }

    /// Asks the hosts who takes writes, and goes there.
    fn open(&mut self) -> Result<Connection> {
        let mut left = self.place.hosts.clone();
        let (mut asked, mut last) = (Vec::new(), Error::NoPrimary);
        while let Some(next) = (!left.is_empty()).then(|| left.remove(0)) {
            if asked.contains(&next) || asked.len() > 64 {
                continue;
            }
            match self.greet(&next) {
                Ok(Greeted::Primary(connection)) => return Ok(connection),
                // It knows better.
                Ok(Greeted::Others(others)) => left.splice(0..0, others).for_each(drop),
                Err(error @ (Error::Auth(_) | Error::Tls(_))) => return Err(error),
                Err(error) if self.stop.is_requested() => return Err(error),
                Err(error) => last = error,
            }
            asked.push(next);
        }
        Err(last)
    }

    /// Greets a host.
    fn greet(&self, at: &Host) -> Result<Greeted> {
        let mut connection = Connection::open(&self.place, at, &self.stop)?;
        let hello = connection.run("admin", &Document::new().int("hello", 1), None)?;
        if hello["isWritablePrimary"] != true && hello["ismaster"] != true {
            let primary = hello["primary"].as_str().into_iter();
            let others = hello["hosts"].as_array().into_iter().flatten().filter_map(Value::as_str);
            return Ok(Greeted::Others(primary.chain(others).filter_map(host).collect()));
        }
        if let Some(user) = &self.place.user {
            let password = self.password.as_deref().unwrap_or_default();
            connection.authenticate(&self.place.auth_source, user, password)?;
        }
        Ok(Greeted::Primary(connection))
    }
}

#[cfg(test)]
mod tests {
    use std::io::ErrorKind;
    use std::net::TcpListener;
    use std::time::Instant;

    use super::*;

    #[test]
    fn once_no_answer_is_wanted_no_other_host_is_asked() {
        let hosts = [0, 0].map(|port| TcpListener::bind(("127.0.0.1", port)).unwrap());
        let places = hosts.each_ref().map(|host| host.local_addr().unwrap().to_string());
        let place = format!("mongodb://{}/shop", places.join(",")).parse().unwrap();
        let stop = StopSignal::on_signals().unwrap().with_deadline(Some(Instant::now())).unwrap();
        let mut client = Client::new(place, None, &Arc::new(stop));
        assert_eq!(client.run(&Document::new().int("ping", 1), None).unwrap_err().word(), "stalled");
        hosts[1].set_nonblocking(true).unwrap();
        assert_eq!(hosts[1].accept().unwrap_err().kind(), ErrorKind::WouldBlock);
    }
}
