//! `longhaul lab up`: starts a lab that lasts until Ctrl-C, `lab down` or the end of the input.

use std::io::{self, BufRead, Write};
use std::os::unix::process::ExitStatusExt;
use std::process::{ExitCode, ExitStatus};
use std::thread;

use anyhow::{bail, ensure};
use clap::Args;
use serde_json::{Value, json};

use super::exit_codes::yes_or_no;
use super::hold::TICK;
use super::job_options::JobCriteriaArgs;
use super::json_option::JsonOutputArgs;
use super::lab_setup::{LabSetupArgs, bring_up};
use longhaul_console::output;
use longhaul_core::formats;
use longhaul_core::message::{Message, results, texts};
use longhaul_core::topology::{Node, NodeIndex};
use longhaul_experiment_kinds::programs::lab_supervisor::ProgramFileLifetime;
use longhaul_jobs::OPT_OUT;
use longhaul_jobs::supervision::SignalQueue;
use longhaul_netns::addressing::host_names;
use longhaul_netns::exec::SignalForwarder;
use longhaul_netns::{
    Lab, LabHealthChecker, LabInfo, TestStage, final_lateness_note, program_control, temporary_name,
};
use longhaul_testbed::evidence::{JobFinding, JobVerdict};

/// The line of input by which a runner says that its test has ended, while it still needs the lab.
const FINAL: &[u8] = b"final";

#[derive(Debug, Args)]
pub(super) struct UpArgs {
    #[command(flatten)]
    lab: LabSetupArgs,
    /// Name of the lab [default: the matrix file's or the nodes' names; with --until-eof, a unique
    /// name]
    #[arg(long)]
    name: Option<String>,
    /// Leave the lab running in the background
    #[arg(long, short)]
    detach: bool,
    /// Run until standard input is closed, then remove the lab and its files. Exits with 1 if delays
    /// were missing, a server crashed or a fault met no traffic, and with 2 if packets were late
    #[arg(long, conflicts_with = "detach")]
    until_eof: bool,
    #[command(flatten)]
    criteria: JobCriteriaArgs,
    #[command(flatten)]
    json: JsonOutputArgs,
}

pub(super) fn run(args: &UpArgs, out: &mut dyn Write) -> anyhow::Result<ExitCode> {
    ensure!(
        args.until_eof || !args.criteria.is_given(),
        "--tolerance and --require-traffic judge the lab of a test; add --until-eof, or remove them"
    );
    let (default_name, files) = if args.until_eof {
        ensure!(
            !matches!(&*args.lab.matrix.source_name(), "-" | "/dev/stdin"),
            "--until-eof uses standard input, so the matrix cannot be read from it; save the \
             matrix to a file"
        );
        (temporary_name(), ProgramFileLifetime::Temporary)
    } else {
        (args.lab.matrix.stem(), ProgramFileLifetime::Kept)
    };
    let name = args.name.clone().unwrap_or(default_name);
    let intended = args.lab.matrix.for_lab()?;
    let (lab, backends, notes) = bring_up(&args.lab, &intended, &name, files, args.until_eof)?;
    if args.detach {
        // Detach first, so that a closed pipe, as in `… | head -1`, does not stop the lab.
        announce(args, &lab.detach()?, &backends, &notes, out)?;
        return Ok(ExitCode::SUCCESS);
    }
    if args.until_eof {
        let health_checker = LabHealthChecker::connect(&name)?;
        announce(args, lab.info(), &backends, &notes, out)?;
        return judge_until_eof(args, lab, health_checker, out);
    }
    announce(args, lab.info(), &backends, &notes, out)?;
    run_until_signal(lab, &name)
}

/// Waits for a termination signal, reports late packets, and then lets the signal end the process.
fn run_until_signal(mut lab: Lab, name: &str) -> anyhow::Result<ExitCode> {
    let signals = SignalQueue::take_unless_ignored()?;
    let lab_end = thread::spawn(move || lab.wait_for_end());
    while !lab_end.is_finished() {
        if let Some(signal) = signals.wait(TICK) {
            output::eprint(final_lateness_note(name));
            SignalForwarder::die_like(ExitStatus::from_raw(signal.into()));
            return Ok(ExitCode::from(128 + signal));
        }
    }
    bail!("lab `{name}` has stopped: its lab process exited, or `longhaul lab down` was called")
}

/// Reports that the lab is ready.
fn announce(
    args: &UpArgs,
    lab: &LabInfo,
    backends: &str,
    notes: &[Message],
    out: &mut dyn Write,
) -> anyhow::Result<()> {
    let LabInfo { name, holder, .. } = lab;
    let programs = program_control::list(name)?;
    let logs = programs.first().and_then(|program| program.log.parent());
    if args.json.write_instead_of_text(out, || {
        let described: Vec<Value> = lab.nodes.iter().map(node_json).collect();
        formats::line(
            formats::LAB_UP,
            json!({ "lab": name, "nodes": described, "logs": logs, "notes": texts(notes.to_vec()) }),
        ) + "\n"
    })? {
        return Ok(out.flush()?);
    }

    // Scripts wait for the first line.
    let mut messages = vec![
        Message::result(format!("lab `{name}` is up: {} nodes", lab.nodes.len())),
        Message::detail(format!("{backends}; lab process {holder}")),
    ];
    messages.extend_from_slice(notes);
    let [first, second] = [0, 1].map(|node| host_name(&lab.nodes, node));
    messages.push(Message::pointer(format!(
        "try: longhaul lab exec --name {name} {first} -- ping -c 3 {second}"
    )));
    messages.push(Message::pointer(if args.detach {
        format!("stop it with: longhaul lab down {name}")
    } else if args.until_eof {
        "press Ctrl-D to stop it".to_owned()
    } else {
        "press Ctrl-C to stop it".to_owned()
    }));
    Ok(output::summarize(out, true, messages)?)
}

fn node_json(node: &Node) -> Value {
    let addresses: Vec<_> = [false, true]
        .into_iter()
        .filter_map(|ipv6| node.address(ipv6))
        .collect();
    json!({ "name": node.name, "addresses": addresses })
}

/// Reports all findings so far for each line of input, and again after removing the lab at its end.
fn judge_until_eof(
    args: &UpArgs,
    lab: Lab,
    mut health_checker: LabHealthChecker,
    out: &mut dyn Write,
) -> anyhow::Result<ExitCode> {
    let name = lab.info().name.clone();
    let criteria = args.criteria.criteria();
    let finished = TestStage::Finished {
        advice: "reach the servers through `lab forward --client`, or run clients with `lab exec`",
    };
    // A socket whose peer has died reports an error instead of its end.
    for line in io::stdin().lock().split(b'\n').map_while(Result::ok) {
        let stage = if line == FINAL {
            finished
        } else {
            TestStage::Running
        };
        let verdict = health_checker.judge(stage, criteria);
        report(args, &name, &verdict, &health_checker, out)?;
    }

    let verdict = health_checker.judge(finished, criteria);
    drop(lab);
    report(args, &name, &verdict, &health_checker, out)?;
    let is_late = |finding| matches!(finding, &JobFinding::Late(_));
    if verdict.failures.iter().any(is_late) {
        return Ok(ExitCode::from(2));
    }
    Ok(yes_or_no(verdict.failures.is_empty()))
}

fn report(
    args: &UpArgs,
    name: &str,
    verdict: &JobVerdict,
    health_checker: &LabHealthChecker,
    out: &mut dyn Write,
) -> anyhow::Result<()> {
    let mut warnings = health_checker.restart_warnings();
    let remarks = verdict.remarks.iter();
    warnings.extend(
        remarks.filter_map(|remark| Some(remark.text.strip_prefix("warning: ")?.to_owned())),
    );
    let is_idle = |finding: &&JobFinding| matches!(finding, JobFinding::Idle(_));
    let findings = verdict.failures.iter();
    if args.json.write_line_instead_of_text(out, || {
        let document = json!({
            "lab": name,
            "findings": Vec::from_iter(findings.clone().map(ToString::to_string)),
            "idle": Vec::from_iter(findings.clone().filter(is_idle).map(ToString::to_string)),
            "faults": health_checker.faults(),
            "blind_spot": health_checker.blind_spot(),
            "notes": Vec::from_iter(health_checker.polling_note()),
            "warnings": warnings,
        });
        formats::line(formats::LAB_FINDINGS, document) + "\n"
    })? {
        return Ok(out.flush()?);
    }

    let faults = health_checker.faults().iter();
    let mut messages = Vec::from_iter(results(faults.map(ToString::to_string)));
    messages.extend(health_checker.blind_spot().map(Message::warning));
    messages.extend(health_checker.polling_note());
    messages.extend(warnings.iter().map(Message::warning));
    for line in verdict.lines(OPT_OUT) {
        messages.push(Message::failure(format!("FAIL: {line}")));
    }
    if verdict.failures.is_empty() {
        messages.push(Message::result(format!(
            "the delays of lab `{name}` stayed in place throughout, and no server crashed"
        )));
    }
    output::print(out, messages)?;
    Ok(out.flush()?)
}

/// Returns a name for `node` that `lab exec` accepts. The node's real name may need quoting (`New
/// York`) or be reserved (`localhost`).
fn host_name(nodes: &[Node], node: NodeIndex) -> String {
    let derived = nodes[node].name.as_host_name();
    let mut known = host_names(nodes).swap_remove(node);
    if known.is_empty() || known.contains(&derived) {
        return derived;
    }
    known.swap_remove(0)
}
