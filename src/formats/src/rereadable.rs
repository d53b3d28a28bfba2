//! Files that can be read more than once, and may be gzipped.

use std::fs::File;
use std::io::{self, BufReader, Read, Seek, SeekFrom};
use std::os::unix::fs::FileExt;
use std::path::Path;

use flate2::read::MultiGzDecoder;

const GZIP_MAGIC: [u8; 2] = [0x1f, 0x8b];

/// The content of a regular file. A gzipped one can only seek to its start.
#[derive(Debug)]
pub enum RereadableFile {
    Plain(File),
    Gzipped(Box<MultiGzDecoder<File>>),
}

/// Opens a file that can be read more than once. After `None`, the functions that read a whole file
/// either succeed or report the cause.
pub fn open_regular_file(path: &Path) -> Option<BufReader<RereadableFile>> {
    if path == Path::new("-") || !path.is_file() {
        return None;
    }

    let file = File::open(path).ok()?;
    let mut start = [0; 2];
    let content = if file.read_exact_at(&mut start, 0).is_ok() && start == GZIP_MAGIC {
        RereadableFile::Gzipped(Box::new(MultiGzDecoder::new(file)))
    } else {
        RereadableFile::Plain(file)
    };
    Some(BufReader::with_capacity(1 << 16, content))
}

impl Read for RereadableFile {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        match self {
            Self::Plain(file) => file.read(buffer),
            Self::Gzipped(decoder) => decoder.read(buffer),
        }
    }
}

impl Seek for RereadableFile {
    fn seek(&mut self, position: SeekFrom) -> io::Result<u64> {
        match self {
            Self::Plain(file) => file.seek(position),
            Self::Gzipped(decoder) if position == SeekFrom::Start(0) => {
                let mut file = decoder.get_ref().try_clone()?;
                file.rewind()?;
                **decoder = MultiGzDecoder::new(file);
                Ok(0)
            }
            Self::Gzipped(_) => Err(io::ErrorKind::NotSeekable.into()),
        }
    }
}
