//! Watches a file through its directory, because replacing a file by renaming would end a watch on
//! the file itself.

use std::io;
use std::path::Path;
use std::thread;

use nix::sys::inotify::{AddWatchFlags, InitFlags, Inotify};
use tokio::sync::mpsc::{self, Receiver};

/// Returns the inotify events that may indicate that the file was replaced.
fn changes() -> AddWatchFlags {
    AddWatchFlags::IN_CLOSE_WRITE
        | AddWatchFlags::IN_MOVED_TO
        | AddWatchFlags::IN_MOVED_FROM
        | AddWatchFlags::IN_CREATE
        | AddWatchFlags::IN_DELETE
}

/// Starts a thread that signals changes in the directory of `path`. Bursts of changes are
/// coalesced.
pub(super) fn watch(path: &Path) -> io::Result<Receiver<()>> {
    let folder = path
        .parent()
        .filter(|folder| !folder.as_os_str().is_empty())
        .unwrap_or(Path::new("."));
    let inotify = Inotify::init(InitFlags::IN_CLOEXEC)?;
    inotify.add_watch(folder, changes())?;
    // One pending notification is enough.
    let (sender, receiver) = mpsc::channel(1);
    thread::Builder::new()
        .name("watch".to_owned())
        .spawn(move || {
            while inotify.read_events().is_ok() {
                if let Err(mpsc::error::TrySendError::Closed(())) = sender.try_send(()) {
                    break;
                }
            }
        })?;
    Ok(receiver)
}
