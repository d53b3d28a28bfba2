//! The project's coding rules. Each is a function that returns the violations in a source file.

use proc_macro2::TokenTree;

use crate::source::Source;

/// Maximum number of lines of a file without its tests.
const MAX_LINES: usize = 500;

/// Folders and files that must be free of side effects. The rule also applies to every file whose
/// summary says "Performs no I/O" or "Pure".
pub(crate) const PURE: &[&str] = &[
    "src/core/src/sanitize.rs",
    "src/core/src/formats.rs",
    "src/core/src/yaml.rs",
    "src/core/src/yaml/",
    "src/core/src/units.rs",
    "src/core/src/topology/",
    "src/core/src/text_decoding.rs",
    "src/sheet/src/",
    "src/matrix/src/",
    "src/formats/src/",
    "src/sessions/src/inventory/",
    "src/policies/src/parameters/",
    "src/policies/src/balance/",
    "src/policies/src/placement/",
    "src/sim/src/",
    "src/dataplane/src/workload/arrival_process.rs",
    "src/dataplane/src/workload/rate_profile.rs",
    "src/dataplane/src/workload/service_time.rs",
    "src/external/src/balancing_protocol.rs",
    "src/external/src/balancing_protocol/",
    "src/external/src/error.rs",
    "src/external/src/common_messages.rs",
    "src/external/src/placement_protocol.rs",
    "src/external/src/placement_protocol/",
    "src/external/src/conversation_replay.rs",
    "src/external/src/conversation_replay/",
    "src/experiment/src/plan/",
    "src/experiment/src/trials/",
    "src/kinds/src/balancing/",
    "src/kinds/src/placement/",
    "src/experiment/src/trial_outcome.rs",
    "src/experiment/src/time_scale.rs",
    "src/experiment/src/kind_traits.rs",
    "src/experiment/src/kind_traits/",
    "src/experiment/src/lab/testbed_health.rs",
    "src/experiment/src/lab/desired_network.rs",
    "src/experiment/src/result_table.rs",
    "src/kinds/src/shared_plan_fields.rs",
    "src/kinds/src/drawn_order.rs",
    "src/kinds/src/node_capacities.rs",
    "src/kinds/src/strategy_curves.rs",
    "src/kinds/src/trial_backend.rs",
    "src/experiment/src/run/description.rs",
    "src/experiment/src/report/verdict.rs",
    "src/experiment/src/report/verdict/",
    "src/shaping/src/",
    "src/network/src/",
    "src/report/src/",
    "src/line/src/impairment_sampler.rs",
    "src/line/src/frame_parser.rs",
    "src/line/src/schedulable_packet.rs",
    "src/line/src/monotonic_time.rs",
    "src/line/src/offload_header.rs",
    "src/line/src/path_table.rs",
    "src/line/src/wakeup.rs",
    "src/line/src/lateness.rs",
    "src/line/src/cpu_priority/starvation.rs",
    "src/line/src/packet_scheduler.rs",
    "src/line/src/segmentation.rs",
    "src/measure/src/probe_schedule.rs",
    "src/measure/src/impairment_check.rs",
    "src/measure/src/clock_offset.rs",
    "src/measure/src/collect.rs",
    "src/measure/src/compare.rs",
    "src/measure/src/missing_nodes.rs",
    "src/measure/src/results.rs",
    "src/measure/src/median_interval.rs",
    "src/agent/src/lease.rs",
    "src/dataplane/src/proxy/config.rs",
    "src/dataplane/src/proxy/header_forwarding.rs",
    "src/dataplane/src/proxy/instance_file.rs",
    "src/dataplane/src/proxy/config_document.rs",
    "src/dataplane/src/serving/http1_framing.rs",
    "src/dataplane/src/workload/load/statistics.rs",
    "src/dataplane/src/workload/load/request_log_entry.rs",
    "src/dataplane/src/workload/load/request_schedule.rs",
    "src/dataplane/src/workload/load/windowed_qos.rs",
    "src/dataplane/src/workload/service/core_queue.rs",
    "src/agent/src/heartbeat.rs",
    "src/netns/src/lock_queue.rs",
    "src/verify/src/probe_interval.rs",
    "src/consensus/src/",
    "src/application/src/",
    "src/policies/src/chains/",
    "src/core/src/random.rs",
    "src/core/src/percentiles.rs",
    "src/kinds/src/rescheduling/",
    "src/kinds/src/chains/",
    "src/kinds/src/domains/",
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
const READS_FILES: &str = "src/formats/src/read.rs";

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
        "src/core/src/child/",
        "src/kubernetes/src/cluster/proxy_supervisor.rs",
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
