//! `longhaul lab`: starts, lists and stops labs on this machine, and runs programs in their nodes.

use std::io::Write;
use std::process::ExitCode;

use clap::{Args, Subcommand};
use serde_json::{Value, json};

use super::forward::ForwardArgs;
use super::json::JsonText;
use super::lab_exec::{self, ExecArgs};
use super::lab_name::NameArgs;
use super::lab_programs::{self, ProgramsArgs};
use super::print::{self, json_instead};
use longhaul_core::formats;
use longhaul_testbed::lab::{self, Lab, LabInfo};

/// Bring up nodes on this machine, and run programs in them.
#[derive(Debug, Args)]
#[command(after_help = "\
Examples:
  longhaul lab up net.csv --detach
  longhaul lab exec paris -- ping -c 3 tokyo
  longhaul lab list
  longhaul lab down

While a lab is up, `longhaul apply`, `measure`, `status` and `clear` work on it.")]
pub(super) struct LabArgs {
    #[command(subcommand)]
    command: LabCommand,
}

#[derive(Debug, Subcommand)]
enum LabCommand {
    /// Bring up one node per row of a matrix and apply its delays
    #[command(after_help = "\
Examples:
  longhaul lab up net.csv              # until Ctrl-C
  longhaul lab up net.csv --detach     # until `longhaul lab down`
  longhaul lab up trade.csv --name mine --backend userspace --detach
  longhaul lab up lab.yaml --json --until-eof    # for test runners

One process holds the lab; when it exits or is killed, everything in the lab stops.
Nothing outside the lab changes. As root, --outside adds an interface and an nftables
table to the host, which are removed with the lab.")]
    Up(Box<super::lab_up::UpArgs>),
    /// Bring up a lab, run a command beside it, and take it down
    #[command(after_help = "\
Examples:
  longhaul lab run net.csv -- longhaul lab exec paris -- ping -c 3 tokyo
  longhaul lab run --virtual net.csv -- sleep 3600

The command runs on this machine, and reaches the nodes by `longhaul lab exec`, `set` and the other commands, which find the lab by
LONGHAUL_LAB. What it writes into the folder LONGHAUL_RESULTS is kept. With --virtual, the same seed gives the same run, and
this machine's files do not change. The exit code is the command's; 124 at the time limit.")]
    Run(Box<super::lab_run::RunArgs>),
    /// Run a program in a node
    #[command(after_help = "\
Examples:
  longhaul lab exec paris -- ping -c 3 tokyo
  longhaul lab exec n2 -- iperf3 -s -D
  longhaul lab exec --name net n1 -- sh

Inside, the nodes know each other by name: n1, n2 and so on, or the matrix's own names. Each node's name is also its host name.
The exit code is the program's; 127 when there is no such program.")]
    Exec(ExecArgs),
    /// Forward local ports to nodes
    #[command(after_help = "\
Examples:
  longhaul lab forward 8080:paris:80       # then open http://localhost:8080/
  longhaul lab forward 5432:oslo:5432 8080:paris:80
  longhaul lab forward --from paris 0:tokyo:6379 --json   # on a free port

Without --from, connections start inside the node, so no delay or partition applies to them.
Forwarding ends with Ctrl-C or with the lab.")]
    Forward(ForwardArgs),
    /// Reset the TCP connections to a node, and refuse new ones
    #[command(after_help = "\
Examples:
  longhaul lab reject paris:80
  longhaul lab reject paris --from tokyo

It lasts until the same command with --clear. Resets take the delayed path to the client.
UDP, ping, and the connections that the node opens itself are not affected.")]
    Reject(super::lab_reject::RejectArgs),
    /// List the programs started by the lab's file, and their log files
    #[command(after_help = "\
Examples:
  longhaul lab programs
  longhaul lab programs net --json")]
    Programs(ProgramsArgs),
    #[command(flatten)]
    Control(super::lab_control::ControlCommand),
    /// List the labs that are running
    #[command(after_help = "Examples:\n  longhaul lab list\n  longhaul lab list --json")]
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
    lab: NameArgs,
    #[command(flatten)]
    json: JsonText,
}

#[derive(Debug, Args)]
struct DownArgs {
    #[command(flatten)]
    lab: NameArgs,
    /// Stop all labs of this user
    #[arg(long, conflicts_with = "one_lab")]
    all: bool,
}

pub(super) fn run(args: LabArgs, out: &mut dyn Write) -> anyhow::Result<ExitCode> {
    match args.command {
        LabCommand::Up(args) => super::lab_up::run(&args, out),
        LabCommand::Run(args) => super::lab_run::run(&args),
        LabCommand::Exec(args) => lab_exec::run(&args),
        LabCommand::Forward(args) => super::forward::run(&args, out),
        LabCommand::Reject(args) => super::lab_reject::run(&args, out),
        LabCommand::Programs(args) => lab_programs::list(&args, out),
        LabCommand::Control(command) => super::lab_control::run(&command, out),
        LabCommand::List(args) => list(&args, out),
        LabCommand::Down(args) => down(&args, out),
    }
}

fn list(args: &ListArgs, out: &mut dyn Write) -> anyhow::Result<ExitCode> {
    let labs: Vec<Lab> = match args.lab.name() {
        Some(name) => vec![Lab::connect(name)?],
        None => lab::living()
            .iter()
            .filter_map(|name| Lab::connect(name).ok())
            .collect(),
    };
    if json_instead(&args.json, out, formats::LABS, || {
        let labs: Vec<Value> = labs.iter().map(|lab| document(lab.info())).collect();
        json!({ "labs": labs })
    })? {
        return Ok(ExitCode::SUCCESS);
    }
    if labs.is_empty() {
        writeln!(out, "no lab is running")?;
        return Ok(ExitCode::SUCCESS);
    }
    let mut table = print::table(["NAME", "NODES", "SINCE", "HOLDER", "MATRIX"]);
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
        (true, _) => lab::living(),
        (false, Some(name)) => vec![name.to_owned()],
        (false, None) => vec![lab::find_running(None)?.info().name.clone()],
    };
    for name in names {
        Lab::connect(&name)?.stop()?;
        writeln!(out, "lab `{name}` is down")?;
    }
    Ok(ExitCode::SUCCESS)
}
