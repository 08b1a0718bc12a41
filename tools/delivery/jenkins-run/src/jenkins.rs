//! What is asked of Jenkins.

use std::collections::BTreeSet;
use std::fmt::Write;
use std::time::{Duration, Instant};

use cli::{Context, Error, Result};
use delivery_records::BuildResult;
use fault::FaultKind;
use http_options::{Request, Site, percent_encode};
use process::StopSignal;
use serde::Deserialize;
use serde::de::DeserializeOwned;
use serde_json::Value;

/// The pauses while nobody answers.
const PAUSES: (Duration, Duration) = (Duration::from_secs(1), Duration::from_secs(15));

/// A job of a server.
pub(crate) struct Jenkins<'a> {
    pub(crate) site: Site,
    pub(crate) stop: &'a StopSignal,
    /// Nobody may be silent for longer.
    pub(crate) patience: Duration,
    /// The job's place: `/job/shop/job/api`.
    pub(crate) path: String,
}

/// What a job takes.
#[derive(Debug, Deserialize)]
pub(crate) struct Job {
    pub(crate) buildable: Option<bool>,
    #[serde(default)]
    property: Vec<Property>,
}

#[derive(Debug, Deserialize)]
struct Property {
    #[serde(rename = "parameterDefinitions")]
    parameters: Option<Vec<Parameter>>,
}

/// A parameter, or what a build was given for it.
#[derive(Debug, Deserialize)]
struct Parameter {
    name: String,
    value: Option<Value>,
}

#[derive(Debug, Deserialize)]
struct Action {
    parameters: Option<Vec<Parameter>>,
}

/// What became of a place in the queue.
#[derive(Debug, Deserialize)]
pub(crate) struct Item {
    pub(crate) cancelled: Option<bool>,
    pub(crate) why: Option<String>,
    pub(crate) executable: Option<Begun>,
}

#[derive(Debug, Deserialize)]
pub(crate) struct Begun {
    pub(crate) number: u64,
}

#[derive(Debug, Deserialize)]
struct Queue {
    items: Vec<Waiting>,
}

#[derive(Debug, Deserialize)]
struct Waiting {
    id: u64,
    task: Option<Task>,
    #[serde(default)]
    actions: Vec<Option<Action>>,
}

#[derive(Debug, Deserialize)]
struct Task {
    url: Option<String>,
}

#[derive(Debug, Deserialize)]
struct Builds {
    builds: Vec<Build>,
}

#[derive(Debug, Deserialize)]
pub(crate) struct Build {
    pub(crate) number: u64,
    pub(crate) url: Option<String>,
    #[serde(rename = "queueId")]
    queue_id: Option<u64>,
    pub(crate) building: Option<bool>,
    result: Option<String>,
    pub(crate) duration: Option<u64>,
    #[serde(default)]
    actions: Vec<Option<Action>>,
}

impl Build {
    /// How it ended; none while it runs.
    pub(crate) fn result(&self) -> Option<BuildResult> {
        if self.building == Some(true) {
            return None;
        }
        match self.result.as_deref()? {
            "SUCCESS" => Some(BuildResult::Success),
            "UNSTABLE" => Some(BuildResult::Unstable),
            "ABORTED" => Some(BuildResult::Aborted),
            "NOT_BUILT" => Some(BuildResult::NotBuilt),
            _ => Some(BuildResult::Failure),
        }
    }
}

/// What came of asking for a build.
#[derive(Debug, PartialEq, Eq)]
pub(crate) enum Asked {
    /// It has this place in the queue.
    Queued(u64),
    /// It was taken, and nobody says where.
    Taken,
    /// The server wants a crumb.
    Crumb,
    /// The server takes nothing now.
    Busy,
}

/// Where a build is.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Place {
    /// In the queue.
    Queue(u64),
    /// It has begun.
    Build(u64),
}

/// A build that `--idempotency-param` has found.
#[derive(Debug)]
pub(crate) struct Known {
    pub(crate) place: Place,
    actions: Vec<Option<Action>>,
}

impl Known {
    /// Returns the name of a parameter for which the build has another value. Passwords and files have none.
    pub(crate) fn differing<'p>(&self, given: &'p [(String, String)]) -> Option<&'p str> {
        let differs = |(name, given): &&(String, String)| {
            let mut same_name = parameters(&self.actions).filter(|parameter| parameter.name == *name);
            same_name.any(|parameter| match &parameter.value {
                // Jenkins may trim a text.
                Some(Value::String(text)) => text.trim() != given.trim(),
                Some(Value::Bool(value)) => *value != given.eq_ignore_ascii_case("true"),
                _ => false,
            })
        };
        given.iter().find(differs).map(|(name, _)| name.as_str())
    }
}

#[derive(Debug, Deserialize)]
struct Crumb {
    crumb: String,
    #[serde(rename = "crumbRequestField")]
    field: String,
}

/// The path of a job that people call `shop/api`.
pub(crate) fn path(job: &str) -> String {
    job.split('/').filter(|part| !part.is_empty()).fold(String::new(), |mut path, part| {
        let _ = write!(path, "/job/{}", percent_encode(part, ""));
        path
    })
}

impl Job {
    /// The names of its parameters.
    pub(crate) fn parameters(&self) -> BTreeSet<&str> {
        let lists = self.property.iter().filter_map(|property| property.parameters.as_ref());
        lists.flatten().map(|parameter| parameter.name.as_str()).collect()
    }
}

impl Jenkins<'_> {
    /// Does it again until somebody answers, or nobody has for too long.
    pub(crate) fn patiently<T>(&self, mut ask: impl FnMut() -> Result<T>) -> Result<T> {
        let (since, mut tries) = (Instant::now(), 0);
        loop {
            let error = match ask() {
                Err(error) if error.kind() == FaultKind::Unavailable => error,
                answer => return answer,
            };
            tries += 1;
            let pause = process::backoff_delay(PAUSES.0, PAUSES.1, tries);
            if since.elapsed() + pause > self.patience || self.stop.is_requested() {
                return Err(error);
            }
            // What is over in a moment is nobody's business.
            if tries == 4 {
                cli::warn(format!("{error}; asking again"));
            }
            if self.stop.sleep(pause) {
                return Err(error);
            }
        }
    }

    /// What is there; none if nothing is. Old servers say a field twice: the last one counts.
    fn find<T: DeserializeOwned>(&self, path: &str) -> Result<Option<T>> {
        let found: Option<Value> = self.patiently(|| self.site.find(path))?;
        let read = |found| serde_json::from_value(found).invalid(format!("asking {}", self.site.at(path)));
        found.map(read).transpose()
    }

    fn get<T: DeserializeOwned>(&self, path: &str) -> Result<T> {
        self.find(path)?.ok_or_else(|| Error::invalid(format!("asking {}", self.site.at(path)), "not found"))
    }

    /// What the job takes.
    pub(crate) fn job(&self) -> Result<Job> {
        let path = format!("{}/api/json?tree=buildable,property[parameterDefinitions[name]]", self.path);
        let found = self.find(&path)?;
        found.ok_or_else(|| {
            Error::invalid(
                format!("asking {}", self.site.at(&self.path)),
                "no such job, or no permission to see it",
            )
        })
    }

    /// Asks for a build, once.
    pub(crate) fn ask(
        &self,
        parameters: &[(String, String)],
        is_parameterized: bool,
        crumb: &[(String, String)],
    ) -> Result<Asked> {
        let (verb, body) = if is_parameterized {
            ("buildWithParameters", form(parameters))
        } else {
            ("build", String::new())
        };
        let mut request = Request::new("POST", &self.site.at(&format!("{}/{verb}", self.path)));
        request = request.header("content-type", "application/x-www-form-urlencoded").body(body);
        for (name, value) in crumb {
            request = request.header(name, value);
        }
        self.site.send_once(&request, |answer| {
            let place = answer.header("location").and_then(queue_id);
            match answer.status() {
                200 | 201 | 302 | 303 => Ok(place.map_or(Asked::Taken, Asked::Queued)),
                429 | 503 => Ok(Asked::Busy),
                403 if crumb.is_empty() => match answer.error_for_status() {
                    Err(http_client::Error::Status { text, .. }) if text.to_lowercase().contains("crumb") => {
                        Ok(Asked::Crumb)
                    }
                    answer => answer.map(|_| Asked::Taken),
                },
                _ => answer.error_for_status().map(|_| Asked::Taken),
            }
        })
    }

    /// The headers by which a request with a password is believed to be meant: the crumb, and the session it is for.
    pub(crate) fn crumb(&self) -> Result<Vec<(String, String)>> {
        self.patiently(|| {
            self.site.patiently(&Request::get(&self.site.at("/crumbIssuer/api/json")), |answer| {
                let answer = answer.error_for_status()?;
                let cookies = answer.headers("set-cookie").filter_map(|cookie| cookie.split(';').next());
                let cookies = cookies.collect::<Vec<_>>().join("; ");
                let Crumb { crumb, field } = answer.json(64 << 10)?;
                let session = (!cookies.is_empty()).then(|| ("cookie".to_owned(), cookies));
                Ok([(field, crumb)].into_iter().chain(session).collect())
            })
        })
    }

    /// What became of a place in the queue; none if the server has forgotten it, as it does after some minutes.
    pub(crate) fn item(&self, id: u64) -> Result<Option<Item>> {
        let path = format!("/queue/item/{id}/api/json?tree=cancelled,why,executable[number]");
        self.find(&path)
    }

    /// The newest builds: Jenkins tells of a hundred.
    fn builds(&self) -> Result<Vec<Build>> {
        let fields = "number,url,queueId,building,result,duration,actions[parameters[name,value]]";
        let path = format!("{}/api/json?tree=builds[{fields}]", self.path);
        self.get(&path).map(|Builds { builds }| builds)
    }

    /// The build that had this place in the queue.
    pub(crate) fn of_queue(&self, id: u64) -> Result<Option<u64>> {
        Ok(self.builds()?.iter().find(|build| build.queue_id == Some(id)).map(|build| build.number))
    }

    /// A build with this parameter that waits, runs, or ended as it should.
    pub(crate) fn known(
        &self,
        parameter: &(String, String),
        is_good: impl Fn(BuildResult) -> bool,
    ) -> Result<Option<Known>> {
        // The queue first: what leaves it meanwhile is among the builds.
        let path = "/queue/api/json?tree=items[id,task[url],actions[parameters[name,value]]]";
        let queue: Queue = self.get(path)?;
        let own_url = self.site.at(&self.path);
        let is_ours = |task: &Task| task.url.as_ref().is_some_and(|url| job_path(url) == job_path(&own_url));
        let mut items = queue.items.into_iter();
        if let Some(item) =
            items.find(|item| item.task.as_ref().is_some_and(is_ours) && has(&item.actions, parameter))
        {
            return Ok(Some(Known { place: Place::Queue(item.id), actions: item.actions }));
        }
        let mut builds = self.builds()?.into_iter();
        let known =
            builds.find(|build| has(&build.actions, parameter) && build.result().is_none_or(&is_good));
        Ok(known.map(|build| Known { place: Place::Build(build.number), actions: build.actions }))
    }

    /// How a build is.
    pub(crate) fn build(&self, number: u64) -> Result<Build> {
        let path =
            format!("{}/{number}/api/json?tree=number,url,queueId,building,result,duration", self.path);
        self.get(&path)
    }

    /// Ends a build, or takes it out of the queue.
    pub(crate) fn cancel(&self, place: Place) -> Result<()> {
        let path = match place {
            Place::Queue(id) => format!("/queue/cancelItem?id={id}"),
            Place::Build(number) => format!("{}/{number}/stop", self.path),
        };
        let send = |crumb: &[(String, String)]| {
            let mut request = Request::new("POST", &self.site.at(&path));
            for (name, value) in crumb {
                request = request.header(name, value);
            }
            // It sends people back to a page, which may be gone.
            self.site.patiently(&request, |answer| match answer.status() {
                204 | 302 | 303 | 404 => Ok(true),
                403 if crumb.is_empty() => Ok(false),
                _ => answer.error_for_status().map(|_| true),
            })
        };
        if send(&[])? { Ok(()) } else { send(&self.crumb()?).map(drop) }
    }
}

/// The part of a job's URL that names it with all its folders, whatever the server calls itself.
fn job_path(url: &str) -> &str {
    url.find("/job/").map_or(url, |at| &url[at..]).trim_end_matches('/')
}

fn parameters(actions: &[Option<Action>]) -> impl Iterator<Item = &Parameter> {
    actions.iter().flatten().filter_map(|action| action.parameters.as_ref()).flatten()
}

/// Whether this is among the parameters.
fn has(actions: &[Option<Action>], (name, value): &(String, String)) -> bool {
    parameters(actions).filter(|parameter| parameter.name == *name).any(|parameter| match &parameter.value {
        Some(Value::String(text)) => text == value,
        Some(other) => *value == format!("{other}"),
        None => false,
    })
}

/// The number in `…/queue/item/17/`, whatever the server believes to be called.
fn queue_id(location: &str) -> Option<u64> {
    location.split("/queue/item/").nth(1)?.split('/').next()?.parse().ok()
}

fn form(parameters: &[(String, String)]) -> String {
    let pairs = parameters
        .iter()
        .map(|(name, value)| format!("{}={}", percent_encode(name, ""), percent_encode(value, "")));
    pairs.collect::<Vec<_>>().join("&")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_job_is_found_in_its_folders() {
        assert_eq!(path("shop/api"), "/job/shop/job/api");
        assert_eq!(path("/my shop/feature%2Fa/"), "/job/my%20shop/job/feature%252Fa");
    }

    #[test]
    fn a_place_in_the_queue_is_known_whatever_the_server_is_called() {
        for place in ["http://localhost:8080/queue/item/17/", "/ci/queue/item/17"] {
            assert_eq!(queue_id(place), Some(17));
        }
        assert_eq!(queue_id("http://ci.lan/job/api/"), None);
    }

    #[test]
    fn a_build_is_known_by_its_parameter_alone() {
        let build: Build = serde_json::from_str(
            r#"{"number": 3, "building": false, "result": "SUCCESS",
                "actions": [null, {}, {"parameters": [{"name": "RUN", "value": "7"}, {"name": "N", "value": 5}]}]}"#,
        )
        .unwrap();
        let has = |name: &str, value: &str| has(&build.actions, &(name.to_owned(), value.to_owned()));
        assert!(has("RUN", "7") && has("N", "5") && !has("RUN", "5") && !has("WHO", "7"));
        assert_eq!(build.result(), Some(BuildResult::Success));
    }

    #[test]
    fn a_job_of_the_same_name_in_a_folder_is_another_job() {
        assert_eq!(job_path("http://ci.lan/jenkins/job/api/"), job_path("https://proxy/job/api"));
        assert_ne!(job_path("http://ci.lan/job/shop/job/api/"), job_path("http://ci.lan/job/api"));
    }

    #[test]
    fn a_build_with_the_key_may_differ_in_other_parameters() {
        let actions = r#"[{"parameters": [{"name": "SHA", "value": "a1"}, {"name": "DRY", "value": true}, {"name": "PASSWORD"}]}]"#;
        let known = Known { place: Place::Build(1), actions: serde_json::from_str(actions).unwrap() };
        let differs =
            |name: &str, value: &str| known.differing(&[(name.to_owned(), value.to_owned())]).is_some();
        assert!(differs("SHA", "b2") && differs("DRY", "false"));
        assert!(!differs("SHA", "a1") && !differs("DRY", "True") && !differs("PASSWORD", "x"));
    }

    #[test]
    fn values_stay_values() {
        assert_eq!(form(&[("A".to_owned(), "x&B=1 +%ä".to_owned())]), "A=x%26B%3D1%20%2B%25%C3%A4");
    }
}
