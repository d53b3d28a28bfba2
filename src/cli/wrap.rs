//! `longhaul wrap`: runs one command over an impaired network.

use std::ffi::OsString;
use std::fs::File;
use std::io::ErrorKind;
use std::os::unix::process::ExitStatusExt;
use std::path::{Path, PathBuf};
use std::process::{Command, ExitCode};

use anyhow::{Context, ensure};
use clap::{ArgGroup, Args};
use nix::libc::SIGINT;

use super::job_options::{JobCriteriaArgs, conclude};
use super::matrix::print_note;
use super::path_options::PathOptions;
use super::selector_options::SelectorOptions;
use super::shared_args::table_text;
use super::trace_selection::TimeWindowArgs;
use super::wrap_messages::{
    depends_on_tcp, describe_network, misplaced_option, start_remedy, summary_lines,
};
use longhaul_agent::intent::NodeIntent;
use longhaul_console::output;
use longhaul_core::message::Message;
use longhaul_core::sanitize::shown_path;
use longhaul_core::topology::NodeName;
use longhaul_core::{remedy, storage};
use longhaul_formats::{ReadOptions, cloud_selection, open_regular_file, read_bytes};
use longhaul_jobs::wrap;
use longhaul_jobs::wrap::{PublishedPort, ServerSelection, WrapConfig, WrappedNetwork};
use longhaul_netns::Lab;
use longhaul_netns::exec::SignalForwarder;
use longhaul_network::intended::{IntendedNetwork, NameScope, Regions, Rules};
use longhaul_network::timeline::{Timeline, TraceInput};
use longhaul_replay::loading::wrapped_trace::{self, parse_ends};
use longhaul_shaping::{BackendChoice, Row};
use longhaul_testbed::Testbed;
use longhaul_testbed::evidence::{JobEvidence, judge};
use longhaul_testbed::port::ConnectedTestbed;

/// Run a command over a slow or lossy network, including localhost.
#[derive(Debug, Args)]
#[command(group = ArgGroup::new("change").multiple(true))]
#[command(override_usage = "longhaul wrap [OPTIONS] [-- COMMAND...]")]
#[command(after_help = "\
Examples:
  longhaul wrap --rtt 100ms --loss 1% -- curl localhost:8080
  longhaul wrap --up 1mbit --down 20mbit                  # a shell
  longhaul wrap --only 5432 --rtt 80ms -- npm test        # only the database
  longhaul wrap --publish 5173 --profile 3g -- npm start  # browser outside
  longhaul wrap --between aws:us-east-1,eu-west-1 -- ./test.sh
  longhaul wrap --trace day.csv --path paris,tokyo -- ./test.sh

The command reaches its own servers, those on this machine's loopback interface, and the internet.
Delay, loss and rate apply to each direction; the side that opens a connection is the client.
Inside or from a second terminal, `longhaul set --rtt 300ms`, `partition`, `reject 5432` and
`heal` change the network. Unix sockets are not impaired.

Exit code: the command's own; 127 if it is not found; 2 an input or system error, or the command
passed although delays were missing or late, or a fault or named server met no traffic.")]
#[command(mut_arg("since", |arg| arg.requires("trace")))]
#[command(mut_arg("until", |arg| arg.requires("trace")))]
#[command(mut_arg("up", |arg| arg.help("Bandwidth for all that clients send, such as 1mbit")))]
#[command(mut_arg("down", |arg| arg.help("Bandwidth for all that clients receive")))]
#[command(mut_arg("only", |arg| arg.value_name("SERVERS").help("Impair only these: PORT, HOST or HOST:PORT, separated by commas").long_help(None)))]
#[command(mut_arg("except", |arg| arg.value_name("SERVERS").help("Leave these unimpaired, in the same form")))]
pub(super) struct WrapArgs {
    #[command(flatten)]
    options: PathOptions,
    #[command(flatten)]
    selectors: SelectorOptions,
    /// Open a TCP server inside to this machine, as 5173 or 8080:5173
    #[arg(long, short, value_name = "PORT", value_delimiter = ',')]
    publish: Vec<PublishedPort>,
    /// Use the delay of two cloud regions, as in aws:us-east-1,eu-west-1
    #[arg(long, value_name = "REGIONS", conflicts_with_all = ["trace", "path", "since", "until"])]
    between: Option<String>,
    /// Follow a recording: a CSV trace (time,rtt… or of `measure --append`), or a Mahimahi trace
    #[arg(long, value_name = "FILE")]
    trace: Option<PathBuf>,
    /// Nodes of the trace that stand for the client and the server [default: its only two]
    #[arg(long, value_name = "CLIENT,SERVER", requires = "trace", value_parser = parse_ends)]
    path: Option<[NodeName; 2]>,
    #[command(flatten)]
    window: TimeWindowArgs,
    /// Name by which `set` and others find this among several networks
    #[arg(long)]
    name: Option<String>,
    /// Write the command's packets to a pcap file
    #[arg(long, value_name = "FILE")]
    capture: Option<PathBuf>,
    #[command(flatten)]
    criteria: JobCriteriaArgs,
    /// Program and its arguments, after `--` [default: $SHELL]
    #[arg(trailing_var_arg = true, value_name = "COMMAND")]
    command: Vec<OsString>,
}

/// The bridge passes packets between loopback addresses, for which netem has no rules.
const BACKENDS: [BackendChoice; 2] = [BackendChoice::Userspace; 2];

/// Maximum number of ports for which `--publish` is suggested.
const MAX_PUBLISH_HINTS: usize = 3;

/// Marks the prompt of Bash, whose start-up files overwrite an inherited `PS1`.
const MARK_PROMPT: &str = r#"PS1="(wrap) ${PS1#"(wrap) "}""#;

impl WrapArgs {
    fn has_impairments(&self) -> bool {
        !self.options.is_empty() || self.trace.is_some() || self.between.is_some()
    }

    fn timeline(&self, file: &Path, scope: &NameScope) -> anyhow::Result<Timeline> {
        let text;
        let recording = open_regular_file(file).and_then(TraceInput::from_recording);
        let input = if let Some(recording) = recording {
            recording
        } else {
            text = table_text(file)?;
            TraceInput::from_text(&text)
        };
        let timeline = wrapped_trace::load(
            file,
            input,
            self.window.selection(),
            self.path.clone(),
            scope,
            &print_note,
        )?;
        Ok(timeline)
    }

    fn opening_line(&self, scope: &NameScope, rows: &[Row], lab: &str) -> String {
        let mut parts = vec![describe_network(scope, rows, self.options.profile)];
        parts.extend(
            self.trace
                .as_deref()
                .map(|file| format!("then as in {}", shown_path(file))),
        );
        for (word, selectors) in [
            ("only", &self.selectors.only),
            ("except", &self.selectors.except),
        ] {
            if !selectors.is_empty() {
                let texts: Vec<String> = selectors.iter().map(ToString::to_string).collect();
                parts.push(format!("{word} {}", texts.join(",")));
            }
        }
        for PublishedPort {
            address,
            local,
            port,
        } in &self.publish
        {
            let outside = address.map_or_else(
                || format!("localhost:{local}"),
                |host| std::net::SocketAddr::new(host, *local).to_string(),
            );
            parts.push(format!("port {port} is published at {outside}"));
        }
        if depends_on_tcp(rows)
            && let Some(tcp) = longhaul_netns::lab_tcp_settings(lab)
        {
            parts.push(format!("TCP {}", tcp.congestion));
        }
        if self.name.is_some() || output::is_verbose() {
            parts.push(format!("lab {lab}"));
        }
        format!("longhaul: {}", parts.join("; "))
    }

    fn program(&self) -> Command {
        if let Some((program, arguments)) = self.command.split_first() {
            let mut command = Command::new(program);
            command.args(arguments);
            return command;
        }
        let shell = std::env::var_os("SHELL").filter(|shell| !shell.is_empty());
        let mut command = Command::new(shell.unwrap_or_else(|| "sh".into()));
        let mut hook = std::env::var_os("PROMPT_COMMAND").unwrap_or_default();
        hook.push("\n");
        hook.push(MARK_PROMPT);
        command.env("PROMPT_COMMAND", hook);
        command
    }
}

/// Returns the rows with the delays between two cloud regions.
fn region_rows(regions: &str, scope: &NameScope) -> anyhow::Result<Vec<Row>> {
    const FORM: &str = "--between takes two regions of one cloud, as in aws:us-east-1,eu-west-1; \
                        `longhaul networks` lists them";
    let source = Path::new(regions);
    ensure!(cloud_selection(source).is_some(), FORM);
    let network = IntendedNetwork::load(source, ReadOptions::default(), read_bytes)?;
    ensure!(network.matrix().names().len() == 2, FORM);
    Ok((0..2)
        .map(|from| Row::from_matrix(network.matrix(), &scope.nodes, from))
        .collect())
}

fn create_capture(file: &Path) -> anyhow::Result<File> {
    ensure!(
        !storage::is_output(file),
        "standard output belongs to the command; name a file for --capture"
    );
    File::create(file)
        .map_err(remedy::writing)
        .with_context(|| format!("cannot write {}", shown_path(file)))
}

pub(super) fn run(args: &WrapArgs) -> anyhow::Result<ExitCode> {
    let scope = NameScope::new(&wrap::nodes(), &Regions::default());
    let timeline = args
        .trace
        .as_deref()
        .map(|file| args.timeline(file, &scope))
        .transpose()?;
    ensure!(
        args.between.is_none() || !args.options.replaces_delay(),
        "--rtt or --delay replaces the delay of --between; remove one, or add to it, as in --rtt +20ms"
    );
    let base = match (&timeline, &args.between) {
        (Some(timeline), _) => wrapped_trace::first_rows(timeline, &scope),
        (None, Some(regions)) => region_rows(regions, &scope)?,
        (None, None) => vec![Row::default(); 2],
    };
    let mut rules = Rules::default();
    for change in args.options.wrapped_changes()? {
        rules.record(&change, &scope, &Regions::default(), &base)?;
    }
    let (rows, definitions) = rules.as_base(&scope, &base);
    let selection = ServerSelection::resolve(&args.selectors.only, &args.selectors.except)?;
    let name = args
        .name
        .clone()
        .unwrap_or_else(longhaul_netns::lab_lookup::wrapper_name);
    let (mut lab, reach) = wrap::start_lab(&name, &rows)?;
    let config = WrapConfig {
        has_outside: reach.has_outside(),
        selection,
        published: args.publish.clone(),
        capture: args.capture.as_deref().map(create_capture).transpose()?,
    };
    if let Some(timeline) = &timeline {
        ConnectedTestbed::from(Lab::connect(&name)?).fit_tcp_buffers_to_steps(timeline)?;
    }
    let testbed: &mut dyn Testbed = &mut lab;
    match timeline {
        Some(timeline) => wrapped_trace::start(testbed, &timeline, &rules, &scope, &BACKENDS)?,
        None => drop(testbed.apply(
            NodeIntent::for_all(rows.clone(), &definitions, &scope),
            &BACKENDS,
        )?),
    }
    let signals = SignalForwarder::start()?;
    let network = WrappedNetwork::connect(&mut lab, config)?;
    output::eprint([Message::result(args.opening_line(&scope, &rows, &name))]);
    output::eprint(reach.note());
    output::eprint(reach.warning());
    output::eprint(
        args.publish
            .iter()
            .filter_map(|port| args.selectors.outer_port_warning(*port)),
    );
    output::eprint(network.warnings().iter().map(Message::warning));
    if !args.has_impairments() {
        output::eprint(misplaced_option(&args.command));
    }
    run_command(args, lab, network, &signals)
}

fn run_command(
    args: &WrapArgs,
    mut lab: Lab,
    network: WrappedNetwork,
    signals: &SignalForwarder,
) -> anyhow::Result<ExitCode> {
    let command = args.program();
    let program = command.get_program().to_owned();
    if args.command.is_empty() {
        output::eprint([Message::result(
            "this shell's network is impaired until `exit`; change it with `longhaul set`",
        )]);
    }
    let child = match network.spawn(command, signals) {
        Ok(child) => child,
        Err(error) => {
            output::eprint([Message::error(format!(
                "cannot run `{}`: {error}{}",
                program.display(),
                start_remedy(&program, &error)
            ))]);
            return Ok(ExitCode::from(if error.kind() == ErrorKind::NotFound {
                127
            } else {
                126
            }));
        }
    };
    let mut hints_left = MAX_PUBLISH_HINTS;
    let status = network.wait(child, signals, move |port| {
        if hints_left > 0 {
            hints_left -= 1;
            output::eprint([Message::progress(format!(
                "note: the server on port {port} has had no connection; to reach it from outside \
                 `wrap`, add --publish {port}"
            ))]);
        }
    })?;
    let finished = network.finish(&mut lab, signals, |limit| {
        output::eprint([Message::note(format!(
            "waiting up to {} s for the command's last data; Ctrl-C drops it",
            limit.as_secs()
        ))]);
    });
    let is_interrupted = status.signal() == Some(SIGINT) || status.code() == Some(128 + SIGINT);
    let (mut evidence, lines) = match finished {
        Ok(mut summary) => {
            if !args.has_impairments() {
                summary.excuse_without_impairments();
            }
            let lines = summary_lines(&summary, is_interrupted);
            (summary.evidence, lines)
        }
        Err(error) => {
            let evidence = JobEvidence {
                breakdown: Some(error.to_string()),
                ..JobEvidence::default()
            };
            (evidence, Vec::new())
        }
    };
    drop(lab);
    if is_interrupted {
        evidence.idle_servers.clear();
    }
    let mut verdict = judge(&evidence, args.criteria.criteria());
    verdict.remarks.extend(lines);

    let code = status
        .code()
        .or_else(|| status.signal().map(|signal| 128 + signal));
    let code = code.and_then(|code| u8::try_from(code).ok()).unwrap_or(2);
    let code = conclude(&verdict, code);
    SignalForwarder::die_like(status);
    Ok(ExitCode::from(code))
}
