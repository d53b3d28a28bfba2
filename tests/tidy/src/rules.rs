//! The project's coding rules. Each is a function that returns the violations in a source file.

use proc_macro2::TokenTree;

use crate::source::Source;

/// Maximum number of lines of a file without its tests.
const MAX_LINES: usize = 500;

/// Folders and files that must be free of side effects. The rule also applies to every file whose
/// summary says "Performs no I/O" or "Pure".
pub(crate) const PURE: &[&str] = &[
    "src/model/core/src/sanitize.rs",
    "src/model/core/src/formats.rs",
    "src/model/core/src/yaml.rs",
    "src/model/core/src/yaml/",
    "src/model/core/src/units.rs",
    "src/model/core/src/topology/",
    "src/model/core/src/text_decoding.rs",
    "src/model/sheet/src/",
    "src/model/matrix/src/",
    "src/model/formats/src/",
    "src/testbeds/agent-client/src/inventory/",
    "src/systems/policies/src/parameters/",
    "src/systems/policies/src/balance/",
    "src/systems/policies/src/placement/",
    "src/systems/sim/src/",
    "src/systems/dataplane/src/workload/arrival_process.rs",
    "src/systems/dataplane/src/workload/rate_profile.rs",
    "src/systems/dataplane/src/workload/service_time.rs",
    "src/systems/external-policies/src/balancing_protocol.rs",
    "src/systems/external-policies/src/balancing_protocol/",
    "src/systems/external-policies/src/error.rs",
    "src/systems/external-policies/src/common_messages.rs",
    "src/systems/external-policies/src/placement_protocol.rs",
    "src/systems/external-policies/src/placement_protocol/",
    "src/systems/external-policies/src/conversation_replay.rs",
    "src/systems/external-policies/src/conversation_replay/",
    "src/experiments/experiment/src/plan/",
    "src/experiments/experiment/src/trials/",
    "src/experiments/experiment-kinds/src/balancing/",
    "src/experiments/experiment-kinds/src/placement/",
    "src/experiments/experiment/src/trial_outcome.rs",
    "src/experiments/experiment/src/time_scale.rs",
    "src/experiments/experiment/src/kind_traits.rs",
    "src/experiments/experiment/src/kind_traits/",
    "src/experiments/experiment/src/lab/testbed_health.rs",
    "src/experiments/experiment/src/lab/desired_network.rs",
    "src/experiments/experiment/src/result_table.rs",
    "src/experiments/experiment-kinds/src/shared_plan_fields.rs",
    "src/experiments/experiment-kinds/src/drawn_order.rs",
    "src/experiments/experiment-kinds/src/node_capacities.rs",
    "src/experiments/experiment-kinds/src/strategy_curves.rs",
    "src/experiments/experiment-kinds/src/trial_backend.rs",
    "src/experiments/experiment/src/run/description.rs",
    "src/experiments/experiment/src/report/verdict.rs",
    "src/experiments/experiment/src/report/verdict/",
    "src/model/shaping/src/",
    "src/model/network/src/",
    "src/output/report/src/",
    "src/node/line/src/impairment_sampler.rs",
    "src/node/line/src/frame_parser.rs",
    "src/node/line/src/schedulable_packet.rs",
    "src/node/line/src/monotonic_time.rs",
    "src/node/line/src/offload_header.rs",
    "src/node/line/src/path_table.rs",
    "src/node/line/src/wakeup.rs",
    "src/node/line/src/lateness.rs",
    "src/node/line/src/cpu_priority/starvation.rs",
    "src/node/line/src/packet_scheduler.rs",
    "src/node/line/src/segmentation.rs",
    "src/node/measure/src/probe_schedule.rs",
    "src/node/measure/src/impairment_check.rs",
    "src/node/measure/src/clock_offset.rs",
    "src/node/measure/src/collect.rs",
    "src/node/measure/src/compare.rs",
    "src/node/measure/src/missing_nodes.rs",
    "src/node/measure/src/results.rs",
    "src/node/measure/src/median_interval.rs",
    "src/node/agent/src/lease.rs",
    "src/systems/dataplane/src/proxy/config.rs",
    "src/systems/dataplane/src/proxy/header_forwarding.rs",
    "src/systems/dataplane/src/proxy/instance_file.rs",
    "src/systems/dataplane/src/proxy/config_document.rs",
    "src/systems/dataplane/src/serving/http1_framing.rs",
    "src/systems/dataplane/src/workload/load/statistics.rs",
    "src/systems/dataplane/src/workload/load/request_log_entry.rs",
    "src/systems/dataplane/src/workload/load/request_schedule.rs",
    "src/systems/dataplane/src/workload/load/windowed_qos.rs",
    "src/systems/dataplane/src/workload/service/core_queue.rs",
    "src/node/agent/src/heartbeat.rs",
    "src/testbeds/netns/src/lock_queue.rs",
    "src/testbeds/verify/src/probe_interval.rs",
    "src/systems/consensus/src/",
    "src/systems/application/src/",
    "src/systems/policies/src/chains/",
    "src/model/core/src/random.rs",
    "src/model/core/src/percentiles.rs",
    "src/experiments/experiment-kinds/src/rescheduling/",
    "src/experiments/experiment-kinds/src/chains/",
    "src/experiments/experiment-kinds/src/domains/",
];

/// Files that are exempt from the side-effect rule despite their directory, because they run
/// programs in a lab.
const LABS: [&str; 5] = [
    "lab/mod.rs",
    "lab/instance_processes.rs",
    "lab/running_application.rs",
    "cluster/external_policy.rs",
    "cluster/run_trial.rs",
];

/// The only file in a pure module that may read files.
const READS_FILES: &str = "src/model/formats/src/read.rs";

/// Functions, types and crates that have side effects or depend on the environment.
const IMPURE: [&str; 20] = [
    "std::fs",
    "std::process",
    "std::env",
    "std::thread",
    "std::io::stdin",
    "std::io::stdout",
    "std::io::stderr",
    "std::net::TcpStream",
    "std::net::TcpListener",
    "std::net::UdpSocket",
    "std::os::unix::net",
    "nix",
    "libc",
    "tokio",
    "SystemTime::now",
    "Instant::now",
    "std::time::SystemTime::now",
    "std::time::Instant::now",
    "rand::rng",
    "rand::random",
];

/// File and folder names that do not describe their contents.
const VAGUE_NAMES: [&str; 8] = [
    "utils", "util", "common", "helpers", "helper", "misc", "types", "stuff",
];

/// A violation, formatted as `path:line: message`.
pub(crate) type Finding = String;

pub(crate) fn finding(source: &Source, line: usize, what: &str) -> Finding {
    format!("{}:{line}: {what}", source.path)
}

/// Requires a `//!` comment on the first line.
pub(crate) fn module_docs(source: &Source) -> Vec<Finding> {
    let documented = source
        .text
        .lines()
        .next()
        .is_some_and(|line| line.starts_with("//! "));
    if documented {
        vec![]
    } else {
        vec![finding(
            source,
            1,
            "the first line must describe the module (`//! …`)",
        )]
    }
}

/// Limits a file to [`MAX_LINES`] lines, not counting tests.
pub(crate) fn file_length(source: &Source) -> Vec<Finding> {
    match source.lines_without_tests() {
        lines if lines > MAX_LINES => {
            vec![finding(
                source,
                1,
                &format!("{lines} lines without tests, more than {MAX_LINES}; split it"),
            )]
        }
        _ => vec![],
    }
}

/// Forbids side effects in pure modules, which take time, randomness and files as arguments.
pub(crate) fn purity(source: &Source) -> Vec<Finding> {
    let is_listed = PURE
        .iter()
        .filter_map(|prefix| source.path.strip_prefix(prefix))
        .any(|rest| !LABS.contains(&rest));
    if !is_listed && !calls_itself_pure(source) {
        return vec![];
    }
    let impure = source.mentions().into_iter().filter(|mention| {
        let path = mention.parts.join("::");
        let reads = source.path == READS_FILES && path.starts_with("std::fs");
        !reads
            && IMPURE
                .iter()
                .any(|banned| path == *banned || path.starts_with(&format!("{banned}::")))
    });
    impure
        .map(|mention| {
            finding(
                source,
                mention.line,
                &format!("a pure module uses {}", mention.parts.join("::")),
            )
        })
        .collect()
}

fn calls_itself_pure(source: &Source) -> bool {
    let lines: Vec<&str> = source
        .text
        .lines()
        .map_while(|line| line.strip_prefix("//! "))
        .collect();
    let summary = lines.join(" ");
    summary.contains("Performs no I/O") || lines.first().is_some_and(|line| line.contains("Pure"))
}

/// Keeps commands from bypassing `--quiet` and the merging of notes.
pub(crate) fn messages(source: &Source) -> Vec<Finding> {
    if !source.path.starts_with("src/cli/") {
        return vec![];
    }
    let bypasses = [
        "eprintln!",
        "terminal::errors",
        "(out, \"note: ",
        "(out, \"warning: ",
    ];
    (1..)
        .zip(source.text.lines())
        .filter(|(_, line)| bypasses.iter().any(|call| line.contains(call)))
        .map(|(number, _)| finding(source, number, "print through `longhaul_console::output`"))
        .collect()
}

/// Requires skips to be reported by `longhaul_harness::skip`, as the test runner hides other
/// output.
pub(crate) fn skips(source: &Source) -> Vec<Finding> {
    if source.path.starts_with("tests/harness/") {
        return vec![];
    }
    (1..)
        .zip(source.text.lines())
        .filter(|(_, line)| line.contains(concat!("SK", "IP:")))
        .map(|(number, _)| finding(source, number, "call `longhaul_harness::skip` instead"))
        .collect()
}

/// Forbids markers of unfinished work, and ignored tests.
pub(crate) fn unfinished(source: &Source) -> Vec<Finding> {
    let mut findings = vec![];
    for (number, line) in source.text.lines().enumerate() {
        for mark in [concat!("TO", "DO"), concat!("FIX", "ME")] {
            if line
                .split(|c: char| !c.is_alphanumeric())
                .any(|word| word == mark)
            {
                findings.push(finding(source, number + 1, mark));
            }
        }
    }
    let stream = source.text.parse().expect("it was parsed before");
    visit_levels(
        &Vec::from_iter::<proc_macro2::TokenStream>(stream),
        &mut |trees| {
            for pair in trees.windows(2) {
                if let [TokenTree::Punct(punct), TokenTree::Group(attribute)] = pair
                    && punct.as_char() == '#'
                    && let Some(TokenTree::Ident(name)) = attribute.stream().into_iter().next()
                    && name == "ignore"
                {
                    let line = punct.span().start().line;
                    findings.push(finding(source, line, "a test is ignored"));
                }
            }
        },
    );
    findings
}

/// Requires child processes to be started by the module that logs them.
pub(crate) fn child_processes(source: &Source) -> Vec<Finding> {
    // The proxy's supervisor awaits its child in tokio.
    let exempt = [
        "src/model/core/src/child/",
        "src/cluster/kubernetes/src/cluster/proxy_supervisor.rs",
    ];
    if exempt.iter().any(|path| source.path.starts_with(path))
        || (source.path.starts_with("agents/") && !source.path.contains("/src/"))
        || source.path.contains("/tests/")
    {
        return vec![];
    }
    let mut findings = vec![];
    let mut has_command = false;
    for words in source.words().windows(4) {
        let is_start = match [0, 1, 2, 3].map(|index| words[index].text.as_str()) {
            [".", "spawn" | "output", "(", ")"]
            | ["set_pdeathsig", ..]
            | ["SignalFd", "::", ..] => true,
            [".", "status", "(", ")"] => has_command,
            [word, ..] => {
                has_command = word.eq_ignore_ascii_case("command") || (has_command && word != ";");
                false
            }
        };
        findings
            .extend(is_start.then(|| finding(source, words[0].line, "use `longhaul_core::child`")));
    }
    findings
}

/// Forbids vague file and folder names.
pub(crate) fn names(source: &Source) -> Vec<Finding> {
    source
        .path
        .split('/')
        .map(|part| part.strip_suffix(".rs").unwrap_or(part))
        .filter(|part| VAGUE_NAMES.contains(part))
        .map(|part| {
            finding(
                source,
                1,
                &format!("`{part}` does not describe the contents"),
            )
        })
        .collect()
}

/// Calls `visit` with `trees` and, recursively, with the contents of each group.
fn visit_levels(trees: &[TokenTree], visit: &mut dyn FnMut(&[TokenTree])) {
    visit(trees);
    for tree in trees {
        if let TokenTree::Group(group) = tree {
            visit_levels(&Vec::from_iter(group.stream()), visit);
        }
    }
}
