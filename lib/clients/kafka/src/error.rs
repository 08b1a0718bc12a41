//! Kafka errors, classified by whether a retry could help.

use fault::{FailureReason, Fault, FaultKind};
use rdkafka::error::{KafkaError, RDKafkaErrorCode as Code};

/// The result type of this crate.
pub type Result<T> = std::result::Result<T, Error>;

/// A failed Kafka operation.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum Error {
    /// No broker or coordinator is reachable.
    #[error("{0}")]
    Network(String),
    /// Authentication or authorization failed.
    #[error("{0}")]
    Auth(String),
    /// A token, certificate or key for the brokers cannot be obtained.
    #[error(transparent)]
    Login(FailureReason),
    /// There is no such topic or partition.
    #[error("no topic {0}")]
    NoSuchTopic(String),
    /// A topic with this name already exists.
    #[error("topic {0} already exists")]
    TopicExists(String),
    /// There is no such group.
    #[error("no group {0}")]
    NoSuchGroup(String),
    /// Another producer with the same transactional ID has taken over.
    #[error("another producer with this transactional id has taken over")]
    Fenced,
    /// The brokers aborted the transaction because it exceeded this timeout, in seconds.
    #[error("the transaction was open longer than {0} s, and the brokers aborted it")]
    TransactionTimedOut(u64),
    /// The partitions went to another member of the group in the middle of a transaction.
    #[error("the partitions were assigned to another member of the group")]
    Rebalanced,
    /// The transaction cannot be ended, because the client waits for a coordinator that has left the cluster.
    /// A new producer with the same transactional ID aborts it.
    #[error("the group's coordinator was not found")]
    CoordinatorLost,
    /// The transaction cannot be ended, and the brokers do not tell whether a newer producer has its ID.
    #[error("the commit got no response, and another run may have taken over the transactional id")]
    MaybeReplaced,
    /// A message exceeds the brokers' size limit.
    #[error("{0}")]
    TooLarge(String),
    /// The partition currently has no leader or too few in-sync replicas.
    #[error("{0}")]
    NoLeader(String),
    /// The client exceeded a quota.
    #[error("{0}")]
    Throttled(String),
    /// The request timed out.
    #[error("no answer in time")]
    Timeout,
    /// Messages were deleted before they were read.
    #[error("the requested offset no longer exists: {0}")]
    OffsetOutOfRange(String),
    /// The request or a setting is invalid.
    #[error("{0}")]
    Invalid(String),
    /// Any other error, which may be transient.
    #[error("{0}")]
    Other(String),
}

impl Error {
    /// Returns the lowercase error code used in summary lines and records.
    pub fn code(&self) -> &'static str {
        match self {
            Self::Network(_) | Self::Timeout | Self::CoordinatorLost | Self::MaybeReplaced => "network",
            Self::Login(failure) if failure.kind == FaultKind::Unavailable => "network",
            Self::Auth(_) | Self::Login(_) => "auth",
            Self::NoSuchTopic(_) => "no_such_topic",
            Self::TopicExists(_) => "topic_exists",
            Self::NoSuchGroup(_) => "no_such_group",
            Self::Fenced => "fenced",
            Self::TransactionTimedOut(_) => "overdue",
            Self::Rebalanced => "rebalanced",
            Self::TooLarge(_) => "too_large",
            Self::NoLeader(_) => "no_leader",
            Self::Throttled(_) => "throttled",
            Self::OffsetOutOfRange(_) | Self::Invalid(_) => "invalid",
            Self::Other(_) => "failed",
        }
    }

    /// Converts a librdkafka error code; `name` is the affected topic or group.
    pub(crate) fn from_code(code: Code, name: &str) -> Self {
        let description = || describe_code(code);
        match code {
            Code::UnknownTopicOrPartition
            | Code::UnknownTopic
            | Code::UnknownPartition
            | Code::UnknownTopicId => Self::NoSuchTopic(name.to_owned()),
            Code::TopicAlreadyExists => Self::TopicExists(name.to_owned()),
            Code::GroupIdNotFound | Code::UnknownGroup => Self::NoSuchGroup(name.to_owned()),
            Code::Fenced
            | Code::ProducerFenced
            | Code::InvalidProducerEpoch
            | Code::TransactionCoordinatorFenced
            | Code::FencedInstanceId => Self::Fenced,
            Code::IllegalGeneration
            | Code::UnknownMemberId
            | Code::RebalanceInProgress
            | Code::AssignmentLost
            | Code::StaleMemberEpoch
            | Code::FencedMemberEpoch => Self::Rebalanced,
            Code::MessageSizeTooLarge | Code::InvalidMessageSize | Code::MessageBatchTooLarge => {
                Self::TooLarge(description())
            }
            Code::Authentication
            | Code::SaslAuthenticationFailed
            | Code::SSL
            | Code::UnsupportedSASLMechanism
            | Code::IllegalSASLState
            | Code::TopicAuthorizationFailed
            | Code::GroupAuthorizationFailed
            | Code::ClusterAuthorizationFailed
            | Code::TransactionalIdAuthorizationFailed => Self::Auth(description()),
            // The contacted broker is no longer the leader: another one leads, will lead, or has started a
            // new epoch.
            Code::DestroyBroker
            | Code::FencedLeaderEpoch
            | Code::UnknownLeaderEpoch
            | Code::LeaderNotAvailable
            | Code::OffsetNotAvailable
            | Code::NotLeaderForPartition
            | Code::NotEnoughReplicas
            | Code::NotEnoughReplicasAfterAppend
            | Code::ReplicaNotAvailable
            | Code::ISRInsufficient
            | Code::NotController
            | Code::PreferredLeaderNotAvailable
            | Code::EligibleLeadersNotAvailable => Self::NoLeader(description()),
            Code::ThrottlingQuotaExceeded => Self::Throttled(description()),
            Code::BrokerTransportFailure
            | Code::AllBrokersDown
            | Code::Resolve
            | Code::NetworkException
            | Code::BrokerNotAvailable
            | Code::CoordinatorNotAvailable
            | Code::WaitingForCoordinator
            | Code::CoordinatorLoadInProgress
            | Code::NotCoordinator => Self::Network(description()),
            Code::OperationTimedOut | Code::RequestTimedOut | Code::MessageTimedOut | Code::TimedOutQueue => {
                Self::Timeout
            }
            Code::InvalidTopic
            | Code::InvalidPartitions
            | Code::InvalidReplicationFactor
            | Code::InvalidReplicaAssignment
            | Code::InvalidConfig
            | Code::InvalidRequest
            | Code::InvalidArgument
            | Code::InvalidGroupId
            | Code::InvalidTransactionTimeout
            | Code::InvalidTimestamp
            | Code::OffsetMetadataTooLarge
            | Code::OffsetOutOfRange
            | Code::PolicyViolation
            | Code::UnsupportedVersion
            | Code::UnsupportedFeature
            | Code::NonEmptyGroup
            | Code::InvalidRecord
            | Code::TopicDeletionDisabled => Self::Invalid(description()),
            _ => Self::Other(description()),
        }
    }

    /// Converts an error of the `rdkafka` crate; `name` is the affected topic or group.
    pub(crate) fn from_rdkafka(error: &KafkaError, name: &str) -> Self {
        match error {
            KafkaError::ClientConfig(_, message, setting, _) => {
                Self::Invalid(format!("setting {setting}: {message}"))
            }
            KafkaError::ClientCreation(message) | KafkaError::AdminOpCreation(message) => {
                Self::Invalid(message.clone())
            }
            KafkaError::AdminOp(code) => Self::from_code(*code, name),
            KafkaError::Nul(_) => Self::Invalid(format!("`{}` has a zero byte", name.escape_default())),
            KafkaError::Transaction(error) => {
                let converted_error = Self::from_code(error.code(), name);
                match converted_error {
                    Self::Other(_) => Self::Other(error.string()),
                    converted_error => converted_error,
                }
            }
            _ => match error.rdkafka_error_code() {
                Some(code) => Self::from_code(code, name),
                None => Self::Other(error.to_string()),
            },
        }
    }
}

/// Returns librdkafka's description of an error code, without its prefix.
pub(crate) fn describe_code(code: Code) -> String {
    let code_text = code.to_string();
    // "BrokerTransportFailure (Local: Broker transport failure)": the part in parentheses.
    let parenthesized_text =
        code_text.split_once(" (").and_then(|(_, rest)| rest.strip_suffix(')')).unwrap_or(&code_text);
    let description = parenthesized_text
        .strip_prefix("Local: ")
        .or_else(|| parenthesized_text.strip_prefix("Broker: "))
        .unwrap_or(parenthesized_text);
    let mut chars = description.chars();
    chars.next().map_or_default(|first| first.to_lowercase().collect::<String>() + chars.as_str())
}

impl Fault for Error {
    /// Unreachable brokers and missing leaders are transient; wrong names, denied access and exceeded limits
    /// are permanent.
    fn kind(&self) -> FaultKind {
        match self {
            Self::Network(_)
            | Self::TransactionTimedOut(_)
            | Self::NoLeader(_)
            | Self::Throttled(_)
            | Self::Timeout
            | Self::Rebalanced
            | Self::CoordinatorLost
            | Self::MaybeReplaced
            | Self::Other(_) => FaultKind::Unavailable,
            Self::Auth(_)
            | Self::NoSuchTopic(_)
            | Self::TopicExists(_)
            | Self::NoSuchGroup(_)
            | Self::Fenced
            | Self::OffsetOutOfRange(_)
            | Self::TooLarge(_)
            | Self::Invalid(_) => FaultKind::Invalid,
            Self::Login(failure) => failure.kind,
        }
    }

    fn hint(&self) -> Option<String> {
        match self {
            Self::Login(failure) => failure.hint(),
            Self::MaybeReplaced => {
                Some("start it again, unless another run with this --txn-id is active".to_owned())
            }
            _ => None,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_dead_broker_is_retryable_and_a_missing_topic_is_not() {
        let transport_error = Error::from_code(Code::BrokerTransportFailure, "V");
        assert_eq!((transport_error.kind(), transport_error.code()), (FaultKind::Unavailable, "network"));
        assert_eq!(transport_error.to_string(), "broker transport failure");

        let removed_broker_error = Error::from_code(Code::DestroyBroker, "V");
        assert_eq!(
            (removed_broker_error.kind(), removed_broker_error.code()),
            (FaultKind::Unavailable, "no_leader")
        );

        let new_epoch = Error::from_code(Code::FencedLeaderEpoch, "V");
        assert_eq!((new_epoch.kind(), new_epoch.code()), (FaultKind::Unavailable, "no_leader"));
        let missing_topic_error = Error::from_code(Code::UnknownTopicOrPartition, "V");
        assert_eq!(
            (missing_topic_error.kind(), missing_topic_error.to_string().as_str()),
            (FaultKind::Invalid, "no topic V")
        );
    }

    #[test]
    fn maps_all_fencing_codes_to_fenced() {
        for code in [Code::Fenced, Code::ProducerFenced, Code::InvalidProducerEpoch] {
            assert_eq!(Error::from_code(code, ""), Error::Fenced);
        }
    }
}
