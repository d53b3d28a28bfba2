//! Text for the user, with the role that decides whether and where it is printed.
//!
//! Libraries return messages, and `longhaul_console::output` prints them.

use std::fmt;

/// The role of a message in the output of a command.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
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

/// The labels with which lines state their role, also in JSON and in the released API.
const LABELS: [(&str, Role); 8] = [
    ("note: ", Role::Note),
    ("not judged: ", Role::Note),
    ("warning: ", Role::Warning),
    ("error: ", Role::Failure),
    ("FAIL: ", Role::Failure),
    ("failed: ", Role::Failure),
    ("missing: ", Role::Failure),
    ("not measured", Role::Failure),
];

/// A line or a table, without a final line break.
#[derive(Debug, Clone, PartialEq, Eq)]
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
}

impl From<String> for Message {
    /// Takes the role from the line's label. A line without one is a result.
    fn from(line: String) -> Self {
        let label = LABELS.iter().find(|(label, _)| line.starts_with(label));
        Self::new(label.map_or(Role::Result, |(_, role)| *role), line)
    }
}

impl From<&str> for Message {
    fn from(line: &str) -> Self {
        line.to_owned().into()
    }
}

/// Converts labelled lines to messages.
pub fn labelled(lines: impl IntoIterator<Item = String>) -> impl Iterator<Item = Message> {
    lines.into_iter().map(Message::from)
}

/// Returns the text of all messages, whatever their roles.
pub fn texts(messages: impl IntoIterator<Item = Message>) -> Vec<String> {
    messages.into_iter().map(|message| message.text).collect()
}
