//! `longhaul partition` and `longhaul heal`.

use std::collections::BTreeMap;
use std::io::Write;
use std::process::ExitCode;

use anyhow::{Context, ensure};
use clap::Args;
use serde_json::json;

use super::exit_codes::yes_or_no;
use super::json_option::JsonOutputArgs;
use super::output_formatting::json_instead;
use super::selector_options::{SelectorOptions, with_port_hint};
use super::shell_completion;
use super::testbed_selection::TestbedSelectionArgs;
use super::timed_change::{ChangeDurationArgs, change_notes, closing};
use longhaul_console::output;
use longhaul_core::formats;
use longhaul_core::message::{Message, results};
use longhaul_core::units::Span;
use longhaul_netns::wrapper_lab::{CLIENT, SERVER, is_wrapper};
use longhaul_network::intended::{Partition, PortFilter, RuleChange, Rules, TrafficSelector};
use longhaul_shaping::{Protocol, ProtocolPorts};
use longhaul_testbed::port::{ConnectedTestbed, CutState, PartitionCheck, RuleEditOutcome};

/// Maximum number of paths that one line names.
const SHOWN_PATHS: usize = 6;

/// Cut nodes off from each other, for a time or until `heal`.
#[derive(Debug, Args)]
#[command(after_help = "\
Examples:
  longhaul partition paris tokyo
  longhaul partition oslo --for 10s                # from everyone else
  longhaul partition paris,oslo tokyo --one-way    # tokyo still reaches them
  longhaul partition --hosts edge.yaml paris
  longhaul partition paris oslo --only 5432        # one port
  longhaul partition paris oslo --hang             # accepts, and then hangs

Returns once probes have confirmed the partition and the packets in flight have arrived. The
partition also applies to containers and pods that start later, and lasts until `longhaul heal` or
the next `apply`.

Exit code: 0 the paths are cut, 1 packets can still cross, 2 an input or system error.")]
pub(super) struct PartitionArgs {
    /// Nodes on one side of the partition: a node, region or service, a pattern with one `*`, or a
    /// comma-separated list. Inside `longhaul wrap`, the default is the client, but the server for
    /// --hang
    #[arg(add = shell_completion::nodes())]
    a: Option<String>,
    /// Nodes on the other side of the partition [default: all other nodes]
    #[arg(add = shell_completion::nodes())]
    b: Option<String>,
    /// Drop only the packets from A to B
    #[arg(long)]
    one_way: bool,
    /// Hold only the replies of TCP servers; with --one-way, all TCP data from A to B
    #[arg(long)]
    hang: bool,
    /// Ends only the partition with the same arguments, for a client whose faults overlap.
    #[arg(long, hide = true, conflicts_with = "stay")]
    clear: bool,
    #[command(flatten)]
    selectors: SelectorOptions,
    #[command(flatten)]
    duration: ChangeDurationArgs,
    #[command(flatten)]
    target: TestbedSelectionArgs,
    #[command(flatten)]
    json: JsonOutputArgs,
}

/// End partitions and rejections, and keep all other impairments.
#[derive(Debug, Args)]
#[command(after_help = "\
Examples:
  longhaul partition paris tokyo && longhaul heal paris tokyo
  longhaul heal                                    # all of both
  longhaul heal --hosts edge.yaml

A path that several partitions cut stays cut until all of them are removed. Naming two sides removes
their partitions of single ports too, or else their rejections.

Exit code: 0 removed, 1 a host that is unreachable or not named may still hold
a partition, 2 an input or system error.")]
pub(super) struct HealArgs {
    /// First side of the partition to remove, as given to `longhaul partition` [default: remove all
    /// partitions and rejections]
    #[arg(add = shell_completion::nodes())]
    a: Option<String>,
    /// Second side of the partition, if one was given to `longhaul partition`
    #[arg(add = shell_completion::nodes())]
    b: Option<String>,
    /// Remove a partition that was created with --one-way
    #[arg(long, requires = "a")]
    one_way: bool,
    /// States the default.
    #[arg(long = "all", hide = true, conflicts_with = "a")]
    _all: bool,
    /// Ends no fault, but resets the closed connections that still hold data, and waits for the
    /// packets in flight.
    #[arg(long, hide = true, conflicts_with_all = ["a", "only"])]
    abandoned: bool,
    /// End only the faults of these ports, such as 5432,udp:53
    ///
    /// Inside `longhaul wrap`, also of hosts, such as api.example.com:443.
    #[arg(long, value_name = "PORTS", value_delimiter = ',')]
    only: Vec<TrafficSelector>,
    #[command(flatten)]
    target: TestbedSelectionArgs,
    #[command(flatten)]
    json: JsonOutputArgs,
}

fn parse(a: &str, b: Option<&str>, one_way: bool) -> Partition {
    Partition {
        a: names(a),
        b: b.map(names),
        one_way,
    }
}

pub(super) fn names(side: &str) -> Vec<String> {
    side.split(',').map(|name| name.trim().to_owned()).collect()
}

fn translate_ports(
    testbed: &mut ConnectedTestbed,
    ports: &mut PortFilter,
    sides: Option<&Partition>,
) -> anyhow::Result<()> {
    let names = sides
        .map_or_default(|sides| [&sides.a[..], sides.b.as_deref().unwrap_or_default()].concat());
    let has_others = sides.is_none_or(|sides| sides.b.is_none());
    Ok(testbed.translate_ports(ports, &names, has_others)?)
}

/// Runs `longhaul partition`.
pub(super) fn run(args: &PartitionArgs, out: &mut dyn Write) -> anyhow::Result<ExitCode> {
    let mut ports = args.selectors.ports(&args.target)?;
    if args.hang {
        ports = ports
            .hanging()
            .context("--hang affects only TCP; for other packets, remove it")?;
    }
    let mut testbed = args.target.connect_to_change()?;
    let default = if args.hang { SERVER } else { CLIENT };
    let side = args
        .a
        .as_deref()
        .or(is_wrapper(testbed.nodes()).then_some(default));
    let side = side.context("name the nodes to cut off, as in `longhaul partition oslo`")?;
    // Under `wrap`, all replies take one direction, whatever the ports of their connections.
    let one_way = args.one_way || args.hang && args.a.is_none();
    let partition = parse(side, args.b.as_deref(), one_way);
    translate_ports(&mut testbed, &mut ports, Some(&partition))?;
    let cut = RuleChange::Partition(partition.clone()).for_ports(&ports);
    if args.clear {
        return undo(&mut testbed, cut, &args.json, out);
    }

    args.selectors.check_bypass(&testbed)?;
    let regions = testbed.regions();
    let (outcome, end) = args
        .duration
        .change(
            &args.target,
            &mut testbed,
            vec![cut],
            &regions,
            Some("partition"),
        )
        .map_err(|error| with_option_hint(error, args))?;
    let cuts_probes = ports.selects(ProtocolPorts::Protocol(Protocol::Icmp));
    let check = if cuts_probes {
        testbed.prove_partition(&outcome)?
    } else {
        testbed.await_partition(&outcome)?
    };
    let code = yes_or_no(check.holds());
    if json_instead(
        &args.json,
        out,
        formats::PARTITION,
        || json!({ testbed.identity.kind: testbed.identity.name, "partition": partition.document(&ports), "paths": check.paths, "leaks": check.leaks, "notes": check.notes, "changes": outcome.changes(testbed.scope()), "until": end.time().map(|time| time.to_string()) }),
    )? {
        return Ok(code);
    }
    let summary = match (check.count(&CutState::Cut), check.holds()) {
        (0, true) if !ports.is_empty() => "applied".to_owned(),
        (0, true) => "applied, but no path can be probed now".to_owned(),
        (1, true) => "probes show that 1 path is cut".to_owned(),
        (cut, true) => format!("probes show that {cut} paths are cut"),
        _ => "applied, but packets can still cross it".to_owned(),
    };
    let mut messages: Vec<_> = exceptions(&check).filter(|_| cuts_probes).collect();
    messages.extend(
        check
            .leaks
            .iter()
            .map(|leak| Message::failure(format!("FAIL: {leak}"))),
    );
    messages.extend(change_notes(&mut testbed, &check.notes));
    messages.extend(closing(
        format!("partition {partition}{ports} on {testbed}: {summary}"),
        end,
        &args.duration,
    ));
    output::summarize(out, check.holds(), messages)?;
    Ok(code)
}

/// Adds advice if a side looks like a port or a duration.
fn with_option_hint(error: anyhow::Error, args: &PartitionArgs) -> anyhow::Error {
    for side in args.a.iter().chain(&args.b) {
        if side.parse::<u16>().is_ok() {
            return anyhow::anyhow!("{error:#}; for a port, use --only {side}");
        }
        if side.parse::<Span>().is_ok() {
            return anyhow::anyhow!("{error:#}; for a duration, use --for {side}");
        }
    }
    error
}

/// Describes the paths that are not proven to be cut, with one line for each reason.
fn exceptions(check: &PartitionCheck) -> impl Iterator<Item = Message> {
    let mut groups: BTreeMap<Message, Vec<String>> = BTreeMap::new();
    for path in &check.paths {
        let heading = match &path.state {
            CutState::Cut => continue,
            CutState::Crossed => {
                Message::failure("FAIL: probes still arrive (see `longhaul status`)")
            }
            CutState::NotProbed(reason) => Message::result(format!("not probed ({reason})")),
        };
        groups
            .entry(heading)
            .or_default()
            .push(format!("{} → {}", path.from, path.to));
    }
    groups.into_iter().map(|(heading, mut paths)| {
        if paths.len() > SHOWN_PATHS {
            let more = paths.split_off(SHOWN_PATHS).len();
            paths.push(format!("and {more} more"));
        }
        Message::new(heading.role, format!("{heading}: {}", paths.join(", ")))
    })
}

/// Runs `longhaul heal`.
pub(super) fn run_heal(args: &HealArgs, out: &mut dyn Write) -> anyhow::Result<ExitCode> {
    if args.abandoned {
        args.target.connect_to_heal()?.settle()?;
        return Ok(ExitCode::SUCCESS);
    }

    let partition = args
        .a
        .as_deref()
        .map(|a| parse(a, args.b.as_deref(), args.one_way));
    let selectors = SelectorOptions {
        only: args.only.clone(),
        except: Vec::new(),
    };
    let mut ports = selectors.ports(&args.target)?;
    let mut testbed = args.target.connect_to_heal()?;
    translate_ports(&mut testbed, &mut ports, partition.as_ref())?;
    let change = RuleChange::Heal(partition).for_ports(&ports);
    let outcome = testbed
        .change(&change, &testbed.regions())
        .map_err(|error| with_port_hint(error.into(), args.a.as_deref()))?;
    print_healed(&testbed, outcome, args.target.is_list()?, &args.json, out)
}

/// Ends exactly the partition or rejection that `change` starts.
pub(super) fn undo(
    testbed: &mut ConnectedTestbed,
    change: RuleChange,
    json: &JsonOutputArgs,
    out: &mut dyn Write,
) -> anyhow::Result<ExitCode> {
    let is_rejection = matches!(change, RuleChange::Reject(_));
    let outcome = testbed.change(&RuleChange::Undo(change.into()), &testbed.regions())?;
    if outcome.changes(testbed.scope()).removed.is_empty() {
        // `heal` may have ended the rule. Only another of its kind suggests a mistake.
        ensure!(
            !is_rejection || !outcome.rules.has_rejections(),
            "these connections are not being rejected by a command with these arguments; \
             `longhaul status` lists the rejections, and `longhaul heal` ends them all"
        );
        output::eprint([Message::note("no such rule is in force")]);
    }
    print_healed(testbed, outcome, false, json, out)
}

fn print_healed(
    testbed: &ConnectedTestbed,
    outcome: RuleEditOutcome,
    is_list: bool,
    json: &JsonOutputArgs,
    out: &mut dyn Write,
) -> anyhow::Result<ExitCode> {
    let changes = outcome.changes(testbed.scope());
    let RuleEditOutcome {
        rules,
        notes,
        leaks,
        ..
    } = outcome;
    let rejections: Vec<_> = rules.rejections().map(|rule| rule.document).collect();
    let code = yes_or_no(leaks.is_empty());
    if json_instead(
        json,
        out,
        formats::HEAL,
        || json!({ testbed.identity.kind: testbed.identity.name, "partitions": rules.partition_documents(), "rejections": rejections, "notes": notes, "unhealed": leaks, "changes": changes }),
    )? {
        return Ok(code);
    }

    let mut messages = Vec::new();
    if let [Some(removed), ..] = changes.lists() {
        messages.push(Message::result(format!("removed: {removed}")));
    }
    let left = lines(&rules);
    if left.is_empty() && leaks.is_empty() {
        let scope = if is_list {
            " among the listed nodes"
        } else {
            ""
        };
        messages.push(Message::verdict(format!(
            "{testbed} has no partitions now{scope}"
        )));
    }
    messages.extend(results(left));
    messages.extend(
        leaks
            .iter()
            .map(|leak| Message::failure(format!("FAIL: {leak}"))),
    );
    messages.extend(notes.iter().map(Message::warning));
    output::summarize(out, leaks.is_empty(), messages)?;
    Ok(code)
}

/// Lists the partitions under a heading, if there are any, and then the rejections.
pub(super) fn lines(rules: &Rules) -> Vec<String> {
    let mut lines: Vec<String> = rules
        .partition_list()
        .map(|partition| format!("  {partition}"))
        .collect();
    if !lines.is_empty() {
        lines.insert(0, "partitions, until `longhaul heal`:".to_owned());
    }
    lines.extend(rules.rejections().map(|rule| format!("rejecting {rule}")));
    lines
}
