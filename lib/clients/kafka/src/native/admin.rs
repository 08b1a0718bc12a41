//! Admin requests that the `rdkafka` crate lacks, or has only for a client of its own, which takes 100 ms to close.
//! These work on any client.

use std::collections::BTreeMap;
use std::ffi::{CString, c_char};
use std::ptr;
use std::time::Duration;

use rdkafka::bindings as c;
use rdkafka::client::NativeClient;

use super::{Code, NO_ERROR, Owned, list_elements, read_partition, slice, string_from_c, to_millis};
use crate::{CommittedOffset, Error, NewTopic, Result, TopicPartition};

type Operation = c::rd_kafka_admin_op_t;
/// The buffer for librdkafka's reason to refuse an argument.
type ErrorText = [c_char; 256];

/// The options of one request, and the queue that gets its response.
struct Request {
    options: Owned<c::rd_kafka_AdminOptions_t>,
    queue: Owned<c::rd_kafka_queue_t>,
    timeout: Duration,
}

impl Request {
    /// The request must not outlive the client.
    fn new(client: &NativeClient, operation: Operation, timeout: Duration) -> Result<Self> {
        let mut error_text: ErrorText = [0; _];

        // SAFETY: the client is alive, and each object is freed by its own function.
        unsafe {
            let options = c::rd_kafka_AdminOptions_new(client.ptr(), operation);
            let options = Owned::new(options, c::rd_kafka_AdminOptions_destroy).ok_or_else(out_of_memory)?;
            c::rd_kafka_AdminOptions_set_request_timeout(
                options.ptr(),
                to_millis(timeout),
                error_text.as_mut_ptr(),
                error_text.len(),
            );

            let queue = c::rd_kafka_queue_new(client.ptr());
            let queue = Owned::new(queue, c::rd_kafka_queue_destroy).ok_or_else(out_of_memory)?;
            Ok(Self { options, queue, timeout })
        }
    }

    /// Waits for the response. `name` is the topic or the group for an error.
    fn await_response(&self, name: &str) -> Result<Owned<c::rd_kafka_event_t>> {
        // librdkafka reports its own timeout before this one.
        let timeout_ms = to_millis(self.timeout).saturating_add(1000);

        // SAFETY: the queue is alive, and the error's text belongs to the event.
        unsafe {
            let event = c::rd_kafka_queue_poll(self.queue.ptr(), timeout_ms);
            let event = Owned::new(event, c::rd_kafka_event_destroy).ok_or(Error::Timeout)?;
            check_code(
                c::rd_kafka_event_error(event.ptr()),
                c::rd_kafka_event_error_string(event.ptr()),
                name,
            )?;
            Ok(event)
        }
    }
}

fn out_of_memory() -> Error {
    Error::Other("librdkafka has no memory".to_owned())
}

fn c_name(name: &str) -> Result<CString> {
    CString::new(name).map_err(|_| Error::Invalid("a zero byte in a name".to_owned()))
}

fn c_setting(text: &str) -> Result<CString> {
    CString::new(text).map_err(|_| Error::Invalid("a zero byte in a setting".to_owned()))
}

/// Creates a topic.
pub(crate) fn create_topic(client: &NativeClient, topic: &NewTopic, timeout: Duration) -> Result<()> {
    let name = c_name(&topic.name)?;
    let partition_count = i32::try_from(topic.partitions).unwrap_or(i32::MAX);
    let request = Request::new(client, Operation::RD_KAFKA_ADMIN_OP_CREATETOPICS, timeout)?;
    let mut error_text: ErrorText = [0; _];

    // SAFETY: the calls copy their arguments, and the results belong to the event.
    unsafe {
        let new_topic = c::rd_kafka_NewTopic_new(
            name.as_ptr(),
            partition_count,
            topic.replicas.into(),
            error_text.as_mut_ptr(),
            error_text.len(),
        );
        let Some(new_topic) = Owned::new(new_topic, c::rd_kafka_NewTopic_destroy) else {
            return Err(Error::Invalid(string_from_c(error_text.as_ptr())));
        };
        for (setting, value) in &topic.config {
            c::rd_kafka_NewTopic_set_config(
                new_topic.ptr(),
                c_setting(setting)?.as_ptr(),
                c_setting(value)?.as_ptr(),
            );
        }

        c::rd_kafka_AdminOptions_set_operation_timeout(
            request.options.ptr(),
            to_millis(timeout),
            error_text.as_mut_ptr(),
            error_text.len(),
        );
        let mut topics = [new_topic.ptr()];
        c::rd_kafka_CreateTopics(
            client.ptr(),
            topics.as_mut_ptr(),
            topics.len(),
            request.options.ptr(),
            request.queue.ptr(),
        );
        let event = request.await_response(&topic.name)?;

        let response = c::rd_kafka_event_CreateTopics_result(event.ptr());
        let mut result_count = 0;
        let results = c::rd_kafka_CreateTopics_result_topics(response, &raw mut result_count);
        for index in 0..result_count {
            check_code(c::rd_kafka_topic_result_error(*results.add(index)), ptr::null(), &topic.name)?;
        }
        Ok(())
    }
}

/// Sets or (for `None`) removes configuration overrides of a topic.
pub(crate) fn alter_topic(
    client: &NativeClient,
    name: &str,
    changes: &BTreeMap<String, Option<String>>,
    timeout: Duration,
) -> Result<()> {
    let request = Request::new(client, Operation::RD_KAFKA_ADMIN_OP_INCREMENTALALTERCONFIGS, timeout)?;

    // SAFETY: the calls copy their arguments, and the results belong to the event.
    unsafe {
        let topic = c::rd_kafka_ConfigResource_new(
            c::rd_kafka_ResourceType_t::RD_KAFKA_RESOURCE_TOPIC,
            c_name(name)?.as_ptr(),
        );
        let topic = Owned::new(topic, c::rd_kafka_ConfigResource_destroy).ok_or_else(out_of_memory)?;
        for (setting, value) in changes {
            let setting_c = c_setting(setting)?;
            let value_c = value.as_deref().map(c_setting).transpose()?;
            let operation = match value {
                Some(_) => c::rd_kafka_AlterConfigOpType_t::RD_KAFKA_ALTER_CONFIG_OP_TYPE_SET,
                None => c::rd_kafka_AlterConfigOpType_t::RD_KAFKA_ALTER_CONFIG_OP_TYPE_DELETE,
            };
            let value = value_c.as_ref().map_or(ptr::null::<c_char>(), |value| value.as_ptr());
            let error = c::rd_kafka_ConfigResource_add_incremental_config(
                topic.ptr(),
                setting_c.as_ptr(),
                operation,
                value,
            );

            if let Some(error) = Owned::new(error, c::rd_kafka_error_destroy) {
                return Err(Error::Invalid(format!(
                    "{setting}: {}",
                    string_from_c(c::rd_kafka_error_string(error.ptr()))
                )));
            }
        }

        let mut topics = [topic.ptr()];
        c::rd_kafka_IncrementalAlterConfigs(
            client.ptr(),
            topics.as_mut_ptr(),
            topics.len(),
            request.options.ptr(),
            request.queue.ptr(),
        );
        let event = request.await_response(name)?;

        let response = c::rd_kafka_event_IncrementalAlterConfigs_result(event.ptr());
        let mut resource_count = 0;
        let resources =
            c::rd_kafka_IncrementalAlterConfigs_result_resources(response, &raw mut resource_count);
        for index in 0..resource_count {
            let resource = *resources.add(index);
            check_code(
                c::rd_kafka_ConfigResource_error(resource),
                c::rd_kafka_ConfigResource_error_string(resource),
                name,
            )?;
        }
        Ok(())
    }
}

/// Requests a topic's ID (KIP-516), in hexadecimal; `None` from brokers older than 2.8. The request goes to
/// `broker`, or else to the controller, which some servers do not name.
pub(crate) fn topic_id(
    client: &NativeClient,
    name: &str,
    broker: Option<i32>,
    timeout: Duration,
) -> Result<Option<String>> {
    let topic = c_name(name)?;
    let request = Request::new(client, Operation::RD_KAFKA_ADMIN_OP_DESCRIBETOPICS, timeout)?;
    let mut error_text: ErrorText = [0; _];

    // SAFETY: the calls copy their arguments, and the description and its ID belong to the event.
    unsafe {
        let mut names = [topic.as_ptr()];
        let topics = c::rd_kafka_TopicCollection_of_topic_names(names.as_mut_ptr(), names.len());
        let topics = Owned::new(topics, c::rd_kafka_TopicCollection_destroy).ok_or_else(out_of_memory)?;
        if let Some(broker) = broker {
            c::rd_kafka_AdminOptions_set_broker(
                request.options.ptr(),
                broker,
                error_text.as_mut_ptr(),
                error_text.len(),
            );
        }

        c::rd_kafka_DescribeTopics(client.ptr(), topics.ptr(), request.options.ptr(), request.queue.ptr());
        let event = request.await_response(name)?;

        let response = c::rd_kafka_event_DescribeTopics_result(event.ptr());
        let mut topic_count = 0;
        let descriptions = c::rd_kafka_DescribeTopics_result_topics(response, &raw mut topic_count);
        if topic_count == 0 {
            return Err(Error::NoSuchTopic(name.to_owned()));
        }
        check_error(c::rd_kafka_TopicDescription_error(*descriptions), name)?;

        let topic_uuid = c::rd_kafka_TopicDescription_topic_id(*descriptions);
        let high_bits = c::rd_kafka_Uuid_most_significant_bits(topic_uuid);
        let low_bits = c::rd_kafka_Uuid_least_significant_bits(topic_uuid);
        Ok(((high_bits, low_bits) != (0, 0)).then(|| format!("{high_bits:016x}{low_bits:016x}")))
    }
}

/// Requests all offsets that a group has committed. The client must belong to a group.
///
/// Fails with [`Error::Network`] while an open transaction would replace an offset.
pub(crate) fn group_offsets(
    client: &NativeClient,
    group: &str,
    timeout: Duration,
) -> Result<BTreeMap<TopicPartition, CommittedOffset>> {
    let group_id = c_name(group)?;
    let request = Request::new(client, Operation::RD_KAFKA_ADMIN_OP_LISTCONSUMERGROUPOFFSETS, timeout)?;

    // SAFETY: the calls copy their arguments, and the results belong to the event. A null list selects all partitions.
    unsafe {
        let query = c::rd_kafka_ListConsumerGroupOffsets_new(group_id.as_ptr(), ptr::null());
        let query =
            Owned::new(query, c::rd_kafka_ListConsumerGroupOffsets_destroy).ok_or_else(out_of_memory)?;
        let error = c::rd_kafka_AdminOptions_set_require_stable_offsets(request.options.ptr(), 1);
        if let Some(error) = Owned::new(error, c::rd_kafka_error_destroy) {
            check_error(error.ptr(), group)?;
        }

        let mut queries = [query.ptr()];
        c::rd_kafka_ListConsumerGroupOffsets(
            client.ptr(),
            queries.as_mut_ptr(),
            queries.len(),
            request.options.ptr(),
            request.queue.ptr(),
        );
        let event = request.await_response(group)?;

        let response = c::rd_kafka_event_ListConsumerGroupOffsets_result(event.ptr());
        let mut result_count = 0;
        let results = c::rd_kafka_ListConsumerGroupOffsets_result_groups(response, &raw mut result_count);
        if result_count == 0 {
            return Err(Error::Other(format!("the brokers give no result for the group {group}")));
        }
        check_error(c::rd_kafka_group_result_error(*results), group)?;

        let mut offsets = BTreeMap::new();
        for element in list_elements(c::rd_kafka_group_result_partitions(*results)) {
            let partition = read_partition(element);
            if element.err == Code::RD_KAFKA_RESP_ERR_UNSTABLE_OFFSET_COMMIT {
                return Err(Error::Network(format!(
                    "an open transaction has an offset of the group {group}"
                )));
            }
            check_code(element.err, ptr::null(), &partition.topic)?;

            if element.offset >= 0 {
                let metadata = slice(element.metadata, element.metadata_size).unwrap_or_default();
                let metadata = String::from_utf8_lossy(metadata).into_owned();
                offsets.insert(partition, CommittedOffset { offset: element.offset, metadata });
            }
        }
        Ok(offsets)
    }
}

/// # Safety
/// `error` must be null or a valid error of librdkafka.
unsafe fn check_error(error: *const c::rd_kafka_error_t, name: &str) -> Result<()> {
    if error.is_null() {
        return Ok(());
    }
    // SAFETY: guaranteed by the caller.
    unsafe { check_code(c::rd_kafka_error_code(error), c::rd_kafka_error_string(error), name) }
}

/// Converts an error code, using the broker's message `text` if it is more specific.
///
/// # Safety
/// `text` must be null or a C string.
unsafe fn check_code(code: Code, text: *const c_char, name: &str) -> Result<()> {
    if code == NO_ERROR {
        return Ok(());
    }

    // SAFETY: guaranteed by the caller.
    let broker_message = unsafe { string_from_c(text) };
    Err(match Error::from_code(code.into(), name) {
        Error::Invalid(_) if !broker_message.is_empty() => Error::Invalid(broker_message),
        Error::Other(_) if !broker_message.is_empty() => Error::Other(broker_message),
        error => error,
    })
}
