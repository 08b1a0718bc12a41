//! Exposes the lake's files to DataFusion as an `ObjectStore`.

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
use lake::iceberg::{Error as LakeError, FileIo};
use lake::{Lake, Topic};

/// A read-only object store that serves only the lake's committed files.
#[derive(Debug)]
pub(crate) struct LakeObjectStore {
    iceberg: Storage,
    /// The storage of each file, its name or URI and its size in bytes, by its path in this store.
    files: HashMap<String, (Storage, String, u64)>,
    pub(crate) first_error: FirstError,
}

/// The storage is leaked, because its client must not be dropped where DataFusion drops the store.
#[derive(Clone, Copy)]
enum Storage {
    Parquet(&'static Lake),
    Iceberg(&'static FileIo),
}

impl Storage {
    /// Whether a name is known to be that of a file in the file system.
    fn is_local(self, name: &str) -> bool {
        matches!(self, Self::Iceberg(_)) && (name.starts_with("file:") || name.starts_with('/'))
    }

    fn read_range(self, name: &str, range: Range<u64>) -> Result<Vec<u8>, LakeError> {
        match self {
            Self::Parquet(lake) => lake.read_range(name, range).map_err(LakeError::from),
            Self::Iceberg(io) => io.read_range(name, range),
        }
    }
}

impl fmt::Debug for Storage {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Storage")
    }
}

/// The first error from reading a file. It is stored separately, because DataFusion passes on only its text.
pub(crate) type FirstError = Arc<OnceLock<LakeError>>;

impl LakeObjectStore {
    pub(crate) fn new(io: Arc<FileIo>) -> Self {
        let io: &Arc<FileIo> = Box::leak(Box::new(io));
        Self { iceberg: Storage::Iceberg(io), files: HashMap::new(), first_error: FirstError::default() }
    }

    pub(crate) fn add_topics(&mut self, lake: Lake, topics: &[Topic]) {
        let storage = Storage::Parquet(Box::leak(Box::new(lake)));
        for file in topics.iter().flat_map(|topic| &topic.files) {
            self.files.insert(file.file.clone(), (storage, file.file.clone(), file.bytes));
        }
    }

    pub(crate) fn add_iceberg_file(&mut self, uri: &str, bytes: u64) -> String {
        let file_name = uri
            .rsplit('/')
            .next()
            .unwrap_or_default()
            .replace(|c: char| !c.is_ascii_alphanumeric() && c != '-', "_");
        let path = format!("{}/{file_name}", self.files.len());
        self.files.insert(path.clone(), (self.iceberg, uri.to_owned(), bytes));
        path
    }
}

impl fmt::Display for LakeObjectStore {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("the lake")
    }
}

fn unsupported<T>(operation: &str) -> Result<T> {
    Err(Error::NotSupported { source: format!("queries cannot change a lake: {operation}").into() })
}

#[async_trait]
impl ObjectStore for LakeObjectStore {
    async fn get_opts(&self, location: &Path, options: GetOptions) -> Result<GetResult> {
        let path = location.as_ref().to_owned();
        let Some((storage, name, size)) = self.files.get(&path).cloned() else {
            return Err(Error::NotFound { source: "no commit lists it".into(), path });
        };

        let store_error = |source| Error::Generic { store: "lake", source };
        let range = options
            .range
            .unwrap_or(GetRange::Offset(0))
            .as_range(size)
            .map_err(|error| store_error(Box::new(error)))?;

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
            let byte_range: Range<u64> = range.clone();
            let read_result = if storage.is_local(&name) {
                // The scan waits for these bytes anyway, and waking another thread costs more than the read.
                storage.read_range(&name, byte_range)
            } else {
                tokio::task::spawn_blocking(move || storage.read_range(&name, byte_range)).await?
            };
            let bytes = read_result.map_err(|error| {
                let error_message = error.to_string();
                let _ = self.first_error.set(error);
                store_error(error_message.into())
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
        unsupported("put")
    }

    async fn put_multipart_opts(&self, _: &Path, _: PutMultipartOptions) -> Result<Box<dyn MultipartUpload>> {
        unsupported("put")
    }

    fn delete_stream(&self, _: BoxStream<'static, Result<Path>>) -> BoxStream<'static, Result<Path>> {
        stream::once(async { unsupported("delete") }).boxed()
    }

    fn list(&self, _: Option<&Path>) -> BoxStream<'static, Result<ObjectMeta>> {
        stream::once(async { unsupported("list") }).boxed()
    }

    async fn list_with_delimiter(&self, _: Option<&Path>) -> Result<ListResult> {
        unsupported("list")
    }

    async fn copy_opts(&self, _: &Path, _: &Path, _: CopyOptions) -> Result<()> {
        unsupported("copy")
    }
}
