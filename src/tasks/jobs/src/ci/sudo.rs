//! Names the variables that `sudo` has removed. They are not restored, as that is sudo's policy.

use std::collections::HashMap;
use std::ffi::OsString;

use procfs::process::Process;

use longhaul_core::processes;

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
    let sudo = processes::ancestors().find(|process| process.comm.starts_with("sudo"))?;
    let before = Process::new(sudo.pid).ok()?.environ().ok()?;
    describe(&before, |name| std::env::var_os(name))
}

fn describe(
    before: &HashMap<OsString, OsString>,
    now: impl Fn(&str) -> Option<OsString>,
) -> Option<String> {
    let mut lost = Vec::new();
    for (name, value) in before {
        let name = &*name.to_string_lossy();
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
        let warn = |before: [(&str, &str); 2]| {
            describe(
                &before
                    .map(|(name, value)| (name.into(), value.into()))
                    .into(),
                now,
            )
        };
        let warning = warn([("TOKEN", "secret"), ("PATH", "/venv:/bin")]).unwrap_or_default();
        assert!(
            warning.contains(": /venv in PATH, TOKEN;") && !warning.contains("secret"),
            "{warning}"
        );
        assert_eq!(warn([("SHLVL", "1"), ("PATH", "/bin")]), None);
    }
}
