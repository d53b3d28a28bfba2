//! `longhaul apply --refresh`: one run of the periodic job that keeps a matrix in place.

use std::collections::{BTreeMap, BTreeSet};
use std::io::{self, IsTerminal, Write};
use std::process::ExitCode;
use std::time::Duration;

use anyhow::anyhow;
use serde::{Deserialize, Serialize};
use serde_json::json;

use super::apply_and_clear::{ApplyArgs, delay_range, notes};
use super::exit_codes::yes_or_no;
use super::output_formatting::to_json;
use longhaul_agent::matrix_owner::MatrixOwner;
use longhaul_agent_client::inventory::Inventory;
use longhaul_console::output;
use longhaul_core::formats;
use longhaul_core::log::OrLog;
use longhaul_core::message::{Message, Role};
use longhaul_core::storage::run_memory::{MemoryError, RunMemory};
use longhaul_testbed::port::{ConnectPurpose, writes};
use longhaul_testbed::refresh::{RefreshHistory, RefreshOutcome};
use longhaul_testbed::{ErrorKind, TestbedError};

/// The time for which a run waits for the one before it, so that an older file cannot win.
const OVERLAP_TIMEOUT: Duration = Duration::from_secs(120);

/// The state that one run leaves for the next.
#[derive(Debug, Default, Serialize, Deserialize)]
#[serde(default)]
struct RefreshState {
    #[serde(flatten)]
    history: RefreshHistory,
    /// The notes and warnings of the last run.
    remarks: BTreeSet<String>,
    /// The hosts of the last valid inventory.
    hosts: Option<Inventory>,
}

enum RefreshError {
    /// A file cannot be read, or does not fit the nodes.
    Input(anyhow::Error),
    Other(anyhow::Error),
}

/// A completed refresh.
struct Refresh {
    outcome: RefreshOutcome,
    /// The file and its delays, as in `net.csv, 12 paths, 20–40 ms`.
    source: String,
    messages: Vec<Message>,
}

pub(super) fn run(args: &ApplyArgs, out: &mut dyn Write) -> anyhow::Result<ExitCode> {
    let memory = RunMemory::open("refresh", &args.target.key(), OVERLAP_TIMEOUT);
    let memory = memory.inspect_err(warn_of_repetition).ok();
    let mut state: RefreshState = memory.as_ref().map_or_default(RunMemory::read);
    // Cron mails all output, whereas a person needs the whole state.
    let is_watched = io::stdout().is_terminal() || output::is_verbose();
    if !is_watched {
        output::skip_remarks(state.remarks.clone());
    }

    let code = match refresh(args) {
        Ok(refresh) => {
            let code = report(args, refresh, &mut state.history, is_watched, out)?;
            state.remarks.clear();
            state.hosts = args.target.inventory().cloned();
            Ok(code)
        }
        Err(error) => handle_failure(args, error, &mut state, is_watched, out),
    };

    state.remarks.extend(output::remarks());
    if let Some(Err(error)) = memory.map(|memory| memory.save(&state)) {
        warn_of_repetition(&error);
    }
    code
}

fn warn_of_repetition(error: &MemoryError) {
    let warning = format!("every run reports the lost nodes again, and none their return: {error}");
    output::eprint([Message::warning(warning)]);
}

/// Returns `true` for a state of the testbed that is likely to pass, unlike an error in the input.
fn is_obstacle(error: &anyhow::Error) -> bool {
    let kind = error.downcast_ref().map(TestbedError::kind);
    matches!(kind, Some(ErrorKind::Held | ErrorKind::NoNodes))
}

/// Renews what the nodes have of this job, and reports why they have not got the file. Returns the
/// error instead if it is not likely to pass, and nothing was renewed.
fn handle_failure(
    args: &ApplyArgs,
    error: RefreshError,
    state: &mut RefreshState,
    is_watched: bool,
    out: &mut dyn Write,
) -> anyhow::Result<ExitCode> {
    let error = match error {
        RefreshError::Other(error) if !is_obstacle(&error) => return Err(error),
        RefreshError::Input(error) | RefreshError::Other(error) => error,
    };
    let is_renewed = renew(args, state.hosts.as_ref());

    let mut why = format!("{error:#}");
    let news = if is_obstacle(&error) {
        state.history.record_obstacle(&why, is_watched)
    } else if is_renewed {
        let nodes = if args.target.kube().is_given() {
            "cluster keeps"
        } else {
            "hosts keep"
        };
        why = format!("{why}; the {nodes} the last good matrix");
        state.history.record_input_error(&why, is_watched)
    } else {
        return Err(error);
    };
    output::summarize(out, false, news)?;
    let document = json!({ "not_refreshed": why });
    args.json
        .beside_text()
        .write(|| to_json(formats::APPLY, document))?;
    Ok(ExitCode::from(1))
}

/// Renews the matrix that this job has given to hosts or a cluster, and returns `true` if any node
/// has it. The `known` hosts take the place of an inventory that cannot be read.
fn renew(args: &ApplyArgs, known: Option<&Inventory>) -> bool {
    let Some(stay) = args.stay.time() else {
        return false;
    };
    if !args.target.kube().is_given() && !args.target.has_inventory_or(known) {
        return false;
    }

    let owner = MatrixOwner::this_command(&args.source_name(), true);
    let renewed = args.target.select(&args.kube).and_then(|mut selection| {
        if let Some(cluster) = selection.cluster() {
            return Ok(cluster.renew(stay)?);
        }
        let mut testbed = args
            .target
            .connect_for(&*selection, ConnectPurpose::Change)?;
        Ok(testbed.renew(&owner, stay)?)
    });
    renewed.or_log("cannot renew the last matrix") > Some(0)
}

fn refresh(args: &ApplyArgs) -> Result<Refresh, RefreshError> {
    let other = |error: TestbedError| RefreshError::Other(error.into());
    let stay = args.stay.time();
    let mut selection = args
        .target
        .select(&args.kube)
        .map_err(RefreshError::Input)?;
    if stay.is_none() && !selection.keeps_delays() {
        return Err(RefreshError::Other(anyhow!(
            "--refresh needs the time for which the delays outlast this run; add it, as in --for 1h"
        )));
    }
    let delays = args
        .read_delays(&mut *selection, ConnectPurpose::Refresh)
        .map_err(RefreshError::Input)?;

    if let Some(stay) = stay
        && let Some(declaration) = selection
            .cluster()
            .and_then(|cluster| cluster.declaration())
    {
        let outcome = declaration
            .refresh_declared(&delays, stay)
            .map_err(|error| match error.kind() {
                ErrorKind::Mismatch | ErrorKind::Unsupported => RefreshError::Input(error.into()),
                _ => other(error),
            })?;
        return Ok(Refresh {
            outcome,
            source: delays.place,
            messages: Vec::new(),
        });
    }

    let mut testbed = args
        .target
        .connect_for(&*selection, ConnectPurpose::Refresh)
        .map_err(RefreshError::Input)?;
    let intended = testbed
        .fit_with_spares(delays.table.clone(), &delays.place)
        .map_err(|error| RefreshError::Input(error.into()))?;
    let outcome = testbed.refresh(&delays, &intended, stay).map_err(other)?;
    Ok(Refresh {
        outcome,
        source: format!("{}, {}", delays.place, delay_range(intended.matrix())),
        messages: notes(&testbed, &intended),
    })
}

/// Prints the news since the previous run, or the whole state if the command `is_watched`.
fn report(
    args: &ApplyArgs,
    refresh: Refresh,
    history: &mut RefreshHistory,
    is_watched: bool,
    out: &mut dyn Write,
) -> anyhow::Result<ExitCode> {
    let Refresh {
        outcome,
        source,
        mut messages,
    } = refresh;
    let missed: BTreeMap<_, _> = outcome.missed().collect();

    messages.extend(outcome.notes.iter().map(Message::note));
    if is_watched {
        messages.push(Message::detail(writes(outcome.operations)));
        messages.push(outcome.verdict(&source));
    } else {
        messages.retain(|message| matches!(message.role, Role::Note | Role::Warning));
    }
    messages.extend(history.record(&outcome, is_watched));
    output::summarize(out, missed.is_empty(), messages)?;

    args.json.beside_text().write(|| {
        let document = json!({
            outcome.identity.kind: outcome.identity.name,
            "operations": outcome.operations,
            "changes": outcome.changes,
            "not_served": missed,
            "until": outcome.until_text(),
        });
        to_json(formats::APPLY, document)
    })?;
    Ok(yes_or_no(missed.is_empty()))
}
