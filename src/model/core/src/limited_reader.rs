//! Reads user-supplied files, pipes and devices, with a size limit on streams.

use std::fs::File;
use std::io::{self, Read, StdinLock};
use std::os::fd::AsFd;
use std::path::Path;

use crate::remedy;
use crate::text_decoding::{TextDecodeError, collect};

/// Maximum number of bytes read from a pipe, socket or device, which may never end.
pub const MAX_STREAM_BYTES: u64 = 32 << 20;

/// Maximum size of an input file in bytes. Delay matrices have their own limit.
pub const MAX_FILE_BYTES: u64 = 2 << 30;

#[derive(Debug)]
pub struct LimitedReader<R> {
    reader: R,
    /// Number of bytes that may still be read from a stream; `None` for a regular file.
    remaining: Option<u64>,
}

impl LimitedReader<File> {
    /// Opens `path` for reading. Fails if it is a directory.
    pub fn open(path: &Path) -> io::Result<Self> {
        tracing::debug!("reading {}", path.display());
        let file = File::open(path).map_err(|error| remedy::reading(path, error))?;
        let kind = file.metadata()?.file_type();
        if kind.is_dir() {
            return Err(io::ErrorKind::IsADirectory.into());
        }
        Ok(Self {
            reader: file,
            remaining: (!kind.is_file()).then_some(MAX_STREAM_BYTES),
        })
    }
}

impl LimitedReader<StdinLock<'static>> {
    pub fn standard() -> Self {
        let file = io::stdin().as_fd().try_clone_to_owned().map(File::from);
        let is_regular_file = file
            .and_then(|file| file.metadata())
            .is_ok_and(|file| file.is_file());
        Self {
            reader: io::stdin().lock(),
            remaining: (!is_regular_file).then_some(MAX_STREAM_BYTES),
        }
    }
}

impl<R: Read> Read for LimitedReader<R> {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        let count = self.reader.read(buffer)?;
        if let Some(remaining) = &mut self.remaining {
            *remaining = remaining.checked_sub(count as u64).ok_or_else(|| {
                let max_mib = MAX_STREAM_BYTES >> 20;
                io::Error::other(format!(
                    "input from a pipe or device is limited to {max_mib} MiB; save it to a file \
                     and pass that file"
                ))
            })?;
        }
        Ok(count)
    }
}

/// Reads the text in `path`.
pub fn read(path: &Path) -> Result<String, TextDecodeError> {
    collect(LimitedReader::open(path)?, MAX_FILE_BYTES, |_| Ok(()))
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use std::io::Write;

    use super::*;

    #[test]
    fn size_limit_applies_only_to_streams() {
        let zeros = read(Path::new("/dev/zero")).unwrap_err();
        assert!(
            matches!(zeros, TextDecodeError::Binary { line: 1 }),
            "{zeros}"
        );
        let folder = tempfile::tempdir().unwrap();
        let pipe = folder.path().join("pipe");
        nix::unistd::mkfifo(&pipe, nix::sys::stat::Mode::S_IRWXU).unwrap();
        let lines = "a,b,3\n".repeat(100_000);
        let writer_path = pipe.clone();
        let writer = std::thread::spawn(move || {
            let mut pipe = File::options().write(true).open(writer_path).unwrap();
            while pipe.write_all(lines.as_bytes()).is_ok() {}
        });
        let endless = read(&pipe).unwrap_err().to_string();
        assert!(
            endless.ends_with("is limited to 32 MiB; save it to a file and pass that file"),
            "{endless}"
        );
        writer.join().unwrap();

        let file = folder.path().join("long");
        std::fs::write(&file, "0123456\n".repeat(5 << 20)).unwrap();
        assert_eq!(read(&file).unwrap().len() as u64, 40 << 20);
    }
}
