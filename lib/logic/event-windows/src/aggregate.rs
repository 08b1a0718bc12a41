//! Aggregate functions and their accumulators.

use std::fmt::Write;

use crate::Decimal;
use crate::codec::{DecodeError, Reader, Writer};
use crate::distinct::DistinctCounter;
use crate::quantile::QuantileSketch;

/// An aggregate function, computed for each window and key.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Aggregate {
    /// The number of events that have a value.
    Count,
    /// The exact decimal sum of the events' values.
    Sum,
    /// The smallest of the events' values.
    Min,
    /// The largest of the events' values.
    Max,
    /// The mean, rounded to 12 decimal places.
    Average,
    /// The value of the earliest event. On equal timestamps, the first to arrive wins.
    First,
    /// The value of the latest event. On equal timestamps, the last to arrive wins.
    Last,
    /// The number of distinct values.
    Distinct,
    /// The quantile given in thousandths (990 is p99), with a relative error of at most 1%.
    Quantile(u16),
}

impl Aggregate {
    /// Returns whether the aggregate needs numeric input.
    pub fn needs_numbers(self) -> bool {
        matches!(self, Self::Sum | Self::Min | Self::Max | Self::Average | Self::Quantile(_))
    }

    /// Returns the aggregate's name in checkpoints. These texts are a stored format and must not change.
    pub(crate) fn stored_name(self) -> String {
        let name = match self {
            Self::Count => "Count",
            Self::Sum => "Sum",
            Self::Min => "Min",
            Self::Max => "Max",
            Self::Average => "Average",
            Self::First => "First",
            Self::Last => "Last",
            Self::Distinct => "Distinct",
            Self::Quantile(per_mille) => return format!("Quantile({per_mille})"),
        };
        name.to_owned()
    }

    pub(crate) fn new_accumulator(self) -> Accumulator {
        match self {
            Self::Count => Accumulator::Count(0),
            Self::Sum => Accumulator::Sum(Decimal::default(), 0),
            Self::Min => Accumulator::Min(None),
            Self::Max => Accumulator::Max(None),
            Self::Average => Accumulator::Average(Decimal::default(), 0),
            Self::First => Accumulator::First(None),
            Self::Last => Accumulator::Last(None),
            Self::Distinct => Accumulator::Distinct(Box::default()),
            Self::Quantile(per_mille) => Accumulator::Quantile(per_mille, Box::default()),
        }
    }
}

impl From<&pipeline::Aggregate> for Aggregate {
    fn from(spec: &pipeline::Aggregate) -> Self {
        use pipeline::{Aggregate as Spec, Function};

        match spec {
            Spec::Count => Self::Count,
            Spec::Quantile { per_mille, .. } => Self::Quantile(*per_mille),
            Spec::Field(Function::Sum, _) => Self::Sum,
            Spec::Field(Function::Min, _) => Self::Min,
            Spec::Field(Function::Max, _) => Self::Max,
            Spec::Field(Function::Avg, _) => Self::Average,
            Spec::Field(Function::First, _) => Self::First,
            Spec::Field(Function::Last, _) => Self::Last,
            Spec::Field(Function::Distinct, _) => Self::Distinct,
        }
    }
}

/// An event's input to one aggregate.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum Input<'a> {
    /// A missing or null value, which the aggregate skips.
    Nothing,
    /// An event without a particular value, for counting.
    Present,
    /// A numeric value, for the aggregates that need one, such as sums and quantiles.
    Number(Decimal),
    /// A value as JSON text.
    Json(&'a str),
}

/// The running state of one aggregate.
#[derive(Clone, Debug)]
pub(crate) enum Accumulator {
    Count(u64),
    /// The sum and the number of values.
    Sum(Decimal, u64),
    Min(Option<Decimal>),
    Max(Option<Decimal>),
    Average(Decimal, u64),
    /// The event's time, and its value as JSON text.
    First(Option<(i64, Box<str>)>),
    Last(Option<(i64, Box<str>)>),
    Distinct(Box<DistinctCounter>),
    Quantile(u16, Box<QuantileSketch>),
}

impl Accumulator {
    /// Adds an input, and returns the bytes by which [`Self::set_bytes`] has grown.
    #[inline]
    pub(crate) fn add(&mut self, time_us: i64, input: Input) -> usize {
        match (self, input) {
            (_, Input::Nothing) => {}
            (Self::Count(count), _) => *count = count.saturating_add(1),
            (Self::Sum(sum, count) | Self::Average(sum, count), Input::Number(number)) => {
                *sum = sum.saturating_add(number);
                *count = count.saturating_add(1);
            }
            (other, input) => return other.add_slow(time_us, input),
        }
        0
    }

    /// Estimates the memory of the distinct values, the only state without a bound.
    pub(crate) fn set_bytes(&self) -> usize {
        if let Self::Distinct(distinct) = self { distinct.memory_bytes() } else { 0 }
    }

    /// Adds to the aggregates that are too large to inline.
    #[inline(never)]
    fn add_slow(&mut self, time_us: i64, input: Input) -> usize {
        match (self, input) {
            (Self::Min(min), Input::Number(number)) => {
                *min = Some(min.map_or(number, |min| min.min(number)));
            }
            (Self::Max(max), Input::Number(number)) => {
                *max = Some(max.map_or(number, |max| max.max(number)));
            }
            (Self::First(first), Input::Json(json))
                if first.as_ref().is_none_or(|(time, _)| time_us < *time) =>
            {
                *first = Some((time_us, json.into()));
            }
            (Self::Last(last), Input::Json(json))
                if last.as_ref().is_none_or(|(time, _)| time_us >= *time) =>
            {
                *last = Some((time_us, json.into()));
            }
            (Self::Distinct(distinct), Input::Json(json)) if json.starts_with(['"', '[', '{']) => {
                return distinct.add(json.as_bytes());
            }
            (Self::Distinct(distinct), Input::Json(json)) => {
                return distinct.add(values::number::canonical(json).as_bytes());
            }
            (Self::Quantile(_, quantiles), Input::Number(number)) => quantiles.add(number),
            _ => {}
        }

        0
    }

    /// Merges another accumulator of the same aggregate and key. No event of one has the timestamp of an
    /// event of the other.
    pub(crate) fn merge(&mut self, other: Self) {
        match (self, other) {
            (Self::Count(current), Self::Count(incoming)) => *current = current.saturating_add(incoming),
            (Self::Sum(sum, count), Self::Sum(incoming, other_count))
            | (Self::Average(sum, count), Self::Average(incoming, other_count)) => {
                *sum = sum.saturating_add(incoming);
                *count = count.saturating_add(other_count);
            }
            (Self::Min(current), Self::Min(incoming)) => {
                *current = [*current, incoming].into_iter().flatten().min();
            }
            (Self::Max(current), Self::Max(incoming)) => {
                *current = [*current, incoming].into_iter().flatten().max();
            }
            (Self::First(current), Self::First(incoming)) => {
                *current = [current.take(), incoming].into_iter().flatten().min_by_key(|(time, _)| *time);
            }
            (Self::Last(current), Self::Last(incoming)) => {
                *current = [current.take(), incoming].into_iter().flatten().max_by_key(|(time, _)| *time);
            }
            (Self::Distinct(current), Self::Distinct(incoming)) => current.merge(*incoming),
            (Self::Quantile(_, current), Self::Quantile(_, incoming)) => current.merge(&incoming),
            _ => {}
        }
    }

    /// Returns the result as JSON, or `null` if there were no values.
    pub(crate) fn to_json(&self) -> String {
        let mut result_json = String::new();
        let write_result = match self {
            Self::Count(count) => Some(write!(result_json, "{count}")),
            Self::Sum(sum, count) => {
                if *count > 0 {
                    Some(write!(result_json, "{sum}"))
                } else {
                    None
                }
            }
            Self::Min(number) | Self::Max(number) => number.map(|number| write!(result_json, "{number}")),
            Self::Average(sum, count) => sum.mean(*count).map(|mean| write!(result_json, "{mean}")),
            Self::First(value) | Self::Last(value) => {
                value.as_ref().map(|(_, json)| result_json.write_str(json))
            }
            Self::Distinct(distinct) => Some(write!(result_json, "{}", distinct.count())),
            // Nine significant digits are more than enough for an estimate within 1%.
            Self::Quantile(per_mille, quantiles) => quantiles
                .quantile(*per_mille)
                .map(|value| write!(result_json, "{}", format!("{value:.8e}").parse().unwrap_or(value))),
        };
        if write_result.is_some_and(|written| written.is_ok()) { result_json } else { "null".to_owned() }
    }

    pub(crate) fn save(&self, writer: &mut Writer) {
        let write_decimal = |writer: &mut Writer, number: Decimal| {
            for part in &number.to_parts() {
                writer.write_i128(*part);
            }
        };
        match self {
            Self::Count(count) => writer.write_u64(*count),
            Self::Sum(sum, count) | Self::Average(sum, count) => {
                write_decimal(writer, *sum);
                writer.write_u64(*count);
            }
            Self::Min(number) | Self::Max(number) => {
                writer.write_u8(u8::from(number.is_some()));
                if let Some(number) = number {
                    write_decimal(writer, *number);
                }
            }
            Self::First(value) | Self::Last(value) => {
                writer.write_u8(u8::from(value.is_some()));
                if let Some((time, json)) = value {
                    writer.write_i64(*time);
                    writer.write_bytes(json.as_bytes());
                }
            }
            Self::Distinct(distinct) => distinct.save(writer),
            Self::Quantile(_, quantiles) => quantiles.save(writer),
        }
    }

    pub(crate) fn restore(aggregate: Aggregate, reader: &mut Reader) -> Result<Self, DecodeError> {
        let read_decimal = |reader: &mut Reader| {
            Ok::<_, DecodeError>(Decimal::from_parts([reader.read_i128()?, reader.read_i128()?]))
        };
        let read_number =
            |reader: &mut Reader| if reader.read_bool()? { read_decimal(reader).map(Some) } else { Ok(None) };
        let read_value = |reader: &mut Reader| {
            if reader.read_bool()? {
                Ok(Some((reader.read_i64()?, reader.read_str()?.into())))
            } else {
                Ok::<_, DecodeError>(None)
            }
        };

        Ok(match aggregate {
            Aggregate::Count => Self::Count(reader.read_u64()?),
            Aggregate::Sum => Self::Sum(read_decimal(reader)?, reader.read_u64()?),
            Aggregate::Average => Self::Average(read_decimal(reader)?, reader.read_u64()?),
            Aggregate::Min => Self::Min(read_number(reader)?),
            Aggregate::Max => Self::Max(read_number(reader)?),
            Aggregate::First => Self::First(read_value(reader)?),
            Aggregate::Last => Self::Last(read_value(reader)?),
            Aggregate::Distinct => Self::Distinct(Box::new(DistinctCounter::restore(reader)?)),
            Aggregate::Quantile(per_mille) => {
                Self::Quantile(per_mille, Box::new(QuantileSketch::restore(reader)?))
            }
        })
    }
}
