//! One repository: calls with a ticket, manifests.

use std::fmt;
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Instant;

use crate::login::Login;
use http_client::{Client, Request, Response};
use oci::{Algorithm, Descriptor, Digest, Hasher, MAX_DOCUMENT_BYTES, media_type};
use serde::Deserialize;
use serde::de::DeserializeOwned;
use url::Url;

use crate::answer::Answer;
use crate::challenge::Challenge;
use crate::clients::Lent;
use crate::error::asking;
use crate::host::Host;
use crate::token::Ticket;
use crate::{Error, Result};

/// The manifests we read.
const MANIFESTS: [&str; 4] =
    [media_type::INDEX, media_type::MANIFEST, media_type::DOCKER_INDEX, media_type::DOCKER_MANIFEST];
/// How often a registry may refuse the ticket its own server has just made.
const REFUSED_TICKETS: u32 = 2;
/// How often an address may lead to another.
pub(crate) const REDIRECTS: usize = 5;
/// More pages than any list has.
const PAGES: usize = 10_000;

/// What is wanted of a repository: token servers give a token for that alone.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Aim {
    /// To read.
    Pull,
    /// To write as well.
    Push,
}

/// A repository of a registry.
#[derive(Clone)]
pub struct Repository {
    pub(crate) host: Arc<Host>,
    /// Its path in the registry: `team/app`.
    pub(crate) name: String,
    aim: Aim,
    /// Other repositories of the same registry, where blobs may be taken from.
    pub(crate) neighbours: Vec<String>,
    ticket: Arc<Mutex<Option<Ticket>>>,
}

impl fmt::Debug for Repository {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}/{}", self.host.name, self.name)
    }
}

/// One call of the API.
#[derive(Clone, Debug)]
pub(crate) struct Call<'a> {
    pub(crate) method: &'a str,
    pub(crate) url: Url,
    pub(crate) headers: Vec<(&'a str, String)>,
    pub(crate) body: Vec<u8>,
    /// How long the answer may be, bytes.
    pub(crate) most: u64,
}

impl<'a> Call<'a> {
    pub(crate) fn new(method: &'a str, url: Url) -> Self {
        Self { method, url, headers: Vec::new(), body: Vec::new(), most: MAX_DOCUMENT_BYTES }
    }

    pub(crate) fn header(mut self, name: &'a str, value: impl Into<String>) -> Self {
        self.headers.push((name, value.into()));
        self
    }

    /// What is being done, for messages: without the query, which may hold a secret of the registry's.
    pub(crate) fn what(&self) -> String {
        let url = &self.url;
        format!("{} {}://{}{}", self.method, url.scheme(), url.authority(), url.path())
    }
}

impl Repository {
    pub(crate) fn new(host: Arc<Host>, name: &str, aim: Aim) -> Self {
        Self { host, name: name.to_owned(), aim, neighbours: Vec::new(), ticket: Arc::default() }
    }

    /// The same, with other repositories of this registry from which blobs may
    /// be taken over without being sent.
    #[must_use]
    pub fn beside(mut self, neighbours: impl IntoIterator<Item = String>) -> Self {
        let ours = self.name.clone();
        self.neighbours.extend(neighbours.into_iter().filter(|name| *name != ours));
        self.neighbours.dedup();
        self.ticket = Arc::default();
        self
    }

    /// A URL of the API, below the repository.
    pub(crate) fn url(&self, path: &str) -> Result<Url> {
        let below = format!("{}/{path}", self.name);
        self.host.base.join(&below).map_err(|error| Error::Nonsense { what: below, why: error.to_string() })
    }

    /// What shows who we are; `None` where nobody asks, or nobody knows us.
    fn ticket(&self, challenge: Option<&Challenge>) -> Result<Option<Ticket>> {
        let mut kept = self.ticket.lock().unwrap_or_else(PoisonError::into_inner);
        if let Some(ticket) = kept.as_ref().filter(|ticket| !ticket.is_old()) {
            return Ok(Some(ticket.clone()));
        }
        // Who greets everybody may still ask at a repository's door.
        let Some(challenge) = challenge else { return Ok(None) };
        let Host { name, access, .. } = &*self.host;
        let login = access
            .logins
            .of(name, &self.name, access.stall)
            .map_err(|source| Error::Login { registry: name.clone(), source })?;
        *kept = match (challenge, &login) {
            (_, Some(Login::Token(token))) => Some(Ticket::bearer(token)),
            (Challenge::Basic, Some(Login::Password { user, password })) => {
                Some(Ticket::basic(user, password))
            }
            (Challenge::Basic, _) => None,
            (Challenge::Bearer { realm, service, scope }, login) => {
                let scopes = self.scopes(scope.as_deref());
                Some(Ticket::ask(&self.host, realm, service.as_deref(), &scopes, login.as_ref())?)
            }
        };
        Ok(kept.clone())
    }

    /// What a token has to allow: what we want, and what the registry said it wants to see.
    fn scopes(&self, asked: Option<&str>) -> Vec<String> {
        let actions = if self.aim == Aim::Push { "pull,push" } else { "pull" };
        let mut scopes = vec![format!("repository:{}:{actions}", self.name)];
        scopes.extend(self.neighbours.iter().map(|name| format!("repository:{name}:pull")));
        for scope in asked.into_iter().flat_map(str::split_whitespace) {
            if !scopes.iter().any(|known| known == scope) {
                scopes.push(scope.to_owned());
            }
        }
        scopes
    }

    /// Sends a call with our ticket; one that is refused is renewed, a bounded number of times.
    pub(crate) fn open(
        &self,
        call: &Call,
        deadline: Instant,
        send: &mut dyn FnMut(&Client, &Request) -> http_client::Result<Response>,
    ) -> Result<(Lent, Response)> {
        let wrong = asking(&call.what());
        let mut challenge = self.host.challenge.clone();
        let mut refused = 0;
        loop {
            let mut request = Request::new(call.method, call.url.as_str()).body(call.body.clone());
            for (name, value) in &call.headers {
                request = request.header(name, value);
            }
            let is_own = self.host.is_own(&call.url);
            if let Some(ticket) = if is_own { self.ticket(challenge.as_ref())? } else { None } {
                request = request.header("authorization", &ticket.header);
            }
            let client = self.host.clients.lend().map_err(&wrong)?;
            let answer = send(&client, &request.stall_timeout(self.host.access.stall)).map_err(&wrong)?;
            refused += 1;
            let again =
                answer.status() == 401 && is_own && refused <= REFUSED_TICKETS && Instant::now() < deadline;
            let Some(asked) = Challenge::among(answer.headers("www-authenticate")).filter(|_| again) else {
                return Ok((client, answer));
            };
            challenge = Some(asked);
            *self.ticket.lock().unwrap_or_else(PoisonError::into_inner) = None;
        }
    }

    /// Makes a short call; what may go better is tried again.
    pub(crate) fn ask(&self, call: &Call) -> Result<Answer> {
        self.host.patience().with(|| self.ask_once(call))
    }

    /// Makes a short call. An answer that another try could make better is an error.
    pub(crate) fn ask_once(&self, call: &Call) -> Result<Answer> {
        let mut call = call.clone();
        for _ in 0..REDIRECTS {
            let deadline = self.host.soon();
            let (_client, answer) =
                self.open(&call, deadline, &mut |client, request| client.send(request, deadline))?;
            let wrong = asking(&call.what());
            let answer = Answer::read_long(answer, call.most).map_err(&wrong)?;
            // Who only looks is led on: registry.k8s.io has no manifests itself.
            if let (301..=303 | 307 | 308, Some(location), "GET" | "HEAD") =
                (answer.status, &answer.location, call.method)
            {
                call.url = self.host.follow(&call.url, location)?;
                continue;
            }
            return match answer.status {
                408 | 425 | 429 | 500.. => Err(wrong(answer.refusal())),
                _ => Ok(answer),
            };
        }
        Err(Error::Nonsense { what: call.what(), why: "it redirects too often".to_owned() })
    }

    /// Makes a short call whose answer has to be good; `None` for what is not there.
    pub(crate) fn look(&self, call: &Call) -> Result<Option<Answer>> {
        let answer = self.ask(call)?;
        if answer.status == 404 {
            return Ok(None);
        }
        answer.good().map(Some).map_err(asking(&call.what()))
    }

    /// A manifest or index by its tag or digest, verified; `None` if there is none.
    ///
    /// # Errors
    /// Fails if the registry does not answer, or with another manifest than it says.
    pub fn manifest(&self, version: &str) -> Result<Option<(Descriptor, Vec<u8>)>> {
        let call = Call::new("GET", self.url(&format!("manifests/{version}"))?)
            .header("accept", MANIFESTS.join(", "));
        let Some(answer) = self.look(&call)? else { return Ok(None) };
        let wanted = version.parse::<Digest>().ok();
        let mut hasher = Hasher::new(wanted.as_ref().map_or(Algorithm::Sha256, Digest::algorithm));
        hasher.update(&answer.body);
        let found = hasher.finalize();
        // The digest of the header is of the registry's choice: one of another algorithm tells nothing.
        let said = answer.digest.filter(|said| said.algorithm() == found.algorithm());
        if let Some(expected) = wanted.or(said).filter(|expected| *expected != found) {
            return Err(Error::Mismatch { what: call.what(), expected, found });
        }
        let kind = Kind::of(&answer.body).media_type.or(answer.media_type).unwrap_or_default();
        Ok(Some((Descriptor::new(&kind, found, answer.body.len() as u64), answer.body)))
    }

    /// The digest a tag stands for, or a digest that is there; `None` if there is none.
    ///
    /// # Errors
    /// Fails if the registry does not answer.
    pub fn digest(&self, version: &str) -> Result<Option<Digest>> {
        let call = Call::new("HEAD", self.url(&format!("manifests/{version}"))?)
            .header("accept", MANIFESTS.join(", "));
        match self.look(&call)? {
            None => Ok(None),
            Some(Answer { digest: Some(digest), .. }) => Ok(Some(digest)),
            // The header is optional.
            Some(_) => Ok(self.manifest(version)?.map(|(manifest, _)| manifest.digest)),
        }
    }

    /// Puts a manifest there, whose blobs are there already, under a tag or its digest.
    ///
    /// # Errors
    /// Fails if the registry does not take it, or for another.
    pub(crate) fn put_manifest(&self, manifest: &Descriptor, bytes: &[u8], version: &str) -> Result<Answer> {
        let url = self.url(&format!("manifests/{version}"))?;
        let mut call = Call::new("PUT", url).header("content-type", manifest.media_type.clone());
        bytes.clone_into(&mut call.body);
        let answer = self.ask(&call)?.good().map_err(asking(&call.what()))?;
        let said = answer.digest.clone().filter(|said| said.algorithm() == manifest.digest.algorithm());
        match said.filter(|said| *said != manifest.digest) {
            Some(found) => {
                Err(Error::Mismatch { what: call.what(), expected: manifest.digest.clone(), found })
            }
            None => Ok(answer),
        }
    }

    /// Reads page after page, as `Link` leads (RFC 8288). No if there is not even one.
    pub(crate) fn pages<T: DeserializeOwned>(&self, first: Call, mut take: impl FnMut(T)) -> Result<bool> {
        let mut call = first;
        for page in 0..PAGES {
            let nonsense = |why: &str| Error::Nonsense { what: call.what(), why: why.to_owned() };
            let Some(answer) = self.look(&call)? else {
                return if page == 0 { Ok(false) } else { Err(nonsense("its next page does not exist")) };
            };
            take(serde_json::from_slice(&answer.body).map_err(|error| nonsense(&error.to_string()))?);
            let Some(next) = answer.link.as_deref().and_then(next) else { return Ok(true) };
            let url = self.host.follow(&call.url, next)?;
            if url == call.url || !self.host.is_own(&url) {
                return Err(nonsense("its next page has an invalid address"));
            }
            call.url = url;
        }
        Err(Error::Nonsense { what: format!("{self:?}"), why: "its pages never end".to_owned() })
    }
}

/// The media type a document gives itself.
#[derive(Default, Deserialize)]
#[serde(rename_all = "camelCase")]
struct Kind {
    #[serde(default)]
    media_type: Option<String>,
}

impl Kind {
    fn of(document: &[u8]) -> Self {
        serde_json::from_slice(document).unwrap_or_default()
    }
}

/// Where a `Link` header says the next page is: `</v2/…>; rel="next"`.
fn next(link: &str) -> Option<&str> {
    let (target, parameters) = link.trim().strip_prefix('<')?.split_once('>')?;
    parameters.replace('"', "").contains("rel=next").then_some(target)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_next_page_is_found() {
        assert_eq!(
            next(r#"</v2/a/referrers/b?last=c&n=2>; rel="next""#),
            Some("/v2/a/referrers/b?last=c&n=2")
        );
        assert_eq!(next("<x>;rel=next"), Some("x"));
        assert_eq!(next(r#"<x>; rel="prev""#), None);
        assert_eq!(next("x"), None);
    }
}
