//! Keeps an image that holds the signing key, or a password of this run, out of the registry.

use std::io::{self, Read};

use cli::{Context, Error};
use memchr::memmem::Finder;
use oci::{EntryKind, Image, ImageSource, Index, Limits};

/// A shorter password may be an ordinary word of some file.
const MIN_PASSWORD_BYTES: usize = 16;
const CHUNK_BYTES: u64 = 256 << 10;

/// A text that no image may have.
pub(crate) struct Secret {
    name: &'static str,
    finder: Finder<'static>,
}

impl Secret {
    fn new(name: &'static str, text: &[u8]) -> Self {
        Self { name, finder: Finder::new(text).into_owned() }
    }

    /// Takes the second line of the key's body. The first is alike in all keys of one kind.
    pub(crate) fn of_key(key: &[u8]) -> Self {
        let lines = key.split(|byte| *byte == b'\n').map(<[u8]>::trim_ascii);
        let mut body = lines.skip_while(|line| !line.ends_with(b"PRIVATE KEY-----")).skip(2);
        let line = body.next().filter(|line| line.len() >= MIN_PASSWORD_BYTES && !line.starts_with(b"-"));
        Self::new("the signing key", line.unwrap_or(key.trim_ascii()))
    }

    pub(crate) fn of_password(password: &str) -> Option<Self> {
        if password.len() < MIN_PASSWORD_BYTES {
            return None;
        }
        Some(Self::new("a password of this run", password.as_bytes()))
    }
}

/// Fails if the configuration or a file of any layer has a secret, even if a later layer deletes it.
pub(crate) fn refuse_leak(source: &ImageSource, secrets: &[Secret]) -> cli::Result<()> {
    let context = "searching the image for secrets";
    match find_in_image(source, secrets).context(context)? {
        Some(leak) => Err(Error::invalid(context, leak)
            .hint("keep it out of the build context, or name it in .dockerignore")),
        None => Ok(()),
    }
}

fn find_in_image(source: &ImageSource, secrets: &[Secret]) -> oci::Result<Option<String>> {
    if source.root.is_index() {
        for root in Index::parse(&source.read_document(&source.root)?)?.manifests {
            // BuildKit lists its attestations under this platform.
            if root.platform.as_ref().is_some_and(|platform| platform.to_string() == "unknown/unknown") {
                continue;
            }
            if let Some(leak) = find_in_image(&ImageSource { root, ..source.clone() }, secrets)? {
                return Ok(Some(leak));
            }
        }
        return Ok(None);
    }

    let image = match Image::open(source, None) {
        // An artifact has no file system.
        Err(oci::Error::Unsupported(_)) => return Ok(None),
        image => image?,
    };
    if let Some(manifest) = &image.manifest
        && let Some(name) = find(source.read_document(&manifest.config)?.as_slice(), secrets)?
    {
        return Ok(Some(format!("its configuration holds {name}")));
    }

    let leaks = oci::par_map_layers(&image.layers, |layer| {
        let mut leak = None;
        layer.walk(&Limits::default(), |entry, content| {
            if matches!(entry.kind, EntryKind::File { .. })
                && let Some(name) = find(content, secrets)?
            {
                leak = Some(format!("its file /{} holds {name}", String::from_utf8_lossy(entry.path)));
            }
            Ok(())
        })?;
        Ok(leak)
    })?;
    Ok(leaks.into_iter().flatten().next())
}

/// Returns the name of a secret that the content has.
fn find(mut content: impl Read, secrets: &[Secret]) -> io::Result<Option<&'static str>> {
    let overlap = secrets.iter().map(|secret| secret.finder.needle().len()).max().unwrap_or_default();
    let mut window = Vec::new();
    while content.by_ref().take(CHUNK_BYTES).read_to_end(&mut window)? > 0 {
        if let Some(secret) = secrets.iter().find(|secret| secret.finder.find(&window).is_some()) {
            return Ok(Some(secret.name));
        }
        window.drain(..window.len().saturating_sub(overlap));
    }
    Ok(None)
}

#[cfg(test)]
mod tests {
    use super::*;

    const KEY: &[u8] = include_bytes!("../../../../lib/logic/image-signatures/tests/keys/openssl.key");
    const PUBLIC_KEY: &[u8] = include_bytes!("../../../../lib/logic/image-signatures/tests/keys/openssl.pub");

    #[test]
    fn finds_the_key_across_the_end_of_a_chunk_but_not_its_public_part() {
        let secrets = [Secret::of_key(KEY)];
        for before_end in (0..KEY.len()).step_by(16) {
            let padding = vec![b' '; usize::try_from(CHUNK_BYTES).unwrap() - before_end];
            assert_eq!(find(padding.as_slice().chain(KEY), &secrets).unwrap(), Some("the signing key"));
        }
        assert_eq!(find(PUBLIC_KEY, &secrets).unwrap(), None);
    }
}
