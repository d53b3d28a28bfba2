//! Detects kernel capabilities by trying them in a scratch network namespace.
//!
//! Configuration files are unreliable: a module may be missing, a container may deny access, or a
//! kernel fix may have removed a feature.
#![allow(unsafe_code)] // fork, for users who need a user namespace: that takes a process with a single thread

mod bpf;
mod ifb;
mod links;
mod sockets;

use std::fs::File;
use std::io::{Read, Write};

use nix::sys::wait::waitpid;
use nix::unistd::{ForkResult, fork, pipe};

use crate::namespaces::{Namespace, NamespaceSetupError, SystemSettings, diagnose};
use longhaul_shaping::{CapabilityStatus, KernelCapabilities};

/// Sysctls that control who may create user namespaces.
const SYSCTLS: [&str; 3] = [
    "user.max_user_namespaces",
    "kernel.unprivileged_userns_clone",
    "kernel.apparmor_restrict_unprivileged_userns",
];

/// Probes the capabilities of this kernel and user.
///
/// With the privilege to create a network namespace, the probes run on a separate thread. Otherwise
/// they run in a child process with its own user and network namespace, and the results apply to an
/// unprivileged lab.
pub fn probe() -> KernelCapabilities {
    probe_with(all_probes)
}

/// Like [`probe`], without the probes that the kernel is slow to clean up after. Packet sockets are
/// assumed to work, as opening one reports its own error.
pub fn probe_quickly() -> KernelCapabilities {
    probe_with(|| {
        let skipped =
            CapabilityStatus::missing("not tried, to start faster", "not needed for delays");
        KernelCapabilities {
            large_buffers: sockets::large_buffers(),
            tun: skipped.clone(),
            tcx: skipped,
            namespace: CapabilityStatus::Present,
            ..links::probe()
        }
    })
}

fn probe_with(run_probes: fn() -> KernelCapabilities) -> KernelCapabilities {
    tracing::debug!("trying the kernel's features in a new network namespace");
    // This probe starts a thread, which a forked child must not do.
    let priority = sockets::priority();
    let tried =
        std::thread::spawn(move || Namespace::Network.create().map(|()| run_probes())).join();
    let mut abilities = match tried {
        Ok(Ok(abilities)) => abilities,
        Ok(Err(error)) if error.is_denied() => in_user_namespace(run_probes),
        Ok(Err(error)) => refused(error, &SystemSettings::read()),
        Err(_) => KernelCapabilities::none(
            "the kernel feature check ended unexpectedly",
            "report this with the output of `dmesg`",
        ),
    };

    abilities.priority = priority;
    abilities.kernel = nix::sys::utsname::uname()
        .map_or_default(|name| name.release().to_string_lossy().into_owned());
    abilities.sysctls = SYSCTLS
        .iter()
        .filter_map(|name| Some(((*name).to_owned(), sysctl(name)?)))
        .collect();
    abilities
}

/// Runs all probes. The caller must be in a fresh network namespace.
fn all_probes() -> KernelCapabilities {
    let links = links::probe();
    KernelCapabilities {
        packet_socket: sockets::packet_socket(),
        large_buffers: sockets::large_buffers(),
        tun: sockets::tun(),
        tcx: bpf::tcx(),
        namespace: CapabilityStatus::Present,
        ..links
    }
}

/// Runs the probes in a child process, which can create a user namespace because it is
/// single-threaded.
fn in_user_namespace(run_probes: fn() -> KernelCapabilities) -> KernelCapabilities {
    tracing::debug!("using a user namespace, as this user may not create a network namespace");
    let settings = SystemSettings::read();
    let Ok((read, write)) = pipe() else {
        return not_probed("cannot create a pipe for the kernel feature check");
    };
    // SAFETY: the child makes system calls, allocates (glibc keeps its allocator usable after fork)
    // and takes no other lock that a thread of the parent might hold; it ends with _exit, so no
    // destructor or exit handler of the parent runs twice.
    match unsafe { fork() } {
        Err(errno) => not_probed(&format!(
            "cannot start a process for the kernel feature check: {}",
            errno.desc()
        )),
        Ok(ForkResult::Child) => {
            drop(read);
            // Logging would take the lock of standard error.
            let _muted = tracing::dispatcher::set_default(&tracing::Dispatch::none());
            let created = [Namespace::User, Namespace::Network]
                .into_iter()
                .try_for_each(Namespace::create);
            let answer = match created {
                Ok(()) => run_probes(),
                Err(error) => refused(error, &settings),
            };
            let sent = serde_json::to_vec(&answer)
                .is_ok_and(|bytes| File::from(write).write_all(&bytes).is_ok());
            // SAFETY: ends this process at once.
            unsafe { libc::_exit(i32::from(!sent)) }
        }
        Ok(ForkResult::Parent { child }) => {
            drop(write);
            let mut bytes = Vec::new();
            let received = File::from(read).read_to_end(&mut bytes);
            let _ = waitpid(child, None);
            received
                .ok()
                .and_then(|_| longhaul_core::json::from_slice(&bytes).ok())
                .unwrap_or_else(|| not_probed("the kernel feature check returned no result"))
        }
    }
}

/// Reports all kernel features as unavailable, for when the network namespace to probe them in
/// cannot be created.
fn refused(error: NamespaceSetupError, settings: &SystemSettings) -> KernelCapabilities {
    let diagnosis = diagnose(error, settings);
    KernelCapabilities::none(&diagnosis.problem(), &diagnosis.remedy())
}

fn not_probed(why: &str) -> KernelCapabilities {
    KernelCapabilities::none(
        why,
        "check the resource limits with `ulimit -a`, or run as root",
    )
}

fn sysctl(name: &str) -> Option<String> {
    let text = std::fs::read_to_string(format!("/proc/sys/{}", name.replace('.', "/"))).ok()?;
    Some(text.trim().to_owned())
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use super::*;

    #[test]
    fn reads_sysctl_by_dotted_name() {
        assert_eq!(sysctl("kernel.ostype").as_deref(), Some("Linux"));
        assert_eq!(sysctl("kernel.no_such_thing"), None);
    }

    fn kernel_features(abilities: &KernelCapabilities) -> Vec<bool> {
        abilities.list()[1..10]
            .iter()
            .map(|(_, ability)| ability.is_present())
            .collect()
    }

    /// Probing in a thread and in a child process gives the same results, except for privileges of
    /// the initial user namespace.
    #[test]
    fn thread_and_process_probes_agree() {
        let root = probe();
        let user = in_user_namespace(all_probes);
        println!("{root:#?}");
        if root.namespace.is_present() && user.namespace.is_present() {
            assert_eq!(kernel_features(&root), kernel_features(&user));
        }
        if nix::unistd::geteuid().is_root() {
            assert!(
                !user.large_buffers.is_present(),
                "buffers are the first user namespace's to grant"
            );
        }
    }

    /// Tests that need a kernel with netem and loadable drivers; the filter `tests::netem::`
    /// selects them.
    mod netem {
        use longhaul_harness::{programs, skip_without_namespaces};

        use super::*;

        fn host_ifb_devices() -> String {
            let links = programs::command("ip")
                .args(["-brief", "link", "show", "type", "ifb"])
                .output()
                .unwrap();
            String::from_utf8(links.stdout).unwrap()
        }

        /// Probing must not leave `ifb0` and `ifb1` on the host, which the IFB driver creates by
        /// default whichever namespace loads it.
        #[test]
        fn probe_leaves_no_host_devices() {
            let before = host_ifb_devices();
            assert!(
                before.is_empty() || std::env::var_os("LONGHAUL_UML").is_none(),
                "loaded by another: {before}"
            );
            let abilities = probe();
            assert!(
                abilities.ifb.is_present() || std::env::var_os("LONGHAUL_UML").is_none(),
                "{:?}",
                abilities.ifb
            );
            assert_eq!(host_ifb_devices(), before);
        }

        /// The probed abilities match what `ip` and `tc` can do in a fresh namespace.
        #[test]
        fn probed_abilities_match_iproute2() {
            skip_without_namespaces!();
            let abilities = probe();
            for (command, ability) in [
                ("ip link add x type ifb", &abilities.ifb),
                ("ip link add x type veth peer name y", &abilities.veth),
                ("tc qdisc add dev lo clsact", &abilities.clsact),
                ("tc qdisc add dev lo root htb", &abilities.htb),
                ("tc qdisc add dev lo root netem delay 1ms", &abilities.netem),
                (
                    "tc qdisc add dev lo clsact && tc filter add dev lo egress protocol ip u32 match u32 0 0 action skbedit priority 1:1",
                    &abilities.skbedit,
                ),
            ] {
                let output = programs::command("unshare")
                    .args(["-rn", "sh", "-c", command])
                    .output()
                    .unwrap();
                let found = output.status.success();
                let expected = ability.is_present();
                assert_eq!(found, expected, "{command}: {output:?} but {ability:?}");
            }
        }
    }
}
