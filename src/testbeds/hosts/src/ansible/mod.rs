//! Asks Ansible for the hosts of an inventory.
//!
//! Ansible's output and diagnostics may contain secrets, so errors name variables, never values.

mod connection;
mod ssh_arguments;

use std::collections::BTreeSet;
use std::path::Path;
use std::process::Command;
use std::time::Duration;
use std::{fs, io};

use serde_json::Value;

use connection::HostSettings;
use longhaul_agent_client::inventory::{Inventory, NameListError};
use longhaul_core::child::bounded_command::{self, StdinSource};
use longhaul_core::sanitize::excerpt;

/// Timeout for one of Ansible's programs, which may query a cloud.
const TIMEOUT: Duration = Duration::from_secs(300);

#[derive(Debug, thiserror::Error)]
pub enum AnsibleError {
    #[error(
        "an Ansible inventory needs the program `{0}`, which is not in PATH; install ansible-core, \
         or use a file with one host per line"
    )]
    NotInstalled(&'static str),
    #[error("cannot run `{0}`: {1}")]
    Run(&'static str, io::Error),
    #[error("Ansible failed; to see its message, which may contain secrets, run `{0}`")]
    Failed(String),
    #[error("`ansible-inventory --list` printed invalid JSON; run it to see its output")]
    InvalidOutput,
    #[error(
        "--limit {0}, or a part of it, matches no host; `ansible-inventory --graph` lists the groups"
    )]
    NoMatch(String),
    #[error("host `{host}`: `{setting}` {problem}")]
    Setting {
        host: String,
        setting: &'static str,
        problem: &'static str,
    },
    #[error(
        "host `{0}` has another ssh program or `-F` file than the hosts before it; use the same \
         for all"
    )]
    MixedCommands(String),
    #[error("Ansible sets the ssh program or its `-F` file, but so does LONGHAUL_SSH; unset one")]
    OverriddenCommand,
    #[error(transparent)]
    Names(#[from] NameListError),
}

/// Reads the inventory in a file, folder or script.
pub(super) fn load(path: &Path, limit: Option<&str>) -> Result<Inventory, AnsibleError> {
    let source = format!("--inventory={}", path.display());
    let listing = run("ansible-inventory", &[&source, "--list"])?;
    let selected = limit
        .map(|pattern| matching_hosts(&source, pattern))
        .transpose()?;

    // The listing omits the settings in ansible.cfg and in the environment. Ansible 2.10 has no
    // `-t`, and lists them among its own.
    let config = run(
        "ansible-config",
        &["dump", "--only-changed", "-t", "connection", "ssh"],
    )
    .or_else(|_| run("ansible-config", &["dump", "--only-changed"]))?;

    let inventory = convert(&listing, &config, selected.as_ref())?;
    let is_overridden = std::env::var("LONGHAUL_SSH").is_ok_and(|ssh| !ssh.trim().is_empty());
    if inventory.ssh_command.is_some() && is_overridden {
        return Err(AnsibleError::OverriddenCommand);
    }
    Ok(inventory)
}

/// Returns the hosts that match a pattern. `ansible-inventory` has `--limit` only from 2.15 on.
fn matching_hosts(source: &str, pattern: &str) -> Result<BTreeSet<String>, AnsibleError> {
    let no_match = || AnsibleError::NoMatch(excerpt(pattern));
    // Ansible would take an empty pattern for all hosts.
    if pattern.trim().is_empty() {
        return Err(no_match());
    }

    let listing = match run(
        "ansible",
        &[source, "--list-hosts", &format!("--limit={pattern}"), "all"],
    ) {
        Err(AnsibleError::Failed(_)) => return Err(no_match()),
        listing => listing?,
    };
    let names: BTreeSet<String> = listing
        .lines()
        .filter_map(|line| line.strip_prefix("    "))
        .map(str::to_owned)
        .collect();
    if names.is_empty() {
        return Err(no_match());
    }
    Ok(names)
}

/// Reads an inventory that came through a pipe.
pub(super) fn load_text(text: &str, limit: Option<&str>) -> Result<Inventory, AnsibleError> {
    let failed = |error| AnsibleError::Run("ansible-inventory", error);
    // Ansible reads variables from beside the file, so the file needs a folder of its own.
    let folder = tempfile::tempdir().map_err(failed)?;
    let file = tempfile::NamedTempFile::new_in(folder.path()).map_err(failed)?;
    fs::write(file.path(), text).map_err(failed)?;
    load(file.path(), limit)
}

fn run(program: &'static str, arguments: &[&str]) -> Result<String, AnsibleError> {
    let mut command = Command::new(program);
    command.args(arguments).envs([
        // By default, Ansible skips a source that it cannot parse, and succeeds.
        ("ANSIBLE_INVENTORY_ANY_UNPARSED_IS_FAILED", "1"),
        // An export does not merge the variables of groups into those of hosts.
        ("ANSIBLE_INVENTORY_EXPORT", "0"),
        // A misspelt exclusion would select the host that it should spare.
        ("ANSIBLE_HOST_PATTERN_MISMATCH", "error"),
        ("ANSIBLE_VERBOSITY", "0"),
        ("ANSIBLE_FORCE_COLOR", "0"),
        // Ansible refuses other encodings.
        ("LC_ALL", "C.UTF-8"),
    ]);
    match bounded_command::output(&mut command, StdinSource::Null, TIMEOUT) {
        Ok(output) if output.status.success() => Ok(String::from_utf8_lossy_owned(output.stdout)),
        Ok(_) => Err(AnsibleError::Failed(format!(
            "{program} {}",
            arguments.join(" ")
        ))),
        Err(error) if error.kind() == io::ErrorKind::NotFound => {
            Err(AnsibleError::NotInstalled(program))
        }
        Err(error) => Err(AnsibleError::Run(program, error)),
    }
}

/// Converts the output of `ansible-inventory --list` and of `ansible-config dump`.
pub fn parse_ansible_output(listing: &str, config: &str) -> Result<Inventory, AnsibleError> {
    convert(listing, config, None)
}

fn convert(
    listing: &str,
    config: &str,
    selected: Option<&BTreeSet<String>>,
) -> Result<Inventory, AnsibleError> {
    let listing: Value = serde_json::from_str(listing).map_err(|_| AnsibleError::InvalidOutput)?;
    let mut hosts = Vec::new();
    let mut ssh_command = None;
    for name in host_names(&listing) {
        if selected.is_some_and(|names| !names.contains(name)) {
            continue;
        }

        let settings = HostSettings {
            name,
            variables: &listing["_meta"]["hostvars"][name],
            config,
        };
        if let Some(host) = settings.resolve_local()? {
            hosts.push(host);
            continue;
        }

        let (host, command) = settings.resolve()?;
        if *ssh_command.get_or_insert_with(|| command.clone()) != command {
            return Err(AnsibleError::MixedCommands(excerpt(name)));
        }
        hosts.push(host);
    }
    Ok(Inventory {
        ssh_command: ssh_command.flatten(),
        ..Inventory::from_ssh_hosts(hosts)?
    })
}

/// Returns each host once, in the order of the groups.
fn host_names(listing: &Value) -> Vec<&str> {
    let mut names = Vec::new();
    let mut visited = BTreeSet::new();
    let mut pending = vec!["all"];
    while let Some(group) = pending.pop() {
        if visited.insert(group) {
            names.extend(strings(&listing[group]["hosts"]));
            pending.extend(strings(&listing[group]["children"]).rev());
        }
    }
    let mut seen = BTreeSet::new();
    names.retain(|name| seen.insert(*name));
    names
}

fn strings(list: &Value) -> impl DoubleEndedIterator<Item = &str> {
    list.as_array().into_iter().flatten().filter_map(string)
}

/// Returns a string, which Ansible wraps in an object if it came from an untrusted source.
fn string(value: &Value) -> Option<&str> {
    value.get("__ansible_unsafe").unwrap_or(value).as_str()
}

#[cfg(test)]
mod tests;
