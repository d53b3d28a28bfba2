//! Runs a program as another user.
//!
//! A rootless lab has only one user. There, the program gets a user namespace that maps this user
//! to the requested ID.

use std::ffi::CString;
use std::fs;
use std::io;
use std::os::unix::fs::chown;
use std::path::{Path, PathBuf};

use nix::unistd::{Gid, Uid, User, initgroups, setgid, setgroups, setuid};

use super::getent;
use longhaul_tc::namespaces::{SystemSettings, diagnose, enter_user_namespace};

/// A user account on this machine.
#[derive(Debug, Clone)]
pub struct UserAccount {
    name: CString,
    uid: Uid,
    gid: Gid,
    home: Option<PathBuf>,
    /// The user's supplementary groups; set only if the C library cannot look them up itself.
    groups: Option<Vec<Gid>>,
    /// True if this process can switch to the user without a new user namespace.
    is_mapped: bool,
}

impl UserAccount {
    /// Looks up a user by name or ID.
    pub fn find(name: &str) -> io::Result<Self> {
        let number = name.parse().ok().map(Uid::from_raw);
        let mut known = match number {
            Some(uid) => User::from_uid(uid)?,
            None => User::from_name(name)?,
        };
        let mut groups = None;
        if known.is_none() {
            known = getent::user(name);
            groups = known.as_ref().map(getent::groups);
        }
        let (uid, gid) = match (&known, number) {
            (Some(user), _) => (user.uid, user.gid),
            (None, Some(uid)) => (uid, Gid::from_raw(uid.as_raw())),
            (None, None) => {
                return Err(io::Error::other(format!(
                    "there is no user `{name}` in /etc/passwd or `getent passwd`; correct the \
                     name, or use the numeric user ID"
                )));
            }
        };
        let written = known.as_ref().map_or(name, |user| user.name.as_str());
        Ok(Self {
            name: CString::new(written)?,
            uid,
            gid,
            groups,
            home: known.map(|user| user.dir).filter(|home| home.is_dir()),
            is_mapped: fs::read_to_string("/proc/self/uid_map")
                .is_ok_and(|map| maps_uid(&map, uid.as_raw()))
                && fs::read_to_string("/proc/self/status")
                    .is_ok_and(|status| can_switch_user(&status)),
        })
    }

    pub(crate) const fn uid(&self) -> Uid {
        self.uid
    }

    /// Returns `true` if the modes of `folder` and its parents let this user enter it.
    pub fn may_enter(&self, folder: &Path) -> bool {
        use std::os::unix::fs::MetadataExt;
        !self.is_mapped
            || self.uid.is_root()
            || folder.ancestors().flat_map(fs::metadata).all(|found| {
                let search = if found.gid() == self.gid.as_raw() {
                    0o010
                } else {
                    0o001
                };
                found.uid() == self.uid.as_raw() || found.mode() & search != 0
            })
    }

    /// Returns the user's `USER`, `LOGNAME` and `HOME` variables.
    pub fn environment(&self) -> Vec<(&'static str, String)> {
        let name = self.name.to_string_lossy().into_owned();
        let mut variables = vec![("USER", name.clone()), ("LOGNAME", name)];
        if let Some(home) = &self.home {
            variables.push(("HOME", home.display().to_string()));
        }
        variables
    }

    /// Makes the user the owner of `folder`, if it is empty.
    pub(super) fn chown_if_empty(&self, folder: &Path) -> io::Result<()> {
        if self.is_mapped && fs::read_dir(folder)?.next().is_none() {
            chown(folder, Some(self.uid.as_raw()), Some(self.gid.as_raw()))?;
        }
        Ok(())
    }

    /// Switches the calling process to this user.
    pub fn assume(&self) -> io::Result<()> {
        if self.is_mapped {
            if !self.uid.is_root() {
                match &self.groups {
                    Some(groups) => setgroups(groups)?,
                    None => initgroups(&self.name, self.gid)?,
                }
                setgid(self.gid)?;
                setuid(self.uid)?;
            }
            return Ok(());
        }
        let settings = SystemSettings::read();
        enter_user_namespace(self.uid.as_raw(), self.gid.as_raw()).map_err(|error| {
            let reason = diagnose(error, &settings).one_line();
            io::Error::other(format!("cannot apply `user:`: {reason}"))
        })
    }
}

/// Returns `true` if a UID map in the format of `/proc/PID/uid_map` contains `number`.
fn maps_uid(map: &str, number: u32) -> bool {
    map.lines().any(|line| {
        let mut numbers = line.split_whitespace().map(str::parse::<u32>);
        match (numbers.next(), numbers.nth(1)) {
            (Some(Ok(first)), Some(Ok(count))) => number >= first && number - first < count,
            _ => false,
        }
    })
}

/// Returns `true` if a process with this `/proc/PID/status` has the capabilities to switch users
/// and change file owners. Root in a pod may lack them.
fn can_switch_user(status: &str) -> bool {
    // CAP_CHOWN, CAP_SETGID and CAP_SETUID.
    const NEEDED: u64 = 1 | 1 << 6 | 1 << 7;
    status
        .lines()
        .find_map(|line| line.strip_prefix("CapEff:"))
        .and_then(|mask| u64::from_str_radix(mask.trim(), 16).ok())
        .is_some_and(|mask| mask & NEEDED == NEEDED)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn status(mask: &str) -> String {
        format!("Name:\tsh\nCapPrm:\t0\nCapEff:\t{mask}\n")
    }

    #[test]
    fn root_without_capabilities_cannot_switch_user() {
        assert!(can_switch_user(&status("000001ffffffffff")));
        // CAP_KILL, CAP_NET_ADMIN, CAP_NET_RAW and CAP_BPF.
        assert!(!can_switch_user(&status("0000008000003020")));
    }

    #[test]
    fn uid_is_mapped_only_within_listed_ranges() {
        let all = "         0          0 4294967295\n";
        let one = "         0       1000          1\n";
        assert!(maps_uid(all, 112) && maps_uid(one, 0));
        assert!(!maps_uid(one, 1_000) && !maps_uid("", 0));
    }
}
