//! Checks that every `longhaul` command in a code block of the repository's pages parses.

use std::cell::RefCell;
use std::ffi::OsString;
use std::fs;
use std::path::{Path, PathBuf};

use clap::CommandFactory;
use clap::error::ErrorKind;
use longhaul::Cli;
use longhaul_console::json_option;

thread_local! {
    static PARSER: RefCell<clap::Command> = RefCell::new(Cli::command());
}

/// Splits a line into the words of its simple commands, much as a shell would.
fn split(line: &str) -> Vec<Vec<String>> {
    let mut commands = vec![Vec::new()];
    let mut word: Option<String> = None;
    let mut quote = None;
    for c in line.chars().chain([' ']) {
        match (quote, c) {
            (Some(mark), _) if c == mark => quote = None,
            (None, '\'' | '"') => {
                quote = Some(c);
                word.get_or_insert_default();
            }
            (None, '#') if word.is_none() => break,
            (None, ' ' | '|' | '&' | ';' | '(' | ')' | '<' | '>') => {
                // In `2>`, the word is part of the redirection.
                let word = word.take().filter(|_| c != '>');
                commands.last_mut().unwrap().extend(word);
                if c != ' ' {
                    commands.push(Vec::new());
                }
            }
            _ => word.get_or_insert_default().push(c),
        }
    }
    commands
}

/// Returns the `longhaul` commands in a line of shell, including those that another one runs.
pub(crate) fn commands_in(line: &str) -> Vec<Vec<String>> {
    let line = line.replace("cargo run -- ", "longhaul ");
    let mut found = Vec::new();
    for words in split(&line) {
        for (index, word) in words.iter().enumerate() {
            let before = index.checked_sub(1).map(|index| words[index].as_str());
            let starts_command = before.is_none_or(|before| {
                ["$", "--", "sudo", "time", "do", "run:"].contains(&before) || before.contains('=')
            });
            if word == "longhaul" && starts_command {
                found.push(words[index..].to_vec());
            }
        }
    }
    found
}

/// Returns the usage error of a command, if it has one.
pub(crate) fn parse_error(command: &[String]) -> Option<String> {
    let arguments: Vec<OsString> = command.iter().map(Into::into).collect();
    let error =
        PARSER.with_borrow_mut(|parser| json_option::parse::<Cli>(parser, &arguments).err())?;
    let is_fine = [ErrorKind::DisplayHelp, ErrorKind::DisplayVersion].contains(&error.kind());
    (!is_fine).then(|| error.to_string())
}

/// Returns the commands in a page's code blocks. In blocks with output, they follow a prompt.
fn commands_of_page(page: &str) -> Vec<Vec<String>> {
    let mut language = None;
    let mut found = Vec::new();
    for line in page.replace("\\\n", " ").lines().map(str::trim) {
        if let Some(name) = line.strip_prefix("```") {
            language = language.xor(Some(name));
        } else if language
            .is_some_and(|name| ["sh", "bash", "yaml"].contains(&name) || line.starts_with("$ "))
        {
            found.extend(commands_in(line));
        }
    }
    found
}

fn pages(folder: &Path) -> Vec<PathBuf> {
    let mut found = Vec::new();
    for entry in fs::read_dir(folder).unwrap().map(Result::unwrap) {
        let path = entry.path();
        let is_skipped = ["target", "runs", ".git"].map(OsString::from);
        if entry.file_type().unwrap().is_dir() && !is_skipped.contains(&entry.file_name()) {
            found.extend(pages(&path));
        } else if path.extension().is_some_and(|extension| extension == "md") {
            found.push(path);
        }
    }
    found
}

#[test]
fn commands_of_all_pages_parse() {
    let mut count = 0;
    let mut errors = Vec::new();
    for page in pages(Path::new(env!("CARGO_MANIFEST_DIR"))) {
        for command in commands_of_page(&fs::read_to_string(&page).unwrap()) {
            count += 1;
            if let Some(error) = parse_error(&command) {
                errors.push(format!(
                    "{}: {}\n{error}",
                    page.display(),
                    command.join(" ")
                ));
            }
        }
    }
    assert!(errors.is_empty(), "{}", errors.join("\n"));
    assert!(count > 200, "only {count} commands were found");
}

#[test]
fn wrong_commands_are_found() {
    for block in [
        "sh\nlonghaul manifests testbed --wrong | kubectl apply -f -",
        "sh\ncd first && sudo longhaul verify net.csv \\\n  --wrong # comment",
        "sh\nlonghaul lab exec a -- longhaul load --wrong",
        "sh\nLONGHAUL_LOG=debug cargo run -- doctor --wrong 2> log",
        "console\n$ longhaul run plan.yaml --only \"a b\" --wrong\nlonghaul is output here",
        "yaml\n- run: longhaul ci --wrong -- true",
    ] {
        let commands = commands_of_page(&format!("longhaul in prose\n```{block}\n```\n"));
        let errors: Vec<String> = commands
            .iter()
            .filter_map(|command| parse_error(command))
            .collect();
        assert!(
            matches!(&errors[..], [error] if error.contains("'--wrong'")),
            "{block}: {errors:?}"
        );
    }
}
