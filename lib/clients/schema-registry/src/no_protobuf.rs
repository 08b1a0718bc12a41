//! Replaces the module `protobuf` in the demo's minimal build, which reads no topics.

use fault::FailureReason;
use typed_json::{Columns, ValueError};

pub(crate) fn imports(_: &str) -> Result<Vec<String>, FailureReason> {
    Err(FailureReason::not_in_minimal_build("Protobuf"))
}

pub(crate) fn is_builtin(_: &str) -> bool {
    false
}

#[derive(Debug)]
pub(crate) enum Schema {}

impl Schema {
    pub(crate) fn parse(_: &str, _: &[(&str, &str)]) -> Result<Self, FailureReason> {
        Err(FailureReason::not_in_minimal_build("Protobuf"))
    }

    pub(crate) fn message_at(&self, _: &[usize]) -> Option<MessageType> {
        match *self {}
    }

    pub(crate) fn find_message(&self, _: &str) -> Option<Vec<usize>> {
        match *self {}
    }
}

#[derive(Clone, Debug)]
pub(crate) enum MessageType {}

impl MessageType {
    pub(crate) fn columns(&self) -> Columns {
        match *self {}
    }

    pub(crate) fn decode(&self, _: &[u8], _: &mut Vec<u8>) -> Result<(), ValueError> {
        match *self {}
    }

    pub(crate) fn encode(&self, _: &[u8], _: &mut Vec<u8>) -> Result<(), ValueError> {
        match *self {}
    }
}
