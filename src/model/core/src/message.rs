//! Text for the user, with the role that decides whether and where it is printed.
//!
//! Libraries return messages, and `longhaul_console::output` prints them.

use std::fmt;

/// The role of a message in the output of a command.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Role {
    /// A fact that needs no attention, such as the backend or a passing row.
    Detail,
    /// A remark for someone who is waiting at a terminal.
    Progress,
    /// An action or finding of the command.
    Result,
    /// A circumstance that matters only if the command fails.
    Context,
    /// A limit of the result, or a step that the user should take.
    Note,
    /// A sign that the result is not what the user meant.
    Warning,
    Failure,
    /// A reference to the details.
    Pointer,
    /// The last line.
    Verdict,
}

/// A line or a table, without a final line break. It is displayed and serialised as its text.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub struct Message {
    pub role: Role,
    pub text: String,
}

impl Message {
    pub fn new(role: Role, text: impl Into<String>) -> Self {
        Self {
            role,
            text: text.into(),
        }
    }

    pub fn detail(text: impl Into<String>) -> Self {
        Self::new(Role::Detail, text)
    }

    pub fn progress(text: impl Into<String>) -> Self {
        Self::new(Role::Progress, text)
    }

    pub fn result(text: impl Into<String>) -> Self {
        Self::new(Role::Result, text)
    }

    pub fn context(text: impl Into<String>) -> Self {
        Self::new(Role::Context, text)
    }

    pub fn failure(text: impl Into<String>) -> Self {
        Self::new(Role::Failure, text)
    }

    pub fn pointer(text: impl Into<String>) -> Self {
        Self::new(Role::Pointer, text)
    }

    pub fn verdict(text: impl Into<String>) -> Self {
        Self::new(Role::Verdict, text)
    }

    /// Creates a line that starts with `note:`.
    pub fn note(text: impl fmt::Display) -> Self {
        Self::new(Role::Note, format!("note: {text}"))
    }

    /// Creates a line that starts with `warning:`.
    pub fn warning(text: impl fmt::Display) -> Self {
        Self::new(Role::Warning, format!("warning: {text}"))
    }

    /// Creates a line that starts with `error:`.
    pub fn error(text: impl fmt::Display) -> Self {
        Self::new(Role::Failure, format!("error: {text}"))
    }

    /// Keeps the text, but shows it only if the command fails.
    #[must_use]
    pub fn into_context(self) -> Self {
        Self::context(self.text)
    }

    /// Keeps the text, but shows it only on request.
    #[must_use]
    pub fn into_detail(self) -> Self {
        Self::detail(self.text)
    }
}

impl fmt::Display for Message {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.text)
    }
}

impl serde::Serialize for Message {
    fn serialize<S: serde::Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.serialize_str(&self.text)
    }
}

/// Gives `role` to lines that already have their label.
pub fn with_role(
    role: Role,
    lines: impl IntoIterator<Item = String>,
) -> impl Iterator<Item = Message> {
    lines.into_iter().map(move |line| Message::new(role, line))
}

/// Gives each line the role [`Role::Result`].
pub fn results(lines: impl IntoIterator<Item = String>) -> impl Iterator<Item = Message> {
    with_role(Role::Result, lines)
}

/// Returns the text of all messages, whatever their roles.
pub fn texts(messages: impl IntoIterator<Item = Message>) -> Vec<String> {
    messages.into_iter().map(|message| message.text).collect()
}
