//! Commands that fix each [`NamespaceFailureCause`]. Performs no I/O.

use std::fmt::{self, Write};
use std::os::unix::ffi::OsStrExt;

use super::Namespace;
use super::failure_cause::NamespaceFailureCause;
use super::system_settings::{ProcessManager, SystemSettings};

/// The lowest namespace limit to suggest to the user. A lab needs one namespace per node, and a few
/// more.
const SUGGESTED_LIMIT: u64 = 10_000;

/// The namespace limit to suggest if the current one is not visible. The kernel's default is about
/// 4,000 per GiB of memory.
const HIGH_LIMIT: u64 = 1_000_000;

/// A suggested fix: shell commands, and the sentence that introduces them.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct SuggestedFix {
    purpose: String,
    commands: Vec<String>,
}

impl SuggestedFix {
    fn new(purpose: impl Into<String>, command: impl Into<String>) -> Self {
        Self {
            purpose: purpose.into(),
            commands: vec![command.into()],
        }
    }

    fn then(mut self, command: impl Into<String>) -> Self {
        self.commands.push(command.into());
        self
    }

    pub(super) fn one_line(&self) -> String {
        format!("{}: `{}`", self.purpose, self.commands.join(" && "))
    }
}

impl fmt::Display for SuggestedFix {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}:\n    {}", self.purpose, self.commands.join("\n    "))
    }
}

/// Returns the fixes for a cause, simplest first. There is always at least one.
pub(super) fn fixes(cause: &NamespaceFailureCause, settings: &SystemSettings) -> Vec<SuggestedFix> {
    let fix = match cause {
        NamespaceFailureCause::NoProc => {
            SuggestedFix::new("To mount /proc", "sudo mount -t proc proc /proc")
        }
        NamespaceFailureCause::Unsupported(Namespace::User) => SuggestedFix::new(
            "Run longhaul as root, which needs no user namespace",
            as_root(settings),
        ),
        NamespaceFailureCause::Unsupported(_) => SuggestedFix::new(
            "Boot a kernel with this option. To list the installed kernels that have it",
            "grep -E 'CONFIG_(NET|PID|IPC|UTS)_NS=y' /boot/config-*",
        ),
        NamespaceFailureCause::Limit(namespace, limit) => {
            let raised = limit.map_or(HIGH_LIMIT, |limit| {
                (limit * 2).clamp(SUGGESTED_LIMIT, i32::MAX as u64)
            });
            let name = namespace.kernel_name();
            let setting = format!("user.max_{name}_namespaces={raised}");
            sysctl("To raise the limit", &setting, settings)
        }
        NamespaceFailureCause::UsernsClone => sysctl(
            "To allow user namespaces",
            "kernel.unprivileged_userns_clone=1",
            settings,
        ),
        NamespaceFailureCause::AppArmorRestriction
        | NamespaceFailureCause::LikelyAppArmorRestriction => {
            let setting = "kernel.apparmor_restrict_unprivileged_userns=0";
            let lift = sysctl("To lift the restriction", setting, settings);
            return vec![lift, apparmor_profile(settings)];
        }
        NamespaceFailureCause::SeLinux(_) if !in_container(settings) => SuggestedFix::new(
            "To allow what SELinux denied (repeat this if it denies a later step)",
            "sudo ausearch -m avc -c longhaul --raw | audit2allow -M longhaul",
        )
        .then("sudo semodule -i longhaul.pp"),
        NamespaceFailureCause::Chroot => SuggestedFix::new(
            "Enter the chroot's directory DIR with pivot_root instead",
            "sudo unshare --mount sh -c 'mount --rbind DIR DIR && cd DIR && pivot_root . mnt && exec sh'",
        ),
        NamespaceFailureCause::Seccomp => {
            leave_sandbox(r"RestrictNamespaces=no\nSystemCallFilter=", settings)
        }
        NamespaceFailureCause::AppArmorProfile(_) => leave_sandbox("AppArmorProfile=", settings),
        NamespaceFailureCause::SeLinux(_) => leave_sandbox("SELinuxContext=", settings),
        NamespaceFailureCause::MissingCapability(_) => {
            leave_sandbox("CapabilityBoundingSet=~", settings)
        }
        NamespaceFailureCause::ReadOnlySysctls => {
            leave_sandbox("ProtectKernelTunables=no", settings)
        }
        NamespaceFailureCause::Unknown if in_container(settings) => leave_sandbox("", settings),
        NamespaceFailureCause::Unknown if settings.is_privileged() => {
            SuggestedFix::new("To see what the kernel denied", "sudo dmesg | tail")
        }
        NamespaceFailureCause::Unknown => {
            SuggestedFix::new("Run longhaul as root", as_root(settings))
        }
    };
    vec![fix]
}

const fn in_container(settings: &SystemSettings) -> bool {
    matches!(
        settings.processes,
        ProcessManager::Docker | ProcessManager::Podman | ProcessManager::Kubernetes
    )
}

/// Returns the `sudo` command for this program, by path because `sudo`'s `PATH` lacks
/// `~/.cargo/bin`.
fn as_root(settings: &SystemSettings) -> String {
    format!("sudo {} …", shell_word(&settings.program.to_string_lossy()))
}

/// Returns the text to append to a fix that must be run on the host rather than inside a container.
const fn on_the_host(settings: &SystemSettings) -> &'static str {
    if in_container(settings) {
        ", on the host"
    } else {
        ""
    }
}

fn sysctl(purpose: &str, setting: &str, settings: &SystemSettings) -> SuggestedFix {
    SuggestedFix::new(
        format!("{purpose} until the next boot{}", on_the_host(settings)),
        format!("sudo sysctl -w {setting}"),
    )
}

/// Returns the fix that disables the sandbox of a container or a service. `settings` are the
/// systemd unit lines that do so, as a `printf` format string.
///
/// A container has several layers of restrictions (seccomp, a security module, a read-only
/// `/proc/sys`), and only privileged mode disables them all.
fn leave_sandbox(settings: &str, system_settings: &SystemSettings) -> SuggestedFix {
    const CONTAINER: &str = "Start the container in privileged mode";
    let (unit, root, sudo, systemctl) = match &system_settings.processes {
        ProcessManager::Docker => return SuggestedFix::new(CONTAINER, "docker run --privileged …"),
        ProcessManager::Podman => return SuggestedFix::new(CONTAINER, "podman run --privileged …"),
        ProcessManager::Kubernetes => {
            return SuggestedFix::new(
                "Make the container privileged in the pod's manifest",
                "securityContext: {privileged: true}",
            );
        }
        ProcessManager::Unknown => {
            let command = if system_settings.is_root {
                "sudo systemd-run --shell"
            } else {
                "systemd-run --user --shell"
            };
            return SuggestedFix::new("To get a shell outside this sandbox", command);
        }
        ProcessManager::SystemService(unit) => {
            (unit, "/etc/systemd/system", "sudo ", "sudo systemctl")
        }
        ProcessManager::UserService(unit) => {
            (unit, "~/.config/systemd/user", "", "systemctl --user")
        }
    };
    let unit = shell_word(unit);
    let directory = format!("{root}/{unit}.d");
    SuggestedFix::new(
        format!("To lift this restriction for {unit}"),
        format!("{sudo}mkdir -p {directory}"),
    )
    .then(format!(
        r"printf '[Service]\n{settings}\n' | {sudo}tee -a {directory}/longhaul.conf"
    ))
    .then(format!("{systemctl} daemon-reload"))
    .then(format!("{systemctl} restart {unit}"))
}

/// Returns the fix that installs an unconfined AppArmor profile, which allows the program at one
/// path to create user namespaces.
fn apparmor_profile(settings: &SystemSettings) -> SuggestedFix {
    let mut name = String::new();
    let mut pattern = String::new();
    for &byte in settings.program.as_os_str().as_bytes() {
        if byte.is_ascii_alphanumeric() || b"/._-".contains(&byte) {
            pattern.push(char::from(byte));
            name.push(if byte == b'/' { '.' } else { char::from(byte) });
        } else {
            // Escape bytes that may be special in AppArmor patterns or in the shell.
            let _ = write!(pattern, r"\x{byte:02x}");
            name.push('_');
        }
    }
    let name = name.trim_start_matches('.');
    // Two profiles for the same path would conflict, so reuse the name of the packaged profile to
    // replace it.
    let label = if pattern == "/usr/bin/longhaul" {
        "longhaul"
    } else {
        name
    };
    let profile =
        format!(r#"abi <abi/4.0>, profile {label} "{pattern}" flags=(unconfined) {{ userns, }}"#);
    SuggestedFix::new(
        format!(
            "Or, to permanently exempt only this program{}",
            on_the_host(settings)
        ),
        format!(r"printf '%s\n' '{profile}' | sudo tee /etc/apparmor.d/{name}"),
    )
    .then(format!("sudo apparmor_parser -r /etc/apparmor.d/{name}"))
}

fn shell_word(text: &str) -> String {
    if text
        .chars()
        .all(|c| c.is_ascii_alphanumeric() || "/._-@".contains(c))
    {
        return text.to_owned();
    }
    format!("'{}'", text.replace('\'', r"'\''"))
}
