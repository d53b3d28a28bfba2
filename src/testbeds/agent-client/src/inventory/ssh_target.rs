//! An ssh target: `user@host:port`, an address, or an alias from the user's ssh configuration.

use std::fmt;

use serde::{Deserialize, Serialize};

#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct SshTarget {
    /// User name; `None` to use the one from the ssh configuration.
    pub user: Option<String>,
    /// Host name, alias or address. An IPv6 address has no brackets.
    pub host: String,
    /// Port; `None` to use the one from the ssh configuration.
    pub port: Option<u16>,
}

#[derive(Debug, PartialEq, Eq, thiserror::Error)]
pub enum SshTargetError {
    #[error("`{0}` has a `[` without a closing `]`")]
    UnclosedBracket(String),
    #[error("`{0}` is not a port number; use 1 to 65535")]
    InvalidPort(String),
    #[error(
        "`{text}` has no valid {what}; expected user@host:port, or an alias from your ssh config"
    )]
    InvalidPart { text: String, what: &'static str },
}

impl SshTarget {
    /// Creates a target with only a host name.
    pub fn named(host: &str) -> Self {
        Self {
            user: None,
            host: host.to_owned(),
            port: None,
        }
    }

    /// Parses `user@host:port`, `host`, `[fd00::1]:22` or `fd00::1`.
    pub fn read(text: &str) -> Result<Self, SshTargetError> {
        let (user, rest) = match text.rsplit_once('@') {
            Some((user, rest)) => (Some(user.to_owned()), rest),
            None => (None, text),
        };
        let (host, port) =
            split_port(rest).ok_or_else(|| SshTargetError::UnclosedBracket(text.to_owned()))?;
        let port = port.map(|port| {
            read_port(port).ok_or_else(|| SshTargetError::InvalidPort(port.to_owned()))
        });
        let target = Self {
            user,
            host: host.to_owned(),
            port: port.transpose()?,
        };
        for (part, what) in [
            (target.user.as_deref(), "user"),
            (Some(target.host.as_str()), "host"),
        ] {
            if part.is_some_and(is_invalid) {
                return Err(SshTargetError::InvalidPart {
                    text: text.to_owned(),
                    what,
                });
            }
        }
        Ok(target)
    }

    /// Returns the destination argument for ssh: `user@host`.
    pub fn destination(&self) -> String {
        match &self.user {
            Some(user) => format!("{user}@{}", self.host),
            None => self.host.clone(),
        }
    }
}

/// Returns `true` if `part` cannot be a user or host name. ssh would read a leading dash as an
/// option.
fn is_invalid(part: &str) -> bool {
    part.is_empty()
        || part.starts_with('-')
        || part.chars().any(|c| c.is_whitespace() || c.is_control())
}

/// Splits off the port. Text with several colons and no brackets is an IPv6 address.
fn split_port(text: &str) -> Option<(&str, Option<&str>)> {
    if let Some(bracketed) = text.strip_prefix('[') {
        let (host, rest) = bracketed.split_once(']')?;
        return match rest {
            "" => Some((host, None)),
            _ => Some((host, Some(rest.strip_prefix(':')?))),
        };
    }
    match text.split_once(':') {
        Some((host, port)) if !port.contains(':') => Some((host, Some(port))),
        _ => Some((text, None)),
    }
}

fn read_port(text: &str) -> Option<u16> {
    text.parse().ok().filter(|port| *port > 0)
}

impl fmt::Display for SshTarget {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.port {
            Some(port) if self.host.contains(':') => {
                let user = self
                    .user
                    .as_ref()
                    .map_or(String::new(), |user| format!("{user}@"));
                write!(f, "{user}[{}]:{port}", self.host)
            }
            Some(port) => write!(f, "{}:{port}", self.destination()),
            None => f.write_str(&self.destination()),
        }
    }
}
