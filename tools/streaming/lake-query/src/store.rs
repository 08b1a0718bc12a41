//! The lake's files, as the engine wants to read them.

use std::collections::HashMap;
use std::fmt;
use std::ops::Range;
use std::sync::{Arc, OnceLock};

use async_trait::async_trait;
use datafusion::object_store::path::Path;
use datafusion::object_store::{
    CopyOptions, Error, GetOptions, GetRange, GetResult, GetResultPayload, ListResult, MultipartUpload,
    ObjectMeta, ObjectStore, PutMultipartOptions, PutOptions, PutPayload, PutResult, Result,
};
use futures_util::StreamExt;
use futures_util::stream::{self, BoxStream};
use lake::{Lake, Topic};

/// The files that are committed, and no others; they can be read, and nothing else.
#[derive(Debug)]
pub(crate) struct Files {
    lake: &'static Lake,
    /// How large each is.
    sizes: HashMap<String, u64>,
    failed: Failed,
}

/// The first thing that went wrong with a file: of what an engine makes of it only the text is left.
pub(crate) type Failed = Arc<OnceLock<lake::Error>>;

impl Files {
    pub(crate) fn of(lake: Lake, topics: &[Topic], failed: Failed) -> Self {
        let files = topics.iter().flat_map(|topic| &topic.files);
        // It ends with the process: its client may not be dropped where the engine drops this.
        Self {
            lake: Box::leak(Box::new(lake)),
            sizes: files.map(|file| (file.file.clone(), file.bytes)).collect(),
            failed,
        }
    }
}

impl fmt::Display for Files {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("the lake")
    }
}

fn never<T>(operation: &str) -> Result<T> {
    Err(Error::NotSupported { source: format!("queries cannot change a lake: {operation}").into() })
}

#[async_trait]
impl ObjectStore for Files {
    async fn get_opts(&self, location: &Path, options: GetOptions) -> Result<GetResult> {
        let path = location.as_ref().to_owned();
        let Some(size) = self.sizes.get(&path).copied() else {
            return Err(Error::NotFound { source: "no commit lists it".into(), path });
        };
        let wrong = |source| Error::Generic { store: "lake", source };
        let range = options
            .range
            .unwrap_or(GetRange::Offset(0))
            .as_range(size)
            .map_err(|why| wrong(Box::new(why)))?;
        let meta = ObjectMeta {
            location: location.clone(),
            last_modified: <_>::default(),
            size,
            e_tag: None,
            version: None,
        };
        let payload = if options.head {
            stream::empty().boxed()
        } else {
            let (lake, part): (_, Range<u64>) = (self.lake, range.clone());
            let read = tokio::task::spawn_blocking(move || lake.range(&path, part)).await?;
            let bytes = read.map_err(|why| {
                let text = why.to_string();
                let _ = self.failed.set(why);
                wrong(text.into())
            })?;
            stream::once(async { Ok(bytes.into()) }).boxed()
        };
        Ok(GetResult {
            payload: GetResultPayload::Stream(payload),
            meta,
            range,
            attributes: <_>::default(),
            extensions: <_>::default(),
        })
    }

    async fn put_opts(&self, _: &Path, _: PutPayload, _: PutOptions) -> Result<PutResult> {
        never("put")
    }

    async fn put_multipart_opts(&self, _: &Path, _: PutMultipartOptions) -> Result<Box<dyn MultipartUpload>> {
        never("put")
    }

    fn delete_stream(&self, _: BoxStream<'static, Result<Path>>) -> BoxStream<'static, Result<Path>> {
        stream::once(async { never("delete") }).boxed()
    }

    fn list(&self, _: Option<&Path>) -> BoxStream<'static, Result<ObjectMeta>> {
        stream::once(async { never("list") }).boxed()
    }

    async fn list_with_delimiter(&self, _: Option<&Path>) -> Result<ListResult> {
        never("list")
    }

    async fn copy_opts(&self, _: &Path, _: &Path, _: CopyOptions) -> Result<()> {
        never("copy")
    }
}
