//! The main loop's scan: finds new logs, matches their files, and reports losses.

use std::collections::{BTreeSet, HashSet};
use std::io::{self, ErrorKind};
use std::os::unix::fs::MetadataExt;
use std::path::Path;

use super::{Tailer, warn_once};
use crate::directories::Directories;
use crate::log::{Log, Losses, ScanOptions};
use crate::scanner::OpenedFile;
use crate::watcher::ANY_NAME;
use crate::{container, discovery, fairness};

const NO_MATCH_MESSAGE: &str = "no file matches yet";

impl Tailer<'_> {
    /// Expands the patterns to find new logs, scans the files of each log, and reports losses.
    pub(super) fn scan(&mut self, is_last: bool) {
        let logged_warnings = &mut self.logged_warnings;
        let mut unreadable_paths = HashSet::new();
        let mut warn_once = |path: &Path, error: &io::Error| {
            // A log that does not exist yet, a socket or a device has no lines to miss.
            if !matches!(error.kind(), ErrorKind::NotFound | ErrorKind::Unsupported) {
                unreadable_paths.insert(path.to_owned());
            }
            warn_once(logged_warnings, path, error);
        };

        let mut matched_paths = BTreeSet::new();
        // Take the opened files first, so that each is either listed below or deleted.
        let mut opened_files = self.scanner.take();
        let selection = &self.args.selection;
        for pattern in &selection.logs {
            let log_paths = selection.find_logs(pattern, &mut |_, _| (), &mut warn_once);
            if log_paths.is_empty() {
                warn_once(Path::new(pattern), &io::Error::new(ErrorKind::NotFound, NO_MATCH_MESSAGE));
            }
            matched_paths.extend(log_paths);
        }

        // A log that no pattern finds is dropped, unless it was just rotated or moved, or has lines to deliver.
        self.state
            .logs
            .retain(|log| matched_paths.contains(&log.path) || !log.path.exists() || !log.is_settled());

        // A log may have come and gone since the last scan.
        let identities: HashSet<_> = self.state.logs.iter().flat_map(Log::identities).collect();
        for (log, files) in &opened_files {
            if files.iter().any(|file| !identities.contains(&file.identity) && is_deleted(file, log)) {
                matched_paths.insert(log.clone());
            }
        }

        let host = &*self.host;
        let max_deleted_bytes = self.args.max_deleted_bytes.bytes;
        let from_end = self.from_end;
        self.closes_quiet_files = !self.budget.fits_logs(matched_paths.len());

        let options = ScanOptions {
            host,
            temp_dir: self.temp_dir,
            from_end,
            max_deleted_bytes,
            is_last,
            closes_quiet_files: self.closes_quiet_files,
            budget: self.budget,
        };

        let mut directories = Directories::default();
        let files = discovery::list_files(
            &mut self.state.logs,
            &matched_paths,
            &selection.rotated_dirs,
            &mut directories,
            options.temp_dir,
        );

        for (path, error) in &directories.errors {
            warn_once(path, error);
        }

        let mut all_losses = Vec::new();
        for (index, (log, files)) in self.state.logs.iter_mut().zip(files).enumerate() {
            let Some(files) = files else {
                matched_paths.remove(&log.path);
                continue;
            };
            if let Some(directory) = log.path.parent() {
                self.watcher.watch(directory, ANY_NAME);
            }
            let opened = opened_files.remove(&log.path).unwrap_or_default();
            all_losses.push((index, log.scan(&files, &options, opened, &mut warn_once)));
            if log.is_missing() {
                warn_once(&log.path, &io::Error::new(ErrorKind::NotFound, NO_MATCH_MESSAGE));
            }
        }

        let dropped_files = fairness::limit_deleted_files(&mut self.state.logs, max_deleted_bytes);
        all_losses.extend(
            dropped_files.into_iter().map(|(index, bytes)| (index, Losses { bytes, ..Losses::default() })),
        );

        for (index, losses) in all_losses {
            // Save the state, so that later runs do not report the same loss again.
            if losses != Losses::default() {
                self.sink.mark_dirty();
            }
            if losses.bytes + losses.vanished_files > 0 {
                self.state.last_loss.add(losses.bytes);
            }
            self.losses.bytes += losses.bytes;
            self.losses.truncations += losses.truncations;
            self.losses.vanished_files += losses.vanished_files;
            report_losses(&self.state.logs[index].path, losses);
        }

        self.unreadable_count = unreadable_paths.len();
        self.state.logs.retain(|log| !log.is_finished() || matched_paths.contains(&log.path));
        self.has_only_containers = self.state.logs.iter().all(|log| container::is_container_log(&log.path));
        self.closes_quiet_files |= self.state.logs.iter().any(Log::is_active_file_parked);
        self.needs_scan = self.unreadable_count > 0
            || self.closes_quiet_files
            || self.watcher.watch_error.is_some()
            || self.state.logs.iter().any(Log::needs_scans);
        self.report_watch_error();
        self.report_open_file_limit();
    }

    fn report_open_file_limit(&mut self) {
        let message = "too many logs for the limit on open files; quiet ones are checked once a second";
        if self.closes_quiet_files
            && self.args.until.is_none()
            && self.logged_warnings.insert(message.to_owned())
        {
            cli::warn_with_hint(message, "raise the hard limit: ulimit -Hn, or LimitNOFILE in a unit");
        }
    }

    fn report_watch_error(&mut self) {
        if let Some(error) = self.watcher.watch_error.take() {
            let message = format!("watching folders: {error}; checking them ten times a second instead");
            if self.logged_warnings.insert(message.clone()) {
                cli::warn_with_hint(
                    message,
                    "sysctl fs.inotify.max_user_watches=1000000 fs.inotify.max_user_instances=1024",
                );
            }
            self.watcher.watch_error = Some(error);
        }
    }
}

/// Whether a file that the scanner has found for `log` is deleted. Of one that is not open, only the log's name tells.
fn is_deleted(opened: &OpenedFile, log: &Path) -> bool {
    match &opened.file {
        Some(file) => file.metadata().is_ok_and(|metadata| metadata.nlink() == 0),
        None => !log.exists(),
    }
}

fn report_losses(log: &Path, losses: Losses) {
    let log = log.display();
    if losses.bytes > 0 {
        cli::warn(format!("{log}: {} bytes were deleted before they were read", losses.bytes));
    }

    if losses.truncations > 0 {
        cli::warn_with_hint(
            format!(
                "{log}: was truncated: lines written between copy and truncation are lost and cannot be counted"
            ),
            "in logrotate, use `create` instead of `copytruncate`",
        );
    }

    if losses.vanished_files > 0 {
        cli::warn_with_hint(
            format!("{log}: the file of the last run is gone: lines written to it since then may be lost"),
            "if rotated files are kept in another folder, name it with --rotated-dir",
        );
    }
    if losses.replaced_files > 0 {
        cli::warn(format!(
            "{log}: is a new file that starts like the old one; continuing where that one ended"
        ));
    }
}
