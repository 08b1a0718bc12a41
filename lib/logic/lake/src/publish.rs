//! Publishes a writer's finished files, and commits them.
//!
//! A stored file is never replaced, and is removed only after its first offset is committed without it. Until then
//! it may belong to a writer on another host, which cannot be told from one that was killed.

use std::fs;
use std::path::{Path, PathBuf};

use crate::error::io_error;
use crate::log::{Commit, CommitRequest, DataFile, Intent, Lake};
use crate::store::CreateOutcome;
use crate::{Error, Result};

/// A complete spool file that waits to be published.
#[derive(Debug)]
pub(crate) struct FinishedFile {
    pub(crate) directory: String,
    pub(crate) path: PathBuf,
    pub(crate) rows: u64,
    pub(crate) bytes: u64,
}

impl Lake {
    /// Commits files at the offsets of `request`. `interrupted` are the files of an unfinished commit at the same
    /// offset, which are reused or removed.
    pub(crate) fn commit_files(
        &mut self,
        request: CommitRequest,
        finished: &[FinishedFile],
        interrupted: &[String],
    ) -> Result<Commit> {
        self.attempt_commit(request, finished, interrupted, false)
    }

    /// Commits files behind the rows that the partition has by then, whatever the offsets of `request`.
    pub(crate) fn append_files(
        &mut self,
        request: &CommitRequest,
        finished: &[FinishedFile],
    ) -> Result<Commit> {
        let (topic, partition) = (&request.topic, &request.partition);
        self.refresh()?;
        loop {
            let from = self.committed_offsets(topic, partition).map_or(0, |committed| committed.to);
            let mut moved = CommitRequest { from, to: from + (request.to - request.from), ..request.clone() };
            // The checksum of the lines does not cover those of another writer.
            moved.identity.lines = moved.identity.lines.filter(|_| from == request.from);
            let interrupted = self.pending_intent(topic, partition)?.filter(|intent| intent.from == from);
            match self.attempt_commit(moved, finished, &interrupted.unwrap_or_default().into_files(), true) {
                Err(Error::Fenced { .. }) => {}
                result => return result,
            }
        }
    }

    /// A file whose name has other content takes the next free one if the run `is_appending`, or if the other file is
    /// of the interrupted commit.
    fn attempt_commit(
        &mut self,
        mut request: CommitRequest,
        finished: &[FinishedFile],
        interrupted: &[String],
        is_appending: bool,
    ) -> Result<Commit> {
        let writer_id = format!("{}-{}", request.topic, request.partition);
        let (from, to) = (request.from, request.to);
        // A directory has several files if the schema was widened during the commit.
        let free_name = |file: &FinishedFile, taken: &[String]| {
            let stem = format!("{}{writer_id}-{from}-{}", file.directory, to - 1);
            let numbered = (2..=taken.len() + 1).map(|number| format!("{stem}.{number}.parquet"));
            let mut names = std::iter::once(format!("{stem}.parquet")).chain(numbered);
            names.find(|name| !taken.contains(name)).unwrap_or_default()
        };
        let mut taken = Vec::new();
        for file in finished {
            taken.push(free_name(file, &taken));
        }
        let mut intent = Intent {
            from,
            to,
            files: taken.clone(),
            empty_columns: request.schema.empty_columns(),
            schema: request.schema.clone(),
            partition_levels: request.partition_levels.clone(),
            superseded: interrupted.iter().filter(|name| !taken.contains(name)).cloned().collect(),
        };
        if !finished.is_empty() || !interrupted.is_empty() {
            self.write_intent(&writer_id, &intent)?;
        }
        let mut created = Vec::new();
        for (index, file) in finished.iter().enumerate() {
            while !self.publish_file(&file.path, &intent.files[index], is_appending, &mut created)? {
                let next_name = free_name(file, &taken);
                taken.push(next_name.clone());
                intent.superseded.retain(|name| *name != next_name);
                let occupied = std::mem::replace(&mut intent.files[index], next_name);
                if !is_appending && !interrupted.contains(&occupied) {
                    // The intent must not name another's file, or the next run would remove it as a leftover.
                    (intent.files, intent.superseded) = (created, interrupted.to_vec());
                    self.write_intent(&writer_id, &intent)?;
                    return Err(Error::FileExists(occupied));
                }
                intent.superseded.extend(interrupted.contains(&occupied).then_some(occupied));
                self.write_intent(&writer_id, &intent)?;
            }
        }
        let data_file = |(name, file): (String, &FinishedFile)| DataFile {
            file: name,
            rows: file.rows,
            bytes: file.bytes,
        };
        request.files = intent.files.into_iter().zip(finished).map(data_file).collect();
        let result = self.commit(&request);
        match &result {
            // The rows are committed, so a failure is left to the next writer, which finds the intent.
            Ok(_) => drop(intent.superseded.iter().try_for_each(|name| self.store.remove(name))),
            Err(Error::Fenced { .. }) => self.remove_unlisted(&[&created, interrupted].concat())?,
            Err(_) => {}
        }
        result
    }

    /// Stores a spool file as `name`. With `should_keep`, it stays for another attempt. Returns `false` if the name has
    /// other content.
    fn publish_file(
        &self,
        path: &Path,
        name: &str,
        should_keep: bool,
        created: &mut Vec<String>,
    ) -> Result<bool> {
        let outcome = if should_keep {
            let link = path.with_extension("link.part");
            // A copy onto an earlier link would truncate the file itself.
            let _ = fs::remove_file(&link);
            fs::hard_link(path, &link)
                .or_else(|_| fs::copy(path, &link).map(drop))
                .map_err(io_error(&link))?;
            self.store.publish(&link, name)?
        } else {
            self.store.publish(path, name)?
        };
        if outcome == CreateOutcome::Created {
            created.push(name.to_owned());
            return Ok(true);
        }
        match self.store.has_same_content(name, path) {
            // Another writer has removed it in the meantime.
            Err(error) if error.is_missing_file() => Ok(false),
            result => result,
        }
    }
}
