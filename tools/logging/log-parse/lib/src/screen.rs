//! Finds the lines of a batch that may have a colour code or a secret.
//!
//! Few lines have either, and a search through many lines costs much less than one in each.

use std::ops::Range;

use log_formats::masks;

use crate::colour;

/// Whether a line must be searched for colour codes and secrets.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Verdict {
    Clean,
    Suspect,
}

#[derive(Debug)]
pub(crate) struct Screen<'a> {
    batch: &'a str,
    /// The offsets of the next finds, or the length of the batch if there are no more.
    next_colour: usize,
    next_secret: usize,
}

impl<'a> Screen<'a> {
    pub(crate) fn new(batch: &'a str) -> Self {
        let next_colour = find_from(batch, 0, colour::find);
        let next_secret = find_from(batch, 0, masks::find_suspect);
        Self { batch, next_colour, next_secret }
    }

    /// Returns the verdict on a line. The caller must pass the lines in order.
    #[inline]
    pub(crate) fn check(&mut self, line: Range<usize>) -> Verdict {
        if self.next_colour < line.start {
            self.next_colour = find_from(self.batch, line.start, colour::find);
        }
        if self.next_secret < line.start {
            self.next_secret = find_from(self.batch, line.start, masks::find_suspect);
        }

        if self.next_colour.min(self.next_secret) < line.end { Verdict::Suspect } else { Verdict::Clean }
    }
}

fn find_from(batch: &str, start: usize, find: fn(&str) -> Option<usize>) -> usize {
    find(&batch[start..]).map_or(batch.len(), |index| start + index)
}

#[cfg(test)]
mod tests {
    use super::Verdict::{Clean, Suspect};
    use super::*;

    #[test]
    fn finds_each_suspect_line_also_within_a_match_that_spans_lines() {
        let lines = [
            ("plain", Clean),
            ("\x1b[31mred password=x", Suspect),
            ("", Clean),
            ("to http://a:b", Suspect),
            ("password=c@d", Suspect),
            ("see https://shop.lan/é", Clean),
            ("\x1b[m", Suspect),
        ];
        let batch = lines.map(|(line, _)| line).join("\n");
        let mut screen = Screen::new(&batch);
        let mut start = 0;
        for (line, verdict) in lines {
            assert_eq!(screen.check(start..start + line.len()), verdict, "{line}");
            start += line.len() + 1;
        }
    }
}
