//! Copies folders between the host and the guest.

use std::fs::{self, File};
use std::io;
use std::os::unix::fs::{OpenOptionsExt, PermissionsExt, symlink};
use std::path::Path;

use crate::error::{UmlError, at};

/// Copies a file, a link or a folder, if it exists. Sockets, pipes and devices are left out.
///
/// Entries are created in the order of their names and with new timestamps, so a copy on a tmpfs
/// does not depend on the file system of the original.
pub fn copy_tree(from: &Path, to: &Path) -> Result<(), UmlError> {
    let metadata = match fs::symlink_metadata(from) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(()),
        metadata => metadata.map_err(at("cannot read", from))?,
    };
    if metadata.is_dir() {
        fs::create_dir_all(to).map_err(at("cannot create", to))?;
        let names = fs::read_dir(from)
            .and_then(|entries| entries.map(|entry| Ok(entry?.file_name())).collect());
        let mut names: Vec<_> = names.map_err(at("cannot list", from))?;
        names.sort_unstable();
        return names
            .iter()
            .try_for_each(|name| copy_tree(&from.join(name), &to.join(name)));
    }
    if metadata.is_file() || metadata.is_symlink() {
        copy_entry(from, to, &metadata).map_err(at("cannot copy", from))
    } else {
        Ok(())
    }
}

/// Copies a file or a symlink, creating the parent folders. Of a file's permissions, only the
/// executable bit is preserved.
fn copy_entry(from: &Path, to: &Path, metadata: &fs::Metadata) -> io::Result<()> {
    if let Some(parent) = to.parent() {
        fs::create_dir_all(parent)?;
    }
    if metadata.is_symlink() {
        return symlink(fs::read_link(from)?, to);
    }
    let mode = if metadata.permissions().mode() & 0o100 == 0 {
        0o666
    } else {
        0o777
    };
    let mut target = File::options()
        .write(true)
        .create(true)
        .truncate(true)
        .mode(mode)
        .open(to)?;
    io::copy(&mut File::open(from)?, &mut target).map(drop)
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use std::os::unix::net::UnixListener;

    use super::*;

    #[test]
    fn copies_links_but_not_sockets() {
        let folder = tempfile::tempdir().unwrap();
        let [from, to] = ["from", "to"].map(|name| folder.path().join(name));
        fs::create_dir_all(from.join("deep")).unwrap();
        fs::write(from.join("deep/script"), "text").unwrap();
        fs::set_permissions(from.join("deep/script"), fs::Permissions::from_mode(0o500)).unwrap();
        symlink("deep", from.join("link")).unwrap();
        UnixListener::bind(from.join("socket")).unwrap();

        copy_tree(&from, &to).unwrap();
        assert_eq!(fs::read_to_string(to.join("link/script")).unwrap(), "text");
        assert_eq!(
            fs::metadata(to.join("deep/script"))
                .unwrap()
                .permissions()
                .mode()
                & 0o700,
            0o700
        );
        assert!(to.join("link").is_symlink() && !to.join("socket").exists());
        copy_tree(&from.join("missing"), &to).unwrap();
    }
}
