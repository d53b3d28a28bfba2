//! Hosts without ssh: local containers, local network namespaces, and addresses without an agent.

use std::fmt;
use std::path::PathBuf;

use serde::{Deserialize, Serialize};

/// How a host is reached.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub enum HostAccess {
    /// Through ssh, or the program that replaces it.
    #[default]
    Program,
    /// A local container, which is located through its engine.
    Container(ContainerName),
    /// A local network namespace, given by its file.
    Namespace(PathBuf),
    /// The host has no agent and is never contacted. It is only a destination for packets.
    Address,
}

impl HostAccess {
    /// Returns `true` if the host is a local network namespace, in which this executable runs as
    /// the agent.
    pub const fn is_local(&self) -> bool {
        matches!(self, Self::Container(_) | Self::Namespace(_))
    }
}

/// Name or id of a container, as `web` or `podman/web`.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct ContainerName {
    /// The container engine; `None` to search Docker, Podman and nerdctl.
    pub engine: Option<Engine>,
    pub name: String,
}

#[derive(Debug, thiserror::Error)]
pub(super) enum ContainerNameError {
    #[error("invalid container name `{0}`; expected a name that `docker ps` lists")]
    InvalidName(String),
    #[error("`{0}` is not a container engine; use docker, podman, nerdctl or ctr")]
    UnknownEngine(String),
}

impl ContainerName {
    /// Parses `NAME` or `ENGINE/NAME`.
    pub(super) fn read(text: &str) -> Result<Self, ContainerNameError> {
        let (engine, name) = match text.split_once('/') {
            Some((engine, name)) => (Some(Engine::read(engine)?), name),
            None => (None, text),
        };
        if name.starts_with(|c: char| c.is_ascii_alphanumeric())
            && name
                .chars()
                .all(|c| c.is_ascii_alphanumeric() || "_.-".contains(c))
        {
            let name = name.to_owned();
            return Ok(Self { engine, name });
        }
        Err(ContainerNameError::InvalidName(text.to_owned()))
    }
}

impl fmt::Display for ContainerName {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.engine {
            Some(engine) => write!(f, "{}/{}", engine.program(), self.name),
            None => f.write_str(&self.name),
        }
    }
}

/// A container engine.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub enum Engine {
    Docker,
    Podman,
    Nerdctl,
    /// containerd, accessed through its `ctr` client.
    Ctr,
}

impl Engine {
    pub const ALL: [Self; 4] = [Self::Docker, Self::Podman, Self::Nerdctl, Self::Ctr];

    /// Returns the engine's command, which is also its name in inventories.
    pub const fn program(self) -> &'static str {
        match self {
            Self::Docker => "docker",
            Self::Podman => "podman",
            Self::Nerdctl => "nerdctl",
            Self::Ctr => "ctr",
        }
    }

    fn read(text: &str) -> Result<Self, ContainerNameError> {
        Self::ALL
            .into_iter()
            .find(|engine| engine.program() == text)
            .ok_or_else(|| ContainerNameError::UnknownEngine(text.to_owned()))
    }
}
