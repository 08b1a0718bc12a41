//! Queries the brokers for committed offsets, partition bounds and message timestamps.

use std::collections::{BTreeMap, BTreeSet};
use std::time::{Duration, Instant, SystemTime, UNIX_EPOCH};

use kafka::{Cluster, Connection, Consumer, Error, Event, Isolation, Message, Result, TopicPartition};
use process::Retry;
use streaming_records::{Lag, StepReport};

use crate::evaluate::{PartitionOffsets, Probe, compute_lag};

/// The consumer groups and topics whose lag is requested.
#[derive(Default)]
pub(crate) struct LagQuery {
    pub(crate) is_for_all_groups: bool,
    /// The groups to check, which must exist unless they are those of steps.
    pub(crate) groups: Vec<String>,
    /// The groups of steps among them, each with the topics to check even before it has offsets.
    pub(crate) step_inputs: BTreeMap<String, Vec<String>>,
    /// The groups of which only the metadata counts.
    pub(crate) reporting_groups: Vec<String>,
    /// The groups to check if they have offsets.
    pub(crate) optional_groups: Vec<String>,
    /// The topics whose freshness counts, besides those of `groups`.
    pub(crate) fresh_topics: BTreeSet<String>,
    /// The topics to check; empty means those in which the group has committed offsets.
    pub(crate) topics: Vec<String>,
    /// Whether to fetch the age of each partition's newest message.
    pub(crate) include_newest_age: bool,
}

/// The result of one check.
pub(crate) struct Measurement {
    pub(crate) records: Vec<Lag>,
    /// The metadata of each committed offset, by group.
    reports: BTreeMap<String, Reports>,
    /// The age in milliseconds of the newest message of each topic whose freshness counts; `None` if it is empty.
    pub(crate) newest_ages: BTreeMap<String, Option<u64>>,
}

/// The partitions of each topic, sorted.
type PartitionsByTopic = BTreeMap<String, Vec<TopicPartition>>;
type Reports = BTreeMap<TopicPartition, StepReport>;

impl Measurement {
    pub(crate) fn records_of(&self, group: &str) -> impl Iterator<Item = &Lag> {
        self.records.iter().filter(move |lag| lag.group == group)
    }

    pub(crate) fn reports_of(&self, group: &str) -> impl Iterator<Item = (&TopicPartition, &StepReport)> {
        self.reports.get(group).into_iter().flatten()
    }

    /// Returns the metadata of a record's offset.
    pub(crate) fn report(&self, lag: &Lag) -> Option<&StepReport> {
        self.reports.get(&lag.group)?.get(&TopicPartition::new(&lag.topic, lag.partition))
    }
}

impl From<Vec<Lag>> for Measurement {
    fn from(records: Vec<Lag>) -> Self {
        let mut newest_ages = BTreeMap::<_, Option<u64>>::new();
        for record in &records {
            let age = newest_ages.entry(record.topic.clone()).or_default();
            // The lower of the two ages, as far as they are known.
            *age = age.iter().copied().chain(record.newest_age_ms).min();
        }
        Self { records, reports: BTreeMap::new(), newest_ages }
    }
}

/// Distances from the end offset, tried in turn, at which the search for the newest message starts.
/// Transaction markers may follow that message.
const LOOKBACK_OFFSETS: [i64; 3] = [16, 1024, 1 << 16];

/// How many groups are queried at once. Each opens consumers of its own.
const CONCURRENT_GROUPS: usize = 8;

impl LagQuery {
    /// Returns a record for each group and partition, retrying transient errors.
    pub(crate) fn fetch(&self, connection: &Connection) -> Result<Measurement> {
        with_retries(connection, || self.fetch_once(connection))
    }

    fn fetch_once(&self, connection: &Connection) -> Result<Measurement> {
        let cluster = connection.cluster()?;
        let partitions = self.fetch_partitions(&cluster)?;

        let groups = match self.groups.as_slice() {
            [] if self.is_for_all_groups => {
                let names = cluster.groups()?.into_iter().map(|group| group.name);
                names.filter(|name| !name.starts_with(kafka::BATCH_GROUP_PREFIX)).collect()
            }
            names => names.to_vec(),
        };
        let all_groups = [groups.as_slice(), &self.optional_groups, &self.reporting_groups].concat();

        let fetch_group = |group| self.fetch_group(connection, &cluster, group, &partitions);
        let results = all_groups.chunks(CONCURRENT_GROUPS).flat_map(|groups| {
            std::thread::scope(|scope| {
                let threads: Vec<_> = groups.iter().map(|group| scope.spawn(|| fetch_group(group))).collect();
                let results = threads.into_iter().map(std::thread::ScopedJoinHandle::join);
                results
                    .map(|result| result.unwrap_or_else(|panic| std::panic::resume_unwind(panic)))
                    .collect::<Vec<_>>()
            })
        });

        // The required groups come first, and only their topics count for the freshness. The optional ones follow.
        let mut results = all_groups.iter().zip(results);

        let mut records = Vec::new();
        let mut reports = BTreeMap::new();
        for (group, result) in results.by_ref().take(groups.len()) {
            let (group_records, group_reports) = result?;
            records.extend(group_records);
            reports.insert(group.clone(), group_reports);
        }

        let mut measurement = Measurement::from(records);
        for (group, result) in results {
            // A user may be allowed to see only the required groups.
            if matches!(result, Err(Error::Auth(_))) {
                continue;
            }
            let (group_records, group_reports) = result?;
            measurement.records.extend(group_records);
            reports.insert(group.clone(), group_reports);
        }

        // No required group reads these topics, so they are measured without a group, for their newest messages alone.
        let unread_topics =
            self.fresh_topics.iter().filter(|topic| !measurement.newest_ages.contains_key(*topic));
        let unread_partitions = partitions_of(unread_topics, &partitions);
        let unread = measure(connection, &cluster, "", &unread_partitions, &BTreeMap::new(), true)?;
        measurement.newest_ages.extend(Measurement::from(unread).newest_ages);
        Ok(Measurement { reports, ..measurement })
    }

    /// Returns the partitions of the named topics, or else of all.
    fn fetch_partitions(&self, cluster: &Cluster) -> Result<PartitionsByTopic> {
        let topics = if self.topics.is_empty() {
            cluster.topics()?
        } else {
            self.topics.iter().map(|name| cluster.wait_for_topic(name)).collect::<Result<_>>()?
        };
        Ok(topics.iter().map(|topic| (topic.name.clone(), topic.topic_partitions())).collect())
    }

    fn fetch_group(
        &self,
        connection: &Connection,
        cluster: &Cluster,
        group: &str,
        partitions: &PartitionsByTopic,
    ) -> Result<(Vec<Lag>, Reports)> {
        let mut committed_offsets = cluster.all_committed(group)?;
        committed_offsets.retain(|partition, _| {
            partitions.get(&partition.topic).is_some_and(|known| known.binary_search(partition).is_ok())
        });

        let reports = committed_offsets
            .iter()
            .map(|(partition, committed)| (partition.clone(), StepReport::from_metadata(&committed.metadata)))
            .collect();
        if self.reporting_groups.iter().any(|name| name == group) {
            return Ok((Vec::new(), reports));
        }

        let step_inputs = self.step_inputs.get(group);
        let is_named = step_inputs.is_none() && self.groups.iter().any(|name| name == group);
        if committed_offsets.is_empty() && is_named {
            // A group without committed offsets still exists if it has members.
            cluster.group(group)?;
        }

        let mut consumed_topics: BTreeSet<_> =
            committed_offsets.keys().map(|partition| &partition.topic).collect();
        consumed_topics.extend(step_inputs.into_iter().flatten());
        if is_named {
            consumed_topics.extend(&self.topics);
        }

        let partitions = partitions_of(consumed_topics.into_iter(), partitions);
        let records =
            measure(connection, cluster, group, &partitions, &committed_offsets, self.include_newest_age)?;
        Ok((records, reports))
    }
}

fn partitions_of<'a>(
    topics: impl Iterator<Item = &'a String>,
    partitions: &PartitionsByTopic,
) -> Vec<TopicPartition> {
    topics.filter_map(|topic| partitions.get(topic)).flatten().cloned().collect()
}

fn measure(
    connection: &Connection,
    cluster: &Cluster,
    group: &str,
    partitions: &[TopicPartition],
    committed_offsets: &BTreeMap<TopicPartition, kafka::CommittedOffset>,
    include_newest_age: bool,
) -> Result<Vec<Lag>> {
    // Fetch the end offsets before reading messages, so that messages written in between do not count as
    // lag.
    let end_offsets = cluster.end_offsets(partitions)?;
    let start_offsets = cluster.start_offsets(partitions)?;
    let offsets: BTreeMap<TopicPartition, PartitionOffsets> = partitions
        .iter()
        .map(|partition| {
            let offset = |by_partition: &BTreeMap<TopicPartition, i64>| {
                by_partition.get(partition).copied().unwrap_or_default()
            };
            let committed = committed_offsets.get(partition).map(|committed| committed.offset);
            (
                partition.clone(),
                PartitionOffsets { committed, begin: offset(&start_offsets), end: offset(&end_offsets) },
            )
        })
        .collect();

    let unread_offsets = offsets
        .iter()
        .filter_map(|(partition, offsets)| Some((partition.clone(), offsets.first_unread_offset()?)));
    let probes = probe_first_messages(connection, &unread_offsets.collect())?;
    let newest_times =
        if include_newest_age { newest_timestamps(connection, &offsets)? } else { BTreeMap::new() };
    let now = SystemTime::now();
    let now_ms = now.duration_since(UNIX_EPOCH).unwrap_or_default().as_millis();
    let now_ms = i64::try_from(now_ms).unwrap_or(i64::MAX);
    let to_lag_record = |(partition, offsets): (TopicPartition, PartitionOffsets)| {
        let probe = probes.get(&partition).copied().unwrap_or(Probe::Skipped);
        let (lag, age_ms, state) = compute_lag(offsets, probe, now_ms);
        let newest_age_ms =
            newest_times.get(&partition).map(|time| u64::try_from(now_ms - time).unwrap_or_default());

        Lag {
            at: cli::rfc3339(now).to_string(),
            group: group.to_owned(),
            topic: partition.topic,
            partition: partition.partition,
            committed: offsets.committed,
            begin: offsets.begin,
            end: offsets.end,
            lag,
            age_ms,
            newest_age_ms,
            state,
        }
    };
    Ok(offsets.into_iter().map(to_lag_record).collect())
}

/// Retries `request` until the connection's timeout. Newly started brokers may not know a group's coordinator
/// yet, and messages may be deleted between fetching their offsets and reading them.
pub(crate) fn with_retries<T>(connection: &Connection, request: impl FnMut() -> Result<T>) -> Result<T> {
    let retry = Retry::new(Duration::from_millis(100), Duration::from_millis(200))
        .timeout(connection.request_timeout());
    let started_at = Instant::now();

    // The timeout shrinks on a stop request.
    let is_retryable = |error: &Error| {
        matches!(error, Error::Network(_) | Error::OffsetOutOfRange(_))
            && started_at.elapsed() < connection.request_timeout()
    };
    match retry.run_if(is_retryable, request) {
        Err(Error::OffsetOutOfRange(reason)) => Err(Error::Other(reason)),
        result => result,
    }
}

/// Opens a consumer at these offsets that prefetches as little as possible, and does not wait for new messages.
fn open_consumer(connection: &Connection, from: &BTreeMap<TopicPartition, i64>) -> Result<Consumer> {
    let connection = connection
        .clone()
        .set("max.partition.fetch.bytes", "65536")?
        .set("fetch.wait.max.ms", "10")?
        .set("queued.min.messages", "1")?
        .set("queued.max.messages.kbytes", "1024")?;
    Consumer::assigned(&connection, None, Isolation::Committed, from)
}

/// Reads the first message of each partition, starting at these offsets.
fn probe_first_messages(
    connection: &Connection,
    from: &BTreeMap<TopicPartition, i64>,
) -> Result<BTreeMap<TopicPartition, Probe>> {
    let mut probes = BTreeMap::new();
    scan(connection, from, |partition, message| {
        let probe = message.map_or(Probe::Empty, |message| Probe::Message(message.time_ms()));
        probes.entry(partition.clone()).or_insert(probe);
        true
    })?;
    Ok(probes)
}

/// Returns the timestamp of each partition's newest message.
fn newest_timestamps(
    connection: &Connection,
    offsets: &BTreeMap<TopicPartition, PartitionOffsets>,
) -> Result<BTreeMap<TopicPartition, i64>> {
    let mut newest_times = BTreeMap::new();
    for lookback in LOOKBACK_OFFSETS {
        let unresolved_partitions = offsets.iter().filter(|(partition, offsets)| {
            offsets.end > offsets.begin && !newest_times.contains_key(*partition)
        });
        let lookback_start = |(partition, offsets): (&TopicPartition, &PartitionOffsets)| {
            (partition.clone(), offsets.begin.max(offsets.end - lookback))
        };
        let start_offsets: BTreeMap<_, _> = unresolved_partitions.map(lookback_start).collect();

        scan(connection, &start_offsets, |partition, message| match message {
            Some(message) => {
                if let Some(time) = message.time_ms() {
                    let latest_time = newest_times.entry(partition.clone()).or_insert(time);
                    *latest_time = time.max(*latest_time);
                }
                false
            }
            None => true,
        })?;
    }

    Ok(newest_times)
}

/// Reads from these offsets and calls `visit` with each message, or with `None` at the end of a
/// partition. Stops when `visit` has returned true for every partition; fails on timeout.
pub(crate) fn scan(
    connection: &Connection,
    from: &BTreeMap<TopicPartition, i64>,
    mut visit: impl FnMut(&TopicPartition, Option<&Message>) -> bool,
) -> Result<()> {
    if from.is_empty() {
        return Ok(());
    }

    let mut remaining_partitions: BTreeSet<TopicPartition> = from.keys().cloned().collect();
    let consumer = open_consumer(connection, from)?;
    let started_at = Instant::now();
    while !remaining_partitions.is_empty() {
        let (partition, message) = match consumer.poll(Duration::from_millis(100))? {
            Event::Message(message) => {
                (TopicPartition::new(message.topic(), message.partition()), Some(message))
            }
            Event::PartitionEof(partition, _) => (partition, None),
            _ if started_at.elapsed() > connection.request_timeout() => {
                return Err(consumer.explain(Error::Timeout));
            }
            _ => continue,
        };
        if remaining_partitions.contains(&partition) && visit(&partition, message.as_ref()) {
            consumer.pause(&partition)?;
            remaining_partitions.remove(&partition);
        }
    }

    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn retries_when_messages_are_deleted_during_the_query() {
        let out_of_range_error = || Err(Error::OffsetOutOfRange("V [0] at 7".to_owned()));
        let mut responses = [out_of_range_error(), Ok(3)].into_iter();
        let connection = Connection::new(&[]);
        assert_eq!(with_retries(&connection, || responses.next().unwrap()), Ok(3));
        let error = with_retries(&connection.timeout(Duration::ZERO), out_of_range_error).unwrap_err();
        assert_eq!(error, Error::Other("V [0] at 7".to_owned()));
    }
}
