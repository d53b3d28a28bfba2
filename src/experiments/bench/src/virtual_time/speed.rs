//! Measures the virtual time that passes per second of CPU time.

use nix::sys::resource::{UsageWho, getrusage};
use nix::sys::time::TimeValLike;

use super::workspace::BenchWorkDir;
use crate::results::{ResultRow, ResultUnit};
use crate::setup::BenchDurations;

/// Measures three etcd nodes without clients, including the start of the kernel and the lab.
pub(super) fn idle_etcd(name: &str, durations: BenchDurations) -> anyhow::Result<Vec<ResultRow>> {
    let seconds: u32 = if durations.quick { 30 } else { 600 };
    let work_dir = BenchWorkDir::new(&[("net.csv", "a,b,c\n0,10,10\n10,0,10\n10,10,0\n")])?;
    let script = format!(
        "for node in a b c; do
           longhaul lab exec $node -- etcd --name $node --data-dir /run/etcd-$node \\
             --listen-peer-urls http://0.0.0.0:2380 --initial-advertise-peer-urls http://$node:2380 \\
             --initial-cluster a=http://a:2380,b=http://b:2380,c=http://c:2380 > /run/$node.log 2>&1 &
         done
         sleep {seconds}
         for node in a b c; do grep -q 'elected leader' /run/$node.log; done"
    );
    let mut speeds = Vec::new();
    for seed in 1..=durations.repeat {
        let before = children_seconds()?;
        work_dir.script("net.csv", seed, &script)?;
        speeds.push(f64::from(seconds) / (children_seconds()? - before));
    }
    Ok(vec![
        ResultRow::new(
            name,
            "three etcd nodes, virtual per processor time",
            ResultUnit::Times,
        )
        .with_label("virtual seconds per CPU second, 3 idle etcd nodes")
        .with_values(speeds)
        .at_least(25.0),
    ])
}

/// Returns the CPU time of all descendants that have exited, in seconds.
fn children_seconds() -> nix::Result<f64> {
    let usage = getrusage(UsageWho::RUSAGE_CHILDREN)?;
    Ok((usage.user_time() + usage.system_time()).num_microseconds() as f64 / 1e6)
}
