//! Exposes a folder's listing as a virtual file in that folder. A run stores the listing like any
//! other input, so it can be repeated without the folder.

use std::path::Path;

/// Name of the virtual listing file.
pub(crate) const NAME: &str = ".longhaul-files";

/// If `path` names the virtual listing file, returns the sorted names of the files in its folder,
/// one per line.
pub(crate) fn read(path: &Path) -> Option<Vec<u8>> {
    let folder = path.parent().filter(|_| path.ends_with(NAME))?;
    let mut names = Vec::new();
    for entry in std::fs::read_dir(folder).ok()? {
        let entry = entry.ok()?;
        if !entry.path().is_dir() {
            names.push(entry.file_name().to_string_lossy().into_owned());
        }
    }
    names.sort();
    Some(names.join("\n").into_bytes())
}
