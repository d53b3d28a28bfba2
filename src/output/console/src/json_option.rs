//! The `--json` option, which prints JSON to standard output or, given a file, writes it to that
//! file.

use std::ffi::{OsStr, OsString};
use std::io::Write;
use std::path::{Path, PathBuf};

use clap::error::ErrorKind;
use clap::{ArgMatches, Args, Command, Parser};

use longhaul_core::sanitize::shown_path;
use longhaul_core::storage::{self, STDOUT, WriteError};
use longhaul_core::terminal;

/// For commands that print tables and can also write JSON: without a file, the text goes to
/// standard error.
#[derive(Debug, Clone, Default, Args)]
pub struct JsonReportArgs {
    /// Print JSON, or write it to FILE and print the usual text
    #[arg(long, value_name = "FILE", num_args = 0..=1, require_equals = true, default_missing_value = STDOUT)]
    json: Option<PathBuf>,
}

/// For commands that print a table or JSON. A word after a blank is the next argument, as in
/// `--json net.csv`, unless the command has no room for one more.
#[derive(Debug, Clone, Default, Args)]
pub struct JsonOutputArgs {
    /// Print JSON, or write it to FILE and print the usual text
    #[arg(long, value_name = "FILE", num_args = 0..=1, require_equals = true, default_missing_value = STDOUT)]
    json: Option<PathBuf>,
}

impl JsonReportArgs {
    /// Checks that the JSON output file is writable, so that a long-running command can fail early.
    pub fn check(&self) -> anyhow::Result<()> {
        let Some(file) = &self.json else {
            return Ok(());
        };
        storage::check(file)
            .map_err(|error| anyhow::anyhow!("--json {}: {}", shown_path(file), error.error))
    }

    /// Returns `true` if `--json` was given.
    pub fn is_wanted(&self) -> bool {
        self.json.is_some()
    }

    /// Returns the stream for human-readable text: standard error if standard output carries JSON.
    pub fn text<'a>(&self, out: &'a mut dyn Write) -> Box<dyn Write + 'a> {
        if is_output(self.json.as_deref()) {
            Box::new(terminal::errors())
        } else {
            Box::new(out)
        }
    }

    /// Writes the JSON document, if it was requested.
    pub fn write(&self, document: impl FnOnce() -> String) -> Result<(), WriteError> {
        self.json
            .as_deref()
            .map_or(Ok(()), |file| put(file, &document()))
    }
}

impl JsonOutputArgs {
    /// Writes the JSON document, if it was requested. Returns `true` if it was written to `out`, in
    /// which case it replaces the text output.
    pub fn write_instead_of_text(
        &self,
        out: &mut dyn Write,
        document: impl FnOnce() -> String,
    ) -> anyhow::Result<bool> {
        let Some(file) = &self.json else {
            return Ok(false);
        };
        if storage::is_output(file) {
            out.write_all(terminal::json(&document()).as_bytes())?;
            return Ok(true);
        }
        storage::write(file, document())?;
        Ok(false)
    }

    /// Like [`JsonOutputArgs::write_instead_of_text`], but appends a single line to a stream of
    /// JSON lines.
    pub fn write_line_instead_of_text(
        &self,
        out: &mut dyn Write,
        line: impl FnOnce() -> String,
    ) -> anyhow::Result<bool> {
        let Some(file) = &self.json else {
            return Ok(false);
        };
        if storage::is_output(file) {
            out.write_all(terminal::json(&line()).as_bytes())?;
            return Ok(true);
        }
        storage::append(file, line().as_bytes())?;
        Ok(false)
    }

    /// Returns the same option for a command that prints its text in any case.
    pub fn beside_text(&self) -> JsonReportArgs {
        JsonReportArgs {
            json: self.json.clone(),
        }
    }

    /// Returns `true` if `--json` was given.
    pub fn is_wanted(&self) -> bool {
        self.json.is_some()
    }

    /// Returns `true` if the JSON goes to standard output.
    pub fn is_printed(&self) -> bool {
        is_output(self.json.as_deref())
    }

    /// Creates the value of a bare `--json` (print to standard output) if `is_wanted` is set, and
    /// that of an absent option otherwise.
    pub fn printed(is_wanted: bool) -> Self {
        Self {
            json: is_wanted.then(|| STDOUT.into()),
        }
    }
}

fn is_output(file: Option<&Path>) -> bool {
    file.is_some_and(storage::is_output)
}

fn put(file: &Path, text: &str) -> Result<(), WriteError> {
    if storage::is_output(file) {
        storage::write(file, terminal::json(text))
    } else {
        storage::write(file, text)
    }
}

/// Parses `arguments` after replacing the range from `flag` up to `next` with `--json=VALUE`.
fn parse_with_json<C: Parser>(
    command: &mut Command,
    arguments: &[OsString],
    flag: usize,
    value: &OsStr,
    next: usize,
) -> Result<(C, ArgMatches), clap::Error> {
    let joined: OsString = [OsStr::new("--json="), value].into_iter().collect();
    let all: Vec<OsString> = arguments[..flag]
        .iter()
        .cloned()
        .chain([joined])
        .chain(arguments[next..].iter().cloned())
        .collect();
    parse_with_matches(command, &all)
}

/// Parses a command line, deciding whether the argument after `--json` is its file.
///
/// The argument is treated as positional if the command line is valid that way, and as the file
/// otherwise. An argument that ends in `.json` is tried as the file first, since no policy or lab
/// has such a name. `command` is that of `C`; callers keep it, as it is slow to build.
pub fn parse<C: Parser>(
    command: &mut Command,
    arguments: &[OsString],
) -> Result<(C, ArgMatches), clap::Error> {
    let end = arguments
        .iter()
        .position(|argument| argument == "--")
        .unwrap_or(arguments.len());
    let flag = arguments[..end]
        .iter()
        .position(|argument| argument == "--json");
    let Some((flag, argument)) =
        flag.and_then(|flag| Some((flag, arguments[..end].get(flag + 1)?)))
    else {
        return parse_with_matches(command, arguments);
    };
    if Path::new(argument)
        .extension()
        .is_some_and(|extension| extension == "json")
        && let Ok(parsed) = parse_with_json(command, arguments, flag, argument, flag + 2)
        && has_json_option(&parsed.1)
    {
        return Ok(parsed);
    }
    parse_with_matches(command, arguments).or_else(|error| {
        if !matches!(
            error.kind(),
            ErrorKind::UnknownArgument
                | ErrorKind::MissingRequiredArgument
                | ErrorKind::ArgumentConflict
        ) {
            return Err(error);
        }
        parse_with_json(command, arguments, flag, argument, flag + 2)
            .or_else(|_| parse_with_json(command, arguments, flag, STDOUT.as_ref(), flag + 1))
            .map_err(|_| error)
    })
}

/// Returns `false` if `--json` is an argument of the user's program, as in `wrap curl --json`.
fn has_json_option(matches: &ArgMatches) -> bool {
    match matches.subcommand() {
        Some((_, inner)) => has_json_option(inner),
        None => matches.ids().any(|id| id == "json"),
    }
}

/// Like `try_parse_from`, but also returns the matches.
fn parse_with_matches<C: Parser>(
    command: &mut Command,
    arguments: &[OsString],
) -> Result<(C, ArgMatches), clap::Error> {
    let matches = command.try_get_matches_from_mut(arguments)?;
    let parsed = C::from_arg_matches(&matches).map_err(|error| error.format(command))?;
    Ok((parsed, matches))
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use clap::CommandFactory;

    use super::*;

    #[derive(Debug, Parser)]
    enum Tool {
        Verify {
            #[arg(required_unless_present = "example")]
            matrix: Option<PathBuf>,
            #[arg(long, conflicts_with = "matrix")]
            example: bool,
            #[command(flatten)]
            json: JsonReportArgs,
        },
        Measure {
            #[command(flatten)]
            json: JsonReportArgs,
        },
        Check {
            matrix: PathBuf,
            #[command(flatten)]
            json: JsonOutputArgs,
        },
        Status {
            #[command(flatten)]
            json: JsonOutputArgs,
        },
        Policies {
            name: Option<PathBuf>,
            #[command(flatten)]
            json: JsonOutputArgs,
        },
    }

    fn path_text(path: Option<PathBuf>) -> String {
        path.unwrap_or_default().display().to_string()
    }

    /// Parses a command line and returns its matrix argument and its `--json` value.
    fn read(line: &str) -> Option<(String, String)> {
        let arguments: Vec<OsString> = std::iter::once("tool")
            .chain(line.split(' '))
            .map(OsString::from)
            .collect();
        let (matrix, json) = match parse::<Tool>(&mut Tool::command(), &arguments).ok()?.0 {
            Tool::Verify { matrix, json, .. } => (matrix, json.json),
            Tool::Measure { json } => (None, json.json),
            Tool::Check { matrix, json } => (Some(matrix), json.json),
            Tool::Status { json } => (None, json.json),
            Tool::Policies { name, json } => (name, json.json),
        };
        Some((path_text(matrix), path_text(json)))
    }

    #[test]
    fn json_file_is_optional() {
        for (line, matrix, json) in [
            ("verify net.csv --json out.json", "net.csv", "out.json"),
            ("verify --json out.json net.csv", "net.csv", "out.json"),
            ("verify net.csv --json -", "net.csv", "-"),
            ("verify net.csv --json out", "net.csv", "out"),
            ("verify --json out net.csv", "net.csv", "out"),
            ("verify --example --json out", "", "out"),
            ("measure --json out.json", "", "out.json"),
            ("measure --json out", "", "out"),
            ("check --json net.csv", "net.csv", "-"),
            ("check net.csv --json", "net.csv", "-"),
            ("check - --json", "-", "-"),
            ("check --json net.json", "net.json", "-"),
            ("status --json", "", "-"),
            ("policies --json search", "search", "-"),
            // Forms with an omitted file or with `=`.
            ("verify net.csv --json", "net.csv", "-"),
            ("verify --json net.csv", "net.csv", "-"),
            ("verify --json=out.json net.csv", "net.csv", "out.json"),
            ("measure --json", "", "-"),
            ("check net.csv --json out.json", "net.csv", "out.json"),
            ("check --json out.json net.csv", "net.csv", "out.json"),
            ("check --json=out.json net.csv", "net.csv", "out.json"),
            ("status --json out.json", "", "out.json"),
            ("policies --json out.json", "", "out.json"),
            ("policies search --json out.json", "search", "out.json"),
        ] {
            assert_eq!(
                read(line),
                Some((matrix.to_owned(), json.to_owned())),
                "{line}"
            );
        }
        for wrong in [
            "verify --json",
            "verify a b --json",
            "check a b c --json",
            "status --json a b",
            "status a --json",
        ] {
            assert_eq!(read(wrong), None, "{wrong}");
        }
    }
}
