//! Set-up that the `lab` subcommands share: the options of a new lab, and its start.

use clap::Args;

use super::lab_programs;
use super::shared_args::{DelayLineArgs, MatrixInputArgs, NodeBackendArgs};
use longhaul_agent::awake;
use longhaul_agent::entry_points::lab_environment;
use longhaul_console::output;
use longhaul_core::message::{Message, Role};
use longhaul_experiment_kinds::programs::lab_supervisor::ProgramFileLifetime;
use longhaul_netns::addressing::check_host_names;
use longhaul_netns::{HostNetworkAccess, Lab, LabOptions};
use longhaul_network::intended::{IntendedNetwork, Mtu, NameScope};
use longhaul_testbed::{Testbed, backends_in_words};
use longhaul_verify::apply_intended;

/// The options that describe a new lab.
#[derive(Debug, Args)]
pub(super) struct LabSetupArgs {
    #[command(flatten)]
    pub(super) matrix: MatrixInputArgs,
    /// Let the nodes reach networks outside the lab; without root, this needs `pasta` (package
    /// passt)
    #[arg(long)]
    outside: bool,
    /// MTU of the nodes' interfaces [default: the file's `mtu`, or 1500]
    #[arg(long, value_name = "BYTES")]
    mtu: Option<Mtu>,
    /// Keep the CPUs from idling while packets flow; makes delays more precise on virtual machines
    #[arg(long)]
    keep_awake: bool,
    #[command(flatten)]
    backend: NodeBackendArgs,
    #[command(flatten)]
    line: DelayLineArgs,
}

impl LabSetupArgs {
    /// Returns the default options for a lab of `matrix`.
    pub(super) fn new(matrix: MatrixInputArgs, outside: bool) -> Self {
        Self {
            matrix,
            outside,
            mtu: None,
            keep_awake: false,
            backend: NodeBackendArgs::default(),
            line: DelayLineArgs::default(),
        }
    }
}

/// Starts a lab, including its delays, its route to external networks and its programs. Returns the
/// lab, a description of its backends, and notes for the user. The lab of a job collects evidence.
pub(super) fn bring_up(
    args: &LabSetupArgs,
    intended: &IntendedNetwork,
    name: &str,
    files: ProgramFileLifetime,
    is_job: bool,
) -> anyhow::Result<(Lab, String, Vec<Message>)> {
    let matrix = intended.matrix();
    check_host_names(matrix.names())?;
    let is_for_test = matches!(files, ProgramFileLifetime::Temporary);
    let nesting = longhaul_netns::check_nesting(is_for_test)?;
    let programs = lab_programs::from_input(&args.matrix, intended)?;
    let outside = args.outside.then(HostNetworkAccess::here).transpose()?;
    let has_no_resolver = outside
        .as_ref()
        .is_some_and(|host_access| host_access.resolver.is_none());
    let wants_awake = args.keep_awake || awake::setting()? == Some(true);
    let keep_awake = wants_awake && !awake::has_quota();
    let mut lab = Lab::start_with_options(
        name,
        matrix.names(),
        &args.matrix.source_name(),
        lab_environment(matrix.len()),
        LabOptions {
            outside,
            mtu: args.mtu.or(intended.mtu()),
            keep_awake,
            line: args.line.choice_for(intended),
            is_for_test: is_job,
            // Polling would keep virtual time from skipping idle periods.
            watches_sockets: is_job && !longhaul_uml::is_inside(),
            ..LabOptions::from_intended(intended)
        },
    )?;
    let scope = NameScope::new(lab.nodes(), intended.regions());
    let choices = args.backend.backends().choices(&scope, intended)?;
    let outcome = backends_in_words(&apply_intended(&mut lab, intended, &choices)?);
    let beyond = intended.beyond_delay();
    let mut messages = Vec::from_iter(
        beyond.map(|beyond| Message::result(format!("other impairments: {beyond}"))),
    );
    messages.extend(
        longhaul_netns::lab_tcp_settings(name).map(|tcp| Message::detail(format!("TCP: {tcp}"))),
    );

    let mut notes = Vec::from_iter(nesting);
    notes.extend(intended.note_messages());
    notes.extend(longhaul_netns::name_notes());
    if wants_awake && !keep_awake {
        notes.push(Message::note(
            "the CPUs are not kept awake, because busy-waiting would use up the cgroup's \
             CPU quota",
        ));
    }
    if args.outside {
        notes.push(Message::note(
            "packets between a node and the outside are not delayed",
        ));
        notes.extend(lab.uplink_warning());
    }
    if has_no_resolver {
        notes.push(Message::note("this machine has only loopback or IPv6 name servers, so nodes can reach outside addresses but cannot resolve names"));
    }
    messages.extend(notes);

    if let Some(programs) = programs {
        let logs = lab_programs::start(&programs, name, files)?;
        // The folder of a test's lab is gone by the time that anyone reads the line.
        let role = if is_for_test {
            Role::Detail
        } else {
            Role::Pointer
        };
        messages.push(Message::new(role, format!(
            "the lab's programs have started; their logs are in {} (see `longhaul lab programs`)",
            logs.display()
        )));
        messages.extend(programs.notes);
        messages.extend(lab.loopback_warnings()?);
    }
    Ok((lab, outcome, messages))
}

/// Prints the messages of [`bring_up`] beside the output of the user's command.
pub(super) fn print_remarks(mut messages: Vec<Message>) {
    for message in &mut messages {
        if message.role == Role::Result {
            message.role = Role::Progress;
        }
    }
    output::eprint(messages);
}
