//! Tests that each line is read exactly once across rotations, compression and restarts.
use std::fs::{self, File};
use std::io::Write;
use std::time::Instant;

use flate2::Compression;
use flate2::write::GzEncoder;
use proptest::prelude::*;

use super::*;
use crate::directories::Directories;
use crate::position::Position;

fn gzip(text: &[u8]) -> Vec<u8> {
    let mut encoder = GzEncoder::new(Vec::new(), Compression::fast());
    encoder.write_all(text).unwrap();
    encoder.finish().unwrap()
}

/// The limits on open files under which all files stay open, and under which all are parked.
const NO_LIMIT: u64 = u64::MAX;
const LOWEST_LIMIT: u64 = 0;

fn scan(log: &mut Log) -> Losses {
    scan_under(NO_LIMIT, log)
}

fn scan_under(limit: u64, log: &mut Log) -> Losses {
    let files = Directories::default().files_of(&log.path, &[], &log.schemes);
    scan_listed(limit, log, &files)
}

fn scan_listed(limit: u64, log: &mut Log, files: &[ListedFile]) -> Losses {
    scan_with_scanner(limit, log, files, Vec::new(), false)
}

fn scan_with_scanner(
    limit: u64,
    log: &mut Log,
    files: &[ListedFile],
    opened: Vec<OpenedFile>,
    is_last: bool,
) -> Losses {
    let temp_dir = log.path.parent().unwrap().to_owned();
    let options = ScanOptions {
        host: "h",
        temp_dir: &temp_dir,
        from_end: false,
        max_deleted_bytes: u64::MAX,
        is_last,
        closes_quiet_files: false,
        budget: FileBudget::new(limit),
    };
    Losses { changed_files: 0, ..log.scan(files, &options, opened, &mut |_, error| panic!("{error}")) }
}

fn read_all_lines(log: &mut Log) -> String {
    read_under(NO_LIMIT, log)
}

/// Reads until there are no more lines, or a scan is needed.
fn read_under(limit: u64, log: &mut Log) -> String {
    let temp_dir = log.path.parent().unwrap().to_owned();
    let budget = FileBudget::new(limit);
    let options = ReadOptions { flush_partial: false, max_bytes: u64::MAX, temp_dir: &temp_dir, budget };
    let mut log_text = String::new();
    let mut emit = |_, lines: &[u8]| {
        log_text += str::from_utf8(lines).unwrap();
        Ok(())
    };
    while log.read_new_lines(&mut Vec::new(), &options, &mut emit).unwrap() && !log.needs_scan_now() {}
    log_text
}

/// Makes a segment idle for the longest of the idle timeouts.
fn expire(segment: &mut Segment) {
    segment.last_read_at = Instant::now().checked_sub(RENAMED_IDLE_TIMEOUT).unwrap();
}

fn reload(log: &Log) -> Log {
    serde_json::from_value::<Log>(serde_json::to_value(log).unwrap()).unwrap().restored()
}

/// Simulates a restart from the saved state, and asserts that the first scan finds no loss.
fn restart(log: &Log) -> Log {
    let mut log = reload(log);
    assert_eq!(scan(&mut log), Losses::default());
    log
}

fn log_with(name: &str, content: &[u8]) -> (tempfile::TempDir, File, Log) {
    let dir = tempfile::tempdir().unwrap();
    let mut file = File::create(dir.path().join(name)).unwrap();
    file.write_all(content).unwrap();
    let mut log = Log::new(dir.path().join("a.log"));
    scan(&mut log);
    (dir, file, log)
}

#[test]
fn restart_reads_the_rest_of_an_unchanged_file() {
    let log_text = "one\n".repeat(1000);
    for (name, content) in [
        ("a.log", log_text.as_bytes()),
        ("a.log.1", log_text.as_bytes()),
        ("a.log.2.gz", &gzip(log_text.as_bytes())),
    ] {
        let (_dir, _, log) = log_with(name, content);
        let mut log = restart(&log);
        assert!(read_all_lines(&mut log) == log_text, "{name}");
        assert_eq!(read_all_lines(&mut restart(&log)), "", "{name}");
    }
}

#[test]
fn offset_beyond_the_compressed_size_is_not_a_truncation() {
    let (_dir, _, mut log) = log_with("a.log.2.gz", &gzip(&b"one\n".repeat(1000)));
    let segment = &mut log.segments[0];
    segment.position = Position::at_offset(segment.file.as_ref().unwrap(), 3996).unwrap();
    assert_eq!(read_all_lines(&mut restart(&log)), "one\n");
}

#[test]
fn restart_reads_lines_written_between_the_last_read_and_the_last_scan() {
    let (_dir, mut file, mut log) = log_with("a.log", b"one\n");
    assert_eq!(read_all_lines(&mut log), "one\n");
    file.write_all(b"two\n").unwrap();
    scan(&mut log);
    assert_eq!(read_all_lines(&mut restart(&log)), "two\n");
}

#[test]
fn restart_detects_a_truncation_that_was_scanned_but_not_read() {
    let (_dir, _, mut log) = log_with("a.log", b"before the cut\n");
    read_all_lines(&mut log);
    fs::write(&log.path, "after\n").unwrap();
    scan(&mut log);
    let mut log = reload(&log);
    assert_eq!(scan(&mut log), Losses { truncations: 1, ..Losses::default() });
    assert_eq!(read_all_lines(&mut log), "after\n");
}

#[test]
fn reads_a_line_written_just_as_a_renamed_file_is_closed() {
    let (_dir, mut file, mut log) = log_with("a.log.1", b"one\n");
    assert_eq!(read_all_lines(&mut log), "one\n");
    expire(&mut log.segments[0]);
    file.write_all(b"two\n").unwrap();
    scan(&mut log);
    scan(&mut log);
    assert_eq!(read_all_lines(&mut log), "two\n");
}

#[test]
fn reads_utf_16_that_arrives_byte_by_byte() {
    // U+0A0A has the bytes of a newline.
    let text = "Jürgen \u{a0a}\r\n\u{1f600}\n";
    for mark in ["", "\u{feff}"] {
        for encode in [u16::to_le_bytes, u16::to_be_bytes] {
            let (_dir, mut file, mut log) = log_with("a.log", b"");
            let bytes: Vec<_> = [mark, text].concat().encode_utf16().flat_map(encode).collect();
            file.write_all(&bytes[..4]).unwrap();
            let read = |byte: &u8| {
                file.write_all(&[*byte]).unwrap();
                log = restart(&log);
                read_all_lines(&mut log)
            };
            assert_eq!(bytes[4..].iter().map(read).collect::<String>(), text);
        }
    }
}

#[test]
fn keeps_a_deleted_file_that_grew_while_nothing_was_read() {
    let (_dir, mut file, mut log) = log_with("a.log", b"");
    file.write_all(b"one\n").unwrap();
    fs::remove_file(&log.path).unwrap();
    expire(&mut log.segments[0]);
    scan(&mut log);
    assert_eq!(read_all_lines(&mut log), "one\n");
}

#[test]
fn a_log_deleted_between_runs_is_a_loss_unless_its_container_had_ended() {
    let pod_log = "pods/shop_web_0a1b/app/0.log";
    for (name, is_closed, is_reopened, vanished_files) in [
        (pod_log, true, false, 0),
        (pod_log, false, false, 1),
        (pod_log, true, true, 1),
        ("app/0.log", true, false, 1),
    ] {
        let dir = tempfile::tempdir().unwrap();
        let mut log = Log::new(dir.path().join(name));
        fs::create_dir_all(log.path.parent().unwrap()).unwrap();
        fs::write(&log.path, "one\n").unwrap();

        let open = |log: &Log| File::options().append(true).open(&log.path).unwrap();
        let _writer = if is_closed { None } else { Some(open(&log)) };
        scan(&mut log);
        assert_eq!(read_all_lines(&mut log), "one\n");

        let _next_writer = if is_reopened { Some(open(&log)) } else { None };
        let mut log = reload(&restart(&log));
        fs::remove_file(&log.path).unwrap();
        expire(&mut log.segments[0]);
        assert_eq!(scan(&mut log), Losses { vanished_files, ..Losses::default() }, "{name} {is_closed}");
    }
}

/// Creates files, and returns a log in which all are parked.
fn parked_log(files: &[(&str, &[u8])]) -> (tempfile::TempDir, Log) {
    let dir = tempfile::tempdir().unwrap();
    for (name, content) in files {
        fs::write(dir.path().join(name), content).unwrap();
    }

    let mut log = Log::new(dir.path().join("a.log"));
    scan_under(LOWEST_LIMIT, &mut log);
    assert!(log.segments.iter().all(|segment| segment.file.is_none()));
    (dir, log)
}

#[test]
fn newer_lines_wait_for_a_parked_file_that_was_renamed() {
    let (dir, mut log) =
        parked_log(&[("a.log.5.gz", &gzip(b"one\n")), ("a.log.1", b"two\n"), ("a.log", b"three\n")]);
    fs::rename(dir.path().join("a.log.1"), dir.path().join("hidden")).unwrap();
    assert_eq!(read_under(LOWEST_LIMIT, &mut log), "");
    assert!(log.needs_scan_now());

    assert_eq!(scan_under(LOWEST_LIMIT, &mut log), Losses::default());
    assert_eq!(read_under(LOWEST_LIMIT, &mut log), "");

    fs::rename(dir.path().join("hidden"), dir.path().join("a.log.2")).unwrap();
    assert_eq!(scan_under(LOWEST_LIMIT, &mut log), Losses::default());
    assert_eq!(read_under(LOWEST_LIMIT, &mut log), "one\ntwo\nthree\n");
    assert!(log.segments.iter().all(|segment| segment.file.is_none()));
}

#[test]
fn a_deleted_parked_file_is_a_loss_of_its_own_size() {
    let (dir, mut log) =
        parked_log(&[("a.log.2", b"one\n"), ("a.log.1", b"second\n"), ("a.log", b"three\n")]);
    fs::write(dir.path().join("a.log.2.gz"), gzip(b"second\n")).unwrap();
    fs::remove_file(dir.path().join("a.log.2")).unwrap();
    fs::remove_file(dir.path().join("a.log.1")).unwrap();
    scan_under(LOWEST_LIMIT, &mut log);

    expire(&mut log.segments[0]);
    assert_eq!(scan_under(LOWEST_LIMIT, &mut log), Losses { bytes: 4, ..Losses::default() });
    assert_eq!(read_under(LOWEST_LIMIT, &mut log), "second\nthree\n");
}

#[test]
fn a_rotation_after_the_listing_is_no_truncation() {
    let (dir, mut log) = parked_log(&[("a.log", b"one\n")]);
    assert_eq!(read_under(LOWEST_LIMIT, &mut log), "one\n");
    fs::write(&log.path, "one\ntwo\n").unwrap();
    let files = Directories::default().files_of(&log.path, &[], &[]);
    fs::rename(&log.path, dir.path().join("a.log.1")).unwrap();
    fs::write(&log.path, "three\n").unwrap();

    assert_eq!(scan_listed(LOWEST_LIMIT, &mut log, &files), Losses::default());
    assert_eq!(read_under(LOWEST_LIMIT, &mut log), "");
    assert_eq!(scan_under(LOWEST_LIMIT, &mut log), Losses::default());
    assert_eq!(read_under(LOWEST_LIMIT, &mut log), "two\nthree\n");
}

/// Returns a log whose second file only the scanner has seen, since it became `a.log.1` after the directory was listed.
fn log_with_unlisted_file() -> (tempfile::TempDir, Log) {
    let (dir, mut log) = parked_log(&[("a.log", b"one\n")]);
    assert_eq!(read_under(LOWEST_LIMIT, &mut log), "one\n");
    fs::rename(&log.path, dir.path().join("a.log.2")).unwrap();
    fs::write(&log.path, "two\n").unwrap();
    let identity = Inode::from_metadata(&log.path.metadata().unwrap()).identity();
    let seen = vec![OpenedFile { age: Age::Current, file: None, identity }];

    let mut directories = Directories::default();
    directories.files_of(&dir.path().join("another.log"), &[], &[]);
    fs::rename(&log.path, dir.path().join("a.log.1")).unwrap();
    let files = directories.files_of(&log.path, &[], &[]);

    assert_eq!(scan_with_scanner(LOWEST_LIMIT, &mut log, &files, seen, false), Losses::default());
    assert!(log.needs_scans());
    (dir, log)
}

fn scan_last(log: &mut Log) -> Losses {
    let files = Directories::default().files_of(&log.path, &[], &[]);
    scan_with_scanner(LOWEST_LIMIT, log, &files, Vec::new(), true)
}

#[test]
fn a_new_file_that_one_listing_misses_is_no_loss() {
    let (_dir, mut log) = log_with_unlisted_file();
    assert_eq!(scan_last(&mut log), Losses::default());
    assert_eq!(read_under(LOWEST_LIMIT, &mut log), "two\n");
}

#[test]
fn an_unlisted_file_that_returns_compressed_is_no_loss() {
    let (dir, mut log) = log_with_unlisted_file();
    fs::write(dir.path().join("a.log.1.gz"), gzip(b"two\n")).unwrap();
    fs::remove_file(dir.path().join("a.log.1")).unwrap();
    assert_eq!(scan_last(&mut log), Losses::default());
    assert_eq!(read_under(LOWEST_LIMIT, &mut log), "two\n");
}

#[test]
fn an_unlisted_file_that_stays_away_is_a_loss() {
    let (dir, mut log) = log_with_unlisted_file();
    fs::remove_file(dir.path().join("a.log.1")).unwrap();
    assert_eq!(scan_last(&mut log), Losses { vanished_files: 1, ..Losses::default() });
}

#[test]
fn copytruncate_of_a_parked_file_repeats_no_line() {
    let (dir, mut log) = parked_log(&[("a.log", b"a line before the cut\n")]);
    assert_eq!(read_under(LOWEST_LIMIT, &mut log), "a line before the cut\n");
    fs::write(&log.path, "a line before the cut\nanother\n").unwrap();
    fs::copy(&log.path, dir.path().join("a.log.1")).unwrap();
    scan_under(LOWEST_LIMIT, &mut log);
    assert_eq!(read_under(LOWEST_LIMIT, &mut log), "another\n");

    fs::write(&log.path, "after\n").unwrap();
    assert_eq!(scan_under(LOWEST_LIMIT, &mut log), Losses { truncations: 1, ..Losses::default() });
    assert_eq!(read_under(LOWEST_LIMIT, &mut log), "after\n");
}

/// An action of the logging program, of the rotation or of log-tail.
#[derive(Clone, Copy, Debug)]
enum Step {
    Write,
    /// Writes to the previous file, like a program that was not notified of the last rotation.
    WriteLate,
    Rotate,
    Compress,
    Scan,
    Read,
    Wait,
    Restart,
}

/// Simulates the logging program and the rotation. Holds the files, oldest first, and all lines written.
struct Writer {
    files: Vec<PathBuf>,
    compressed_count: usize,
    lines: Vec<String>,
}

impl Writer {
    /// Appends a line to the file that has `newer` newer files, if it exists and is not compressed.
    fn write(&mut self, newer: usize) {
        if let Some(path) = self.files[self.compressed_count..].iter().nth_back(newer) {
            let line = format!("{:03} {}", self.lines.len(), "and what else there is to say ".repeat(3));
            writeln!(File::options().append(true).open(path).unwrap(), "{line}").unwrap();
            self.lines.push(line);
        }
    }

    fn rotate(&mut self) {
        let path = self.files.pop().unwrap();
        let rotated_path = path.with_added_extension(format!("20260101-{:06}", self.files.len()));
        fs::rename(&path, &rotated_path).unwrap();
        File::create(&path).unwrap();
        self.files.extend([rotated_path, path]);
    }

    fn compress(&mut self) {
        if let [path, _, ..] = &self.files[self.compressed_count..] {
            fs::write(path.with_added_extension("gz"), gzip(&fs::read(path).unwrap())).unwrap();
            fs::remove_file(path).unwrap();
            self.compressed_count += 1;
        }
    }
}

fn assert_exactly_once(steps: &[Step]) {
    assert_exactly_once_under(NO_LIMIT, steps);
    assert_exactly_once_under(LOWEST_LIMIT, steps);
}

fn assert_exactly_once_under(limit: u64, steps: &[Step]) {
    let scan = |log: &mut Log| assert_eq!(scan_under(limit, log), Losses::default(), "{limit} {steps:?}");
    let (_dir, _, mut log) = log_with("a.log", b"");
    let mut writer = Writer { files: vec![log.path.clone()], compressed_count: 0, lines: Vec::new() };
    let mut delivered_lines = String::new();
    for step in steps.iter().chain(&[Step::Scan, Step::Read, Step::Scan, Step::Read]) {
        match step {
            Step::Write => writer.write(0),
            Step::WriteLate => writer.write(1),
            Step::Rotate => writer.rotate(),
            Step::Compress => writer.compress(),
            Step::Scan => scan(&mut log),
            Step::Read => delivered_lines += &read_under(limit, &mut log),
            Step::Wait => log.segments.iter_mut().for_each(expire),
            Step::Restart => {
                log = reload(&log);
                scan(&mut log);
            }
        }
    }

    let mut delivered_lines: Vec<_> = delivered_lines.lines().collect();
    delivered_lines.sort_unstable();
    assert_eq!(delivered_lines, writer.lines, "{limit} {steps:?}");
}

#[test]
fn unread_segment_is_matched_to_its_own_file() {
    use Step::{Compress, Read, Restart, Rotate, Scan, Wait, Write, WriteLate};
    assert_exactly_once(&[Write, Rotate, Compress]);
    assert_exactly_once(&[
        Rotate, Rotate, Restart, WriteLate, Restart, Read, WriteLate, Write, Restart, Restart,
    ]);
    assert_exactly_once(&[Rotate, Rotate, Write, Scan, WriteLate, Compress, Scan, Compress, Restart, Wait]);
}

fn steps() -> impl Strategy<Value = Vec<Step>> {
    use Step::{Compress, Read, Restart, Rotate, Scan, Wait, Write, WriteLate};
    let choices = vec![Write, Write, WriteLate, Rotate, Compress, Scan, Scan, Read, Wait, Restart];
    prop::collection::vec(prop::sample::select(choices), 0..24)
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(2000))]

    #[test]
    fn reads_each_line_exactly_once_for_any_sequence_of_steps(steps in steps()) {
        assert_exactly_once(&steps);
    }
}
