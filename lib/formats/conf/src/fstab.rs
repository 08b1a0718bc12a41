//! Parser and line editor for `/etc/fstab`.
//!
//! Parsing follows getmntent(3), which systemd-fstab-generator and `swapon -a` use. Fields are separated by
//! spaces and tabs, `#` starts a comment only at the start of a line, `\040`, `\011`, `\012`, `\134` and `\\`
//! are the only escapes, and a carriage return is an ordinary character. The file is handled as bytes because
//! paths need not be UTF-8.

use std::ops::Range;

/// getmntent(3) ignores the rest of a longer line.
const MAX_LINE_BYTES: usize = 4095;

/// An editable fstab file.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Fstab {
    bytes: Vec<u8>,
}

/// An fstab entry: a file system or a swap area.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Entry {
    /// The 1-based line number.
    pub line: u32,
    /// The device, file, `UUID=…` or remote directory, unescaped.
    pub source: Vec<u8>,
    /// The mount point; `none` or `swap` for a swap area.
    pub target: Vec<u8>,
    /// The file system type.
    pub fs_type: Vec<u8>,
    /// The comma-separated mount options.
    pub options: Vec<u8>,
    /// The byte offset of the start of the line.
    start: usize,
}

impl Entry {
    /// Whether the entry has type `swap`. The mount point is irrelevant.
    pub fn is_swap(&self) -> bool {
        self.fs_type == b"swap"
    }
}

impl Fstab {
    /// Wraps the content of a file. Any bytes are accepted.
    pub fn new(bytes: impl Into<Vec<u8>>) -> Self {
        Self { bytes: bytes.into() }
    }

    /// Returns the current content of the file.
    pub fn as_bytes(&self) -> &[u8] {
        &self.bytes
    }

    /// Returns the entries in file order.
    pub fn entries(&self) -> impl Iterator<Item = Entry> {
        (1..)
            .zip(self.line_ranges())
            .filter_map(|(line, range)| parse_entry(&self.bytes[range.clone()], line, range.start))
    }

    /// Comments out `entries` by inserting `prefix` at the start of their lines. Nothing else changes.
    pub fn comment_out(&mut self, entries: &[Entry], prefix: &str) {
        let mut line_starts: Vec<usize> = entries.iter().map(|entry| entry.start).collect();
        line_starts.sort_unstable();
        for start in line_starts.into_iter().rev() {
            self.bytes.splice(start..start, prefix.bytes());
        }
    }

    /// Returns the byte range of each line, excluding the newline.
    fn line_ranges(&self) -> impl Iterator<Item = Range<usize>> {
        let mut offset = 0;
        self.bytes.split_inclusive(|byte| *byte == b'\n').map(move |line| {
            let start = offset;
            offset += line.len();
            start..offset - usize::from(line.ends_with(b"\n"))
        })
    }
}

/// Whether two paths name the same mount point, ignoring trailing slashes.
pub fn is_same_mount_point(left: &str, right: &str) -> bool {
    left.trim_end_matches('/') == right.trim_end_matches('/')
}

/// Whether a mount option is in effect. Of a pair such as `noexec` and `exec`, the last one wins (mount(8)).
pub fn has_option(options: &str, option: &str) -> bool {
    let base_name = |name: &'_ str| name.trim_prefix("no").to_owned();
    options.split(',').rfind(|candidate| base_name(candidate) == base_name(option)) == Some(option)
}

/// Parses a line. Returns `None` for a blank line or a comment.
fn parse_entry(line: &[u8], number: u32, start: usize) -> Option<Entry> {
    let truncated_line = &line[..line.len().min(MAX_LINE_BYTES)];
    let mut fields =
        truncated_line.split(|byte| matches!(byte, b' ' | b'\t')).filter(|field| !field.is_empty());
    let source = fields.next().filter(|field| !field.starts_with(b"#"))?;
    let mut next_field = || fields.next().map_or_default(unescape);
    let target = next_field();
    let fs_type = next_field();
    let options = next_field();
    Some(Entry { line: number, source: unescape(source), target, fs_type, options, start })
}

fn unescape(field: &[u8]) -> Vec<u8> {
    const ESCAPES: [(&[u8], u8); 5] =
        [(b"\\040", b' '), (b"\\011", b'\t'), (b"\\012", b'\n'), (b"\\\\", b'\\'), (b"\\134", b'\\')];

    let mut unescaped_field = Vec::with_capacity(field.len());
    let mut remaining_bytes = field;
    while let Some(first) = remaining_bytes.first() {
        let escape = ESCAPES.iter().find(|(sequence, _)| remaining_bytes.starts_with(sequence));
        let (length, byte) = escape.map_or((1, *first), |(sequence, byte)| (sequence.len(), *byte));
        unescaped_field.push(byte);
        remaining_bytes = &remaining_bytes[length..];
    }
    unescaped_field
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;

    fn swaps(text: &str) -> Vec<(u32, String)> {
        let fstab = Fstab::new(text);
        let swaps = fstab.entries().filter(Entry::is_swap);
        swaps.map(|entry| (entry.line, String::from_utf8(entry.source).unwrap())).collect()
    }

    #[test]
    fn detects_swap_by_type_alone() {
        let fstab_text = "# swap none swap sw\n\n\t/swap.img\tnone\tswap\tsw\t0\t0\n/dev/sdb1 /var/swap ext4 defaults 0 2\n\
                    UUID=1 swap swap # why\n/dev/x none swap\n/dev/y swap\nsshfs#u@h:/ /mnt fuse a,b 0 0\n";
        let swap_areas = swaps(fstab_text);
        assert_eq!(swap_areas, [(3, "/swap.img".into()), (5, "UUID=1".into()), (6, "/dev/x".into())]);
    }

    #[test]
    fn unescapes_like_getmntent() {
        assert_eq!(swaps("/dev/vg-swap\\040lv none swap\n")[0].1, "/dev/vg-swap lv");
        assert_eq!(swaps("/a\\134\\011\\012\\\\\\141 none swap\n")[0].1, "/a\\\t\n\\\\141");
        assert!(swaps("/a none sw\\141p\n").is_empty());
    }

    #[test]
    fn a_carriage_return_belongs_to_the_last_field() {
        assert_eq!(swaps("/a none swap sw 0 0\r\n/b none swap\r\n"), [(1, "/a".into())]);
    }

    #[test]
    fn commenting_out_adds_only_the_prefix() {
        let fstab_text =
            "UUID=x / ext4 defaults 0 1\r\n  /swapfile none swap sw 0 0\r\n/dev/sda2\tnone\tswap";
        let mut fstab = Fstab::new(fstab_text);
        let swaps: Vec<_> = fstab.entries().filter(Entry::is_swap).collect();
        fstab.comment_out(&swaps, "#off# ");
        let expected_text =
            "UUID=x / ext4 defaults 0 1\r\n#off#   /swapfile none swap sw 0 0\r\n#off# /dev/sda2\tnone\tswap";
        assert_eq!(str::from_utf8(fstab.as_bytes()).unwrap(), expected_text);
        assert!(!fstab.entries().any(|entry| entry.is_swap()));
    }

    proptest! {
        #[test]
        fn commenting_out_swap_leaves_other_entries_unchanged(
            text in "([ \t]{0,2}(#|/s|UUID=1|a\\\\040b)?([ \t]{1,2}(none|/|swap|ext4|sw|0)){0,5}(\r?\n|\n\n)){0,12}(/s none swap)?"
        ) {
            let original_fstab = Fstab::new(text.clone());
            let (swaps, other_entries): (Vec<_>, Vec<_>) = original_fstab.entries().partition(Entry::is_swap);
            let mut edited_fstab = original_fstab.clone();
            edited_fstab.comment_out(&swaps, "#off# ");
            let remaining_entries: Vec<_> = edited_fstab.entries().map(|entry| (entry.line, entry.source, entry.fs_type)).collect();
            let expected: Vec<_> = other_entries.into_iter().map(|entry| (entry.line, entry.source, entry.fs_type)).collect();
            prop_assert_eq!(remaining_entries, expected);
            prop_assert_eq!(String::from_utf8(edited_fstab.bytes).unwrap().replace("#off# ", ""), text);
        }

        #[test]
        fn accepts_arbitrary_bytes(bytes in proptest::collection::vec(any::<u8>(), 0..300)) {
            let fstab = Fstab::new(bytes.clone());
            prop_assert!(fstab.entries().count() <= bytes.len());
            prop_assert_eq!(fstab.as_bytes(), bytes);
        }
    }
}
