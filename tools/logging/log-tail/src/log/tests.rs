use std::io::Write;
use std::time::Instant;

use flate2::Compression;
use flate2::write::GzEncoder;
use proptest::prelude::*;

use super::*;

fn packed(text: &[u8]) -> Vec<u8> {
    let mut gzip = GzEncoder::new(Vec::new(), Compression::fast());
    gzip.write_all(text).unwrap();
    gzip.finish().unwrap()
}

fn look(log: &mut Log) -> Lost {
    let room = log.path.parent().unwrap().to_owned();
    let look = Look { host: "h", room: &room, from_end: false, hold_bytes: u64::MAX, is_last: false };
    log.look(&look, Vec::new(), &mut |_, error| panic!("{error}"))
}

fn read(log: &mut Log) -> String {
    let mut text = String::new();
    let mut give = |_, lines: &[u8]| {
        text += str::from_utf8(lines).unwrap();
        Ok(())
    };
    while log.read(&mut Vec::new(), false, &mut give).unwrap() {}
    text
}

/// Nothing has come for as long as any file is waited for.
fn wait(part: &mut Part) {
    part.since = Instant::now().checked_sub(RENAMED).unwrap();
}

fn kept(log: &Log) -> Log {
    serde_json::from_value(serde_json::to_value(log).unwrap()).unwrap()
}

/// What the next run makes of the state; it finds nothing lost.
fn next_run(log: &Log) -> Log {
    let mut log = kept(log);
    assert_eq!(look(&mut log), Lost::default());
    log
}

fn log_with(name: &str, content: &[u8]) -> (tempfile::TempDir, File, Log) {
    let folder = tempfile::tempdir().unwrap();
    let mut file = File::create(folder.path().join(name)).unwrap();
    file.write_all(content).unwrap();
    let mut log = Log::new(folder.path().join("a.log"));
    look(&mut log);
    (folder, file, log)
}

#[test]
fn the_next_run_reads_what_is_left_of_a_file_that_has_not_changed() {
    let text = "one\n".repeat(1000);
    for (name, content) in
        [("a.log", text.as_bytes()), ("a.log.1", text.as_bytes()), ("a.log.2.gz", &packed(text.as_bytes()))]
    {
        let (_folder, _, log) = log_with(name, content);
        let mut log = next_run(&log);
        assert!(read(&mut log) == text, "{name}");
        assert_eq!(read(&mut next_run(&log)), "", "{name}");
    }
}

#[test]
fn a_compressed_file_that_was_read_beyond_its_size_on_the_disk_was_not_cut() {
    let (_folder, _, mut log) = log_with("a.log.2.gz", &packed(&b"one\n".repeat(1000)));
    let part = &mut log.parts[0];
    part.place = Place::of(part.file.as_ref().unwrap(), 3996).unwrap();
    assert_eq!(read(&mut next_run(&log)), "one\n");
}

#[test]
fn the_next_run_reads_what_came_between_the_last_reading_and_the_last_look() {
    let (_folder, mut file, mut log) = log_with("a.log", b"one\n");
    assert_eq!(read(&mut log), "one\n");
    file.write_all(b"two\n").unwrap();
    look(&mut log);
    assert_eq!(read(&mut next_run(&log)), "two\n");
}

#[test]
fn the_next_run_notices_a_cut_that_was_only_looked_at() {
    let (_folder, _, mut log) = log_with("a.log", b"before the cut\n");
    read(&mut log);
    fs::write(&log.path, "after\n").unwrap();
    look(&mut log);
    let mut log = kept(&log);
    assert_eq!(look(&mut log), Lost { bytes: 0, cuts: 1 });
    assert_eq!(read(&mut log), "after\n");
}

#[test]
fn a_line_that_comes_as_a_renamed_file_is_closed_is_read() {
    let (_folder, mut file, mut log) = log_with("a.log.1", b"one\n");
    assert_eq!(read(&mut log), "one\n");
    wait(&mut log.parts[0]);
    file.write_all(b"two\n").unwrap();
    look(&mut log);
    look(&mut log);
    assert_eq!(read(&mut log), "two\n");
}

/// What may happen to a log, and what a run may do next.
#[derive(Clone, Copy, Debug)]
enum Step {
    Write,
    /// The writer has not heard of the last rotation.
    WriteLate,
    Rotate,
    Compress,
    Look,
    Read,
    Wait,
    Restart,
}

/// A log's files, oldest first, and all lines that went into them.
struct Writer {
    files: Vec<PathBuf>,
    compressed: usize,
    lines: Vec<String>,
}

impl Writer {
    /// Into the file that has so many newer ones, if it is there and not compressed.
    fn write(&mut self, newer: usize) {
        if let Some(path) = self.files[self.compressed..].iter().nth_back(newer) {
            let line = format!("{:03} {}", self.lines.len(), "and what else there is to say ".repeat(3));
            writeln!(File::options().append(true).open(path).unwrap(), "{line}").unwrap();
            self.lines.push(line);
        }
    }

    fn rotate(&mut self) {
        let path = self.files.pop().unwrap();
        let older = path.with_added_extension(format!("20260101-{:06}", self.files.len()));
        fs::rename(&path, &older).unwrap();
        File::create(&path).unwrap();
        self.files.extend([older, path]);
    }

    fn compress(&mut self) {
        if let [path, _, ..] = &self.files[self.compressed..] {
            fs::write(path.with_added_extension("gz"), packed(&fs::read(path).unwrap())).unwrap();
            fs::remove_file(path).unwrap();
            self.compressed += 1;
        }
    }
}

fn each_line_comes_once(steps: &[Step]) {
    let (_folder, _, mut log) = log_with("a.log", b"");
    let mut writer = Writer { files: vec![log.path.clone()], compressed: 0, lines: Vec::new() };
    let mut given = String::new();
    for step in steps.iter().chain(&[Step::Look, Step::Read, Step::Look, Step::Read]) {
        match step {
            Step::Write => writer.write(0),
            Step::WriteLate => writer.write(1),
            Step::Rotate => writer.rotate(),
            Step::Compress => writer.compress(),
            Step::Look => assert_eq!(look(&mut log), Lost::default(), "{steps:?}"),
            Step::Read => given += &read(&mut log),
            Step::Wait => log.parts.iter_mut().for_each(wait),
            Step::Restart => log = next_run(&log),
        }
    }
    let mut given: Vec<_> = given.lines().collect();
    given.sort_unstable();
    assert_eq!(given, writer.lines, "{steps:?}");
}

#[test]
fn a_file_that_nothing_was_read_of_is_known_again_and_taken_for_no_other() {
    use Step::{Compress, Look, Read, Restart, Rotate, Wait, Write, WriteLate};
    each_line_comes_once(&[Write, Rotate, Compress]);
    each_line_comes_once(&[
        Rotate, Rotate, Restart, WriteLate, Restart, Read, WriteLate, Write, Restart, Restart,
    ]);
    each_line_comes_once(&[Rotate, Rotate, Write, Look, WriteLate, Compress, Look, Compress, Restart, Wait]);
}

fn steps() -> impl Strategy<Value = Vec<Step>> {
    use Step::{Compress, Look, Read, Restart, Rotate, Wait, Write, WriteLate};
    let all = vec![Write, Write, WriteLate, Rotate, Compress, Look, Look, Read, Wait, Restart];
    prop::collection::vec(prop::sample::select(all), 0..24)
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(2000))]

    #[test]
    fn each_line_comes_once_in_whatever_order_things_happen(steps in steps()) {
        each_line_comes_once(&steps);
    }
}
