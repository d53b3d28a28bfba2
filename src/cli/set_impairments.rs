//! `longhaul set`: changes the impairments of individual paths, or the uplinks and downlinks of
//! nodes.

use std::collections::BTreeSet;
use std::io::Write;
use std::path::PathBuf;
use std::process::ExitCode;

use anyhow::{Context, ensure};
use clap::{ArgGroup, Args};
use serde_json::{Value, json};

use super::exit_codes::yes_or_no;
use super::json_option::JsonOutputArgs;
use super::output_formatting::json_instead;
use super::override_lines::{
    self, DownlinkOverride, LinkOverride, document, is_visible, rates_in_effect,
};
use super::path_options::PathOptions;
use super::selector_options::{SelectorOptions, with_port_hint};
use super::shell_completion;
use super::testbed_selection::TestbedSelectionArgs;
use super::timed_change::{ChangeDurationArgs, change_notes, closing};
use longhaul_console::output;
use longhaul_core::formats;
use longhaul_core::message::{Message, results};
use longhaul_core::topology::Node;
use longhaul_formats::{ReadOptions, read_bytes};
use longhaul_netns::wrapper_lab::is_wrapper;
use longhaul_network::intended::{
    IntendedNetwork, LinkState, PathChanges, PathOverride, PathRule, PortFilter, RULE_FIELDS,
    Regions, RuleChange, link_notes,
};
use longhaul_testbed::port::{ConnectedTestbed, RuleEditOutcome, writes};

/// Change the delay, loss or bandwidth of individual paths.
#[derive(Debug, Args)]
#[command(override_usage = "longhaul set [OPTIONS] [FROM] [TO]")]
#[command(group = ArgGroup::new("change").multiple(true).required(true))]
#[command(after_help = "\
Examples:
  longhaul set paris tokyo --delay 60ms --loss 1%
  longhaul set paris --delay 20ms --both              # all paths of a node
  longhaul set paris --up 5mbit --down 20mbit         # the node's bandwidth
  longhaul set --hosts web1,db1 web1 db1 --delay 50ms --for 10m
  longhaul set paris tokyo --only 5432 --rtt 80ms     # one port
  longhaul set paris --profile lte                    # a typical mobile link
  longhaul set paris oslo,tokyo --delay +20ms --both  # 20 ms more, both ways
  longhaul set 'par*' '*' --rate 10mbit               # a pattern, each path
  longhaul set eu overseas --loss 5% --region-file net.yaml
  longhaul set paris tokyo --clear                    # remove their rules
  longhaul set --clear                                # remove all rules

Other paths and values stay unchanged. `longhaul status` lists these overrides; the next `apply`
discards them. They also apply to nodes that start later and to the steps of a timeline, but never
remove a partition.

If the applied file has `links:`, `--link NAME` changes one of them, as in
`--link atlantic --rate 10mbit` or `--link atlantic --fail`.
`longhaul set ROUTER --fail` takes down all links of a router or node.")]
#[allow(clippy::struct_excessive_bools)] // Flags of the command line.
pub(super) struct SetArgs {
    /// Sending nodes: a name, a pattern with one `*`, a region, a service, or a comma-separated
    /// list. Inside `longhaul wrap`, the default is both directions
    #[arg(add = shell_completion::nodes())]
    from: Option<String>,
    /// Receiving nodes, in the same form as FROM [default: all]
    #[arg(conflicts_with_all = ["up", "down"], add = shell_completion::nodes())]
    to: Option<String>,
    /// Also change the reverse paths
    #[arg(long, conflicts_with_all = ["up", "down"])]
    both: bool,
    #[command(flatten)]
    options: PathOptions,
    #[command(flatten)]
    selectors: SelectorOptions,
    #[command(flatten)]
    duration: ChangeDurationArgs,
    /// Name of the topology link to change; if FROM is given, only the direction away from that
    /// node
    #[arg(long, value_name = "NAME", conflicts_with_all = ["to", "both", "up", "down", "profile", "regions"])]
    link: Option<String>,
    /// Take down the links given by --link, or all links of the node or router FROM, and wait until
    /// the routes have converged
    #[arg(long, group = "change", conflicts_with_all = ["repair", "clear"])]
    fail: bool,
    /// Bring a failed link, node or router back up
    #[arg(long, group = "change", conflicts_with_all = ["clear", "stay"])]
    repair: bool,
    /// Remove the rules of `set` for these nodes and ports
    #[arg(long, group = "change", conflicts_with_all = RULE_FIELDS.iter().map(|field| field.name).chain(["up", "down", "rtt", "profile", "stay"]))]
    clear: bool,
    /// Marks a change of a client, which `--clear` with the same tag then undoes alone.
    #[arg(long, hide = true, conflicts_with_all = ["link", "fail", "repair"])]
    tag: Option<u64>,
    /// Impairment file that defines the regions used in FROM and TO
    #[arg(long = "region-file", value_name = "FILE")]
    regions: Option<PathBuf>,
    #[command(flatten)]
    target: TestbedSelectionArgs,
    #[command(flatten)]
    json: JsonOutputArgs,
}

impl SetArgs {
    fn state(&self) -> Option<LinkState> {
        self.fail
            .then_some(LinkState::Failed)
            .or(self.repair.then_some(LinkState::Up))
    }

    /// Returns the rule that fails or repairs nodes and routers.
    fn state_rule(&self, state: LinkState) -> anyhow::Result<PathRule> {
        ensure!(
            self.to.is_none() && !self.both,
            "a path cannot fail or be repaired; name a link with `--link NAME`, or a single node or \
             router, or cut two nodes apart with `longhaul partition`"
        );
        ensure!(
            self.options.is_empty() && self.regions.is_none(),
            "--fail and --repair of a node or router cannot be combined with other changes; use two \
             commands"
        );
        let end = self.from.as_deref();
        let end =
            end.context("name what is to fail or be repaired: a node, a router, or `--link NAME`")?;
        Ok(PathRule::for_ends(end, state))
    }

    /// Returns `true` if the command names neither nodes nor a link to change.
    fn lacks_names(&self) -> bool {
        self.from.is_none() && self.link.is_none() && !self.clear
    }

    fn changes(&self, ports: &PortFilter) -> anyhow::Result<Vec<RuleChange>> {
        ensure!(
            ports.except.is_empty() || !(self.options.has("rate") || self.options.has_links()),
            "all ports share the bandwidth of their path, so --except cannot spare one; name the \
             ports to limit with --only"
        );
        let changes = self.changes_of_all_ports()?.into_iter();
        Ok(changes.map(|change| change.for_ports(ports)).collect())
    }

    fn changes_of_all_ports(&self) -> anyhow::Result<Vec<RuleChange>> {
        let (from, to) = (self.from.as_deref(), self.to.as_deref());
        let rule = if let Some(name) = &self.link {
            self.options.link_rule()?.for_link(name, from, self.state())
        } else if let Some(state) = self.state() {
            self.state_rule(state)?
        } else if self.clear {
            PathRule::new(
                [from, to].map(|end| end.unwrap_or("*")),
                self.both,
                &PathChanges::default(),
            )
        } else if let Some(from) = from {
            return self.options.changes(from, to, self.both);
        } else {
            return self.options.wrapped_changes();
        };
        Ok(vec![RuleChange::Set(rule)])
    }

    fn regions(&self, testbed: &ConnectedTestbed) -> anyhow::Result<Regions> {
        let Some(file) = &self.regions else {
            return Ok(testbed.regions());
        };
        let intended = IntendedNetwork::load(file, ReadOptions::default(), read_bytes)?;
        let name = file.display().to_string();
        Ok(testbed.regions_in(intended, &name)?)
    }
}

/// Runs `longhaul set`.
pub(super) fn run(args: &SetArgs, out: &mut dyn Write) -> anyhow::Result<ExitCode> {
    set(args, out).map_err(|error| with_port_hint(error, args.from.as_deref()))
}

/// Refuses a link's first rate where each path would get all of it. Links that have rates there
/// were applied with `--unshared`.
fn check_link_sharing(testbed: &mut ConnectedTestbed) -> anyhow::Result<()> {
    let statuses = testbed.testbed().statuses()?;
    let mut rows = statuses.iter().flatten().map(|status| status.intent.base());
    let links = rows.find_map(|row| row.topology.as_deref());
    ensure!(
        links.is_none_or(|links| links.is_shared() || links.has_rates()),
        "paths share the rates of links only in labs; to give each path the full rate, give the \
         link a rate in its file, and apply that with --unshared"
    );
    Ok(())
}

fn set(args: &SetArgs, out: &mut dyn Write) -> anyhow::Result<ExitCode> {
    let mut ports = args.selectors.ports(&args.target)?;
    // Invalid options are reported before a missing testbed.
    tagged_changes(args, &ports)?;
    let mut testbed = args.target.connect_to_change()?;
    let ends = args.from.iter().chain(&args.to);
    let ends: Vec<_> = ends.flat_map(|end| super::partition::names(end)).collect();
    testbed.translate_ports(&mut ports, &ends, args.to.is_none())?;
    let changes = tagged_changes(args, &ports)?;
    ensure!(
        !args.lacks_names() || is_wrapper(testbed.nodes()),
        "FROM and TO are missing; name the nodes, as in `longhaul set paris tokyo`, or use '*' for all"
    );
    if !args.clear {
        args.selectors.check_bypass(&testbed)?;
    }
    if args.link.is_some() && args.options.has("rate") {
        check_link_sharing(&mut testbed)?;
    }
    let regions = args.regions(&testbed)?;
    let command = (!args.clear).then_some("set");
    let (mut outcome, end) =
        args.duration
            .change(&args.target, &mut testbed, changes, &regions, command)?;
    let changes = outcome.changes(testbed.scope());
    let set_links = outcome.topologies().map_or_default(LinkOverride::between);
    note_missing_effects(args, &outcome);
    outcome.leaks.extend(lasting_failure(args, &outcome));
    let done = match (args.clear, outcome.has_other_overrides()) {
        (false, _) => "set",
        (true, true) => "undone",
        (true, false) => "nothing to undo",
    };
    if !args.clear {
        output::eprint(overridden_ports_note(&ports, &outcome.paths));
    }
    let RuleEditOutcome {
        nodes,
        mut paths,
        intents,
        leaks,
        operations,
        backend_note,
        notes,
        ..
    } = outcome;
    output::eprint(change_notes(&mut testbed, &notes));
    output::eprint(backend_note.map(Message::note));
    let limits = if args.options.has("rate") {
        rates_in_effect(&paths, &nodes, &intents)
    } else {
        Vec::new()
    };
    if args.clear || args.to.is_none() {
        paths.retain(is_visible);
    }
    let nodes = &nodes[..];
    let downlinks: Vec<DownlinkOverride> = nodes
        .iter()
        .zip(&intents)
        .filter_map(|(node, (before, now))| {
            DownlinkOverride::between(node, before.row(), now.row())
        })
        .collect();
    let code = yes_or_no(leaks.is_empty());
    if json_instead(&args.json, out, formats::SET, || {
        let paths: Vec<Value> = paths.iter().map(|path| document(path, nodes)).collect();
        let downlinks: Vec<Value> = downlinks.iter().map(DownlinkOverride::document).collect();
        json!({ testbed.identity.kind: testbed.identity.name, "paths": paths, "downlinks": downlinks, "links": set_links, "operations": operations, "changes": changes, "kept": leaks, "until": end.time().map(|time| time.to_string()) })
    })? {
        return Ok(code);
    }
    let mut lines: Vec<String> = set_links.iter().map(LinkOverride::line).collect();
    lines.extend(override_lines::lines(&paths, nodes));
    lines.extend(limits);
    lines.extend(downlinks.iter().map(DownlinkOverride::line));

    let mut messages: Vec<_> = results(lines).collect();
    messages.extend(notes_on_paths(args, &paths, nodes));
    if paths.is_empty() && args.to.is_some() && !args.clear {
        messages.push(Message::result(pending_note(&mut testbed)));
    } else if changes.is_empty() && !args.clear && leaks.is_empty() {
        messages.push(Message::note(
            "this makes no difference to the network at present",
        ));
    }
    if let [Some(removed), ..] = changes.lists() {
        messages.push(Message::result(format!("removed: {removed}")));
    }
    messages.push(Message::detail(writes(operations)));
    if leaks.is_empty() {
        messages.extend(closing(format!("{done} on {testbed}"), end, &args.duration));
    }
    messages.extend(
        leaks
            .iter()
            .map(|leak| Message::failure(format!("FAIL: {leak}"))),
    );
    output::summarize(out, leaks.is_empty(), messages)?;
    Ok(code)
}

fn tagged_changes(args: &SetArgs, ports: &PortFilter) -> anyhow::Result<Vec<RuleChange>> {
    Ok(match args.tag {
        None => args.changes(ports)?,
        Some(tag) if args.clear => vec![RuleChange::RemoveTagged(tag)],
        Some(tag) => args
            .changes(ports)?
            .into_iter()
            .map(|change| RuleChange::Tagged(tag, change.into()))
            .collect(),
    })
}

/// Says when a change takes effect whose nodes are all away.
fn pending_note(testbed: &mut ConnectedTestbed) -> &'static str {
    if (0..testbed.nodes().len()).any(|node| testbed.testbed().may_return(node)) {
        "an unreachable host gets this change from a running `apply`, a refresh, or the next change"
    } else {
        "no matching path exists yet; the change takes effect when its nodes start"
    }
}

/// Describes the named link or node, if a rule keeps it down although it was to be restored.
fn lasting_failure(args: &SetArgs, outcome: &RuleEditOutcome) -> Option<String> {
    let name = match (&args.link, &args.from) {
        _ if !args.clear && !args.repair => None,
        (Some(link), _) => outcome.keeps_link_down(link).then_some(link),
        (None, end) => end.as_ref().filter(|end| {
            !outcome.has_other_overrides() && outcome.rules.failed_ends().any(|own| own == *end)
        }),
    };
    name.map(|name| format!("`{name}` stays down; `longhaul status` lists the rule that fails it"))
}

/// Prints a note for each effect that the user may expect, but the change does not have.
fn note_missing_effects(args: &SetArgs, outcome: &RuleEditOutcome) {
    for end in outcome
        .rules
        .failed_ends()
        .filter(|_| args.repair || args.clear)
    {
        output::eprint([Message::note(format!(
            "the links of `{end}` stay down until `longhaul set {end} --repair`"
        ))]);
    }
    if args.selectors.only.len() > 1 && args.options.has("rate") {
        output::eprint([Message::note(
            "each entry of --only gets this rate for itself",
        )]);
    }
    if args.options.has("burst_length") && !has_loss(args, outcome) {
        output::eprint([Message::note(
            "--burst-length has no effect without loss; give it with --loss",
        )]);
    }
}

/// Returns a note if the change takes their own values from single ports that it does not name.
fn overridden_ports_note(ports: &PortFilter, paths: &[PathOverride]) -> Option<Message> {
    let is_named = |service| ports.only.contains(&service) || !ports.selects(service);
    let services: BTreeSet<_> = paths
        .iter()
        .flat_map(|path| path.overridden_services(is_named))
        .collect();
    let names: Vec<String> = services.iter().map(ToString::to_string).collect();
    (!names.is_empty()).then(|| {
        Message::note(format!(
            "this overrides the earlier rule for {}, as the later rule wins; to keep its values, \
             set them again with --only",
            names.join(", ")
        ))
    })
}

/// Returns `true` if the link or any of the paths that were set loses packets.
fn has_loss(args: &SetArgs, outcome: &RuleEditOutcome) -> bool {
    match args.link.as_ref().zip(outcome.topologies()) {
        Some((name, [_, now])) => {
            (now.hops.iter()).any(|hop| hop.link == *name && hop.impairment.expected_loss() > 0.0)
        }
        None => (outcome.paths.iter()).any(|path| {
            let services = path.now.ports.iter().map(|(_, impairment)| impairment);
            services
                .chain([&path.now.all])
                .any(|impairment| impairment.expected_loss() > 0.0)
        }),
    }
}

/// Returns notes on the links that a new rate or delay meets.
fn notes_on_paths(args: &SetArgs, paths: &[PathOverride], nodes: &[Node]) -> Vec<Message> {
    if !args.options.has("rate") && !args.options.has("delay") {
        return Vec::new();
    }
    let names: Vec<_> = nodes.iter().map(|node| node.name.clone()).collect();
    let paths = (paths.iter()).map(|path| ((path.from, path.to), &path.now.all));
    link_notes(&names, paths).into_iter().collect()
}
