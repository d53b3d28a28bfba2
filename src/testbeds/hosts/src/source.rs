//! Reads the value of `--hosts`: a list of names, or a file in one of several formats.

use std::fs::File;
use std::io::Read;
use std::net::Ipv6Addr;
use std::path::Path;

use super::ansible::{self, AnsibleError};
use longhaul_agent_client::inventory::name_list::content_lines;
use longhaul_agent_client::inventory::{Inventory, InventoryError, NameListError, parse};
use longhaul_core::limited_reader;
use longhaul_core::sanitize::shown_path;
use longhaul_core::text_decoding::TextDecodeError;
use longhaul_network::intended::is_impairment_file;

/// Endings that mark a missing file, as opposed to a host in a domain.
const FILE_EXTENSIONS: [&str; 11] = [
    "cfg", "conf", "csv", "ini", "inv", "json", "list", "py", "sh", "toml", "txt",
];

#[derive(Debug, thiserror::Error)]
pub enum HostSourceError {
    #[error("--hosts {0} is neither a file nor a list of hosts: {1}")]
    List(String, NameListError),
    #[error(
        "--hosts {0} could be a host, or an inventory that Ansible would run; write --hosts ./{0} \
         for the inventory, or USER@{0} for the host"
    )]
    Ambiguous(String),
    #[error("{0}: {1}")]
    Read(String, TextDecodeError),
    #[error("{0}: {1}")]
    NameFile(String, NameListError),
    #[error("{0}: {1}")]
    Ansible(String, AnsibleError),
    #[error("--limit needs an Ansible inventory, which {0} is not; name only the hosts to use")]
    NotAnsible(String),
    #[error(transparent)]
    Inventory(#[from] InventoryError),
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum HostFileFormat {
    Longhaul,
    Ansible,
    Names,
}

/// Reads a list of names, a file of names, an Ansible inventory or a longhaul inventory. Call
/// it once, as `value` may be a pipe or a slow script. `limit` is a pattern of Ansible.
pub fn read_hosts_option(value: &Path, limit: Option<&str>) -> Result<Inventory, HostSourceError> {
    let name = value.display().to_string();
    if could_run_by_mistake(value) && is_file_name(&name) {
        return Err(HostSourceError::Ambiguous(name));
    }
    if could_run_by_mistake(value) || (!value.exists() && !is_file_name(&name)) {
        if limit.is_some() {
            return Err(HostSourceError::NotAnsible(name));
        }
        return Inventory::from_ssh_names(&name)
            .map_err(|error| HostSourceError::List(name, error));
    }
    if value.is_dir() {
        let name = format!("the folder {name}, as an Ansible inventory");
        return ansible::load(value, limit).map_err(|error| HostSourceError::Ansible(name, error));
    }
    let unreadable = |error| HostSourceError::Read(name.clone(), error);
    let text = limited_reader::read(value).map_err(unreadable)?;
    match detect_format(value, &text) {
        HostFileFormat::Longhaul | HostFileFormat::Names if limit.is_some() => {
            Err(HostSourceError::NotAnsible(name))
        }
        HostFileFormat::Longhaul => Ok(parse(&name, &text)?),
        HostFileFormat::Names => Inventory::from_name_lines(&text)
            .map_err(|error| HostSourceError::NameFile(name, error)),
        HostFileFormat::Ansible => {
            let inventory = if is_stream(value) {
                ansible::load_text(&text, limit)
            } else {
                ansible::load(value, limit)
            };
            inventory.map_err(|error| HostSourceError::Ansible(name, error))
        }
    }
}

/// Returns a warning if `value` means a host although a folder or program has its name.
pub fn hosts_option_warning(value: &Path) -> Option<String> {
    if !could_run_by_mistake(value) || is_file_name(&value.to_string_lossy()) {
        return None;
    }

    let kind = if value.is_dir() { "folder" } else { "program" };
    let name = shown_path(value);
    Some(format!(
        "--hosts {name} means the host; if the {kind} is your inventory, write --hosts ./{name}"
    ))
}

/// Returns `true` if `value` could be a host name, but is also that of a folder or a program.
/// Ansible would run the program, or every executable below the folder.
fn could_run_by_mistake(value: &Path) -> bool {
    let is_bare_name = value.file_name() == Some(value.as_os_str());
    is_bare_name && (value.is_dir() || is_program(value))
}

/// Judges by the content, as all files are executable on some file systems.
fn is_program(path: &Path) -> bool {
    // Reading from a pipe would consume its data.
    if !path.is_file() {
        return false;
    }

    let mut magic = Vec::new();
    let read = File::open(path).and_then(|file| file.take(4).read_to_end(&mut magic));
    read.is_ok() && (magic.starts_with(b"#!") || magic == b"\x7fELF")
}

fn is_file_name(value: &str) -> bool {
    let path = Path::new(value);
    value.contains('/')
        || is_impairment_file(path)
        || (has_extension(path, &FILE_EXTENSIONS) && !value.contains([',', '@', '=']))
}

fn has_extension(path: &Path, extensions: &[&str]) -> bool {
    let own = path.extension().unwrap_or_default();
    extensions
        .iter()
        .any(|other| own.eq_ignore_ascii_case(other))
}

/// Returns `true` if another process cannot read the same text from `path`.
fn is_stream(path: &Path) -> bool {
    !path.is_file() || path.starts_with("/dev/stdin") || path.starts_with("/dev/fd")
}

/// Detects the format of a file. Unrecognised YAML and tables count as longhaul inventories, whose
/// parser explains what is wrong with them.
fn detect_format(path: &Path, text: &str) -> HostFileFormat {
    if text.starts_with("#!") || text.starts_with("$ANSIBLE_VAULT") {
        return HostFileFormat::Ansible;
    }
    let lines: Vec<&str> = content_lines(text).map(|(_, line)| line).collect();
    let any_line = |test: fn(&str) -> bool| lines.iter().copied().any(test);
    if any_line(|line| line.starts_with("apiVersion")) {
        return HostFileFormat::Longhaul;
    }
    if is_ansible_yaml(&lines) || has_extension(path, &["ini"]) {
        return HostFileFormat::Ansible;
    }
    if is_impairment_file(path) || lines.first().copied().is_some_and(starts_yaml) {
        return HostFileFormat::Longhaul;
    }
    if any_line(is_ansible_ini) {
        return HostFileFormat::Ansible;
    }
    if lines.len() > 1 && lines.iter().all(|line| line.contains(',')) {
        return HostFileFormat::Longhaul;
    }
    // Bare names are a valid Ansible inventory too, whose variables may lie beside it.
    let has_variables = ["group_vars", "host_vars"]
        .iter()
        .any(|folder| path.with_file_name(folder).is_dir());
    if has_variables && !any_line(|line| line.contains(['=', '@'])) {
        return HostFileFormat::Ansible;
    }
    HostFileFormat::Names
}

fn starts_yaml(line: &str) -> bool {
    let word = line.split_whitespace().next().unwrap_or_default();
    word.starts_with('{') || word == "---" || (word.ends_with(':') && !word.ends_with("::"))
}

/// Returns `true` for the configuration of a plugin, and for groups whose `hosts` is a mapping.
fn is_ansible_yaml(lines: &[&str]) -> bool {
    let compact = lines.concat().replace([' ', '"', '\''], "");
    let has_host_list = compact.contains("hosts:-") || compact.contains("hosts:[");
    let is_longhaul = has_host_list && compact.contains("testbed:");
    let has_group = lines.iter().any(|line| {
        let mut keys = line.split([' ', '{', ',']).skip(1);
        keys.any(|key| ["hosts:", "children:"].contains(&key.replace('"', "").as_str()))
    });
    lines.iter().any(|line| line.starts_with("plugin:")) || (has_group && !is_longhaul)
}

/// Returns `true` for a group header, a range of hosts, a `;` comment, or a host with variables.
fn is_ansible_ini(line: &str) -> bool {
    let mut words = line.split_whitespace();
    let first = words.next().unwrap_or_default();
    let bracketed = first.split(['[', ']', '%']).nth(1);
    first.starts_with(';')
        || (first.contains('[') && bracketed.is_some_and(|text| text.parse::<Ipv6Addr>().is_err()))
        || (!first.contains(['=', ','])
            && words.any(|word| word.find('=').is_some_and(|at| at > 0)))
}

#[cfg(test)]
mod tests {
    use super::HostFileFormat::{Ansible, Longhaul, Names};
    use super::*;

    #[test]
    fn detects_formats() {
        for (name, text, expected) in [
            ("hosts", "# all: two\nweb1\nparis = db1 # x=y\n", Names),
            ("hosts", "[fd00::1]\nme@[fd00::2]:22\n", Names),
            ("hosts", "[web]\nweb1\n", Ansible),
            ("hosts", "web[1:3]\n", Ansible),
            ("hosts", "web1 ansible_port=2\n", Ansible),
            ("hosts", "#!/bin/sh\n", Ansible),
            ("h.yml", "testbed:\n  hosts:\n    web1:\n", Ansible),
            ("h.json", r#"{"all":{"hosts":{"web1":null}}}"#, Ansible),
            ("h.yml", "plugin: aws_ec2\n", Ansible),
            ("h.yaml", "", Longhaul),
            ("hosts", "testbed: edge\nhosts:\n  - {name: a}\n", Longhaul),
            ("hosts", "{testbed: edge, hosts: []}", Longhaul),
            ("hosts", "apiVersion: longhaul/v1\n  hosts:\n", Longhaul),
            ("net.csv", ",a,b\na,0,1\nb,1,0\n", Longhaul),
        ] {
            assert_eq!(detect_format(Path::new(name), text), expected, "{text}");
        }
    }

    #[test]
    fn tells_missing_files_from_hosts() {
        for file in ["edge.yaml", "hosts.txt", "./hosts"] {
            assert!(is_file_name(file), "{file}");
        }
        for list in ["web1", "web1.example.org", "192.0.2.1", "a.sh,b.sh"] {
            assert!(!is_file_name(list), "{list}");
        }
    }
}
