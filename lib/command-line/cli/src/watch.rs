//! Looking once, or again and again.

use std::sync::Arc;
use std::time::{Duration as Span, Instant, SystemTime, UNIX_EPOCH};

use fault::FaultKind;
use process::StopSignal;

use crate::{Answer, Context, Duration, Error, Metrics, Out, Result};

/// The options of every command that looks at something: once, or on and on.
#[derive(Clone, Debug, clap::Args)]
pub struct Watch {
    /// Repeat at this interval [default: run once]
    #[arg(long, value_name = "TIME")]
    every: Option<Duration>,
    /// Time limit; with --every, for each repetition
    #[arg(long, value_name = "TIME", default_value = "30s")]
    timeout: Duration,
    #[command(flatten)]
    metrics: Metrics,
}

/// One look: until when it has to be over, and who may end it before.
#[derive(Clone, Debug)]
pub struct Look {
    /// When the look has to be over.
    pub deadline: Instant,
    /// Tells that the end was asked for.
    pub stop: Arc<StopSignal>,
}

impl Look {
    /// One that has to be over in so long, or when a signal comes.
    ///
    /// # Errors
    /// Fails if signals cannot be caught.
    pub fn within(timeout: Span) -> Result<Self> {
        let stop = StopSignal::on_signals().doing("catching signals")?;
        Ok(Self { deadline: Instant::now() + timeout, stop: Arc::new(stop) })
    }
}

/// How the looks went, for [`Metrics`].
#[derive(Clone, Copy, Debug, Default)]
struct Counts {
    looks: u32,
    unanswered: u32,
    no: u32,
    /// When somebody last answered: what grows old is a watcher that sees nothing.
    answered: Option<SystemTime>,
}

impl Watch {
    /// Looks, and answers what the look answered. With `--every` it goes on until a signal
    /// comes or the reader leaves: then the answer is yes, and the records tell the rest. A
    /// look that gets no answer (status 3) is told, and the next one is made all the same;
    /// what cannot get better (status 2) ends the watch.
    ///
    /// # Errors
    /// That of the only look, or of one that no other try can mend.
    pub fn run(&self, out: &mut Out, mut look: impl FnMut(&Look, &mut Out) -> Result) -> Result {
        let stop = Arc::new(StopSignal::on_signals().doing("catching signals")?);
        let mut counts = Counts::default();
        loop {
            let began = Instant::now();
            let one = Look { deadline: began + *self.timeout, stop: Arc::clone(&stop) };
            let answer = look(&one, out);
            counts.note(&answer);
            self.tell(&counts)?;
            let Some(every) = self.every else { return answer };
            match answer {
                _ if stop.is_requested() || out.is_closed() => return Ok(Answer::Yes),
                Err(error) if error.kind() == FaultKind::Invalid => return Err(error),
                Err(error) => crate::warn(error.to_string()),
                Ok(_) => {}
            }
            out.flush()?;
            if stop.sleep(rest(*every, began.elapsed())) || out.is_closed() {
                return Ok(Answer::Yes);
            }
        }
    }

    fn tell(&self, counts: &Counts) -> Result<()> {
        let answered = counts.answered.and_then(|time| time.duration_since(UNIX_EPOCH).ok());
        self.metrics.write(&[
            ("bareplane_checks_total", "Checks made.", f64::from(counts.looks)),
            ("bareplane_checks_unanswered_total", "Checks without an answer.", f64::from(counts.unanswered)),
            ("bareplane_checks_failed_total", "Checks that failed.", f64::from(counts.no)),
            (
                "bareplane_last_response_timestamp_seconds",
                "Time of the last answered check.",
                answered.unwrap_or_default().as_secs_f64(),
            ),
        ])
    }
}

impl Counts {
    fn note(&mut self, answer: &std::result::Result<Answer, Error>) {
        self.looks += 1;
        match answer {
            Ok(answer) => {
                self.no += u32::from(*answer == Answer::No);
                self.answered = Some(SystemTime::now());
            }
            Err(_) => self.unanswered += 1,
        }
    }
}

/// What is left of the interval, a twentieth of it left to chance, so that a fleet of watchers
/// does not ask all at once. A look that took longer is followed by the next at once.
fn rest(every: Span, took: Span) -> Span {
    let whole = every.mul_f64(0.9) + process::backoff_delay(every / 10, every / 10, 1);
    whole.saturating_sub(took)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_interval_is_kept_whatever_a_look_takes() {
        let second = Span::from_secs(1);
        for _ in 0..50 {
            let rest = rest(second, Span::from_millis(300));
            assert!(rest >= Span::from_millis(650) && rest <= Span::from_millis(700), "{rest:?}");
        }
        assert_eq!(rest(second, 2 * second), Span::ZERO);
    }

    #[test]
    fn only_what_was_answered_makes_the_watch_fresh() {
        let mut counts = Counts::default();
        counts.note(&Err(Error::unavailable("asking", "refused")));
        assert!(counts.answered.is_none());
        counts.note(&Ok(Answer::No));
        assert!(counts.answered.is_some() && (counts.looks, counts.unanswered, counts.no) == (2, 1, 1));
    }
}
