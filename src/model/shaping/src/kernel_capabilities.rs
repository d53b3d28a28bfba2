//! Kernel capabilities available to this user ([`KernelCapabilities`]), and the choice of a backend
//! from them.

use std::fmt;
use std::str::FromStr;

use serde::{Deserialize, Serialize};

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum CapabilityStatus {
    /// The capability is available.
    Present,
    /// The capability is unavailable.
    Missing {
        /// The failed operation, the kernel's error, and the missing kernel option.
        why: String,
        remedy: String,
    },
}

impl CapabilityStatus {
    pub const fn is_present(&self) -> bool {
        matches!(self, Self::Present)
    }

    /// Returns `self` if the capability is missing, otherwise the result of `next`.
    #[must_use]
    pub fn and_then(self, next: impl FnOnce() -> Self) -> Self {
        if self.is_present() { next() } else { self }
    }

    /// Creates a missing ability with its cause and remedy.
    pub fn missing(why: impl Into<String>, remedy: impl Into<String>) -> Self {
        Self::Missing {
            why: why.into(),
            remedy: remedy.into(),
        }
    }
}

/// Capabilities of this kernel and user, each detected by trying to use it.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct KernelCapabilities {
    pub kernel: String,
    /// Creating a network namespace, which is needed to test all other capabilities.
    pub namespace: CapabilityStatus,
    /// An intermediate functional block (`CONFIG_IFB`).
    pub ifb: CapabilityStatus,
    /// A pair of virtual Ethernet devices (`CONFIG_VETH`).
    pub veth: CapabilityStatus,
    /// The `clsact` qdisc, which attaches filters to an interface (`CONFIG_NET_SCH_INGRESS`).
    pub clsact: CapabilityStatus,
    /// The classifier (`CONFIG_NET_CLS_U32`) with the redirect action (`CONFIG_NET_ACT_MIRRED`).
    pub redirect: CapabilityStatus,
    /// The HTB classful qdisc (`CONFIG_NET_SCH_HTB`).
    pub htb: CapabilityStatus,
    /// The netem qdisc (`CONFIG_NET_SCH_NETEM`).
    pub netem: CapabilityStatus,
    /// Two duplicating netem qdiscs under one root, which some kernels reject. Not needed for
    /// delays.
    pub netem_duplicate: CapabilityStatus,
    /// Changing a packet's priority (`CONFIG_NET_ACT_SKBEDIT`). Not needed for delays.
    pub skbedit: CapabilityStatus,
    /// Packet sockets (`CONFIG_PACKET`, `CAP_NET_RAW`).
    pub packet_socket: CapabilityStatus,
    /// Socket buffers beyond the system's limit (`CAP_NET_ADMIN` in the initial user namespace).
    pub large_buffers: CapabilityStatus,
    /// Raising the scheduling priority (`CAP_SYS_NICE`).
    pub priority: CapabilityStatus,
    /// A TUN/TAP device (`CONFIG_TUN`, `/dev/net/tun`).
    pub tun: CapabilityStatus,
    /// Attaching BPF programs to interfaces with tcx links (kernel 6.6, `CAP_BPF`).
    pub tcx: CapabilityStatus,
    /// The sysctls that govern user namespaces, where they exist.
    pub sysctls: Vec<(String, String)>,
}

impl KernelCapabilities {
    /// Marks every ability as missing for the same reason.
    pub fn none(why: &str, remedy: &str) -> Self {
        Self::uniform(&CapabilityStatus::missing(why, remedy))
    }

    pub fn all() -> Self {
        Self::uniform(&CapabilityStatus::Present)
    }

    fn uniform(ability: &CapabilityStatus) -> Self {
        Self {
            kernel: String::new(),
            namespace: ability.clone(),
            ifb: ability.clone(),
            veth: ability.clone(),
            clsact: ability.clone(),
            redirect: ability.clone(),
            htb: ability.clone(),
            netem: ability.clone(),
            netem_duplicate: ability.clone(),
            skbedit: ability.clone(),
            packet_socket: ability.clone(),
            large_buffers: ability.clone(),
            priority: ability.clone(),
            tun: ability.clone(),
            tcx: ability.clone(),
            sysctls: Vec::new(),
        }
    }

    /// Returns the capabilities with their names, in the order in which they are tested.
    pub fn list(&self) -> [(&'static str, &CapabilityStatus); 14] {
        [
            ("network namespace", &self.namespace),
            ("ifb", &self.ifb),
            ("veth", &self.veth),
            ("clsact", &self.clsact),
            ("u32 and mirred", &self.redirect),
            ("htb", &self.htb),
            ("netem", &self.netem),
            ("netem with duplication", &self.netem_duplicate),
            ("skbedit", &self.skbedit),
            ("packet sockets", &self.packet_socket),
            ("large buffers", &self.large_buffers),
            ("high priority", &self.priority),
            ("tun", &self.tun),
            ("tcx", &self.tcx),
        ]
    }

    /// Returns the packet capture method for the user-space delay line.
    pub const fn capture(&self) -> CaptureKind {
        if self.tcx.is_present() {
            CaptureKind::Program
        } else {
            CaptureKind::Filters
        }
    }

    /// Returns the name, cause and remedy of each ability that `backend` needs but lacks.
    pub fn lacks(&self, backend: Backend) -> Vec<(&'static str, &str, &str)> {
        let needs: &[&str] = match backend {
            Backend::Netem => &["ifb", "clsact", "u32 and mirred", "htb", "netem"],
            Backend::Userspace if self.capture() == CaptureKind::Program => {
                &["veth", "packet sockets"]
            }
            Backend::Userspace => &["veth", "clsact", "u32 and mirred", "packet sockets"],
        };

        let mut lacking = Vec::new();
        for (name, ability) in self.list() {
            if let CapabilityStatus::Missing { why, remedy } = ability
                && needs.contains(&name)
            {
                lacking.push((name, why.as_str(), remedy.as_str()));
            }
        }
        lacking
    }
}

/// Ways of capturing packets for the user-space delay line.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum CaptureKind {
    /// A BPF program, which is detached when the process that attached it exits.
    Program,
    /// tc filters, which stay until they are removed.
    Filters,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum Backend {
    Netem,
    Userspace,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Default, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(rename_all = "lowercase")]
pub enum BackendChoice {
    /// Netem for root where it is exact, user space otherwise.
    #[default]
    Auto,
    Netem,
    /// The user-space delay line, with no fallback.
    Userspace,
}

#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum BackendChoiceError {
    #[error("unknown backend `{0}`; expected auto, netem or userspace")]
    Unknown(String),
    #[error("the {backend} backend does not work here: {lacks}")]
    Unavailable {
        backend: Backend,
        /// The missing abilities, each with its remedy.
        lacks: String,
    },
    #[error("no backend works here; netem: {netem}; userspace: {userspace}")]
    Nothing { netem: String, userspace: String },
}

/// Selects the backend, and returns it with a human-readable reason.
pub fn choose(
    choice: BackendChoice,
    abilities: &KernelCapabilities,
) -> Result<(Backend, String), BackendChoiceError> {
    let backend = match choice {
        BackendChoice::Netem => Backend::Netem,
        BackendChoice::Userspace => Backend::Userspace,
        BackendChoice::Auto => return choose_automatically(abilities),
    };
    match describe(&abilities.lacks(backend)) {
        None => Ok((backend, "asked for".to_owned())),
        Some(lacks) => Err(BackendChoiceError::Unavailable { backend, lacks }),
    }
}

fn choose_automatically(
    abilities: &KernelCapabilities,
) -> Result<(Backend, String), BackendChoiceError> {
    let netem_lacks = abilities.lacks(Backend::Netem);
    let userspace_lacks = abilities.lacks(Backend::Userspace);
    match (describe(&netem_lacks), describe(&userspace_lacks)) {
        // Only root can load netem's module, so others would find it only by chance.
        (None, None) if !abilities.large_buffers.is_present() => {
            Ok((Backend::Userspace, "the default without root".to_owned()))
        }
        (None, _) => Ok((Backend::Netem, "this kernel has netem".to_owned())),
        (Some(_), None) => Ok((Backend::Userspace, brief(&netem_lacks))),
        (Some(netem), Some(userspace)) => Err(BackendChoiceError::Nothing { netem, userspace }),
    }
}

/// Lists the missing abilities in one line; `doctor` prints their causes and remedies.
fn brief(lacks: &[(&str, &str, &str)]) -> String {
    let names: Vec<&str> = lacks.iter().map(|(name, ..)| *name).collect();
    format!(
        "{} unavailable on this kernel or to this user; see `longhaul doctor`",
        names.join(", ")
    )
}

fn describe(lacks: &[(&str, &str, &str)]) -> Option<String> {
    let parts: Vec<String> = lacks
        .iter()
        .map(|(name, why, remedy)| format!("no {name}: {why} ({remedy})"))
        .collect();
    (!parts.is_empty()).then(|| parts.join("; "))
}

impl fmt::Display for Backend {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.pad(match self {
            Self::Netem => "netem",
            Self::Userspace => "userspace",
        })
    }
}

impl FromStr for BackendChoice {
    type Err = BackendChoiceError;

    fn from_str(text: &str) -> Result<Self, BackendChoiceError> {
        match text {
            "auto" => Ok(Self::Auto),
            "netem" => Ok(Self::Netem),
            "userspace" => Ok(Self::Userspace),
            _ => Err(BackendChoiceError::Unknown(text.to_owned())),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn without_netem() -> KernelCapabilities {
        let why = "the kernel was built without CONFIG_NET_SCH_NETEM";
        KernelCapabilities {
            netem: CapabilityStatus::missing(why, "modprobe sch_netem"),
            ..KernelCapabilities::all()
        }
    }

    fn explain(choice: BackendChoice, abilities: &KernelCapabilities) -> String {
        match choose(choice, abilities) {
            Ok((backend, reason)) => format!("{backend}: {reason}"),
            Err(error) => error.to_string(),
        }
    }

    #[test]
    fn backend_is_chosen_with_an_explanation() {
        let without_hook = KernelCapabilities {
            clsact: CapabilityStatus::missing("refused", "ask"),
            ..without_netem()
        };
        let without_program = KernelCapabilities {
            tcx: CapabilityStatus::missing("old", "none"),
            ..without_hook.clone()
        };
        assert_eq!(
            explain(BackendChoice::Auto, &KernelCapabilities::all()),
            "netem: this kernel has netem"
        );
        assert_eq!(
            explain(BackendChoice::Auto, &without_netem()),
            "userspace: netem unavailable on this kernel or to this user; see `longhaul doctor`"
        );
        assert_eq!(
            explain(BackendChoice::Auto, &without_program),
            "no backend works here; netem: no clsact: refused (ask); no netem: the kernel was built without \
             CONFIG_NET_SCH_NETEM (modprobe sch_netem); userspace: no clsact: refused (ask)"
        );
        assert_eq!(
            explain(BackendChoice::Netem, &without_netem()),
            "the netem backend does not work here: no netem: the kernel was built without CONFIG_NET_SCH_NETEM \
             (modprobe sch_netem)"
        );
        let unprivileged = KernelCapabilities {
            large_buffers: CapabilityStatus::missing("refused", "run as root"),
            ..KernelCapabilities::all()
        };
        assert_eq!(
            [BackendChoice::Auto, BackendChoice::Netem]
                .map(|choice| explain(choice, &unprivileged)),
            ["userspace: the default without root", "netem: asked for"]
        );
        // The BPF capture program does not need the `clsact` hook.
        for abilities in [without_netem(), without_hook] {
            let message = explain(BackendChoice::Userspace, &abilities);
            assert_eq!(message, "userspace: asked for");
        }
    }
}
