//! Walks the layers of an image, or only decompresses them. `tests/bench/images` compares the two.
//!
//! ```sh
//! cargo run --release -p oci --example layers -- walk oci:build:1
//! cargo run --release -p oci --example layers -- unpack oci:build:1
//! ```

use std::io::{self, BufReader, Read, Write};

use flate2::bufread::MultiGzDecoder;
use oci::{Error, Image, ImageLocation, Limits, Overlay, Result};

fn main() -> Result<()> {
    let args: Vec<_> = std::env::args().collect();
    let [_, mode, location] = args.as_slice() else {
        return Err(Error::Unreadable("layers walk|unpack IMG".into()));
    };
    let source = location.parse::<ImageLocation>()?.open_source()?;
    let image = Image::open(&source, None)?;
    let entries_or_bytes: u64 = if mode == "walk" {
        let outlines =
            oci::par_map_layers(&image.layers, |layer| layer.walk(&Limits::default(), |_, _| Ok(())))?;
        let overlay = Overlay::new(&outlines);
        debug_assert!(overlay.find(b"").is_none());
        outlines.iter().map(|outline| outline.len() as u64).sum()
    } else {
        let unpack = |layer: &oci::Layer| -> Result<u64> {
            let Some(blob) = &layer.blob else { return Ok(0) };
            let compressed_blob = BufReader::with_capacity(256 << 10, source.store.open_blob(blob, 0)?);
            let mut stream = MultiGzDecoder::new(compressed_blob);
            let mut buffer = vec![0; 256 << 10];
            let mut total_bytes = 0;
            loop {
                match stream.read(&mut buffer)? {
                    0 => return Ok(total_bytes),
                    read => total_bytes += read as u64,
                }
            }
        };
        oci::par_map_layers(&image.layers, unpack)?.iter().sum()
    };
    Ok(writeln!(io::stdout(), "{entries_or_bytes}")?)
}
