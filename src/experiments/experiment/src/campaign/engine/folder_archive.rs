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

use crate::run::TRIALS;

/// Packs the regular files of a run directory, without unfinished trials. The run may be in
/// progress.
pub(super) fn pack(run: &Path) -> io::Result<String> {
    let mut writer = ZipWriter::new(Cursor::new(Vec::new()));
    add(&mut writer, run, run)?;
    Ok(BASE64_STANDARD.encode(writer.finish()?.into_inner()))
}

fn add(writer: &mut ZipWriter<Cursor<Vec<u8>>>, run: &Path, path: &Path) -> io::Result<()> {
    let name = path.strip_prefix(run).unwrap_or(path);
    let metadata = fs::symlink_metadata(path)?;
    let is_unfinished =
        name.parent() == Some(Path::new(TRIALS)) && !path.join("trial.json").exists();
    if metadata.is_file() {
        let mut file = File::open(path)?;
        let options = SimpleFileOptions::default()
            .unix_permissions(metadata.permissions().mode())
            .large_file(metadata.len() > u64::from(u32::MAX));
        writer.start_file_from_path(name, options)?;
        io::copy(&mut file, writer)?;
    } else if metadata.is_dir() && !is_unfinished {
        for entry in fs::read_dir(path)? {
            match add(writer, run, &entry?.path()) {
                // A temporary file was renamed.
                Err(error) if error.kind() == io::ErrorKind::NotFound => {}
                added => added?,
            }
        }
    }
    Ok(())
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
    fn leaves_out_unfinished_trials() {
        let [from, to] = [(); 2].map(|()| tempfile::tempdir().expect("a folder"));
        let files = ["trials/a/trial.json", "trials/a/t.csv", "trials/b/t.csv"];
        for file in files {
            crate::run::write_atomic(&from.path().join(file), b"").expect("written");
        }
        unpack(&pack(from.path()).expect("packed"), to.path()).expect("unpacked");
        assert_eq!(
            files.map(|file| to.path().join(file).exists()),
            [true, true, false]
        );
    }

    #[test]
    fn round_trip_keeps_content_and_mode() {
        let [from, to] = [(); 2].map(|()| tempfile::tempdir().expect("a folder"));
        fs::create_dir(from.path().join("a b")).expect("a folder");
        fs::write(from.path().join("a b/run"), [0, 255]).expect("written");
        fs::set_permissions(
            from.path().join("a b/run"),
            fs::Permissions::from_mode(0o700),
        )
        .expect("changed");
        let text = pack(from.path()).expect("packed");
        assert!(unpack(&text[..text.len() / 8 * 4], to.path()).is_err());
        unpack(&text, to.path()).expect("unpacked");
        let copy = to.path().join("a b/run");
        assert_eq!(fs::read(&copy).expect("a file"), [0, 255]);
        assert_eq!(
            copy.metadata().expect("a file").permissions().mode() & 0o777,
            0o700
        );
    }
}
