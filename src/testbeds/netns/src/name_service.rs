//! The files that make programs resolve the names of nodes in the same way on every distribution.

use std::fs::{self, Permissions};
use std::io;
use std::os::unix::fs::PermissionsExt;
use std::path::{Path, PathBuf};

use super::addressing;
use super::program::BindMount;
use super::proxy_exceptions::is_proxy_variable;
use longhaul_core::message::Message;
use longhaul_core::topology::Node;

const SOURCES: &str = "/etc/nsswitch.conf";
const HOSTS: &str = "/etc/hosts";
const HOSTS_OPTIONS: &str = "/etc/host.conf";
const ADDRESS_ORDER: &str = "/etc/gai.conf";

/// The folder of nscd's socket. glibc asks nscd before any source, and nscd reads the machine's
/// hosts file.
const CACHE_DAEMON: &str = "/var/run/nscd";

/// glibc's address precedence table. As in RFC 6724, it ranks the nodes' IPv6 addresses after IPv4.
/// Otherwise a client would waste a round trip on each server that listens only on IPv4. The other
/// rules are listed too, because a single rule would replace the whole default table.
const IPV4_FIRST: &str = "precedence ::1/128 50\nprecedence ::/0 40\nprecedence ::ffff:0:0/96 35\nprecedence fc00::/7 3\n";

/// Returns `true` if the machine has a file over which a lab can mount its address order.
pub(super) fn has_address_order() -> bool {
    Path::new(ADDRESS_ORDER).is_file()
}

/// Returns a warning if there is no hosts file to mount over, as in a minimal image.
pub(super) fn missing_hosts_warning() -> Option<Message> {
    (!Path::new(HOSTS).is_file()).then(|| {
        Message::warning(format!(
            "the nodes' names do not resolve, because this machine has no {HOSTS}; create \
             the file"
        ))
    })
}

/// Returns notes on what keeps nodes from being reached by name, and on changes to the environment
/// of their programs.
pub fn name_notes() -> Vec<Message> {
    let mut notes = Vec::from_iter(missing_hosts_warning());
    let mut variables = std::env::vars_os().filter(|(_, value)| !value.is_empty());
    if let Some((name, _)) = variables.find(|(name, _)| is_proxy_variable(&name.to_string_lossy()))
    {
        notes.push(Message::note(format!(
            "{} is set, so programs on nodes get the nodes in no_proxy and NO_PROXY; a script \
             that sets a proxy of its own must unset both",
            name.display()
        )));
    }
    notes
}

/// Writes a lab's name files into `folder`, and returns where to mount them. `resolver` is the
/// content of `/etc/resolv.conf`, if the lab has its own.
pub(super) fn write_all(
    folder: &Path,
    nodes: &[Node],
    resolver: Option<&str>,
) -> io::Result<Vec<BindMount>> {
    let hosts = addressing::hosts_file(nodes);
    let mut mounts = vec![replace(HOSTS, folder, &hosts)?];
    mounts.extend(lab_lookup_rules(folder)?);
    if let Some(resolver) = resolver {
        mounts.push(replace("/etc/resolv.conf", folder, resolver)?);
    }
    // Programs on the nodes may add names.
    for mount in &mut mounts {
        mount.read_only = false;
    }
    Ok(mounts)
}

/// Returns `true` if a mount on `path` serves to resolve names.
pub(super) fn is_name_file(path: &Path) -> bool {
    path.starts_with("/etc") || path == Path::new(CACHE_DAEMON)
}

/// Writes the files with which programs in a lab read the hosts file first and prefer IPv4.
pub fn lab_lookup_rules(folder: &Path) -> io::Result<Vec<BindMount>> {
    let mut mounts = prefer_hosts_file(folder)?;
    // Without `multi on`, glibc returns only the first address of a name in the hosts file.
    if let Ok(options) = fs::read_to_string(HOSTS_OPTIONS)
        && options.lines().rfind(|line| line.contains("multi")) != Some("multi on")
    {
        let options = format!("{options}\nmulti on\n");
        mounts.push(replace(HOSTS_OPTIONS, folder, &options)?);
    }
    if has_address_order() {
        mounts.push(replace(ADDRESS_ORDER, folder, IPV4_FIRST)?);
    }
    Ok(mounts)
}

/// Writes the files with which programs read the hosts file before they ask a daemon.
pub(super) fn prefer_hosts_file(folder: &Path) -> io::Result<Vec<BindMount>> {
    let mut mounts = Vec::new();
    if let Ok(config) = fs::read(SOURCES)
        && let Some(sources) = with_files_first(&String::from_utf8_lossy(&config))
    {
        mounts.push(replace(SOURCES, folder, &sources)?);
    }
    if Path::new(CACHE_DAEMON).is_dir() {
        let empty = folder.join("no-nscd");
        fs::create_dir_all(&empty)?;
        mounts.push(read_only(empty, CACHE_DAEMON));
    }
    Ok(mounts)
}

/// Writes the replacement of a system file into `folder`.
fn replace(system_file: &str, folder: &Path, text: &str) -> io::Result<BindMount> {
    let file = folder.join(system_file.trim_start_matches("/etc/"));
    fs::write(&file, text)?;
    // Ignore the umask, as programs may run as other users.
    fs::set_permissions(&file, Permissions::from_mode(0o644))?;
    Ok(read_only(file, system_file))
}

fn read_only(from: PathBuf, to: &str) -> BindMount {
    BindMount {
        from,
        to: to.into(),
        read_only: true,
    }
}

/// Rewrites an `nsswitch.conf` so that host names are looked up in files first. Returns `None` if
/// they already are.
fn with_files_first(config: &str) -> Option<String> {
    let mut others = String::new();
    let mut sources = None;
    for line in config.lines() {
        match line.split_once(':') {
            Some((database, rest)) if database.trim() == "hosts" => sources = Some(rest),
            _ => others.extend([line, "\n"]),
        }
    }
    // Without the line, older versions of glibc ask DNS first.
    let sources = sources.unwrap_or("dns").trim();
    let mut words = sources.split_whitespace();
    // An action, such as `[SUCCESS=continue]`, can discard the answer of the files.
    let is_first =
        words.next() == Some("files") && !words.next().is_some_and(|word| word.starts_with('['));
    (!is_first).then(|| format!("{others}hosts: files {sources}\n"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn files_become_the_first_source_of_host_names() {
        for (config, expected) in [
            ("passwd: files\nhosts:\tfiles mdns4 dns\n", None),
            (
                "hosts: resolve [!UNAVAIL=return] files dns\npasswd: sss",
                Some("passwd: sss\nhosts: files resolve [!UNAVAIL=return] files dns\n"),
            ),
            (
                "# hosts: files\n  hosts : dns",
                Some("# hosts: files\nhosts: files dns\n"),
            ),
            (
                "hosts: files [SUCCESS=continue] dns",
                Some("hosts: files files [SUCCESS=continue] dns\n"),
            ),
            ("group: files\n", Some("group: files\nhosts: files dns\n")),
        ] {
            assert_eq!(with_files_first(config).as_deref(), expected, "{config}");
        }
    }
}
