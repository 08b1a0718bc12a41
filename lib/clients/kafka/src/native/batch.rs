//! Takes fetched messages from librdkafka in batches. Polling them one by one costs two clock reads and several
//! locks for each.
//!
//! The batch call answers rebalances by itself, so it cannot be used on the consumer's queue. The partitions are
//! forwarded to a queue of their own instead, which gets only their messages and errors.

use std::collections::VecDeque;
use std::ffi::CString;
use std::marker::PhantomData;
use std::ptr::{self, NonNull};
use std::time::{Duration, Instant};

use rdkafka::bindings as c;
use rdkafka::client::NativeClient;

use super::{Code, Message, MessageOwner, NO_ERROR, Owned, Queue, QueueEvent, string_from_c};
use crate::TopicPartition;

const MAX_BATCH_MESSAGES: usize = 256;

/// The interval at which the partitions are forwarded again. When a partition is assigned a second time,
/// librdkafka ends its forwarding at some moment after the call, and does not tell when.
const FORWARD_INTERVAL: Duration = Duration::from_millis(50);

/// The queue of the assigned partitions, with the messages that were taken from it but not yet returned.
pub(crate) struct FetchQueue {
    batch: VecDeque<Owned<c::rd_kafka_message_t>>,
    partition_queues: Vec<Queue>,
    queue: Queue,
    forwarded_at: Instant,
}

// SAFETY: librdkafka's messages may be used and freed on any thread.
unsafe impl Send for FetchQueue {}

impl FetchQueue {
    pub(crate) fn new(client: &NativeClient) -> Option<Self> {
        // SAFETY: the client is alive.
        let queue =
            Queue(Owned::new(unsafe { c::rd_kafka_queue_new(client.ptr()) }, c::rd_kafka_queue_destroy)?);
        Some(Self {
            batch: VecDeque::new(),
            partition_queues: Vec::new(),
            queue,
            forwarded_at: Instant::now(),
        })
    }

    /// Discards the batch, and forwards these partitions from now on. Must precede their assignment.
    pub(crate) fn set_partitions<'a>(
        &mut self,
        client: &NativeClient,
        partitions: impl IntoIterator<Item = &'a TopicPartition>,
    ) {
        let partition_queue = |partition: &TopicPartition| {
            let topic = CString::new(&*partition.topic).ok()?;
            // SAFETY: the client is alive, and a partition's queue is reference-counted.
            let queue =
                unsafe { c::rd_kafka_queue_get_partition(client.ptr(), topic.as_ptr(), partition.partition) };
            Owned::new(queue, c::rd_kafka_queue_destroy).map(Queue)
        };
        self.batch.clear();
        self.partition_queues = partitions.into_iter().filter_map(partition_queue).collect();
        self.forward();
    }

    /// Discards a partition's part of the batch.
    pub(crate) fn discard(&mut self, partition: &TopicPartition) {
        // SAFETY: the messages are alive.
        self.batch.retain(|message| unsafe { partition_of(message.raw) }.as_ref() != Some(partition));
    }

    fn forward(&mut self) {
        for partition_queue in &self.partition_queues {
            // SAFETY: both queues are alive. What has gathered in the first moves to the second, in order.
            unsafe { c::rd_kafka_queue_forward(partition_queue.0.ptr(), self.queue.0.ptr()) };
        }
        self.forwarded_at = Instant::now();
    }

    /// Returns the next message or error of the batch. The caller must bind it to the life of the client.
    #[inline]
    pub(crate) fn pop<'a>(&mut self) -> Option<QueueEvent<'a>> {
        let owner = self.batch.pop_front()?;
        let raw = owner.raw;

        // SAFETY: `owner` keeps the message alive.
        unsafe {
            let c::rd_kafka_message_t { err, offset, .. } = *raw.as_ptr();
            if err == NO_ERROR {
                let message =
                    Message { raw, _owner: MessageOwner::Batch { _message: owner }, consumer: PhantomData };
                return Some(QueueEvent::Message(message));
            }
            Some(match partition_of(raw).filter(|_| err == Code::RD_KAFKA_RESP_ERR__PARTITION_EOF) {
                Some(partition) => QueueEvent::PartitionEof(partition, offset),
                None => QueueEvent::Error(err, string_from_c(c::rd_kafka_message_errstr(raw.as_ptr()))),
            })
        }
    }

    /// Takes the next batch and returns its first entry, or waits up to `timeout` for a single one. The last
    /// batch must be used up.
    pub(crate) fn fetch<'a>(&mut self, timeout: Duration) -> Option<QueueEvent<'a>> {
        if self.forwarded_at.elapsed() >= FORWARD_INTERVAL {
            self.forward();
        }

        let mut messages = [ptr::null_mut(); MAX_BATCH_MESSAGES];
        // SAFETY: the queue is alive, and the call writes at most as many pointers as there is room for. With a
        // timeout, it would wait for the batch to fill.
        let count = unsafe {
            c::rd_kafka_consume_batch_queue(self.queue.0.ptr(), 0, messages.as_mut_ptr(), messages.len())
        };
        let messages = messages.into_iter().take(usize::try_from(count).unwrap_or_default());
        self.batch.extend(messages.filter_map(|message| Owned::new(message, c::rd_kafka_message_destroy)));
        self.pop().or_else(|| self.queue.poll(timeout))
    }
}

/// # Safety
/// `message` must be alive.
unsafe fn partition_of(message: NonNull<c::rd_kafka_message_t>) -> Option<TopicPartition> {
    // SAFETY: a message keeps its topic alive, if it has one.
    unsafe {
        let c::rd_kafka_message_t { rkt, partition, .. } = *message.as_ptr();
        if rkt.is_null() {
            None
        } else {
            Some(TopicPartition { topic: string_from_c(c::rd_kafka_topic_name(rkt)), partition })
        }
    }
}
