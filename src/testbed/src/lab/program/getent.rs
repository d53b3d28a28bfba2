//! Looks up users with the machine's `getent`.
//!
//! A statically linked program reads only `/etc/passwd` and `/etc/group`. `getent` also asks the
//! other sources of `/etc/nsswitch.conf`, such as SSSD and systemd.

use std::ffi::CString;
use std::process::{Command, Stdio};

use nix::unistd::{Gid, Uid, User};

/// Finds a user by name or number. Returns `None` if there is none, or if `getent` is missing.
pub(super) fn user(key: &str) -> Option<User> {
    parse_user(&query("passwd", key)?)
}

/// Returns the groups of a user, beginning with the primary one.
pub(super) fn groups(user: &User) -> Vec<Gid> {
    let line = query("initgroups", &user.name).unwrap_or_default();
    let mut groups = vec![user.gid];
    groups.extend(parse_groups(&line, &user.name).filter(|gid| *gid != user.gid));
    groups
}

fn query(database: &str, key: &str) -> Option<String> {
    // `getent` would parse such a key as an option.
    if key.starts_with('-') {
        return None;
    }
    let output = Command::new("getent")
        .args([database, key])
        .stdin(Stdio::null())
        .output()
        .ok()?;
    let text = String::from_utf8_lossy(&output.stdout);
    let line = text.lines().next()?;
    output.status.success().then(|| line.to_owned())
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
            let root = user(key).expect("root exists");
            assert_eq!((root.name.as_str(), root.uid.as_raw()), ("root", 0));
            assert_eq!(groups(&root)[0], root.gid);
        }
    }

    #[test]
    fn unknown_or_option_like_users_return_none() {
        for key in ["no-such-user", "--service=files", ""] {
            assert_eq!(user(key), None, "{key}");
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
