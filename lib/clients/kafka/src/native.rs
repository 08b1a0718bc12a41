//! Direct librdkafka bindings for features that the `rdkafka` crate lacks: header names that are not UTF-8,
//! the topic of a partition EOF event, producing without copying the topic name for each message, incremental
//! topic configuration changes, topic IDs, and OAUTHBEARER tokens with extensions.

#![expect(unsafe_code, reason = "librdkafka is C")]

mod batch;

use std::collections::BTreeMap;
use std::ffi::{CStr, CString, c_char, c_void};
use std::marker::PhantomData;
use std::ptr::{self, NonNull};
use std::time::{Duration, SystemTime};

use rdkafka::bindings as c;
use rdkafka::client::NativeClient;

pub(crate) use self::batch::FetchQueue;
use crate::{Error, Result, TopicPartition};

type Code = c::rd_kafka_resp_err_t;
const NO_ERROR: Code = Code::RD_KAFKA_RESP_ERR_NO_ERROR;

/// Iterator over the headers of a message, in order.
#[derive(Clone, Debug)]
pub struct Headers<'a> {
    header_list: *const c::rd_kafka_headers_t,
    index: usize,
    message: PhantomData<&'a ()>,
}

impl<'a> Iterator for Headers<'a> {
    /// The name, up to its first zero byte, and the value, which Kafka allows to be null.
    type Item = (&'a [u8], Option<&'a [u8]>);

    fn next(&mut self) -> Option<Self::Item> {
        if self.header_list.is_null() {
            return None;
        }

        let mut name = ptr::null();
        let mut value = ptr::null();
        let mut size = 0;

        // SAFETY: the headers live for 'a; librdkafka returns an error for an index past the last one.
        unsafe {
            let status = c::rd_kafka_header_get_all(
                self.header_list,
                self.index,
                &raw mut name,
                &raw mut value,
                &raw mut size,
            );
            if status != NO_ERROR {
                return None;
            }

            self.index += 1;
            let value = if value.is_null() {
                None
            } else {
                Some(std::slice::from_raw_parts(value.cast::<u8>(), size))
            };
            Some((CStr::from_ptr(name).to_bytes(), value))
        }
    }
}

/// A consumed message, which borrows from its consumer.
#[derive(Debug)]
pub struct Message<'a> {
    raw: NonNull<c::rd_kafka_message_t>,
    _owner: MessageOwner,
    consumer: PhantomData<&'a ()>,
}

/// The object that frees a message's memory.
#[derive(Debug)]
enum MessageOwner {
    Event { _event: OwnedEvent },
    Batch { _message: Owned<c::rd_kafka_message_t> },
}

impl Message<'_> {
    #[inline]
    fn raw(&self) -> &c::rd_kafka_message_t {
        // SAFETY: the message belongs to its owner, which lives as long as `self`.
        unsafe { self.raw.as_ref() }
    }

    /// Returns the name of the topic that the message was read from.
    pub fn topic(&self) -> &str {
        // SAFETY: the topic lives as long as the message; its name is ASCII.
        unsafe { CStr::from_ptr(c::rd_kafka_topic_name(self.raw().rkt)) }.to_str().unwrap_or_default()
    }

    /// Returns the number of the partition that the message was read from.
    #[inline]
    pub fn partition(&self) -> i32 {
        self.raw().partition
    }

    /// Returns a cheap key that is unique to the message's topic and partition while that partition stays
    /// assigned.
    #[inline]
    pub fn partition_handle(&self) -> (usize, i32) {
        (self.raw().rkt.addr(), self.raw().partition)
    }

    /// Returns the message's offset in its partition.
    #[inline]
    pub fn offset(&self) -> i64 {
        self.raw().offset
    }

    /// Returns the message key, or `None` if the message has none.
    #[inline]
    pub fn key(&self) -> Option<&[u8]> {
        // SAFETY: the pointer and length belong to this live message.
        unsafe { slice(self.raw().key, self.raw().key_len) }
    }

    /// Returns the value; `None` is a tombstone, which deletes the key.
    #[inline]
    pub fn value(&self) -> Option<&[u8]> {
        // SAFETY: the pointer and length belong to this live message.
        unsafe { slice(self.raw().payload, self.raw().len) }
    }

    /// Returns the timestamp in milliseconds since the Unix epoch, if any.
    pub fn time_ms(&self) -> Option<i64> {
        // SAFETY: the message is alive, and librdkafka accepts null for the timestamp type.
        let timestamp_ms = unsafe { c::rd_kafka_message_timestamp(self.raw.as_ptr(), ptr::null_mut()) };
        Some(timestamp_ms).filter(|timestamp_ms| *timestamp_ms >= 0)
    }

    /// Returns the headers in order; a name may occur several times.
    pub fn headers(&self) -> Headers<'_> {
        let mut headers = ptr::null_mut();
        // SAFETY: the message is alive and owns the headers.
        let status = unsafe { c::rd_kafka_message_headers(self.raw.as_ptr(), &raw mut headers) };
        Headers {
            header_list: if status == NO_ERROR { headers } else { ptr::null_mut() },
            index: 0,
            message: PhantomData,
        }
    }
}

/// # Safety
/// `bytes` must be null or valid for reading `length` bytes for `'a`.
unsafe fn slice<'a>(bytes: *const c_void, length: usize) -> Option<&'a [u8]> {
    // SAFETY: guaranteed by the caller.
    if bytes.is_null() {
        return None;
    }
    Some(unsafe { std::slice::from_raw_parts(bytes.cast(), length) })
}

/// The event queue of a librdkafka client.
pub(crate) struct Queue(Owned<c::rd_kafka_queue_t>);

// SAFETY: librdkafka's queues are thread-safe.
unsafe impl Send for Queue {}

pub(crate) enum QueueEvent<'a> {
    Message(Message<'a>),
    PartitionEof(TopicPartition, i64),
    Assign(Vec<TopicPartition>),
    Revoke(Vec<TopicPartition>),
    Delivered(DeliveryReports),
    Error(Code, String),
    Log(String, String),
    Other,
}

impl Queue {
    pub(crate) fn consumer(client: &NativeClient) -> Option<Self> {
        // SAFETY: the client is alive, and its queue is reference-counted.
        Owned::new(unsafe { c::rd_kafka_queue_get_consumer(client.ptr()) }, c::rd_kafka_queue_destroy)
            .map(Self)
    }

    /// Returns the main queue, which producers and admin clients use.
    pub(crate) fn main(client: &NativeClient) -> Option<Self> {
        // SAFETY: the client is alive, and its queue is reference-counted.
        Owned::new(unsafe { c::rd_kafka_queue_get_main(client.ptr()) }, c::rd_kafka_queue_destroy).map(Self)
    }

    /// Waits for the next event; `None` on timeout. The caller must bind a message to the life of the client.
    pub(crate) fn poll<'a>(&self, timeout: Duration) -> Option<QueueEvent<'a>> {
        let timeout_ms = i32::try_from(timeout.as_millis()).unwrap_or(i32::MAX);
        // SAFETY: this function owns the event, which is freed after its last use. Each accessor matches the
        // event's type.
        unsafe {
            let event = c::rd_kafka_queue_poll(self.0.ptr(), timeout_ms);
            let event = OwnedEvent(Owned::new(event, c::rd_kafka_event_destroy)?);
            let ptr = event.0.ptr();

            Some(match c::rd_kafka_event_type(ptr) {
                c::RD_KAFKA_EVENT_FETCH => {
                    match NonNull::new(c::rd_kafka_event_message_next(ptr).cast_mut()) {
                        Some(message) if message.as_ref().err == NO_ERROR => QueueEvent::Message(Message {
                            raw: message,
                            _owner: MessageOwner::Event { _event: event },
                            consumer: PhantomData,
                        }),
                        Some(message) => {
                            let code = message.as_ref().err;
                            QueueEvent::Error(
                                code,
                                string_from_c(c::rd_kafka_message_errstr(message.as_ptr())),
                            )
                        }
                        None => QueueEvent::Other,
                    }
                }
                c::RD_KAFKA_EVENT_ERROR => {
                    let code = c::rd_kafka_event_error(ptr);
                    let partition = c::rd_kafka_event_topic_partition(ptr);
                    let partition = Owned::new(partition, c::rd_kafka_topic_partition_destroy);
                    match partition {
                        Some(partition) if code == Code::RD_KAFKA_RESP_ERR__PARTITION_EOF => {
                            QueueEvent::PartitionEof(
                                read_partition(partition.raw.as_ref()),
                                partition.raw.as_ref().offset,
                            )
                        }
                        _ => QueueEvent::Error(code, string_from_c(c::rd_kafka_event_error_string(ptr))),
                    }
                }
                c::RD_KAFKA_EVENT_REBALANCE => {
                    let partition_list = c::rd_kafka_event_topic_partition_list(ptr);
                    let partitions = read_partitions(partition_list);
                    if c::rd_kafka_event_error(ptr) == Code::RD_KAFKA_RESP_ERR__ASSIGN_PARTITIONS {
                        QueueEvent::Assign(partitions)
                    } else {
                        QueueEvent::Revoke(partitions)
                    }
                }
                c::RD_KAFKA_EVENT_DR => QueueEvent::Delivered(DeliveryReports(event)),
                c::RD_KAFKA_EVENT_LOG => {
                    let mut facility = ptr::null();
                    let mut log_message = ptr::null();
                    let mut level = 0;
                    c::rd_kafka_event_log(ptr, &raw mut facility, &raw mut log_message, &raw mut level);
                    QueueEvent::Log(string_from_c(facility), string_from_c(log_message))
                }
                _ => QueueEvent::Other,
            })
        }
    }
}

/// An owned librdkafka event. Dropping it frees the messages that it contains.
#[derive(Debug)]
pub(crate) struct OwnedEvent(Owned<c::rd_kafka_event_t>);

pub(crate) struct DeliveryReports(OwnedEvent);

impl DeliveryReports {
    /// Calls `visit` with each message's topic, partition, and offset or error code.
    pub(crate) fn for_each(&self, mut visit: impl FnMut(&str, i32, std::result::Result<i64, Code>)) {
        let mut last_handle = ptr::null_mut();
        let mut topic = "";
        loop {
            // SAFETY: the event keeps the messages and their topics alive.
            unsafe {
                let Some(message) = c::rd_kafka_event_message_next(self.0.0.ptr()).as_ref() else { return };
                if message.rkt != last_handle {
                    last_handle = message.rkt;
                    topic = CStr::from_ptr(c::rd_kafka_topic_name(last_handle)).to_str().unwrap_or_default();
                }
                let delivery_result =
                    if message.err == NO_ERROR { Ok(message.offset) } else { Err(message.err) };
                visit(topic, message.partition, delivery_result);
            }
        }
    }
}

/// # Safety
/// `list` must be null or a valid librdkafka partition list.
unsafe fn read_partitions(list: *const c::rd_kafka_topic_partition_list_t) -> Vec<TopicPartition> {
    // SAFETY: `elems` points to `cnt` elements.
    unsafe {
        let Some(list) = list.as_ref() else { return Vec::new() };
        let partition_count = usize::try_from(list.cnt).unwrap_or_default();
        if partition_count == 0 {
            Vec::new()
        } else {
            std::slice::from_raw_parts(list.elems, partition_count)
                .iter()
                .map(|partition| read_partition(partition))
                .collect()
        }
    }
}

/// # Safety
/// `partition` must have been created by librdkafka.
unsafe fn read_partition(partition: &c::rd_kafka_topic_partition_t) -> TopicPartition {
    // SAFETY: the topic name is a C string.
    TopicPartition { topic: unsafe { string_from_c(partition.topic) }, partition: partition.partition }
}

pub(crate) struct TopicHandle(Owned<c::rd_kafka_topic_t>);

// SAFETY: librdkafka's topic handles are thread-safe.
unsafe impl Send for TopicHandle {}

impl TopicHandle {
    pub(crate) fn new(client: &NativeClient, name: &str) -> Option<Self> {
        let name = CString::new(name).ok()?;
        // SAFETY: librdkafka copies the name; a null configuration selects the client's.
        let topic = unsafe { c::rd_kafka_topic_new(client.ptr(), name.as_ptr(), ptr::null_mut()) };
        Owned::new(topic, c::rd_kafka_topic_destroy).map(Self)
    }

    /// Enqueues a message for sending; the key and value are copied.
    pub(crate) fn send<'h>(
        &self,
        client: &NativeClient,
        partition: i32,
        key: Option<&[u8]>,
        value: Option<&[u8]>,
        time_ms: i64,
        headers: impl ExactSizeIterator<Item = (&'h [u8], Option<&'h [u8]>)>,
    ) -> std::result::Result<(), Code> {
        let raw_parts = |bytes: Option<&[u8]>| {
            bytes.map_or((ptr::null(), 0), |bytes| (bytes.as_ptr().cast::<c_void>(), bytes.len()))
        };
        let (key, key_len) = raw_parts(key);
        let (value, value_len) = raw_parts(value);

        // SAFETY: each argument has the type that its tag requires. Data that is not copied outlives the
        // call, and librdkafka takes ownership of the headers on success.
        unsafe {
            let header_list =
                if headers.len() == 0 { ptr::null_mut() } else { c::rd_kafka_headers_new(headers.len()) };
            for (name, value) in headers {
                let (value, length) = raw_parts(value);
                let length = isize::try_from(length).unwrap_or(isize::MAX);
                c::rd_kafka_header_add(
                    header_list,
                    name.as_ptr().cast(),
                    name.len().cast_signed(),
                    value,
                    length,
                );
            }

            let status = c::rd_kafka_producev(
                client.ptr(),
                c::rd_kafka_vtype_t::RD_KAFKA_VTYPE_RKT,
                self.0.ptr(),
                c::rd_kafka_vtype_t::RD_KAFKA_VTYPE_PARTITION,
                partition,
                c::rd_kafka_vtype_t::RD_KAFKA_VTYPE_MSGFLAGS,
                c::RD_KAFKA_MSG_F_COPY,
                c::rd_kafka_vtype_t::RD_KAFKA_VTYPE_VALUE,
                value,
                value_len,
                c::rd_kafka_vtype_t::RD_KAFKA_VTYPE_KEY,
                key,
                key_len,
                c::rd_kafka_vtype_t::RD_KAFKA_VTYPE_TIMESTAMP,
                time_ms,
                c::rd_kafka_vtype_t::RD_KAFKA_VTYPE_HEADERS,
                header_list,
                c::rd_kafka_vtype_t::RD_KAFKA_VTYPE_END,
            );

            if status == NO_ERROR {
                return Ok(());
            }
            if !header_list.is_null() {
                c::rd_kafka_headers_destroy(header_list);
            }
            Err(status)
        }
    }
}

/// Starts sending queued messages without lingering and returns the number still in flight.
pub(crate) fn start_flush(client: &NativeClient) -> usize {
    // SAFETY: the client is alive. A flush, however short, disables lingering while it runs; the delivery
    // reports are read afterwards.
    unsafe {
        c::rd_kafka_flush(client.ptr(), 1);
        usize::try_from(c::rd_kafka_outq_len(client.ptr())).unwrap_or_default()
    }
}

/// Sets the token for the client's next authentications. `extensions` holds keys and values in turn.
pub(crate) fn set_token(
    client: &NativeClient,
    token: &str,
    expires_at: SystemTime,
    extensions: &[String],
) -> Result<()> {
    // librdkafka's own message would quote the token.
    let invalid =
        || Error::Invalid("the token or sasl.oauthbearer.extensions has invalid characters".to_owned());
    let token = CString::new(token).map_err(|_| invalid())?;
    let extensions = extensions.iter().map(|text| CString::new(&**text).map_err(|_| invalid()));
    let extensions = extensions.collect::<Result<Vec<_>>>()?;
    let mut extension_pointers: Vec<_> = extensions.iter().map(|text| text.as_ptr()).collect();
    let expiry_ms = expires_at.duration_since(SystemTime::UNIX_EPOCH).unwrap_or_default().as_millis();
    let mut error_buffer = [0; 256];

    // SAFETY: the client is alive, the call is thread-safe, and it copies all strings.
    let status = unsafe {
        c::rd_kafka_oauthbearer_set_token(
            client.ptr(),
            token.as_ptr(),
            i64::try_from(expiry_ms).unwrap_or_default(),
            // The principal appears only in librdkafka's log.
            c"bareplane".as_ptr(),
            extension_pointers.as_mut_ptr(),
            extension_pointers.len(),
            error_buffer.as_mut_ptr(),
            error_buffer.len(),
        )
    };
    if status == NO_ERROR { Ok(()) } else { Err(invalid()) }
}

/// An owned librdkafka object that is freed on drop.
#[derive(Debug)]
struct Owned<T> {
    raw: NonNull<T>,
    free: unsafe extern "C" fn(*mut T),
}

impl<T> Owned<T> {
    fn new(raw: *mut T, free: unsafe extern "C" fn(*mut T)) -> Option<Self> {
        NonNull::new(raw).map(|raw| Self { raw, free })
    }

    fn ptr(&self) -> *mut T {
        self.raw.as_ptr()
    }
}

impl<T> Drop for Owned<T> {
    fn drop(&mut self) {
        // SAFETY: librdkafka created the object, `self` is its only owner, and it is freed once.
        unsafe { (self.free)(self.raw.as_ptr()) }
    }
}

/// Sets or (for `None`) removes configuration overrides of a topic.
pub(crate) fn alter_topic(
    client: &NativeClient,
    name: &str,
    changes: &BTreeMap<String, Option<String>>,
    timeout: Duration,
) -> Result<()> {
    let c_string = |c_string: &str| {
        CString::new(c_string).map_err(|_| Error::Invalid("a zero byte in a setting".to_owned()))
    };
    let out_of_memory = || Error::Other("librdkafka has no memory".to_owned());
    let timeout_ms = i32::try_from(timeout.as_millis()).unwrap_or(i32::MAX);

    // SAFETY: every pointer comes from librdkafka in this function and is freed
    // after its last use; strings are copied by the calls that take them.
    unsafe {
        let topic = c::rd_kafka_ConfigResource_new(
            c::rd_kafka_ResourceType_t::RD_KAFKA_RESOURCE_TOPIC,
            c_string(name)?.as_ptr(),
        );
        let topic = Owned::new(topic, c::rd_kafka_ConfigResource_destroy).ok_or_else(out_of_memory)?;
        for (setting, value) in changes {
            let setting_c = c_string(setting)?;
            let value_c = value.as_deref().map(c_string).transpose()?;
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

        let options = c::rd_kafka_AdminOptions_new(
            client.ptr(),
            c::rd_kafka_admin_op_t::RD_KAFKA_ADMIN_OP_INCREMENTALALTERCONFIGS,
        );
        let options = Owned::new(options, c::rd_kafka_AdminOptions_destroy).ok_or_else(out_of_memory)?;
        let mut error_buffer = [0; 256];
        c::rd_kafka_AdminOptions_set_request_timeout(
            options.ptr(),
            timeout_ms,
            error_buffer.as_mut_ptr(),
            error_buffer.len(),
        );

        let queue = Owned::new(c::rd_kafka_queue_new(client.ptr()), c::rd_kafka_queue_destroy)
            .ok_or_else(out_of_memory)?;
        let mut topics = [topic.ptr()];
        c::rd_kafka_IncrementalAlterConfigs(
            client.ptr(),
            topics.as_mut_ptr(),
            topics.len(),
            options.ptr(),
            queue.ptr(),
        );

        let event = c::rd_kafka_queue_poll(queue.ptr(), timeout_ms.saturating_add(1000));
        let event = Owned::new(event, c::rd_kafka_event_destroy).ok_or(Error::Timeout)?;
        let code = c::rd_kafka_event_error(event.ptr());
        if code != NO_ERROR {
            return Err(error_with_message(code, c::rd_kafka_event_error_string(event.ptr()), name));
        }

        let alter_result = c::rd_kafka_event_IncrementalAlterConfigs_result(event.ptr());
        let mut resource_count = 0;
        let resources =
            c::rd_kafka_IncrementalAlterConfigs_result_resources(alter_result, &raw mut resource_count);
        for n in 0..resource_count {
            let resource = *resources.add(n);
            let code = c::rd_kafka_ConfigResource_error(resource);
            if code != NO_ERROR {
                return Err(error_with_message(
                    code,
                    c::rd_kafka_ConfigResource_error_string(resource),
                    name,
                ));
            }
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
    let c_name = CString::new(name).map_err(|_| Error::Invalid("a zero byte in a name".to_owned()))?;
    let out_of_memory = || Error::Other("librdkafka has no memory".to_owned());
    let timeout_ms = i32::try_from(timeout.as_millis()).unwrap_or(i32::MAX);

    // SAFETY: every pointer comes from librdkafka in this function and is freed after its last use;
    // the description and its ID belong to the event.
    unsafe {
        let mut names = [c_name.as_ptr()];
        let topics = c::rd_kafka_TopicCollection_of_topic_names(names.as_mut_ptr(), names.len());
        let topics = Owned::new(topics, c::rd_kafka_TopicCollection_destroy).ok_or_else(out_of_memory)?;
        let operation = c::rd_kafka_admin_op_t::RD_KAFKA_ADMIN_OP_DESCRIBETOPICS;
        let options = c::rd_kafka_AdminOptions_new(client.ptr(), operation);
        let options = Owned::new(options, c::rd_kafka_AdminOptions_destroy).ok_or_else(out_of_memory)?;
        let mut error_buffer = [0; 256];
        c::rd_kafka_AdminOptions_set_request_timeout(
            options.ptr(),
            timeout_ms,
            error_buffer.as_mut_ptr(),
            error_buffer.len(),
        );

        if let Some(broker) = broker {
            c::rd_kafka_AdminOptions_set_broker(
                options.ptr(),
                broker,
                error_buffer.as_mut_ptr(),
                error_buffer.len(),
            );
        }

        let queue = Owned::new(c::rd_kafka_queue_new(client.ptr()), c::rd_kafka_queue_destroy)
            .ok_or_else(out_of_memory)?;
        c::rd_kafka_DescribeTopics(client.ptr(), topics.ptr(), options.ptr(), queue.ptr());

        let event = c::rd_kafka_queue_poll(queue.ptr(), timeout_ms.saturating_add(1000));
        let event = Owned::new(event, c::rd_kafka_event_destroy).ok_or(Error::Timeout)?;
        let code = c::rd_kafka_event_error(event.ptr());
        if code != NO_ERROR {
            return Err(error_with_message(code, c::rd_kafka_event_error_string(event.ptr()), name));
        }

        let describe_result = c::rd_kafka_event_DescribeTopics_result(event.ptr());
        let mut topic_count = 0;
        let descriptions = c::rd_kafka_DescribeTopics_result_topics(describe_result, &raw mut topic_count);
        if topic_count == 0 {
            return Err(Error::NoSuchTopic(name.to_owned()));
        }

        let error = c::rd_kafka_TopicDescription_error(*descriptions);
        if !error.is_null() && c::rd_kafka_error_code(error) != NO_ERROR {
            return Err(error_with_message(
                c::rd_kafka_error_code(error),
                c::rd_kafka_error_string(error),
                name,
            ));
        }

        let topic_uuid = c::rd_kafka_TopicDescription_topic_id(*descriptions);
        let high_bits = c::rd_kafka_Uuid_most_significant_bits(topic_uuid);
        let low_bits = c::rd_kafka_Uuid_least_significant_bits(topic_uuid);
        Ok(((high_bits, low_bits) != (0, 0)).then(|| format!("{high_bits:016x}{low_bits:016x}")))
    }
}

/// Converts an error code, using the broker's message `text` if it is more specific.
///
/// # Safety
/// `text` must be null or a C string.
unsafe fn error_with_message(code: c::rd_kafka_resp_err_t, text: *const c_char, name: &str) -> Error {
    // SAFETY: guaranteed by the caller.
    let broker_message = unsafe { string_from_c(text) };
    match Error::from_code(code.into(), name) {
        Error::Invalid(_) if !broker_message.is_empty() => Error::Invalid(broker_message),
        Error::Other(_) if !broker_message.is_empty() => Error::Other(broker_message),
        error => error,
    }
}

/// # Safety
/// `text` must be null or a C string.
unsafe fn string_from_c(text: *const c_char) -> String {
    if text.is_null() {
        return String::new();
    }
    // SAFETY: guaranteed by the caller.
    unsafe { CStr::from_ptr(text) }.to_string_lossy().into_owned()
}
