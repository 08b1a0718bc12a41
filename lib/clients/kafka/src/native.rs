//! Direct librdkafka bindings for features that the `rdkafka` crate lacks: header names that are not UTF-8,
//! the topic of a partition EOF event, producing without copying the topic name for each message, some admin
//! requests, and OAUTHBEARER tokens with extensions.

#![expect(unsafe_code, reason = "librdkafka is C")]

mod admin;
mod batch;

use std::ffi::{CStr, CString, c_char, c_void};
use std::marker::PhantomData;
use std::ptr::{self, NonNull};
use std::time::{Duration, SystemTime};

use rdkafka::bindings as c;
use rdkafka::client::NativeClient;

pub(crate) use self::admin::{alter_topic, create_topic, group_offsets, topic_id};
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
        // SAFETY: this function owns the event, which is freed after its last use. Each accessor matches the
        // event's type.
        unsafe {
            let event = c::rd_kafka_queue_poll(self.0.ptr(), to_millis(timeout));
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
                    let elements = list_elements(partition_list);
                    let partitions = elements.iter().map(|element| read_partition(element)).collect();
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
/// `list` must be null or a librdkafka partition list that is valid for `'a`.
unsafe fn list_elements<'a>(
    list: *const c::rd_kafka_topic_partition_list_t,
) -> &'a [c::rd_kafka_topic_partition_t] {
    // SAFETY: `elems` points to `cnt` elements.
    unsafe {
        let Some(list) = list.as_ref() else { return &[] };
        match usize::try_from(list.cnt) {
            Ok(count @ 1..) => std::slice::from_raw_parts(list.elems, count),
            _ => &[],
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

/// Sends queued messages without lingering, for this time at most. Returns the number of messages and events that are
/// outstanding; a delivered message counts until its report has been read.
pub(crate) fn flush_for(client: &NativeClient, duration: Duration) -> usize {
    // SAFETY: the client is alive.
    unsafe {
        c::rd_kafka_flush(client.ptr(), to_millis(duration));
        usize::try_from(c::rd_kafka_outq_len(client.ptr())).unwrap_or_default()
    }
}

fn to_millis(duration: Duration) -> i32 {
    i32::try_from(duration.as_millis()).unwrap_or(i32::MAX)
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

/// # Safety
/// `text` must be null or a C string.
unsafe fn string_from_c(text: *const c_char) -> String {
    if text.is_null() {
        return String::new();
    }
    // SAFETY: guaranteed by the caller.
    unsafe { CStr::from_ptr(text) }.to_string_lossy().into_owned()
}
