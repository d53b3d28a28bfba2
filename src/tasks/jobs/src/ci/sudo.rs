//! Names the variables that `sudo` has removed. They are not restored, as that is sudo's policy.

use std::ffi::OsString;
use std::fs;

use nix::unistd::Pid;

use longhaul_core::processes::ProcStat;

/// Variables of the login session, on which no job depends.
const IGNORED: [&str; 8] = [
    "_",
    "PWD",
    "OLDPWD",
    "SHLVL",
    "MOTD_SHOWN",
    "LESSOPEN",
    "LESSCLOSE",
    "LS_COLORS",
];

/// Returns a warning if `sudo` has started this process without the caller's environment.
pub fn lost_environment() -> Option<String> {
    std::env::var_os("SUDO_COMMAND")?;
    let sudo = std::iter::successors(Some(Pid::parent()), |pid| {
        Some(ProcStat::read(*pid)?.parent)
    })
    .find(|pid| {
        fs::read_to_string(format!("/proc/{pid}/comm")).is_ok_and(|name| name.starts_with("sudo"))
    })?;
    let before = fs::read(format!("/proc/{sudo}/environ")).ok()?;
    describe(&String::from_utf8_lossy(&before), |name| {
        std::env::var_os(name)
    })
}

fn describe(before: &str, now: impl Fn(&str) -> Option<OsString>) -> Option<String> {
    let mut lost = Vec::new();
    for (name, value) in before.split('\0').filter_map(|entry| entry.split_once('=')) {
        match now(name) {
            None if !IGNORED.contains(&name) => lost.push(name.to_owned()),
            Some(path) if name == "PATH" => {
                let missing = std::env::split_paths(value)
                    .filter(|folder| std::env::split_paths(&path).all(|kept| kept != *folder));
                lost.extend(missing.map(|folder| format!("{} in PATH", folder.display())));
            }
            _ => {}
        }
    }
    lost.sort();
    lost.dedup();
    (!lost.is_empty()).then(|| {
        format!(
            "sudo has removed these from the environment of Compose and the test: {}; to keep \
             them, run `sudo --preserve-env env \"PATH=$PATH\" longhaul ci …`",
            lost.join(", ")
        )
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn warning_has_names_and_no_values() {
        let now = |name: &str| (name == "PATH").then(|| "/bin".into());
        let warning = describe("TOKEN=secret\0PATH=/venv:/bin\0", now).unwrap_or_default();
        assert!(
            warning.contains(": /venv in PATH, TOKEN;") && !warning.contains("secret"),
            "{warning}"
        );
        assert_eq!(describe("SHLVL=1\0PATH=/bin\0", now), None);
    }
}
