//! Tests of the help, its examples, the README, completions, man pages and `--version`.

use std::io::Write;
use std::path::Path;
use std::process::{Command, Output, Stdio};

use clap::CommandFactory;
use longhaul::Cli;
use longhaul_harness::programs;

use crate::documented_commands::{commands_in, parse_error};

/// Maximum number of lines that `-h` prints.
const MAX_SHORT_LINES: usize = 40;

/// Maximum width of a line of help, in characters.
const MAX_WIDTH: usize = 100;

fn longhaul(args: &[&str], columns: usize) -> Output {
    let mut command = Command::new(env!("CARGO_BIN_EXE_longhaul"));
    command
        .args(args)
        .env("COLUMNS", columns.to_string())
        .env_remove("NO_COLOR")
        .stdin(Stdio::null());
    command.output().unwrap()
}

fn printed(args: &[&str], columns: usize) -> String {
    let output = longhaul(args, columns);
    assert!(
        output.status.success(),
        "{args:?}: {}",
        String::from_utf8_lossy(&output.stderr)
    );
    assert!(
        output.stderr.is_empty(),
        "{args:?}: {}",
        String::from_utf8_lossy(&output.stderr)
    );
    String::from_utf8(output.stdout).unwrap()
}

/// Returns every visible command with its subcommand path. The first is `longhaul` itself, with an
/// empty path.
fn commands() -> Vec<(Vec<String>, clap::Command)> {
    let mut found = vec![(vec![], Cli::command())];
    let mut index = 0;
    while index < found.len() {
        let (args, command) = &found[index];
        let subcommands: Vec<_> = command
            .get_subcommands()
            .filter(|command| !command.is_hide_set())
            .map(|command| {
                (
                    [args.as_slice(), &[command.get_name().to_owned()]].concat(),
                    command.clone(),
                )
            })
            .collect();
        found.extend(subcommands);
        index += 1;
    }
    found
}

/// Returns the lines between "Examples:" and the next blank line.
fn examples(help: &str) -> Vec<&str> {
    let start = help
        .lines()
        .skip_while(|line| !["Examples:", "Example:"].contains(line));
    start.skip(1).take_while(|line| !line.is_empty()).collect()
}

#[test]
fn help_examples_parse_and_fit_line_width() {
    let commands = commands();
    assert!(commands.len() > 20, "{}", commands.len());
    for (args, _) in &commands {
        let mut args: Vec<&str> = args.iter().map(String::as_str).collect();
        args.push("--help");
        let context = args.join(" ");
        let help = printed(&args, 200);
        let narrow = printed(&args, 80);
        assert!(!help.contains('\x1b'), "{context}: colours in a pipe");
        for (help, max_width) in [(&help, MAX_WIDTH), (&narrow, 80)] {
            for line in help.lines() {
                assert!(
                    line.chars().count() <= max_width,
                    "{context}: wider than {max_width} letters: {line}"
                );
            }
        }
        let examples = examples(&help);
        assert!(!examples.is_empty(), "{context}: no example");
        for example in examples {
            assert!(
                narrow.lines().any(|line| line == example),
                "{context}: wraps on 80 columns: {example}"
            );
            let commands = commands_in(example);
            assert!(!commands.is_empty(), "{context}: {example}");
            for command in commands {
                assert_eq!(parse_error(&command), None, "{context}: {example}");
            }
        }
    }
}

/// `-h` shows only the common options and a few examples, which roughly fit on one screen.
#[test]
fn short_help_fits_line_limit() {
    for (args, _) in commands() {
        let mut args: Vec<&str> = args.iter().map(String::as_str).collect();
        args.push("-h");
        let help = printed(&args, 80);
        assert!(
            help.lines().all(|line| line.chars().count() <= 80),
            "{help}"
        );
        assert!(help.lines().count() <= MAX_SHORT_LINES, "{args:?}: {help}");
    }
    let overview = printed(&["-h"], 80);
    assert!(overview.lines().count() < 30, "{overview}");
    for command in [
        "verify", "lab", "ci", "apply", "status", "run", "report", "heal", "doctor",
    ] {
        assert!(overview.contains(&format!("\n  {command} ")), "{overview}");
    }
    let apply = printed(&["apply", "-h"], 80);
    assert!(apply.contains("  --split-rtt "), "{apply}");
    assert!(!apply.contains("--force"), "{apply}");
    let short = printed(&["verify", "-h"], 80);
    let whole = printed(&["verify", "--help"], 80);
    assert!(!short.contains("--kubeconfig") && whole.contains("\nKubernetes:\n"));
    assert_eq!(printed(&["help", "verify"], 80), whole);
}

/// Asserts that a description starts with a capital letter, has no leading article, and has no full
/// stop.
fn assert_style(context: &str, text: Option<String>) {
    let text = text.unwrap_or_else(|| panic!("{context} is not described"));
    let first = text.chars().next().unwrap();
    assert!(
        (first.is_uppercase() || first.is_ascii_digit()) && !text.ends_with('.'),
        "{context}: {text}"
    );
    let starts_with_article = ["The ", "A ", "An "]
        .iter()
        .any(|article| text.starts_with(article));
    assert!(
        !starts_with_article || context.contains("backend"),
        "{context}: {text}"
    );
}

#[test]
fn descriptions_have_consistent_style() {
    for (args, command) in commands() {
        let context = args.join(" ");
        assert_style(&context, command.get_about().map(ToString::to_string));
        for argument in command
            .get_arguments()
            .filter(|argument| !argument.is_hide_set())
        {
            let context = format!("{context} {}", argument.get_id());
            assert_style(&context, argument.get_help().map(ToString::to_string));
            for value in argument.get_possible_values() {
                if let Some(help) = value.get_help() {
                    assert_style(
                        &format!("{context} {} of backend", value.get_name()),
                        Some(help.to_string()),
                    );
                }
            }
        }
    }
}

#[test]
fn help_names_the_testbeds_that_a_command_takes() {
    let all =
        "--hosts NAMES|FILE [--push], --containers NAMES, --compose FILE, --kube [--pods SELECTOR]";
    for command in
        "verify apply set partition heal replay status measure watch clear panic".split(' ')
    {
        let help = printed(&[command, "-h"], 100);
        assert!(help.contains(all), "{help}");
    }

    assert!(printed(&["run", "-h"], 100).contains("--hosts NAMES|FILE [--push], --kube\n"));
    let help = printed(&["run", "--help"], 100);
    for refused in ["--compose", "--containers", "--project", "--pods"] {
        assert!(!help.contains(refused), "{help}");
    }
}

#[test]
fn usage_errors_are_helpful() {
    for (args, expected) in [
        (&["verfy"][..], "tip: a similar subcommand exists: 'verify'"),
        (&["delay"], "`longhaul apply`"),
        (&["init"], "`longhaul example DIR`"),
        (&["set", "a", "b", "--latency", "5ms"], "tip: use --delay"),
        (&["apply", "--latency=5ms"], "tip: use --delay"),
        (&["lab", "up", "DB,db", "--rtt=5ms"], "`db` is repeated"),
        (&["lab", "up", "a,localhost", "--rtt=5ms"], "`localhost` is"),
        (&["lab", "up", "a,b c", "--rtt=5ms"], "not a host name"),
        (&["lab", "up", "a,b"], "add their delay, as in --delay 50ms"),
        (
            &["lab", "up", "a.csv", "--rtt=5ms"],
            "need a list of two or more nodes",
        ),
        (
            &["lab", "up", "aws:us-east-1,eu-west-1", "--rtt=5ms"],
            "need a list of two or more nodes",
        ),
        (
            &["lab", "up", "a,a", "--rtt=5ms"],
            "invalid list of nodes `a,a`",
        ),
        (
            &["lab", "up", "a,", "--rtt=5ms"],
            "invalid list of nodes `a,`",
        ),
        (
            &["replay", "--latency=5ms"],
            "`longhaul set FROM TO --delay",
        ),
        (
            &["apply", "a.csv", "--loss", "101%"],
            "invalid value '101%'",
        ),
        (&["apply", "a.csv", "--rate", "10"], "invalid value '10'"),
        (
            &["apply", "a.csv", "--rate", "fast"],
            "no file of that name either",
        ),
        (&["apply", "--loss", "1%"], "`longhaul set '*' '*'`"),
        (&["lab", "stop"], "`longhaul lab down`"),
        (&["set", "a", "b"], "\n  a change, such as --delay"),
        (&["verify"], "<MATRIX>"),
        (
            &["verify", "a.csv", "--probes", "0"],
            "0 is not in 1..=100000",
        ),
        (
            &["verify", "a.csv", "--tolerance", "much"],
            "such as 5%, 1ms or 5%,1ms",
        ),
        (
            &["verify", "a.csv", "--interval", "1h"],
            "invalid value '1h' for '--interval <DURATION>'",
        ),
    ] {
        let output = longhaul(args, 80);
        assert_eq!(output.status.code(), Some(2), "{args:?}");
        assert!(output.stdout.is_empty(), "{args:?}");
        let stderr = String::from_utf8(output.stderr).unwrap();
        assert!(stderr.contains(expected), "{args:?}: {stderr}");
    }
}

#[test]
fn version_includes_revision() {
    let version = printed(&["--version"], 80);
    let rest = version
        .strip_prefix(concat!("longhaul ", env!("CARGO_PKG_VERSION")))
        .unwrap();
    // A build from a source archive has no revision.
    let git = Command::new("git")
        .args(["rev-parse", "HEAD"])
        .current_dir(env!("CARGO_MANIFEST_DIR"))
        .output();
    if git.is_ok_and(|git| git.status.success()) {
        let revision = rest
            .trim()
            .strip_prefix('(')
            .unwrap()
            .strip_suffix(')')
            .unwrap();
        assert!(
            revision.len() == 12 && revision.chars().all(|digit| digit.is_ascii_hexdigit()),
            "{version}"
        );
    }
}

/// Pipes `text` through `program`, asserts that it succeeds, and returns its output. Returns `None`
/// if the program is missing.
fn pipe_through(program: &str, arguments: &[&str], text: &str) -> Option<String> {
    let mut child = Command::new(programs::find_or_skip(program)?)
        .args(arguments)
        .stdin(Stdio::piped())
        .stdout(Stdio::piped())
        .stderr(Stdio::piped())
        .spawn()
        .unwrap();
    child
        .stdin
        .take()
        .unwrap()
        .write_all(text.as_bytes())
        .unwrap();
    let output = child.wait_with_output().unwrap();
    let stderr = String::from_utf8(output.stderr).unwrap();
    assert!(
        output.status.success() && stderr.is_empty(),
        "{program} {arguments:?}: {stderr}"
    );
    Some(String::from_utf8(output.stdout).unwrap())
}

/// Returns the shell completions for the last word of a command line.
fn candidates(folder: &Path, line: &str) -> Vec<String> {
    let args: Vec<&str> = line.split(' ').collect();
    let mut command = Command::new(env!("CARGO_BIN_EXE_longhaul"));
    let output = command
        .arg("--")
        .args(&args)
        .current_dir(folder)
        .env("LONGHAUL_COMPLETE", "bash")
        .env("_CLAP_COMPLETE_INDEX", (args.len() - 1).to_string())
        .env("LONGHAUL_RUNTIME_DIR", folder.join("run"))
        .output()
        .unwrap();
    assert!(output.status.success(), "{line}: {output:?}");
    let found = String::from_utf8(output.stdout).unwrap();
    found.lines().map(str::to_owned).collect()
}

#[test]
fn completes_commands_policies_and_plans() {
    let folder = tempfile::tempdir().unwrap();
    for name in ["plan.yaml", "notes.txt"] {
        std::fs::write(folder.path().join(name), "").unwrap();
    }
    for (line, expected) in [
        ("longhaul lab ex", "exec"),
        ("longhaul verify --spl", "--split-rtt"),
        ("longhaul verify --backend us", "userspace"),
        ("longhaul policies round", "round-robin"),
        ("longhaul place --policy sear", "search"),
        ("longhaul run pl", "plan.yaml"),
    ] {
        assert_eq!(candidates(folder.path(), line), [expected], "{line}");
    }
    assert_eq!(candidates(folder.path(), "longhaul run no"), [""; 0]);
    assert!(
        candidates(folder.path(), "longhaul lab down ")
            .iter()
            .all(|word| word.starts_with('-'))
    );
}

#[test]
fn completions_work_in_bash() {
    for shell in ["bash", "zsh", "fish", "elvish", "powershell"] {
        let script = printed(&["completions", shell], 80);
        assert!(script.contains("LONGHAUL_COMPLETE"), "{shell}: {script}");
    }
    let program = Path::new(env!("CARGO_BIN_EXE_longhaul")).parent().unwrap();
    let script = printed(&["completions", "bash"], 80);
    let session = format!(
        "PATH='{}':$PATH\n{script}COMP_WORDS=(longhaul lab ex); COMP_CWORD=2\n\
         _clap_complete_longhaul longhaul ex lab; echo \"${{COMPREPLY[@]}}\"",
        program.display()
    );
    if let Some(completed) = pipe_through("bash", &["--norc"], &session) {
        assert_eq!(completed.trim(), "exec");
    }
}

#[test]
fn every_command_has_man_page() {
    let folder = tempfile::tempdir().unwrap();
    let made = folder.path().join("man/man1");
    printed(&["man", made.to_str().unwrap()], 80);
    for (args, command) in commands() {
        let name = std::iter::once("longhaul".to_owned())
            .chain(args)
            .collect::<Vec<_>>()
            .join("-");
        let page = std::fs::read_to_string(made.join(format!("{name}.1")))
            .unwrap_or_else(|_| panic!("no page {name}"));
        for section in [".TH ", ".SH NAME", ".SH SYNOPSIS", ".SH EXAMPLES\n.nf\n"] {
            assert!(page.contains(section), "{name}: {section}");
        }
        if let Some(text) = pipe_through(
            "groff",
            &["-man", "-Tutf8", "-Kutf8", "-ww", "-P-cbu"],
            &page,
        ) {
            let lines: Vec<&str> = text.lines().map(str::trim).collect();
            for example in examples(&command.get_after_help().unwrap().to_string()) {
                assert!(lines.contains(&example.trim()), "{name}: {example}\n{text}");
            }
        }
    }
    let pages = std::fs::read_dir(&made).unwrap().count();
    let hidden = std::fs::read_dir(&made)
        .unwrap()
        .filter(|page| page.as_ref().unwrap().path().ends_with("traffic.1"));
    assert_eq!(hidden.count(), 0);
    assert!(pages >= commands().len(), "{pages}");
}

#[test]
fn output_options_are_consistent() {
    for (args, command) in commands() {
        for option in command.get_arguments() {
            let names = option.get_long_and_visible_aliases().into_iter().flatten();
            let names: Vec<&str> = names
                .chain(option.get_all_aliases().into_iter().flatten())
                .collect();
            if names.contains(&"out") || names.contains(&"output") {
                assert!(names == ["output"], "{args:?}: {names:?}");
            }
            if names.contains(&"json") {
                let values = option.get_num_args().unwrap();
                assert_eq!(
                    (values.min_values(), values.max_values()),
                    (0, 1),
                    "{args:?}: --json with and without a file"
                );
            }
        }
    }
}

fn run_in(folder: &Path, line: &str) -> Output {
    Command::new(env!("CARGO_BIN_EXE_longhaul"))
        .args(line.split(' '))
        .current_dir(folder)
        .stdin(Stdio::null())
        .output()
        .unwrap()
}

#[test]
fn outputs_do_not_overwrite_unrelated_files() {
    const MATRIX: &str = ",a,b\na,0,20\nb,20,0\n";
    let folder = tempfile::tempdir().unwrap();
    for (line, file) in [
        ("replay --every 1s --json mine.csv a.csv b.csv", "mine.csv"),
        ("matrix check --json=mine.csv a.csv", "mine.csv"),
        ("matrix convert a.csv -o mine.csv", "mine.csv"),
        ("matrix plot a.csv -o mine.svg", "mine.svg"),
        ("matrix plot a.csv -o mine.png", "mine.png"),
        ("matrix plot a.csv -o mine.pdf", "mine.pdf"),
        ("matrix generate random --nodes 3 -o mine.json", "mine.json"),
        ("doctor --json=mine.json", "mine.json"),
    ] {
        for name in ["a.csv", "b.csv", file] {
            std::fs::write(folder.path().join(name), MATRIX).unwrap();
        }
        let path = folder.path().join(file);
        let refused = run_in(folder.path(), line);
        let stderr = String::from_utf8(refused.stderr).unwrap();
        assert_eq!(refused.status.code(), Some(2), "{line}: {stderr}");
        assert!(
            stderr.contains(&format!("would replace {file}")) && stderr.contains("add --force"),
            "{line}: {stderr}"
        );
        assert_eq!(std::fs::read(&path).unwrap(), MATRIX.as_bytes(), "{line}");
        if line.starts_with("replay") {
            // Skip this command, which would need a running lab once `--force` is given.
            continue;
        }
        assert!(
            run_in(folder.path(), &format!("{line} --force"))
                .status
                .code()
                < Some(2),
            "{line} --force"
        );
        assert_ne!(
            std::fs::read(&path).unwrap(),
            MATRIX.as_bytes(),
            "{line} --force"
        );
        // Results are replaced by later ones, whereas a user may have edited a matrix.
        let is_matrix = line.starts_with("matrix convert") || line.starts_with("matrix generate");
        assert_eq!(
            run_in(folder.path(), line).status.code() == Some(2),
            is_matrix,
            "{line}: its own output"
        );
    }
    for line in [
        "load http://127.0.0.1:1/ --csv new --json=new",
        "measure --append new --csv new",
    ] {
        let error = String::from_utf8(run_in(folder.path(), line).stderr).unwrap();
        assert!(
            error.contains("two outputs would be written to new"),
            "{error}"
        );
    }
}
