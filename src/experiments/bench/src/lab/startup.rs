//! Time to start a large lab with all its delays, and to stop it.

use std::time::Instant;

use crate::results::{BaselineComparison, ResultRow, ResultUnit};
use crate::setup::{BenchContext, uniform, varied};
use longhaul_core::units::Delay;

const NAME: &str = "life";

const NODES: usize = 50;

pub(super) fn measure(context: &BenchContext<'_>) -> anyhow::Result<Vec<ResultRow>> {
    let mut up = seconds_row(format!("{NODES} nodes up, all delays applied"))
        .with_label(format!("time to start {NODES} nodes and apply all delays"))
        .beside(BaselineComparison::Difference, [])
        .at_most(2.0);
    let mut nodes = seconds_row("  of it: namespaces, links, agents".to_owned())
        .with_label("  creating namespaces, links and agents");
    let paths = NODES * (NODES - 1);
    let mut apply = seconds_row(format!("  of it: apply {paths} delays"))
        .with_label(format!("  applying {paths} delays"));
    let mut down = seconds_row(format!("{NODES} nodes down"))
        .with_label(format!("time to stop {NODES} nodes"))
        .beside(BaselineComparison::Difference, [])
        .at_most(1.0);
    for _ in context.repetitions("start and stop a lab of 50 nodes") {
        let clock = Instant::now();
        let mut lab = context.lab(NAME, varied(NODES)?)?;
        let started = clock.elapsed().as_secs_f64();
        lab.apply()?;
        let applied = clock.elapsed().as_secs_f64();
        up.push(applied, started);
        nodes.longhaul.push(started);
        apply.longhaul.push(applied - started);

        let clock = Instant::now();
        lab.stop()?;
        let delayed = clock.elapsed().as_secs_f64();
        let bare = context.lab(NAME, uniform(NODES, Delay::ZERO)?)?;
        let clock = Instant::now();
        bare.stop()?;
        down.push(delayed, clock.elapsed().as_secs_f64());
    }
    Ok(vec![up, nodes, apply, down])
}

fn seconds_row(what: String) -> ResultRow {
    ResultRow::new(NAME, what, ResultUnit::Seconds)
}
