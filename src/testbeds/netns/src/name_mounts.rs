//! Keeps a lab's name files mounted over those of the machine.
//!
//! Editors and network managers replace files such as `/etc/hosts` by renaming another file. The
//! kernel then detaches the mounts on that file in all other namespaces.

use std::fs::{self, File};
use std::io;
use std::os::fd::AsFd;
use std::os::unix::fs::MetadataExt;
use std::time::{Duration, Instant};

use nix::mount::{MsFlags, mount};
use nix::poll::{PollFd, PollFlags};
use nix::sys::statvfs::{FsFlags, statvfs};

use super::name_service::is_name_file;
use super::program::BindMount;

/// Interval between attempts while a file is missing, as its return causes no event.
const RETRY_INTERVAL: Duration = Duration::from_millis(100);

/// Interval between checks of the name files. Replacing a symbolic link to one causes no event.
const CHECK_INTERVAL: Duration = Duration::from_secs(2);

pub(super) struct NameMounts {
    mounts: Vec<BindMount>,
    /// The mount table, which signals each change.
    table: File,
    is_incomplete: bool,
    next_check: Option<Instant>,
}

impl NameMounts {
    /// Watches the name files among `mounts`. From now on, mounts propagate to the namespaces that
    /// are copied from the caller's, so that running programs get a restored file too.
    pub(super) fn watch(mounts: &[BindMount]) -> io::Result<Self> {
        let table = File::open("/proc/self/mountinfo")?;
        set_propagation("/", MsFlags::MS_SHARED)?;
        let mut watched = Self {
            mounts: mounts
                .iter()
                .filter(|mount| is_name_file(&mount.to))
                .cloned()
                .collect(),
            table,
            is_incomplete: false,
            next_check: None,
        };
        watched.restore();
        Ok(watched)
    }

    pub(super) fn poll_fd(&self) -> PollFd<'_> {
        PollFd::new(self.table.as_fd(), PollFlags::POLLPRI)
    }

    /// Returns the time after which to call [`restore`](Self::restore) without an event.
    pub(super) fn timeout(&self) -> Duration {
        self.next_check.map_or(Duration::MAX, |due| {
            due.saturating_duration_since(Instant::now())
        })
    }

    /// Mounts each file that is not in place.
    pub(super) fn restore(&mut self) {
        let was_incomplete = std::mem::take(&mut self.is_incomplete);
        for mount in self.mounts.iter().filter(|mount| !is_in_place(mount)) {
            let result = bind(mount);
            self.is_incomplete |= result.is_err();
            if result.is_ok() || !was_incomplete {
                tracing::debug!(?result, "mounting the lab's {}", mount.to.display());
            }
        }
        let interval = if self.is_incomplete {
            RETRY_INTERVAL
        } else {
            CHECK_INTERVAL
        };
        // In virtual time, idle checks would only cost real time.
        self.next_check = std::env::var_os("LONGHAUL_VIRTUAL")
            .is_none()
            .then(|| Instant::now() + interval);
    }
}

fn is_in_place(mount: &BindMount) -> bool {
    let (Ok(own), Ok(seen)) = (fs::metadata(&mount.from), fs::metadata(&mount.to)) else {
        return false;
    };
    (own.dev(), own.ino()) == (seen.dev(), seen.ino())
}

fn set_propagation(tree: &str, kind: MsFlags) -> nix::Result<()> {
    let none = None::<&str>;
    mount(none, tree, none, kind | MsFlags::MS_REC, none)
}

pub fn bind(bind: &BindMount) -> io::Result<()> {
    let none = None::<&str>;
    let flags = MsFlags::MS_BIND | MsFlags::MS_REC;
    mount(Some(&bind.from), &bind.to, none, flags, none)?;
    if bind.read_only {
        // In a user namespace, a remount must repeat the file system's existing restrictions.
        let current = statvfs(&bind.to)?.flags();
        let mut flags = MsFlags::MS_BIND | MsFlags::MS_REMOUNT | MsFlags::MS_RDONLY;
        for (kept, flag) in [
            (FsFlags::ST_NOSUID, MsFlags::MS_NOSUID),
            (FsFlags::ST_NODEV, MsFlags::MS_NODEV),
            (FsFlags::ST_NOEXEC, MsFlags::MS_NOEXEC),
        ] {
            if current.contains(kept) {
                flags |= flag;
            }
        }
        mount(none, &bind.to, none, flags, none)?;
    }
    Ok(())
}
