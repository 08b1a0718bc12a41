//! Builds a flow: process groups with processors, controller services and connections.

use serde_json::{Map, Value, json};

use crate::component_type::{ComponentType, Release};
use crate::identifier::uuid;

/// A NiFi version such as 2.3.0. Bundle coordinates need the full text.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Version {
    full_version: String,
    release: Release,
}

impl std::str::FromStr for Version {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        let mut numbers = text.split('.').map(|part| {
            let is_number = !part.is_empty() && part.bytes().all(|byte| byte.is_ascii_digit());
            if is_number { part.parse::<u32>().ok() } else { None }
        });

        // Major, minor and patch must be numbers. From NiFi 2 on, no fourth part may follow.
        match (numbers.next().flatten(), numbers.next().flatten(), numbers.next().flatten(), numbers.next()) {
            (Some(2..), Some(_), Some(_), Some(_)) | (None, ..) | (_, None, ..) | (_, _, None, _) => {
                Err("not a version such as 2.3.0".into())
            }
            (Some(0..2), ..) => Err("NiFi 1 has other processors: use 2.0.0 or later".into()),
            (Some(major), Some(minor), ..) => {
                Ok(Self { full_version: text.to_owned(), release: Release(major, minor) })
            }
        }
    }
}

impl std::fmt::Display for Version {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str(&self.full_version)
    }
}

/// The scheduling strategy of a processor.
#[derive(Clone, Debug)]
pub enum Schedule {
    /// Runs whenever there is work.
    Always,
    /// Runs at this interval in milliseconds.
    Every(u64),
}

/// The way in which a processor retries a flow file that has failed.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Retries {
    /// Ten times, while later flow files overtake it.
    Penalizing,
    /// Ten times, while later flow files wait.
    InOrder,
    /// Until it succeeds, while later flow files wait.
    Blocking,
}

/// The definition of a processor to add to a [`ProcessGroup`].
#[derive(Clone, Debug)]
pub struct Processor<'a> {
    /// The processor's Java class and the archive that contains it.
    pub kind: &'static ComponentType,
    /// The name on the canvas, which must be unique within the group.
    pub name: &'a str,
    /// The x and y position on the canvas, in pixels.
    pub position: (i32, i32),
    /// The properties that the type defines, by display name.
    pub properties: Vec<(&'static str, String)>,
    /// The dynamic (user-defined) properties.
    pub dynamic_properties: Vec<(String, String)>,
    /// The relationships whose flow files are dropped instead of routed to a connection.
    pub auto_terminated: &'a [&'a str],
    /// The relationships to which a flow file is routed only after its retries are exhausted.
    pub retried_relationships: &'a [&'a str],
    /// The way in which these are retried.
    pub retries: Retries,
    /// Determines when the processor runs: continuously or at an interval.
    pub schedule: Schedule,
    /// Whether the processor runs only on the cluster's primary node.
    pub primary_node_only: bool,
}

/// A component that can be the source or destination of a connection.
#[derive(Clone, Debug)]
pub struct Connectable {
    id: String,
    name: String,
    kind: &'static str,
}

/// A parameter in the flow's parameter context.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Parameter {
    /// The name: letters, digits, `.`, `_`, `-` and spaces.
    pub name: String,
    /// The value; `None` if it is set separately, as every secret is.
    pub value: Option<String>,
    /// Whether the value is a secret, which NiFi does not reveal.
    pub sensitive: bool,
    /// The description shown in the UI.
    pub description: String,
}

/// A builder for a process group.
#[derive(Clone, Debug)]
pub struct ProcessGroup {
    version: Version,
    parameter_context: String,
    path: String,
    id: String,
    name: String,
    comments: String,
    position: (i32, i32),
    groups: Vec<Value>,
    processors: Vec<Value>,
    connections: Vec<Value>,
    funnels: Vec<Value>,
    services: Vec<Value>,
}

/// The name prefix that makes a dynamic property sensitive, so that it can refer to a sensitive parameter.
pub const SECRET_PROPERTY_PREFIX: &str = "SECRET_";

/// The back pressure thresholds of a connection: object count and data size.
const BACK_PRESSURE_THRESHOLDS: (u32, &str) = (10_000, "1 GB");

impl ProcessGroup {
    /// Creates the root group of a flow. The flow's parameter context gets the same name.
    pub fn new(version: &Version, name: &str, comments: &str) -> Self {
        Self::with_path(version, name, name.to_owned(), name, comments, (0, 0))
    }

    /// Creates a child group at a canvas position. Add it with [`Self::add_group`] when it is complete.
    #[must_use]
    pub fn new_child(&self, name: &str, comments: &str, position: (i32, i32)) -> Self {
        Self::with_path(
            &self.version,
            &self.parameter_context,
            format!("{}/{name}", self.path),
            name,
            comments,
            position,
        )
    }

    fn with_path(
        version: &Version,
        context: &str,
        path: String,
        name: &str,
        comments: &str,
        position: (i32, i32),
    ) -> Self {
        Self {
            version: version.clone(),
            parameter_context: context.to_owned(),
            id: uuid(&path),
            path,
            name: name.to_owned(),
            comments: comments.to_owned(),
            position,
            groups: vec![],
            processors: vec![],
            connections: vec![],
            funnels: vec![],
            services: vec![],
        }
    }

    /// Returns the release of the server that the flow is for.
    pub fn release(&self) -> Release {
        self.version.release
    }

    /// Adds a completed child group.
    pub fn add_group(&mut self, group: Self) {
        self.groups.push(group.into_json());
    }

    /// Adds a controller service and returns the identifier by which properties refer to it.
    pub fn add_service(
        &mut self,
        kind: &ComponentType,
        name: &str,
        properties: Vec<(&'static str, String)>,
    ) -> String {
        let (shared_fields, id) = self.common_fields("CONTROLLER_SERVICE", kind, name, properties, vec![]);
        let apis =
            kind.service_api.map(|(class, archive)| json!({"type": class, "bundle": self.bundle(archive)}));
        let service_fields = json!({
            "controllerServiceApis": apis.into_iter().collect::<Vec<_>>(),
            "scheduledState": "ENABLED",
            "bulletinLevel": "WARN",
        });
        self.services.push(merge_objects(shared_fields, service_fields));
        id
    }

    /// Adds a processor.
    pub fn add_processor(&mut self, processor: Processor) -> Connectable {
        let (shared_fields, id) = self.common_fields(
            "PROCESSOR",
            processor.kind,
            processor.name,
            processor.properties,
            processor.dynamic_properties,
        );

        // A scheduled processor need not yield after finding no work. While a processor yields, NiFi silently
        // skips it, even for a run-once request.
        let (period, yield_duration) = match processor.schedule {
            Schedule::Always => ("0 sec".to_owned(), "1 sec"),
            Schedule::Every(ms) => (format!("{ms} millis"), "0 sec"),
        };

        // NiFi also penalizes a flow file after an exception, so the order needs a penalty of zero.
        let (penalty, backoff, max_backoff) = match processor.retries {
            Retries::Penalizing => ("30 sec", "PENALIZE_FLOWFILE", "10 mins"),
            Retries::InOrder | Retries::Blocking => ("0 sec", "YIELD_PROCESSOR", "30 sec"),
        };
        let retry_count = if processor.retries == Retries::Blocking { 1_000_000_000 } else { 10 };

        let processor_fields = json!({
            "position": position_json(processor.position),
            "style": {},
            "schedulingPeriod": period,
            "schedulingStrategy": "TIMER_DRIVEN",
            "executionNode": if processor.primary_node_only { "PRIMARY" } else { "ALL" },
            "penaltyDuration": penalty,
            "yieldDuration": yield_duration,
            "bulletinLevel": "WARN",
            "runDurationMillis": 0,
            "concurrentlySchedulableTaskCount": 1,
            "autoTerminatedRelationships": processor.auto_terminated,
            "scheduledState": "ENABLED",
            "retryCount": retry_count,
            "retriedRelationships": processor.retried_relationships,
            "backoffMechanism": backoff,
            "maxBackoffPeriod": max_backoff,
        });
        self.processors.push(merge_objects(shared_fields, processor_fields));
        Connectable { id, name: processor.name.to_owned(), kind: "PROCESSOR" }
    }

    /// Adds a funnel, in front of which flow files queue until a user handles them.
    pub fn add_funnel(&mut self, name: &str, position: (i32, i32)) -> Connectable {
        let id = uuid(&format!("{}/{name}", self.path));
        self.funnels.push(json!({
            "identifier": id,
            "position": position_json(position),
            "componentType": "FUNNEL",
            "groupIdentifier": self.id,
        }));
        Connectable { id, name: "Funnel".to_owned(), kind: "FUNNEL" }
    }

    /// Adds a connection for the given relationships of `from`.
    pub fn connect(&mut self, from: &Connectable, relationships: &[&str], to: &Connectable) {
        self.connect_with_limit(from, relationships, to, BACK_PRESSURE_THRESHOLDS.0);
    }

    /// Like [`Self::connect`], but `from` pauses while `max_queued` flow files wait.
    pub fn connect_with_limit(
        &mut self,
        from: &Connectable,
        relationships: &[&str],
        to: &Connectable,
        max_queued: u32,
    ) {
        let endpoint = |node: &Connectable| json!({"id": node.id, "type": node.kind, "groupId": self.id, "name": node.name});
        let path = format!("{}/{}>{}", self.path, from.id, to.id);
        self.connections.push(json!({
            "identifier": uuid(&path),
            "name": "",
            "source": endpoint(from),
            "destination": endpoint(to),
            "labelIndex": 0,
            "zIndex": 0,
            "selectedRelationships": relationships,
            "backPressureObjectThreshold": max_queued,
            "backPressureDataSizeThreshold": BACK_PRESSURE_THRESHOLDS.1,
            "flowFileExpiration": "0 sec",
            "prioritizers": ["org.apache.nifi.prioritizer.FirstInFirstOutPrioritizer"],
            "bends": [],
            "loadBalanceStrategy": "DO_NOT_LOAD_BALANCE",
            "partitioningAttribute": "",
            "loadBalanceCompression": "DO_NOT_COMPRESS",
            "componentType": "CONNECTION",
            "groupIdentifier": self.id,
        }));
    }

    fn bundle(&self, archive: &str) -> Value {
        json!({"group": "org.apache.nifi", "artifact": archive, "version": self.version.full_version})
    }

    /// Returns the fields that processors and controller services share, and the component's identifier.
    fn common_fields(
        &self,
        type_: &str,
        kind: &ComponentType,
        name: &str,
        properties: Vec<(&'static str, String)>,
        dynamic_properties: Vec<(String, String)>,
    ) -> (Value, String) {
        let id = uuid(&format!("{}/{name}", self.path));
        let secret_names = dynamic_properties
            .iter()
            .map(|(name, _)| name)
            .filter(|name| name.starts_with(SECRET_PROPERTY_PREFIX));
        let descriptors: Map<_, _> = secret_names
            .map(|name| {
                (name.clone(), json!({"name": name, "displayName": name, "sensitive": true, "dynamic": true}))
            })
            .collect();

        let property_pairs = properties
            .into_iter()
            .map(|(name, value)| (kind.property_name(name, self.version.release).to_owned(), value))
            .chain(dynamic_properties);
        let properties: Map<_, _> = property_pairs.map(|(name, value)| (name, Value::from(value))).collect();
        let shared_fields = json!({
            "identifier": id,
            "name": name,
            "type": kind.class,
            "bundle": self.bundle(kind.artifact),
            "properties": properties,
            "propertyDescriptors": descriptors,
            "componentType": type_,
            "groupIdentifier": self.id,
        });
        (shared_fields, id)
    }

    fn into_json(self) -> Value {
        json!({
            "identifier": self.id,
            "name": self.name,
            "comments": self.comments,
            "position": position_json(self.position),
            "processGroups": self.groups,
            "remoteProcessGroups": [],
            "processors": self.processors,
            "inputPorts": [],
            "outputPorts": [],
            "connections": self.connections,
            "labels": [],
            "funnels": self.funnels,
            "controllerServices": self.services,
            "parameterContextName": self.parameter_context,
            "defaultFlowFileExpiration": "0 sec",
            "defaultBackPressureObjectThreshold": BACK_PRESSURE_THRESHOLDS.0,
            "defaultBackPressureDataSizeThreshold": BACK_PRESSURE_THRESHOLDS.1,
            "scheduledState": "ENABLED",
            "executionEngine": "INHERITED",
            "maxConcurrentTasks": 1,
            "statelessFlowTimeout": "1 min",
            "flowFileConcurrency": "UNBOUNDED",
            "flowFileOutboundPolicy": "STREAM_WHEN_AVAILABLE",
            "componentType": "PROCESS_GROUP",
        })
    }

    /// Serializes the flow and its parameter context as a `RegisteredFlowSnapshot`.
    pub fn snapshot(self, parameters: &[Parameter]) -> Value {
        let parameters: Vec<_> = parameters
            .iter()
            .map(|parameter| {
                let mut parameter_json = json!({
                    "name": parameter.name,
                    "description": parameter.description,
                    "sensitive": parameter.sensitive,
                    "provided": false,
                });
                if let Some(text) = &parameter.value {
                    parameter_json["value"] = text.as_str().into();
                }
                parameter_json
            })
            .collect();

        let context = self.parameter_context.clone();
        let contexts = json!({context.clone(): {
            "name": context,
            "parameters": parameters,
            "inheritedParameterContexts": [],
            "description": self.comments,
            "componentType": "PARAMETER_CONTEXT",
        }});

        json!({
            "flowContents": self.into_json(),
            "externalControllerServices": {},
            "parameterContexts": contexts,
            "flowEncodingVersion": "1.0",
            "parameterProviders": {},
            "latest": false,
        })
    }
}

fn position_json((x, y): (i32, i32)) -> Value {
    json!({"x": f64::from(x), "y": f64::from(y)})
}

fn merge_objects(mut base: Value, extra: Value) -> Value {
    if let (Value::Object(base), Value::Object(extra)) = (&mut base, extra) {
        base.extend(extra);
    }
    base
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn accepts_only_three_part_versions_from_nifi_2_on() {
        assert_eq!("2.11.0".parse::<Version>().unwrap().release, Release(2, 11));
        for bad in ["", "2", "2.3", "2.3.0.1", "2.3.x", "1.28.1", "+2.3.0", "2.3.0-SNAPSHOT"] {
            assert!(bad.parse::<Version>().is_err(), "{bad}");
        }
    }
}
