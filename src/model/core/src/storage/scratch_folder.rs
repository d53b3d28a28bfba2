//! Working folders with a fixed name, which a user may have chosen too.

use std::fs;
use std::io::{self, Write};
use std::path::Path;

use super::output_directory::{free_name, is_empty};
use super::{discard_all, remove_all};
use crate::sanitize::shown_path;
use crate::terminal;

/// The file that shows that longhaul created a folder.
const MARKER: &str = ".longhaul-scratch";

/// Creates a fresh working folder. Anything else of that name is renamed, with a note.
pub fn recreate(folder: &Path) -> io::Result<()> {
    if is_marked(folder) {
        remove_all(folder)?;
    } else if folder.is_symlink() || folder.is_file() || (folder.exists() && !is_empty(folder)?) {
        let name = folder.file_name().ok_or(io::ErrorKind::InvalidInput)?;
        let moved = free_name(&folder.with_file_name(""), name, ".");
        fs::rename(folder, &moved)?;
        let _ = writeln!(
            terminal::errors(),
            "warning: {} is needed as a working folder; its content is now in {}",
            shown_path(folder),
            shown_path(&moved)
        );
    }
    fs::create_dir_all(folder)?;
    fs::write(folder.join(MARKER), "")
}

/// Removes a folder if [`recreate`] made it.
pub fn discard(folder: &Path) {
    if is_marked(folder) {
        discard_all(folder);
    }
}

fn is_marked(folder: &Path) -> bool {
    !folder.is_symlink() && folder.join(MARKER).is_file()
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use super::*;

    #[test]
    fn deletes_only_its_own_folder() {
        let parent = tempfile::tempdir().unwrap();
        let work = parent.path().join("work");
        fs::create_dir(&work).unwrap();
        fs::write(work.join("notes"), "mine").unwrap();
        discard(&work);
        recreate(&work).unwrap();
        fs::write(work.join("log"), "").unwrap();
        recreate(&work).unwrap();
        assert!(!work.join("log").exists());
        discard(&work);
        assert_eq!(fs::read_dir(&parent).unwrap().count(), 1);
        assert_eq!(
            fs::read(parent.path().join("work.1/notes")).unwrap(),
            b"mine"
        );
    }
}
