//! Fuzzes the readers of an application's archive, classes and settings: every listed entry exists, and no port is 0.
#![no_main]

use app_files::java::{Archive, Class, Settings, Variables};

libfuzzer_sys::fuzz_target!(|bytes: &[u8]| {
    if let Ok(archive) = Archive::parse(bytes) {
        let _ = archive.attribute("Main-Class");
        assert!(archive.names().take(10).all(|name| archive.read(name) != Ok(None)));
    }
    let _ = Class::parse(bytes);
    for file in ["application.yml", "application.properties"] {
        let read = |name: &str| (name == file).then(|| String::from_utf8_lossy(bytes).into_owned());
        let settings = Settings::read(read, &Variables::new());
        assert!(settings.port().is_none_or(|(_, port)| port > 0));
        settings.required_variables();
    }
});
