//! Looks up users with the machine's `getent`.
//!
//! A statically linked program reads only `/etc/passwd` and `/etc/group`. `getent` also asks the
//! other sources of `/etc/nsswitch.conf`, such as SSSD and systemd.

use std::ffi::CString;
use std::fmt::Display;
use std::io::{self, ErrorKind};
use std::process::{Command, Stdio};

use longhaul_core::child::Start;
use nix::unistd::{Gid, Uid, User};

/// The exit code of `getent` for an unknown key.
const NOT_FOUND: i32 = 2;

/// Finds a user by name or number. Returns `None` if there is none, or if `getent` is missing.
pub(super) fn user(key: &str) -> io::Result<Option<User>> {
    query("passwd", key)?
        .map(|line| parse_user(&line).ok_or_else(|| failure("passwd", key, "malformed entry")))
        .transpose()
}

/// Returns the groups of a user, beginning with the primary one.
pub(super) fn groups(user: &User) -> io::Result<Vec<Gid>> {
    let line = query("initgroups", &user.name)?
        .ok_or_else(|| failure("initgroups", &user.name, "no entry"))?;
    let mut groups = vec![user.gid];
    groups.extend(parse_groups(&line, &user.name).filter(|gid| *gid != user.gid));
    Ok(groups)
}

fn query(database: &str, key: &str) -> io::Result<Option<String>> {
    // `getent` would parse such a key as an option.
    if key.starts_with('-') {
        return Ok(None);
    }
    let output = match Command::new("getent")
        .args([database, key])
        .stdin(Stdio::null())
        .collect_output()
    {
        Ok(output) => output,
        // The second kind means that `PATH` also has a folder that is closed to this user.
        Err(error)
            if [ErrorKind::NotFound, ErrorKind::PermissionDenied].contains(&error.kind()) =>
        {
            return Ok(None);
        }
        Err(error) => return Err(failure(database, key, error)),
    };
    match output.status.code() {
        Some(0) => Ok(String::from_utf8_lossy(&output.stdout)
            .lines()
            .next()
            .map(str::to_owned)),
        Some(NOT_FOUND) => Ok(None),
        _ => Err(failure(database, key, output.status)),
    }
}

fn failure(database: &str, key: &str, reason: impl Display) -> io::Error {
    io::Error::other(format!(
        "`getent {database} {key}` failed ({reason}); check the sources in /etc/nsswitch.conf"
    ))
}

fn parse_user(line: &str) -> Option<User> {
    let fields: Vec<&str> = line.split(':').collect();
    let [name, _, uid, gid, .., home, shell] = fields[..] else {
        return None;
    };
    Some(User {
        name: name.to_owned(),
        passwd: CString::default(),
        uid: Uid::from_raw(uid.parse().ok()?),
        gid: Gid::from_raw(gid.parse().ok()?),
        gecos: CString::default(),
        dir: home.into(),
        shell: shell.into(),
    })
}

/// Parses the group IDs in a line of `getent` output. They follow the user's `name`, which may
/// contain spaces.
fn parse_groups<'a>(line: &'a str, name: &str) -> impl Iterator<Item = Gid> + use<'a> {
    line.strip_prefix(name)
        .unwrap_or_default()
        .split_whitespace()
        .filter_map(|number| number.parse().ok().map(Gid::from_raw))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn finds_root_by_name_and_number() {
        for key in ["root", "0"] {
            let root = user(key).expect("an answer").expect("root exists");
            assert_eq!((root.name.as_str(), root.uid.as_raw()), ("root", 0));
            assert_eq!(groups(&root).expect("an answer")[0], root.gid);
        }
    }

    #[test]
    fn unknown_or_option_like_users_return_none() {
        for key in ["no-such-user", "--service=files", ""] {
            assert_eq!(user(key).expect("an answer"), None, "{key}");
        }
    }

    #[test]
    fn parses_users_from_directory_services() {
        let line = "lab 7@corp:*:70001:513:Lab, Room 7:/home/lab7:/bin/sh";
        let user = parse_user(line).expect("a valid line");
        assert_eq!((user.uid.as_raw(), user.gid.as_raw()), (70_001, 513));
        assert_eq!(user.dir.to_str(), Some("/home/lab7"));
        let groups: Vec<Gid> = parse_groups("lab 7@corp      513 27", &user.name).collect();
        assert_eq!(groups, [513, 27].map(Gid::from_raw));
        assert_eq!(parse_user("ada:x:many:1::/:/bin/sh"), None);
    }
}
