//! Cluster members, their status and their alarms.

use serde::{Deserialize, Serialize};

use crate::proto;

/// The cluster's membership, as one member reports it.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Members {
    /// The ID of the cluster that the reporting member belongs to.
    pub cluster_id: u64,
    /// All members, including learners and members that never started.
    pub list: Vec<Member>,
}

/// An entry of the member list.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Member {
    /// The member ID, which etcd prints in hex.
    pub id: u64,
    /// The member name; `None` until the member has started for the first time.
    pub name: Option<String>,
    /// The URLs that other members connect to.
    pub peer_urls: Vec<String>,
    /// The URLs that clients connect to; empty until the member has started.
    pub client_urls: Vec<String>,
    /// Whether the member is a learner, which has no vote.
    pub is_learner: bool,
}

impl Member {
    /// Returns whether the member has ever started. Only then does it publish its name and client URLs.
    pub fn has_started(&self) -> bool {
        self.name.is_some()
    }

    /// Returns the hosts of the peer URLs.
    pub fn peer_hosts(&self) -> impl Iterator<Item = &str> {
        self.peer_urls.iter().filter_map(|url| url_host(url))
    }
}

/// Returns the host of a URL such as `https://[fd00::21]:2380`, without brackets.
pub fn url_host(url: &str) -> Option<&str> {
    let (_, rest) = url.split_once("://")?;
    let authority = rest.split(['/', '?', '#']).next()?;
    values::Address::split(authority).ok().map(|(host, _)| host)
}

impl Members {
    /// Finds a member by ID.
    pub fn find_by_id(&self, id: u64) -> Option<&Member> {
        self.list.iter().find(|member| member.id == id)
    }

    /// Finds a member by peer URL. The URL distinguishes a failed member from a replacement with the same
    /// name.
    pub fn find_by_peer_url(&self, url: &str) -> Option<&Member> {
        let wanted_url = url.trim_end_matches('/');
        self.list
            .iter()
            .find(|member| member.peer_urls.iter().any(|peer| peer.trim_end_matches('/') == wanted_url))
    }

    /// Returns the voting members.
    pub fn voters(&self) -> impl Iterator<Item = &Member> {
        self.list.iter().filter(|member| !member.is_learner)
    }
}

impl From<proto::Member> for Member {
    fn from(member: proto::Member) -> Self {
        Self {
            id: member.id,
            name: Some(member.name).filter(|name| !name.is_empty()),
            peer_urls: member.peer_urls,
            client_urls: member.client_urls,
            is_learner: member.is_learner,
        }
    }
}

impl From<proto::MembersResponse> for Members {
    fn from(response: proto::MembersResponse) -> Self {
        Self {
            cluster_id: response.header.unwrap_or_default().cluster_id,
            list: response.members.into_iter().map(Member::from).collect(),
        }
    }
}

/// The status that a member reports about itself.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Status {
    /// The ID of the cluster that the member belongs to.
    pub cluster_id: u64,
    /// The ID of the member that reported this status.
    pub member_id: u64,
    /// The member's current store revision.
    pub revision: u64,
    /// The etcd version, such as 3.5.21.
    pub version: String,
    /// The ID of the leader; `None` if the member knows of none.
    pub leader: Option<u64>,
    /// The current Raft term.
    pub raft_term: u64,
    /// The index of the last Raft entry known to be committed.
    pub raft_index: u64,
    /// The index of the last applied Raft entry; `None` before etcd 3.4.
    pub raft_applied_index: Option<u64>,
    /// The size of the database on disk.
    pub db_bytes: u64,
    /// The part of the database that is in use; `None` before etcd 3.4.
    pub db_in_use_bytes: Option<u64>,
    /// The database size quota; `None` before etcd 3.6.
    pub quota_bytes: Option<u64>,
    /// Whether the member is a learner.
    pub is_learner: bool,
    /// The errors that the member reports.
    pub errors: Vec<String>,
}

impl From<proto::StatusResponse> for Status {
    fn from(response: proto::StatusResponse) -> Self {
        let header = response.header.unwrap_or_default();
        // Protobuf cannot distinguish absent from zero, and a running member never reports zero for these.
        let nonzero = |value: u64| Some(value).filter(|value| *value > 0);
        let to_unsigned = |value: i64| u64::try_from(value).unwrap_or_default();

        Self {
            cluster_id: header.cluster_id,
            member_id: header.member_id,
            revision: to_unsigned(header.revision),
            version: response.version,
            leader: nonzero(response.leader),
            raft_term: response.raft_term,
            raft_index: response.raft_index,
            raft_applied_index: nonzero(response.raft_applied_index),
            db_bytes: to_unsigned(response.db_size),
            db_in_use_bytes: nonzero(to_unsigned(response.db_size_in_use)),
            quota_bytes: nonzero(to_unsigned(response.db_size_quota)),
            is_learner: response.is_learner,
            errors: response.errors,
        }
    }
}

/// An active alarm. Until it is disarmed, the cluster rejects writes (NOSPACE) or its data cannot be trusted
/// (CORRUPT).
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Alarm {
    /// The ID of the member that raised the alarm.
    pub member_id: u64,
    /// The condition that raised the alarm: a full or a corrupt database.
    pub kind: AlarmKind,
}

/// The type of an [`Alarm`].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum AlarmKind {
    /// The database has reached its quota.
    Nospace,
    /// The member's data differs from that of the other members.
    Corrupt,
    /// An alarm type that this crate does not know.
    Other(i32),
}

impl From<proto::AlarmMember> for Alarm {
    fn from(alarm: proto::AlarmMember) -> Self {
        let kind = match alarm.alarm {
            1 => AlarmKind::Nospace,
            2 => AlarmKind::Corrupt,
            other => AlarmKind::Other(other),
        };
        Self { member_id: alarm.member_id, kind }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn members() -> Members {
        let member = |id, name: &str, url: &str, is_learner| {
            Member::from(proto::Member {
                id,
                name: name.to_owned(),
                peer_urls: vec![url.to_owned()],
                client_urls: vec![],
                is_learner,
            })
        };

        Members {
            cluster_id: 1,
            list: vec![
                member(1, "cp1", "https://10.0.0.21:2380", false),
                member(2, "", "https://10.0.0.22:2380", false),
                member(3, "cp3", "https://10.0.0.23:2380", true),
            ],
        }
    }

    #[test]
    fn finds_a_member_by_peer_url() {
        assert_eq!(members().find_by_peer_url("https://10.0.0.22:2380/").unwrap().id, 2);
        assert_eq!(members().find_by_peer_url("https://10.0.0.24:2380"), None);
    }

    #[test]
    fn extracts_the_host_from_urls() {
        for (url, host) in [
            ("https://10.0.0.21:2380", Some("10.0.0.21")),
            ("http://[fd00::21]:2380/", Some("fd00::21")),
            ("https://etcd1.lan", Some("etcd1.lan")),
            ("10.0.0.21:2380", None),
            ("https://:2380", None),
        ] {
            assert_eq!(url_host(url), host, "{url}");
        }
    }

    #[test]
    fn unstarted_member_has_no_name_and_learner_has_no_vote() {
        assert!(!members().find_by_id(2).unwrap().has_started());
        assert_eq!(members().voters().map(|member| member.id).collect::<Vec<_>>(), [1, 2]);
    }
}
