//! [`OutageCause`]: the reason why the probes to a target failed.

/// The start of the comment with which a recording explains its next line.
const COMMENT_START: &str = "cause: ";

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum OutageCause {
    /// The target's name has no address.
    Unresolved,
    /// The host answers, but nothing listens on the port.
    Refused,
    /// This machine's kernel rejects the probes.
    Unsent,
    Silent,
}

impl OutageCause {
    pub const ALL: [Self; 4] = [Self::Unresolved, Self::Refused, Self::Unsent, Self::Silent];

    /// Returns the name of the cause in files.
    pub const fn keyword(self) -> &'static str {
        match self {
            Self::Unresolved => "unresolved",
            Self::Refused => "refused",
            Self::Unsent => "unsent",
            Self::Silent => "silent",
        }
    }

    /// Returns the comment for a recording, without a line break.
    pub fn comment(self) -> String {
        format!("# {COMMENT_START}{}", self.keyword())
    }

    /// Parses the text of a comment, without its `#`.
    pub fn from_comment(text: &str) -> Option<Self> {
        let keyword = text.strip_prefix(COMMENT_START)?;
        Self::ALL
            .into_iter()
            .find(|cause| cause.keyword() == keyword)
    }

    pub const fn description(self) -> &'static str {
        match self {
            Self::Unresolved => "the name does not resolve",
            Self::Refused => "the port refuses connections",
            Self::Unsent => "this machine cannot send the probes",
            Self::Silent => "no answer, as from a dead host or through a firewall",
        }
    }

    pub const fn advice(self) -> &'static str {
        match self {
            Self::Unresolved => "check its spelling and this machine's resolver",
            Self::Refused => "check that the server is running",
            Self::Unsent => "check its routes",
            Self::Silent => "check both",
        }
    }
}
