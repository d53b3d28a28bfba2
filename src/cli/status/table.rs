//! The table of nodes that `longhaul status` prints, and the verdict below it.

use comfy_table::ColumnConstraint;

use crate::cli::output_formatting;
use longhaul_agent::difference::Difference;
use longhaul_agent::protocol::NodeStatus;
use longhaul_console::output;
use longhaul_core::message::Message;
use longhaul_core::topology::Node;
use longhaul_experiment::plural::counted;
use longhaul_shaping::beyond_delay;
use longhaul_testbed::port::TestbedIdentity;

/// Maximum number of differences per node in the table. The output of `--json` lists all of them.
const SHOWN_DIFFERENCES: usize = 2;

const BACKEND_COLUMN: usize = 2;

pub(super) fn differs(status: &Result<NodeStatus, String>) -> bool {
    !matches!(status, Ok(status) if status.differences.is_empty())
}

/// Returns the last lines. `problem` is a failure beside the nodes' state.
pub(super) fn closing(
    testbed: &TestbedIdentity,
    statuses: &[Result<NodeStatus, String>],
    has_delays: bool,
    problem: Option<&str>,
) -> Vec<Message> {
    let mut messages = Vec::new();
    let traffic = statuses
        .iter()
        .flatten()
        .filter_map(|status| status.traffic);
    let dropped: u64 = traffic.map(|traffic| traffic.dropped).sum();
    if dropped > 0 {
        messages.push(Message::warning(format!(
            "packets that the emulation dropped by mistake: {dropped}"
        )));
    }
    messages.extend(next_step(statuses).map(Message::pointer));

    let nodes = counted(statuses.len(), "node");
    let wrong = statuses.iter().filter(|status| differs(status)).count();
    let is_clear = statuses
        .iter()
        .flatten()
        .all(|status| status.row().paths.is_empty() && status.row().downlink.is_none());
    let drift = format!("{wrong} of {nodes} differ from the desired state of {testbed}");
    messages.push(Message::verdict(match problem {
        Some(problem) => format!("FAIL: {problem}; {drift}"),
        None if wrong > 0 => format!("FAIL: {drift}"),
        None if is_clear || !has_delays => format!("no delays are applied; {drift}"),
        None if statuses.len() == 1 => format!("PASS: the node of {testbed} has its delays"),
        None => format!("PASS: all {nodes} of {testbed} have their delays"),
    }));
    messages
}

/// Repeats the first difference if it has a remedy.
fn next_step(statuses: &[Result<NodeStatus, String>]) -> Option<String> {
    let first = statuses
        .iter()
        .flatten()
        .find_map(|status| status.differences.first())?;
    Some(if first.has_remedy() {
        format!("drift: {first}")
    } else {
        "try: `longhaul apply` with the same file, which restores the delays and removes all rules"
            .to_owned()
    })
}

pub(super) fn table(nodes: &[Node], statuses: &[Result<NodeStatus, String>]) -> String {
    let mut table = output_formatting::table([
        "NODE",
        "ADDRESS",
        "BACKEND",
        "PATHS",
        "DELAYS",
        "OTHER IMPAIRMENTS",
        "PACKETS",
        "DROPPED",
        "DRIFT",
    ]);
    for (node, status) in nodes.iter().zip(statuses) {
        let address = node.addresses().next();
        let mut row = vec![
            node.name.to_string(),
            address.map_or("-".to_owned(), |address| address.to_string()),
        ];
        row.extend(match status {
            Ok(status) => cells(status),
            Err(message) => ["-", "-", "-", "-", "-", "-", message].map(str::to_owned),
        });
        table.add_row(row);
    }
    if !output::is_verbose()
        && let Some(column) = table.column_mut(BACKEND_COLUMN)
    {
        column.set_constraint(ColumnConstraint::Hidden);
    }
    output_formatting::fitted(table)
}

fn cells(status: &NodeStatus) -> [String; 7] {
    let delays = status.row().paths.iter().map(|path| path.impairment.delay);
    let range = match (delays.clone().min(), delays.max()) {
        (Some(min), Some(max)) if min == max => min.to_string(),
        (Some(min), Some(max)) => format!("{min}–{max}"),
        _ => "-".to_owned(),
    };
    let backend = status.backend.map(|backend| backend.to_string());
    let traffic = status.traffic.unwrap_or_default();
    [
        backend.unwrap_or_else(|| "-".to_owned()),
        status.row().paths.len().to_string(),
        range,
        other_impairments(status),
        traffic.packets.to_string(),
        if traffic.drops_unknown {
            "?".to_owned()
        } else {
            traffic.dropped.to_string()
        },
        with_restarts(differences(&status.differences), &status.restarts),
    ]
}

fn other_impairments(status: &NodeStatus) -> String {
    let impairments = status
        .row()
        .paths
        .iter()
        .map(|path| path.impairment.collapsed());
    let (cut, open): (Vec<_>, Vec<_>) =
        impairments.partition(|impairment| impairment.expected_loss() >= 1.0);

    let mut parts = Vec::from_iter(beyond_delay(open));
    if !cut.is_empty() {
        parts.insert(0, format!("{} cut", counted(cut.len(), "path")));
    }
    if parts.is_empty() {
        "none".to_owned()
    } else {
        parts.join(", ")
    }
}

/// Appends the number of agent restarts and the reason for the last one to `differences`.
fn with_restarts(differences: String, restarts: &[String]) -> String {
    match restarts {
        [] => differences,
        [only] => format!("{differences} (restarted: {only})"),
        [.., last] => {
            let count = longhaul_agent::worker_restarts::count(restarts);
            format!("{differences} (restarted {count} times: {last})")
        }
    }
}

fn differences(all: &[Difference]) -> String {
    let all: Vec<String> = all.iter().map(ToString::to_string).collect();
    match all.as_slice() {
        [] => "none".to_owned(),
        few if few.len() <= SHOWN_DIFFERENCES => few.join("; "),
        many => format!(
            "{}: {}; …",
            many.len(),
            many[..SHOWN_DIFFERENCES].join("; ")
        ),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn shows_last_restart_and_first_differences() {
        for (count, restarts, expected) in [
            (0, &[][..], "none"),
            (0, &["one"], "none (restarted: one)"),
            (0, &["one", "two"], "none (restarted 2 times: two)"),
            (2, &[], "add 1; add 2"),
            (26, &[], "26: add 1; add 2; …"),
        ] {
            let list: Vec<_> = (1..=count)
                .map(|number| Difference::KernelObject(format!("add {number}")))
                .collect();
            let restarts: Vec<String> = restarts.iter().map(ToString::to_string).collect();
            assert_eq!(with_restarts(differences(&list), &restarts), expected);
        }
    }
}
