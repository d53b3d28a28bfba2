//! Checks the scheduling class of delay lines.

use std::fs;
use std::process::Command;

use crate::wait_until;

/// Asserts that `process` has a delay line, which is in the real-time class exactly if `chrt`
/// succeeds. `chrt` must start that program with the privileges that the agent was started with.
pub fn assert_line_class(process: i32, mut chrt: Command) {
    let tried = chrt.args(["-r", "1", "true"]).output();
    assert!(tried.is_ok(), "cannot run chrt: {tried:?}");
    let is_permitted = tried.is_ok_and(|output| output.status.success());
    // SCHED_RR and SCHED_OTHER.
    let expected = if is_permitted { 2 } else { 0 };
    wait_until(&format!("the line has policy {expected}"), || {
        line_policy(process) == Some(expected)
    });
}

/// Returns the scheduling policy of the first delay line of `process`, if it has one.
pub fn line_policy(process: i32) -> Option<u32> {
    let threads = fs::read_dir(format!("/proc/{process}/task")).ok()?;
    threads.filter_map(Result::ok).find_map(|thread| {
        let stat = fs::read_to_string(thread.path().join("stat")).ok()?;
        let (_, fields) = stat.split_once("(longhaul-line) ")?;
        // The policy is field 41, and the name is field 2.
        fields.split(' ').nth(38)?.parse().ok()
    })
}
