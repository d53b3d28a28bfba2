//! Computes a placement with a built-in policy or with the user's program.

use std::path::Path;
use std::time::{Duration, Instant};

use anyhow::Context;
use longhaul_external_policies::common_messages::parameters;
use longhaul_external_policies::placement_protocol::ProgramPlacer;
use longhaul_external_policies::policy_process::{PolicyProcess, REPLY_TIMEOUT};
use rand::SeedableRng;
use rand_chacha::ChaCha8Rng;
use serde_json::{Value, json};

use super::PlaceArgs;
use crate::cli::signal_handler::end_programs_first;
use longhaul_core::units::Span;
use longhaul_policies::parameters::{Given, Parameters};
use longhaul_policies::placement::{Placed, Placer, Policy, Problem, Setting, find, policies};

/// A placement, with the policy or program that computed it.
pub(super) struct PlacementDecision {
    pub(super) name: String,
    pub(super) parameters: Value,
    pub(super) placed: Placed,
    /// True if the policy has minimised the response time, and not the cost.
    pub(super) is_by_time: bool,
    pub(super) took: Duration,
}

/// Places the services of `problem` with the policy or program that `args` select.
pub(super) fn decide(args: &PlaceArgs, problem: &Problem) -> anyhow::Result<PlacementDecision> {
    let given = parse_settings(&args.set)?;
    match args.program.as_slice() {
        [] => by_policy(args, &given, problem),
        // The whole command was passed as one quoted argument.
        [command] => {
            let command_line: Vec<String> = command.split_whitespace().map(str::to_owned).collect();
            by_program(args, &command_line, given, problem)
        }
        command_line => by_program(args, command_line, given, problem),
    }
}

fn by_policy(
    args: &PlaceArgs,
    given: &Given,
    problem: &Problem,
) -> anyhow::Result<PlacementDecision> {
    let policy = policy(&args.policy)?;
    let parameters = Parameters::new(policy.name, policy.parameters, given)?;
    let setting = Setting {
        parameters: parameters.clone(),
        stream: ChaCha8Rng::seed_from_u64(args.seed),
    };
    let start = Instant::now();
    let limit = args
        .within
        .map(|within| start + Duration::from_nanos(within.as_nanos()));
    let mut placer = longhaul_policies::placement::build(policy, setting);
    let result = placer.place(problem, &|| {
        limit.is_some_and(|limit| Instant::now() >= limit)
    });
    Ok(PlacementDecision {
        name: policy.name.to_owned(),
        parameters: json!(parameters),
        placed: result,
        is_by_time: placer.minimises_time(problem),
        took: start.elapsed(),
    })
}

fn by_program(
    args: &PlaceArgs,
    command: &[String],
    given: Given,
    problem: &Problem,
) -> anyhow::Result<PlacementDecision> {
    let given: Vec<(String, String)> = given.into_iter().collect();
    let parameters = parameters(&given);
    let timeout = args.within.map_or(REPLY_TIMEOUT, Span::as_duration);
    end_programs_first()?;
    let mut program = PolicyProcess::start(command, Path::new("."), timeout)?;
    let start = Instant::now();
    let placed = ProgramPlacer::start(&mut program, &parameters, args.seed, false)
        .and_then(|mut placer| placer.decide(problem));
    let took = start.elapsed();
    let placed = placed.and_then(|placed| program.end().map(|()| placed));
    let placed = match placed {
        Ok(placed) => placed,
        Err(error) => return Err(program.failure(error).into()),
    };
    Ok(PlacementDecision {
        name: command.join(" "),
        parameters,
        placed,
        is_by_time: false,
        took,
    })
}

/// Builds the named placement policy with the parameters given by `--set`.
pub(in crate::cli) fn placer(
    name: &str,
    set: &[String],
    seed: u64,
) -> anyhow::Result<Box<dyn Placer>> {
    let policy = policy(name)?;
    let setting = Setting {
        parameters: Parameters::new(policy.name, policy.parameters, &parse_settings(set)?)?,
        stream: ChaCha8Rng::seed_from_u64(seed),
    };
    Ok(longhaul_policies::placement::build(policy, setting))
}

fn policy(name: &str) -> anyhow::Result<&'static Policy> {
    find(name).with_context(|| {
        let names: Vec<&str> = policies().map(|policy| policy.name).collect();
        format!(
            "unknown policy `{}`; the policies are {}",
            longhaul_core::sanitize::excerpt(name),
            names.join(", ")
        )
    })
}

/// Parses the `NAME=VALUE` pairs of `--set`.
pub(in crate::cli) fn parse_settings(set: &[String]) -> anyhow::Result<Given> {
    set.iter()
        .map(|text| {
            let (name, value) = text
                .split_once('=')
                .with_context(|| format!("--set {text}: expected NAME=VALUE"))?;
            Ok((name.trim().to_owned(), value.trim().to_owned()))
        })
        .collect()
}
