//! Selects, merges, orders and prints the messages of a command.
//!
//! Data, such as JSON or a converted matrix, do not pass through here, so `--quiet` keeps them.

use std::collections::BTreeSet;
use std::io::{self, IsTerminal, Write};
use std::os::fd::AsFd;
use std::sync::{Mutex, MutexGuard, PoisonError};

use longhaul_core::message::{Message, Role};
use longhaul_core::terminal;

/// The verbosity of the output.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Level {
    Quiet,
    Normal,
    Verbose,
}

/// The circumstances in which messages are printed.
#[derive(Debug, Clone, Copy)]
struct Occasion {
    has_failed: bool,
    /// The width of the terminal, or `None` for a pipe or a file.
    columns: Option<usize>,
}

impl Occasion {
    fn on_stdout(has_failed: bool) -> Self {
        Self {
            has_failed,
            columns: columns(&io::stdout()),
        }
    }

    fn on_stderr(has_failed: bool) -> Self {
        Self {
            has_failed,
            columns: columns(&io::stderr()),
        }
    }
}

/// Returns the width of a terminal. One that has no size, as under `script`, is never wrapped.
fn columns(stream: &(impl AsFd + IsTerminal)) -> Option<usize> {
    stream
        .is_terminal()
        .then(|| terminal::columns(stream).unwrap_or(usize::MAX))
}

struct Printer {
    level: Level,
    /// The notes and warnings that have come up.
    printed: BTreeSet<String>,
    /// The notes and warnings that an earlier run of this command has printed.
    known: BTreeSet<String>,
}

impl Printer {
    const fn new(level: Level) -> Self {
        Self {
            level,
            printed: BTreeSet::new(),
            known: BTreeSet::new(),
        }
    }

    fn shows(&self, role: Role, occasion: Occasion) -> bool {
        let needed = match role {
            Role::Warning | Role::Failure => Level::Quiet,
            Role::Progress if occasion.columns.is_some() => Level::Normal,
            Role::Detail | Role::Progress => Level::Verbose,
            _ if occasion.has_failed => Level::Quiet,
            Role::Context => Level::Verbose,
            Role::Result | Role::Note | Role::Pointer | Role::Verdict => Level::Normal,
        };
        self.level >= needed
    }

    fn render(&mut self, messages: Vec<Message>, occasion: Occasion) -> String {
        let mut rendered = String::new();
        for Message { role, text } in messages {
            if !self.shows(role, occasion) {
                continue;
            }
            let is_remark = matches!(role, Role::Context | Role::Note | Role::Warning);
            if is_remark && (!self.printed.insert(text.clone()) || self.known.contains(&text)) {
                continue;
            }

            // Other roles have tables, or commands to copy.
            let is_prose = (is_remark || role == Role::Verdict) && !text.contains('\n');
            match occasion.columns {
                Some(columns) if is_prose => rendered += &wrap(&text, columns),
                _ => rendered += &text,
            }
            rendered.push('\n');
        }
        rendered
    }
}

/// Breaks a line between words, and indents its continuation.
fn wrap(line: &str, columns: usize) -> String {
    match line.split_once(' ') {
        Some((first, rest)) => terminal::hanging(&format!("{first} "), rest, 2, columns),
        None => line.to_owned(),
    }
}

/// Puts results first, then notes, failures, pointers and the verdict.
fn sorted(mut messages: Vec<Message>) -> Vec<Message> {
    messages.sort_by_key(|message| match message.role {
        Role::Detail | Role::Progress | Role::Result => 0,
        Role::Context | Role::Note | Role::Warning => 1,
        Role::Failure => 2,
        Role::Pointer => 3,
        Role::Verdict => 4,
    });
    messages
}

/// Collects messages before the printer is locked, as the caller's iterator may ask for the level.
fn collect(messages: impl IntoIterator<Item = Message>) -> Vec<Message> {
    messages.into_iter().collect()
}

fn printer() -> MutexGuard<'static, Printer> {
    static PRINTER: Mutex<Printer> = Mutex::new(Printer::new(Level::Normal));
    PRINTER.lock().unwrap_or_else(PoisonError::into_inner)
}

fn write(out: &mut dyn Write, messages: Vec<Message>, occasion: Occasion) -> io::Result<()> {
    let text = printer().render(messages, occasion);
    out.write_all(text.as_bytes())?;
    out.flush()
}

pub fn set_level(level: Level) {
    printer().level = level;
}

/// Keeps back the notes and warnings that an earlier run has printed.
pub fn skip_remarks(known: BTreeSet<String>) {
    printer().known = known;
}

/// Returns the notes and warnings that have come up so far, including the skipped ones.
pub fn remarks() -> BTreeSet<String> {
    printer().printed.clone()
}

pub fn is_quiet() -> bool {
    printer().level == Level::Quiet
}

pub fn is_verbose() -> bool {
    printer().level == Level::Verbose
}

/// Returns `true` if a summary with this outcome would show a message of `role`.
pub fn shows(role: Role, is_success: bool) -> bool {
    printer().shows(role, Occasion::on_stdout(!is_success))
}

/// Prints messages in their given order. A process prints each note or warning only once.
pub fn print(out: &mut dyn Write, messages: impl IntoIterator<Item = Message>) -> io::Result<()> {
    write(out, collect(messages), Occasion::on_stdout(false))
}

/// Prints the outcome of a command, ordered by role. `--quiet` does not shorten a failure.
pub fn summarize(
    out: &mut dyn Write,
    is_success: bool,
    messages: impl IntoIterator<Item = Message>,
) -> io::Result<()> {
    write(
        out,
        sorted(collect(messages)),
        Occasion::on_stdout(!is_success),
    )
}

/// Like [`print()`], on standard error. A closed stream must not prevent a clean-up.
pub fn eprint(messages: impl IntoIterator<Item = Message>) {
    let _ = write(
        &mut terminal::errors(),
        collect(messages),
        Occasion::on_stderr(false),
    );
}

/// Like [`summarize`], on standard error.
pub fn esummarize(is_success: bool, messages: impl IntoIterator<Item = Message>) {
    let _ = write(
        &mut terminal::errors(),
        sorted(collect(messages)),
        Occasion::on_stderr(!is_success),
    );
}

/// Like [`eprint()`], for events, which are printed each time they occur.
pub fn eprint_events(messages: impl IntoIterator<Item = Message>) {
    let level = printer().level;
    let text = Printer::new(level).render(collect(messages), Occasion::on_stderr(false));
    let _ = terminal::errors().write_all(text.as_bytes());
}

#[cfg(test)]
mod tests {
    use super::*;

    const PIPE: Occasion = Occasion {
        has_failed: false,
        columns: None,
    };

    fn summary(level: Level, occasion: Occasion) -> String {
        let messages = vec![
            Message::verdict("verdict"),
            Message::pointer("files"),
            Message::failure("failure"),
            Message::context("context"),
            Message::new(Role::Note, "note"),
            Message::new(Role::Warning, "warning"),
            Message::progress("progress"),
            Message::result("result"),
            Message::detail("detail"),
        ];
        let text = Printer::new(level).render(sorted(messages), occasion);
        text.trim_end().replace('\n', " ")
    }

    #[test]
    fn level_selects_the_messages_of_a_success() {
        assert_eq!(summary(Level::Quiet, PIPE), "warning failure");
        assert_eq!(
            summary(Level::Normal, PIPE),
            "result note warning failure files verdict"
        );
        assert_eq!(
            summary(Level::Verbose, PIPE),
            "progress result detail context note warning failure files verdict"
        );
    }

    #[test]
    fn failure_keeps_its_context_even_when_quiet() {
        let failed = Occasion {
            has_failed: true,
            ..PIPE
        };
        for level in [Level::Quiet, Level::Normal] {
            assert_eq!(
                summary(level, failed),
                "result context note warning failure files verdict"
            );
        }
    }

    #[test]
    fn terminal_gets_progress_unless_quiet() {
        let terminal = Occasion {
            columns: Some(80),
            ..PIPE
        };
        assert!(summary(Level::Normal, terminal).starts_with("progress "));
        assert_eq!(summary(Level::Quiet, terminal), "warning failure");
    }

    #[test]
    fn notes_appear_once_and_results_each_time() {
        let mut printer = Printer::new(Level::Normal);
        let pair = [Message::note("a"), Message::result("row")];
        let lines = [pair.clone(), pair].concat();
        assert_eq!(printer.render(lines.clone(), PIPE), "note: a\nrow\nrow\n");
        assert_eq!(printer.render(lines, PIPE), "row\nrow\n");
    }

    #[test]
    fn only_prose_is_wrapped() {
        let narrow = Occasion {
            columns: Some(14),
            ..PIPE
        };
        let lines = vec![
            Message::note("one two three"),
            Message::result("try: longhaul lab down"),
        ];
        assert_eq!(
            Printer::new(Level::Normal).render(lines, narrow),
            "note: one two\n  three\ntry: longhaul lab down\n"
        );
    }
}
