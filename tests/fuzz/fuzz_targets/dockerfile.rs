//! Fuzzes the parsers of Dockerfiles and ignore files.
#![no_main]

use app_files::dockerfile::{Dockerfile, Ignore, Variables};

libfuzzer_sys::fuzz_target!(|bytes: &[u8]| {
    let text = &*String::from_utf8_lossy(bytes);
    let (patterns, path) = text.rsplit_once('\n').unwrap_or((text, "a/b"));
    let ignore = Ignore::parse(patterns);
    let _ = (ignore.excludes(path), ignore.may_include_below(path));
    let Ok(file) = Dockerfile::parse(text, Variables::new(), &Variables::new()) else { return };
    let _ = file.find_stage(None).and_then(|index| file.base_image(index));
    for instruction in file.stages.iter().flat_map(|stage| &stage.instructions) {
        let _ = (instruction.words(&file.globals), instruction.assignments(&file.globals));
    }
});
