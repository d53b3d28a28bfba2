//! Packs a folder as a Base64-encoded ZIP archive, which can be stored in a `ConfigMap` or a pod's
//! log.

use std::fs::{self, File};
use std::io::{self, Cursor};
use std::os::unix::fs::PermissionsExt;
use std::path::Path;

use base64::Engine;
use base64::prelude::BASE64_STANDARD;
use zip::write::SimpleFileOptions;
use zip::{ZipArchive, ZipWriter};

/// Packs the regular files below `folder`.
pub(super) fn pack(folder: &Path) -> io::Result<String> {
    let mut writer = ZipWriter::new(Cursor::new(Vec::new()));
    let mut folders = vec![folder.to_path_buf()];
    while let Some(next) = folders.pop() {
        for entry in fs::read_dir(next)? {
            let entry = entry?;
            let metadata = entry.metadata()?;
            let path = entry.path();
            if metadata.is_dir() {
                folders.push(path);
            } else if metadata.is_file() {
                let options = SimpleFileOptions::default()
                    .unix_permissions(metadata.permissions().mode())
                    .large_file(metadata.len() > u64::from(u32::MAX));
                writer.start_file_from_path(path.strip_prefix(folder).unwrap_or(&path), options)?;
                io::copy(&mut File::open(&path)?, &mut writer)?;
            }
        }
    }
    Ok(BASE64_STANDARD.encode(writer.finish()?.into_inner()))
}

/// Unpacks an archive into `folder`. Entries whose paths escape the folder are rejected.
pub(super) fn unpack(text: &str, folder: &Path) -> io::Result<()> {
    let bytes = BASE64_STANDARD
        .decode(text.trim())
        .map_err(io::Error::other)?;
    Ok(ZipArchive::new(Cursor::new(bytes))?.extract(folder)?)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn round_trip_keeps_content_and_mode() {
        let [from, to] = [(); 2].map(|()| tempfile::tempdir().expect("a folder"));
        fs::create_dir(from.path().join("a b")).expect("a folder");
        fs::write(from.path().join("a b/run"), [0, 255]).expect("written");
        fs::set_permissions(
            from.path().join("a b/run"),
            fs::Permissions::from_mode(0o755),
        )
        .expect("changed");
        let text = pack(from.path()).expect("packed");
        assert!(unpack(&text[..text.len() / 8 * 4], to.path()).is_err());
        unpack(&text, to.path()).expect("unpacked");
        let copy = to.path().join("a b/run");
        assert_eq!(fs::read(&copy).expect("a file"), [0, 255]);
        assert_eq!(
            copy.metadata().expect("a file").permissions().mode() & 0o777,
            0o755
        );
    }
}
