//! Runs a program as another user.
//!
//! A rootless lab has only one user. There, the program gets a user namespace that maps this user
//! to the requested ID. Such a simulated ID keeps the access to files of the real one.

use std::ffi::CString;
use std::fs;
use std::io;
use std::os::unix::fs::{MetadataExt, chown};
use std::path::{Path, PathBuf};

use nix::unistd::{Gid, Uid, User, getgrouplist, setgid, setgroups, setuid};

use super::getent;
use longhaul_tc::namespaces::{SystemSettings, diagnose, enter_user_namespace};

/// A user account on this machine.
#[derive(Debug, Clone)]
pub struct UserAccount {
    name: CString,
    uid: Uid,
    gid: Gid,
    home: Option<PathBuf>,
    groups: Vec<Gid>,
    /// True if this process can switch to the user without a new user namespace.
    is_mapped: bool,
    /// True if this process is the machine's root, whose files a simulated ID could still use.
    is_caller_root: bool,
}

impl UserAccount {
    /// Looks up a user by name or ID. The calling process must be visible in `/proc`, so call this
    /// before entering a lab.
    pub fn find(name: &str) -> io::Result<Self> {
        let number = name.parse().ok().map(Uid::from_raw);
        let (known, groups) = look_up(name, number)?.unzip();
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
            groups: groups.unwrap_or_else(|| vec![gid]),
            home: known.map(|user| user.dir).filter(|home| home.is_dir()),
            is_mapped: can_become(uid)?,
            // The machine's root owns `/proc`, and has no ID in the namespace of another user.
            is_caller_root: Uid::effective().is_root() && fs::metadata("/proc")?.uid() == 0,
        })
    }

    /// Returns the account for use in a user namespace that has a single user.
    #[must_use]
    pub fn simulated(self) -> Self {
        Self {
            is_mapped: false,
            ..self
        }
    }

    /// Fails if a program would show this user's ID, but keep root's access to files.
    pub fn check_drops_root(&self) -> io::Result<()> {
        if self.is_mapped || !self.is_caller_root || self.uid.is_root() {
            return Ok(());
        }
        Err(io::Error::other(format!(
            "root cannot become user `{}` here, so the program would keep root's access to files; \
             run longhaul as an ordinary user, or as root with CAP_SYS_ADMIN, CAP_SETUID, \
             CAP_SETGID and CAP_CHOWN and outside any user namespace",
            self.name.to_string_lossy()
        )))
    }

    pub const fn uid(&self) -> Uid {
        self.uid
    }

    /// Returns `true` if the modes of `folder` and its parents let this user enter it.
    pub fn may_enter(&self, folder: &Path) -> bool {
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
    pub fn chown_if_empty(&self, folder: &Path) -> io::Result<()> {
        if self.is_mapped && fs::read_dir(folder)?.next().is_none() {
            chown(folder, Some(self.uid.as_raw()), Some(self.gid.as_raw()))?;
        }
        Ok(())
    }

    /// Switches the calling process to this user.
    pub fn assume(&self) -> io::Result<()> {
        if self.is_mapped {
            if self.uid != Uid::effective() {
                setgroups(&self.groups)?;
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

/// Finds a user and the groups, with the C library or else with `getent`.
fn look_up(name: &str, number: Option<Uid>) -> io::Result<Option<(User, Vec<Gid>)>> {
    if let Some(user) = number.map_or_else(|| User::from_name(name), User::from_uid)? {
        let groups = getgrouplist(&CString::new(user.name.as_str())?, user.gid)?;
        return Ok(Some((user, groups)));
    }
    let Some(user) = getent::user(name)? else {
        return Ok(None);
    };
    let groups = getent::groups(&user)?;
    Ok(Some((user, groups)))
}

/// Returns `true` if this process can switch to `uid` in its own user namespace.
fn can_become(uid: Uid) -> io::Result<bool> {
    let status = read_own("status")?;
    let is_mapped = match read_own("uid_map") {
        // `status` exists, so this kernel has no user namespaces.
        Err(error) if error.kind() == io::ErrorKind::NotFound => true,
        map => maps_uid(&map?, uid.as_raw()),
    };
    Ok(is_mapped && can_switch_user(&status))
}

fn read_own(file: &str) -> io::Result<String> {
    let path = format!("/proc/self/{file}");
    fs::read_to_string(&path).map_err(|error| {
        let message = format!("cannot read this process's rights from {path}: {error}");
        io::Error::new(error.kind(), message)
    })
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
