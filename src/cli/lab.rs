//! `longhaul lab`: starts, lists and stops labs on this machine, and runs programs in their nodes.

use std::io::Write;
use std::process::ExitCode;

use clap::{Args, Subcommand};
use serde_json::{Value, json};

use super::json_option::JsonOutputArgs;
use super::lab_exec::{self, ExecArgs};
use super::lab_forward::ForwardArgs;
use super::lab_name_args::LabNameArgs;
use super::lab_programs::{self, ProgramsArgs};
use super::output_formatting::{self, json_instead};
use longhaul_console::output;
use longhaul_core::formats;
use longhaul_core::message::Message;
use longhaul_netns::{Lab, LabInfo};
use longhaul_testbed::{ErrorKind, enclosing_job};

/// Manage emulated nodes on this machine (up, exec, down, ...).
#[derive(Debug, Args)]
#[command(after_help = "\
Examples:
  longhaul lab up net.csv --detach
  longhaul lab exec paris -- ping -c 3 tokyo
  longhaul lab list
  longhaul lab down

A lab is a set of network namespaces, one per node, with emulated delays between them. While a lab
is running, `longhaul apply`, `measure`, `status` and `clear` use it by default.")]
pub(super) struct LabArgs {
    #[command(subcommand)]
    command: LabCommand,
}

#[derive(Debug, Subcommand)]
enum LabCommand {
    /// Start a lab from a delay matrix, or from a list of nodes and one delay
    #[command(after_help = "\
Examples:
  longhaul lab up app,db,cache --delay 50ms   # until Ctrl-C
  longhaul lab up net.csv              # until Ctrl-C
  longhaul lab up net.csv --detach     # until `longhaul lab down`
  longhaul lab up aws:us-east-1,eu-west-1,ap-northeast-1  # see `networks`
  longhaul lab up trade.csv --name mine --backend userspace --detach
  longhaul lab up lab.yaml --json --until-eof    # for test runners

The lab process owns the lab: when it exits or is killed, everything in the lab stops. Nothing
outside the lab is changed, except that --outside, when run as root, adds an interface and an
nftables table to the host, which are removed with the lab.")]
    Up(Box<super::lab_up::UpArgs>),
    /// Start a lab, run a command on this machine, and stop the lab
    #[command(after_help = "\
Examples:
  longhaul lab run net.csv -- longhaul lab exec paris -- ping -c 3 tokyo
  longhaul lab run --virtual net.csv -- longhaul lab exec oslo -- ping -c9 tokyo

The command runs outside the nodes. It can use `longhaul lab exec`, `set` and the other commands,
which find the lab through $LONGHAUL_LAB. Files that it writes to the directory $LONGHAUL_RESULTS
are kept. With --virtual, the same seed gives the same run, and the files on this machine are not
modified.
Exit code: the command's own; 124 if --timeout expired; 2 if it passed although delays were missing
or late, a server crashed, or the delays or a fault met no traffic.")]
    Run(Box<super::lab_run::RunArgs>),
    /// Run a program on a node
    #[command(after_help = "\
Examples:
  longhaul lab exec paris -- ping -c 3 tokyo
  longhaul lab exec n2 -- iperf3 -s -D
  longhaul lab exec --name net n1 -- sh

Nodes can reach each other by name: n1, n2 and so on, or the names in the matrix. Each node's name
is also its host name.
Exit code: the program's own; 127 if the program is not found.")]
    Exec(ExecArgs),
    /// Write the packets of a node to a pcap file
    #[command(after_help = "\
Examples:
  longhaul lab capture paris --output paris.pcap
  longhaul lab capture paris --output - | wireshark -k -i -

Each IP packet appears once, as the node sees it: sent ones before their delay or loss, and received
ones after it. This needs neither root nor tcpdump.
Exit code: 0 success, 1 packets are missing from the capture, 2 an input or system error.")]
    Capture(super::lab_capture::CaptureArgs),
    /// Forward local ports to nodes
    #[command(after_help = "\
Examples:
  longhaul lab forward --client oslo 8080:paris:80         # at localhost:8080
  longhaul lab forward --client none 5432:oslo:5432 8080:paris:80
  longhaul lab forward --client paris 0:tokyo:6379 --json   # on a free port

A lab needs --client. With `--client none`, connections start on the target node itself, so no delay
or partition applies to them. Forwarding continues until Ctrl-C, or until the lab stops.")]
    Forward(ForwardArgs),
    /// List the programs from the lab file, with their log files
    #[command(after_help = "\
Examples:
  longhaul lab programs
  longhaul lab programs net --json")]
    Programs(ProgramsArgs),
    #[command(flatten)]
    Control(super::lab_program_control::ProgramControlCommand),
    /// List the running labs
    #[command(
        after_help = "Examples:\n  longhaul lab list\n  longhaul lab list --json",
        alias = "ls"
    )]
    List(ListArgs),
    /// Stop a lab and everything in it
    #[command(after_help = "\
Examples:
  longhaul lab down
  longhaul lab down net           # or: longhaul lab down --name net
  longhaul lab down --all")]
    Down(DownArgs),
}

#[derive(Debug, Args)]
struct ListArgs {
    #[command(flatten)]
    lab: LabNameArgs,
    #[command(flatten)]
    json: JsonOutputArgs,
}

#[derive(Debug, Args)]
struct DownArgs {
    #[command(flatten)]
    lab: LabNameArgs,
    /// Stop all labs of this user
    #[arg(long, conflicts_with = "one_lab")]
    all: bool,
}

pub(super) fn run(args: LabArgs, out: &mut dyn Write) -> anyhow::Result<ExitCode> {
    match args.command {
        LabCommand::Up(args) => super::lab_up::run(&args, out),
        LabCommand::Run(args) => super::lab_run::run(&args),
        LabCommand::Exec(args) => lab_exec::run(&args),
        LabCommand::Capture(args) => super::lab_capture::run(&args),
        LabCommand::Forward(args) => super::lab_forward::run(&args, out),
        LabCommand::Programs(args) => lab_programs::list(&args, out),
        LabCommand::Control(command) => super::lab_program_control::run(&command, out),
        LabCommand::List(args) => list(&args, out),
        LabCommand::Down(args) => down(&args, out),
    }
}

fn list(args: &ListArgs, out: &mut dyn Write) -> anyhow::Result<ExitCode> {
    let labs: Vec<Lab> = match args.lab.name() {
        Some(name) => vec![Lab::connect(name)?],
        None => longhaul_netns::living()
            .iter()
            .filter_map(|name| connect_or_warn(name))
            .collect(),
    };
    if json_instead(&args.json, out, formats::LABS, || {
        let labs: Vec<Value> = labs.iter().map(|lab| document(lab.info())).collect();
        let mut list = json!({ "labs": labs });
        if let Some(name) = longhaul_testbed::node_marker::enclosing_lab() {
            list["enclosing"] = name.into();
        }
        if let Some(name) = enclosing_job::lab() {
            list["job"] = json!({ "lab": name });
        } else if let Some(name) = enclosing_job::project() {
            list["job"] = json!({ "project": name });
        }
        list
    })? {
        return Ok(ExitCode::SUCCESS);
    }
    if labs.is_empty() {
        writeln!(out, "no lab is running")?;
        return Ok(ExitCode::SUCCESS);
    }
    let mut table = output_formatting::table(["NAME", "NODES", "SINCE", "PID", "MATRIX"]);
    for lab in &labs {
        let info = lab.info();
        table.add_row([
            info.name.clone(),
            info.nodes.len().to_string(),
            info.since.clone(),
            info.holder.to_string(),
            info.source.clone(),
        ]);
    }
    writeln!(out, "{}", table.trim_fmt())?;
    Ok(ExitCode::SUCCESS)
}

/// Connects to a lab of the list. One that is starting or stopping does not count as running.
fn connect_or_warn(name: &str) -> Option<Lab> {
    match Lab::connect(name) {
        Ok(lab) => Some(lab),
        Err(error) if error.kind() == ErrorKind::NoSuchLab => None,
        Err(error) => {
            let warning = format!("lab `{name}` is not listed: {error}");
            output::eprint([Message::warning(warning)]);
            None
        }
    }
}

fn document(lab: &LabInfo) -> Value {
    json!({
        "name": lab.name,
        "nodes": lab.nodes.iter().map(|node| node.name.as_str()).collect::<Vec<_>>(),
        "since": lab.since,
        "holder": lab.holder,
        "matrix": lab.source,
        "version": lab.program.version,
    })
}

fn down(args: &DownArgs, out: &mut dyn Write) -> anyhow::Result<ExitCode> {
    let names = match (args.all, args.lab.name()) {
        (true, _) => longhaul_netns::living(),
        (false, Some(name)) => vec![name.to_owned()],
        (false, None) if longhaul_netns::living().is_empty() => {
            anyhow::bail!(
                "no lab is running, so there is nothing to stop; a lab that was started with sudo needs sudo here too"
            )
        }
        (false, None) => vec![
            longhaul_netns::find_except_wrappers(None)?
                .info()
                .name
                .clone(),
        ],
    };

    let mut code = ExitCode::SUCCESS;
    for name in names {
        output::eprint(longhaul_netns::final_lateness_note(&name));
        match Lab::connect(&name).and_then(Lab::stop) {
            Ok(()) => output::print(out, [Message::result(format!("lab `{name}` is down"))])?,
            Err(error) if args.all => {
                output::eprint([Message::error(format!("cannot stop lab `{name}`: {error}"))]);
                code = ExitCode::from(2);
            }
            Err(error) => return Err(error.into()),
        }
    }
    Ok(code)
}
