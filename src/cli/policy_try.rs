//! `longhaul policy try`: sends test queries to a policy program and shows its first invalid
//! answer.

use std::io::Write;
use std::path::{Path, PathBuf};
use std::process::ExitCode;
use std::time::{Duration, Instant};

use anyhow::Context;
use clap::{Args, Subcommand};
use longhaul_console::output;
use longhaul_core::message::Message;
use longhaul_core::units::Span;
use longhaul_external_policies::common_messages::parameters;
use longhaul_external_policies::conversation_replay::{
    ConversationReplay, ReplaySummary, SubscribedQueryKind, built_in,
};
use longhaul_external_policies::policy_process::{PolicyProcess, REPLY_TIMEOUT};
use longhaul_external_policies::{
    ProgramError, balancing_protocol, chains_protocol, placement_protocol,
};

use super::place::parse_settings;
use super::shared_args::read_text;
use super::signal_handler::end_programs_first;

/// Test a custom policy program
#[derive(Debug, Args)]
#[command(after_help = "\
Examples:
  longhaul policy try -- python3 policies/mine.py
  longhaul policy try --kind placement -- python3 policies/place.py")]
pub(super) struct PolicyArgs {
    #[command(subcommand)]
    command: PolicyCommand,
}

#[derive(Debug, Subcommand)]
enum PolicyCommand {
    Try(TryArgs),
}

/// Send test queries to a policy program, and validate its answers
#[derive(Debug, Args)]
#[command(after_help = "\
Examples:
  longhaul policy try -- python3 policies/mine.py
  longhaul policy try --set power=3 -- python3 policies/mine.py
  longhaul policy try --replay policies/talk.txt -- python3 policies/mine.py

Exit code: 0 all answers are valid, 1 an answer is invalid or missing, 2 invalid input.")]
struct TryArgs {
    /// Kind of policy that the program implements [default: balancing]
    #[arg(long, value_parser = [balancing_protocol::KIND, placement_protocol::KIND, chains_protocol::KIND], conflicts_with = "replay")]
    kind: Option<String>,
    /// Replay the queries that `longhaul run` recorded for a failed trial
    #[arg(long, value_name = "FILE")]
    replay: Option<PathBuf>,
    /// Set a parameter of the policy program, as in --set power=2
    #[arg(long, value_name = "NAME=VALUE", conflicts_with = "replay")]
    set: Vec<String>,
    /// Policy program to test, and its arguments
    #[arg(last = true, required = true, value_name = "PROGRAM")]
    program: Vec<String>,
}

pub(super) fn run(args: &PolicyArgs, out: &mut dyn Write) -> anyhow::Result<ExitCode> {
    let PolicyCommand::Try(args) = &args.command;
    let replay = replay(args)?;
    end_programs_first()?;
    let start = Instant::now();
    let replayed = match play(&replay, &args.program) {
        Ok(replayed) => replayed,
        Err((line, failure)) => {
            if let (Some(line), Some(file)) = (line, &args.replay) {
                write!(out, "{}:{line}: ", file.display())?;
            }
            writeln!(out, "{failure}")?;
            return Ok(ExitCode::from(1));
        }
    };
    let took = start.elapsed();
    out.write_all(summary(&replayed, took).as_bytes())?;
    if let Some(node) = first_dependent(&replay, &replayed, &args.program) {
        output::print(
            out,
            [Message::warning(format!(
                "the answers for {node} depend on the queries for other nodes. In a lab, \
             each node runs its own copy of the program; keep separate state for each node, and \
             draw random numbers from the node's seed"
            ))],
        )?;
    }
    Ok(ExitCode::SUCCESS)
}

fn replay(args: &TryArgs) -> anyhow::Result<ConversationReplay> {
    if let Some(file) = &args.replay {
        let text = read_text(file)?;
        return ConversationReplay::parse(&text).map_err(|problem| {
            anyhow::anyhow!("{}: {problem}", longhaul_core::sanitize::shown_path(file))
        });
    }
    let set: Vec<(String, String)> = parse_settings(&args.set)?.into_iter().collect();
    let kind = args.kind.as_deref().unwrap_or(balancing_protocol::KIND);
    built_in(kind, &parameters(&set))
        .with_context(|| format!("there are no test queries for {kind} policies"))
}

/// A policy program's failure, with the line number of the query that caused it, if any.
type QueryFailure = (Option<usize>, Box<ProgramError>);

fn play(replay: &ConversationReplay, command: &[String]) -> Result<ReplaySummary, QueryFailure> {
    let mut program = PolicyProcess::start(command, Path::new("."), REPLY_TIMEOUT)
        .map_err(|failure| (None, failure))?;
    match replay.play(&mut program) {
        Ok(replayed) => match program.end() {
            Ok(()) => Ok(replayed),
            Err(error) => Err((None, Box::new(program.failure(error)))),
        },
        Err(error) => Err((Some(error.line), Box::new(program.failure(error.cause)))),
    }
}

fn summary(replayed: &ReplaySummary, took: Duration) -> String {
    let asks = replayed
        .asks
        .map_or_else(String::new, describe_subscription);
    let each = took.as_secs_f64() * 1e3 / replayed.questions.max(1) as f64;
    let questions = replayed.questions;
    let differing = match replayed.differing {
        0 => String::new(),
        some => format!("{some} answers differ from the recorded ones\n"),
    };
    format!(
        "{asks}{questions} queries, all answers are valid; {each:.1} ms per query, including \
         start-up\n{differing}"
    )
}

/// Describes which queries a program has subscribed to.
fn describe_subscription(subscription: SubscribedQueryKind) -> String {
    match subscription {
        SubscribedQueryKind::Balancing(balancing_protocol::QueryKind::Weights { every }) => {
            format!("the program is queried for weights every {every}\n")
        }
        SubscribedQueryKind::Balancing(balancing_protocol::QueryKind::Picks) => {
            "the program is queried for each request\n".to_owned()
        }
        SubscribedQueryKind::Chains(chains_protocol::QueryKind::Picks { every: Span::ZERO }) => {
            "the program is queried for each step of a request, with current load data\n".to_owned()
        }
        SubscribedQueryKind::Chains(chains_protocol::QueryKind::Picks { every }) => format!(
            "the program is queried for each step of a request, with load data up to {every} old\n"
        ),
        SubscribedQueryKind::Chains(chains_protocol::QueryKind::Paths) => {
            "the program is queried once per request, to pick the instances of all services\n"
                .to_owned()
        }
    }
}

/// Returns the first node for which the program answers differently when it is queried for that
/// node alone rather than for all nodes.
fn first_dependent(
    replay: &ConversationReplay,
    together: &ReplaySummary,
    command: &[String],
) -> Option<String> {
    let nodes = replay.nodes();
    if nodes.len() < 2 {
        return None;
    }
    // Checking two nodes is enough: state shared between them shows up in one of the two.
    nodes.into_iter().take(2).find_map(|node| {
        let alone = play(&replay.only(node), command)
            .ok()
            .and_then(|alone| alone.answers.get(node).cloned());
        (alone.as_ref() != together.answers.get(node)).then(|| node.to_owned())
    })
}
