//! `longhaul doctor`: reports the capabilities of this kernel and user, and suggests fixes.

use std::fmt::Write as _;
use std::io::{self, Write};
use std::process::ExitCode;

use clap::Args;
use nix::unistd::Uid;

use super::exit_codes::yes_or_no;
use super::json_option::JsonOutputArgs;
use super::output_formatting::json_instead;
use super::terminal::{self, hanging};
use longhaul_agent_client::Push;
use longhaul_console::output;
use longhaul_core::formats;
use longhaul_core::message::{Message, texts};
use longhaul_jobs::wrap::Reach;
use longhaul_netns::LabFeatures;
use longhaul_shaping::{Backend, BackendChoice, CapabilityStatus, KernelCapabilities, choose};
use longhaul_tc::abilities;
use longhaul_tc::line::CpuPriority;
use longhaul_testbed::TestbedError;
use longhaul_uml::{Kernel, UmlError};

/// Check what works on this machine or on hosts, and suggest fixes.
#[derive(Debug, Args)]
#[command(after_help = "\
Examples:
  longhaul doctor
  longhaul doctor --hosts edge.yaml
  longhaul doctor --json | jq .abilities.netem

Each feature is tested in a temporary network namespace. Kernel modules loaded for the tests stay loaded.
Exit code: 0 labs work here, or all --hosts are ready; 1 otherwise.")]
pub(super) struct DoctorArgs {
    /// Check the login, rights, agent, backend and peers of these ssh hosts instead
    #[arg(long = "hosts", value_name = "NAMES|FILE")]
    inventory: Option<std::path::PathBuf>,
    /// Use only the hosts of an Ansible inventory that match this pattern
    #[arg(long, value_name = "PATTERN", requires = "inventory")]
    limit: Option<String>,
    /// First copy the longhaul agent to hosts that do not have it
    #[arg(long, requires = "inventory")]
    push: bool,
    #[command(flatten)]
    json: JsonOutputArgs,
}

pub(super) fn run(args: &DoctorArgs, out: &mut dyn Write) -> anyhow::Result<ExitCode> {
    let Some(hosts) = &args.inventory else {
        return check_this_machine(args, out);
    };

    let selection = longhaul_hosts::InventorySelection {
        inventory: super::testbed_selection::read_hosts(hosts, args.limit.as_deref())?,
        push: if args.push {
            Push::CopyOnly
        } else {
            Push::Never
        },
        interfaces: Vec::new(),
    };
    super::doctor_hosts::run(&selection, &args.json, out)
}

fn check_this_machine(args: &DoctorArgs, out: &mut dyn Write) -> anyhow::Result<ExitCode> {
    let lab = longhaul_netns::preflight();
    let features = lab.as_ref().ok();
    let abilities = abilities::probe();
    let priority = CpuPriority::available();
    let choice = choose(BackendChoice::Auto, &abilities);
    let kernel = Kernel::find();
    let reach = lab.is_ok().then(Reach::predict);
    let has_names = features.is_some_and(|features| features.name_error.is_none());
    let works = choice.is_ok() && has_names;
    if !json_instead(&args.json, out, formats::DOCTOR, || {
        serde_json::json!({
            "backend": choice.as_ref().ok().map(|(backend, _)| backend),
            "capture": abilities.capture(),
            "linePriority": priority,
            "reason": choice.as_ref().map_or_else(ToString::to_string, |(_, reason)| reason.clone()),
            "root": Uid::effective().is_root(),
            "abilities": abilities,
            "labError": lab.as_ref().err().map(ToString::to_string),
            "nameError": features.and_then(|features| features.name_error.as_ref()),
            "resetError": features.and_then(|features| features.reset_error.as_ref()),
            "bridgeTableError": features.and_then(|features| features.bridge_table_error.as_ref()),
            "outsideError": reach.as_ref().and_then(Reach::error),
            "outsideWarning": reach.as_ref().and_then(Reach::warning),
            "virtualTimeError": kernel.as_ref().err().map(ToString::to_string),
        })
    })? {
        let columns = terminal::columns(io::stdout()).unwrap_or(100);
        let virtual_time = match &kernel {
            Ok(kernel) => format!("virtual time uses Linux {}", kernel.release()),
            Err(error) => error.to_string(),
        };
        let text = describe(
            &abilities,
            priority,
            lab.as_ref(),
            reach.as_ref(),
            &virtual_time,
            Uid::effective(),
            columns,
        );
        let mut messages = vec![Message::detail(text.trim_end())];
        if !output::is_verbose() {
            messages = overview(works, reach.as_ref(), kernel.as_ref().err(), columns);
            messages.extend(features.into_iter().flat_map(limits).map(Message::note));
            if lab.is_ok() && choice.is_err() {
                messages.push(Message::failure(
                    self::features(&abilities, columns).trim_end(),
                ));
            } else if works && priority != CpuPriority::RealTime {
                messages.push(Message::note("without real-time priority, which root usually has, busy programs can make packets late"));
            }
        }
        messages.push(Message::verdict(if works {
            "PASS: labs work here; `longhaul doctor -v` lists the kernel's features".to_owned()
        } else {
            format!("FAIL: {}", verdict(&abilities, lab.as_ref()).trim_end())
        }));
        output::summarize(out, works, messages)?;
    }
    Ok(yes_or_no(works))
}

/// Returns a line for each of labs, `wrap` and virtual time.
fn overview(
    works: bool,
    reach: Option<&Reach>,
    kernel_error: Option<&UmlError>,
    columns: usize,
) -> Vec<Message> {
    let labs = if works { "work" } else { "do not work" };
    let wrap = match reach.map(Reach::error) {
        Some(None) if works => "works, also to other hosts".to_owned(),
        Some(Some(error)) if works => format!("reaches only localhost; {error}"),
        _ => "needs labs".to_owned(),
    };
    let virtual_time =
        kernel_error.map_or_else(|| "has its kernel".to_owned(), ToString::to_string);

    let rows = [
        ("labs", labs),
        ("wrap", &wrap),
        (
            "virtual time",
            virtual_time.trim_start_matches("virtual time "),
        ),
    ];
    let mut messages =
        Vec::from(rows.map(|(name, state)| Message::result(hanging(name, state, 14, columns))));
    messages.extend(reach.and_then(Reach::warning));
    messages
}

fn describe(
    abilities: &KernelCapabilities,
    priority: CpuPriority,
    lab: Result<&LabFeatures, &TestbedError>,
    reach: Option<&Reach>,
    virtual_time: &str,
    user: Uid,
    columns: usize,
) -> String {
    let who = if user.is_root() {
        "root".to_owned()
    } else {
        format!("an ordinary user (uid {user})")
    };
    let lab_error = lab.err();
    let mut text = verdict(abilities, lab);
    let lines = lab
        .into_iter()
        .flat_map(feature_lines)
        .chain(reach.map(reach_line))
        .chain(texts(reach.and_then(Reach::warning)));
    for line in lines {
        text.push_str(&(hanging("", &line, 0, columns) + "\n"));
    }
    text.push_str(&hanging("", virtual_time, 0, columns));
    let _ = write!(text, "\n\nkernel {}, as {who}", abilities.kernel);
    // Features can only be tested if a namespace could be created.
    if lab_error.is_some() && !abilities.namespace.is_present() {
        return text + "\n";
    }
    let works = lab_error.is_none() && choose(BackendChoice::Auto, abilities).is_ok();
    let lacks_some = abilities.list().iter().any(|(_, one)| !one.is_present());
    if works && lacks_some {
        text.push_str("; the features marked `no` are optional");
    }
    text.push_str(":\n");
    text.push_str(&features(abilities, columns));
    let advice = priority_advice(priority);
    text.push_str(&(hanging("userspace priority: ", advice, 4, columns) + "\n"));
    if works && !user.is_root() {
        text.push_str(&root_benefits(abilities));
    }
    text
}

fn reach_line(reach: &Reach) -> String {
    match reach.error() {
        Some(error) => format!("`wrap` reaches only localhost; {error}"),
        None => "`wrap` reaches localhost, and other hosts by IPv4".to_owned(),
    }
}

/// Says whether labs work, and which backend they use.
fn verdict(abilities: &KernelCapabilities, lab: Result<&LabFeatures, &TestbedError>) -> String {
    match (lab, choose(BackendChoice::Auto, abilities)) {
        (Err(error), _) => format!("labs do not work here: {error}\n"),
        (Ok(_), Err(_)) => "labs do not work here: no backend can delay packets\n".to_owned(),
        (Ok(features), Ok((backend, _))) => match &features.name_error {
            Some(error) => format!("labs work here only by address: {error}\n"),
            None => format!("labs work here, with the {backend} backend\n"),
        },
    }
}

/// Reports the connection by name, and the commands that this kernel limits.
fn feature_lines(features: &LabFeatures) -> impl Iterator<Item = String> {
    let names = features.name_error.is_none().then(|| {
        "in a test lab, one node connected to another by name, over IPv4 first".to_owned()
    });
    names.into_iter().chain(limits(features))
}

/// Describes the commands that this kernel limits.
fn limits(features: &LabFeatures) -> impl Iterator<Item = String> {
    let reset = features.reset_error.as_ref().map(|error| {
        format!(
            "`reject` cannot reset open connections: {error}; it needs a kernel with \
             CONFIG_INET_DIAG_DESTROY"
        )
    });
    let table = features.bridge_table_error.as_ref().map(|error| {
        format!(
            "`ci` cannot count undelayed packets of a compose project: {error}; it needs a kernel \
             with CONFIG_NF_TABLES_BRIDGE"
        )
    });
    [reset, table].into_iter().flatten()
}

/// Lists the features of the kernel, and the backends that they allow.
fn features(abilities: &KernelCapabilities, columns: usize) -> String {
    let mut text = list(abilities, columns) + "\n";
    for backend in [Backend::Netem, Backend::Userspace] {
        let lacks: Vec<&str> = abilities
            .lacks(backend)
            .iter()
            .map(|(name, ..)| *name)
            .collect();
        let state = match lacks.as_slice() {
            [] => "available".to_owned(),
            _ => format!("not available; missing: {}", lacks.join(", ")),
        };
        let _ = writeln!(text, "{backend} backend: {state}");
    }
    let capture = hanging("userspace capture: ", &capture(abilities), 4, columns);
    text + &capture + "\n"
}

/// Describes how packets are captured for the user-space delay line, and what happens to traffic if
/// an agent is killed.
fn capture(abilities: &KernelCapabilities) -> String {
    match &abilities.tcx {
        CapabilityStatus::Present => {
            "a BPF program; if an agent is killed, packets pass undelayed at once. Labs without \
             root use u32 filters instead"
                .to_owned()
        }
        CapabilityStatus::Missing { .. } => {
            "u32 filters (tcx is unavailable); if an agent is killed, packets to impaired \
             destinations are lost until longhaul has removed the filters"
                .to_owned()
        }
    }
}

/// Describes the CPU priority of delay lines, and how to improve it.
const fn priority_advice(priority: CpuPriority) -> &'static str {
    match priority {
        CpuPriority::RealTime => "real time; delay lines run before all ordinary programs",
        CpuPriority::Raised => {
            "a negative niceness, as real time is refused here; busy programs in other cgroups or \
             sessions can make packets late. Permit real time (`ulimit -r`, RestrictRealtime=no, \
             or the cgroup's cpu.rt_runtime_us), or give longhaul more CPU weight (CPUWeight=, \
             --cpu-shares, or a pod's CPU request)"
        }
        CpuPriority::Normal => {
            "normal; busy programs can make packets late. Run as root, in a container with \
             `--cap-add SYS_NICE`, or add `USER - rtprio 1` to /etc/security/limits.conf and log \
             in again"
        }
    }
}

/// Formats one line per capability, with the reason and the remedy for each missing one.
fn list(abilities: &KernelCapabilities, columns: usize) -> String {
    let all = abilities.list();
    let width = all.iter().map(|(name, _)| name.len()).max().unwrap_or(0);
    let indent = width + 8;
    let mut lines = Vec::new();
    for (name, ability) in all {
        match ability {
            CapabilityStatus::Present => lines.push(format!("  {name:width$}  yes\n")),
            CapabilityStatus::Missing { why, remedy } => {
                lines.push(hanging(&format!("  {name:width$}  no"), why, indent, columns) + "\n");
                lines.push(hanging("", &format!("→ {remedy}"), indent, columns) + "\n");
            }
        }
    }
    lines.concat()
}

/// Lists the missing capabilities that need root in the initial user namespace, and their benefits.
fn root_benefits(abilities: &KernelCapabilities) -> String {
    let gains = [
        (
            &abilities.tcx,
            "packet capture with BPF: if an agent is killed, packets pass undelayed at once",
        ),
        (
            &abilities.large_buffers,
            "large receive buffers: the userspace backend handles larger bursts without loss",
        ),
        (
            &abilities.priority,
            "high scheduling priority: the userspace backend stays accurate while other \
             programs load the CPUs",
        ),
    ];
    let missing: Vec<&str> = gains
        .iter()
        .filter(|(ability, _)| !ability.is_present())
        .map(|(_, gain)| *gain)
        .collect();
    if missing.is_empty() {
        return "running as root would add nothing\n".to_owned();
    }
    format!(
        "running as root would add:\n  {}\non an idle machine, delays are just as accurate without root\n",
        missing.join("\n  ")
    )
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn describes_kernel_without_netem() {
        let mut abilities = KernelCapabilities::all();
        abilities.kernel = "6.18.0".to_owned();
        abilities.netem =
            CapabilityStatus::missing("CONFIG_NET_SCH_NETEM is not set", "modprobe sch_netem");
        abilities.large_buffers = CapabilityStatus::missing("refused", "run as root");
        abilities.tcx = CapabilityStatus::missing("not permitted", "run as root");
        let features = LabFeatures {
            bridge_table_error: Some("unsupported".to_owned()),
            ..LabFeatures::default()
        };
        let text = describe(
            &abilities,
            CpuPriority::Normal,
            Ok(&features),
            None,
            "",
            Uid::from_raw(1000),
            60,
        );
        for expected in [
            "kernel 6.18.0, as an ordinary user (uid 1000)",
            "  netem                   no  CONFIG_NET_SCH_NETEM is not\n                              set\n",
            "\n                              → modprobe sch_netem\n",
            "netem backend: not available; missing: netem\n",
            "userspace backend: available",
            "userspace priority: normal; busy programs",
            "`ci` cannot count undelayed packets",
            "labs work here, with the userspace backend\n",
            "userspace capture: u32 filters (tcx is unavailable); if an\n    agent is killed",
            "running as root would add:\n  packet capture with BPF",
            "\n  large receive buffers",
        ] {
            assert!(text.contains(expected), "{expected}\n{text}");
        }
    }

    #[test]
    fn reports_unusable_kernel() {
        let text = describe(
            &KernelCapabilities::none("everything is forbidden", "run as root"),
            CpuPriority::RealTime,
            Ok(&LabFeatures::default()),
            None,
            "",
            Uid::from_raw(0),
            100,
        );
        assert!(
            text.contains("labs do not work here: no backend can delay packets"),
            "{text}"
        );
        assert!(!text.contains("running as root would add:"), "{text}");
    }
}
