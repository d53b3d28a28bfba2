//! Runs a scenario through the product's readers and delay lines, without I/O.

use std::collections::BTreeMap;
use std::error::Error;
use std::path::Path;

use longhaul_core::topology::Node;
use longhaul_core::units::Span;
use longhaul_formats::ReadOptions;
use longhaul_line::offline_delay_line::{OfflineCentralLine, OfflineDelayLine};
use longhaul_network::intended::{
    IntendedNetwork, LinkChange, LinkState, NameScope, PathChanges, PathRule, RULE_FIELDS,
    RuleChange, Rules,
};
use longhaul_network::timeline::{
    Timeline, TimelineBuilder, TraceBaseline, parse_schedule, parse_trace,
};
use longhaul_shaping::Row;

use crate::files::{Input, NETWORK_FILE, TRACE_FILE};
use crate::scenario::{NAMES, Scenario, others};
use crate::traffic::{Counters, Run, Switch};
use crate::wire::Addresses;

/// For each node of the matrix, its row at each step.
type Rows = Vec<Vec<Row>>;

/// A time by which every queue is empty.
const END: f64 = 3_600_000.0;

/// Sends the frames of `run` and switches at its times. Replaces its observations.
pub(crate) fn run(scenario: &Scenario, mut run: Run) -> Result<Run, String> {
    let addresses = Addresses::new(scenario.order);
    let (mtu, rows) = read(scenario, &addresses).map_err(|error| format!("refused: {error}"))?;
    // Paths without a seed get other random numbers in each scenario.
    let entropy = run.frames.first().map_or(0, |frame| frame.sent.to_bits());
    let lines = scenario.order.map(|from| {
        let neighbours: Vec<_> = others(from).map(|node| addresses.0[node]).collect();
        OfflineDelayLine::new(mtu, entropy + from as u64, &neighbours)
    });
    let mut sent = BTreeMap::new();
    let mut output = Vec::new();
    if scenario.routing.is_some() {
        let line = OfflineCentralLine::new(lines.into(), entropy);
        output = drive_central(line, scenario, &run, &addresses, &rows);
    } else {
        for ((&from, rows), line) in scenario.order.iter().zip(&rows).zip(lines) {
            let own = run
                .frames
                .iter()
                .enumerate()
                .filter(|(_, frame)| frame.flow.from == from);
            let frames =
                own.map(|(index, frame)| (frame.sent, addresses.encode(&run.frames, index, false)));
            let switches = &run.nodes[from].switches;
            let (mut own, counters) =
                drive(line, frames, switches, rows, OfflineDelayLine::set_row);
            output.append(&mut own);
            sent.insert(from, counters);
        }
    }
    let mut wire = vec![Vec::new(); rows.len()];
    for (at, bytes) in output {
        let receiver = addresses.receiver(&bytes);
        let arrival = addresses.decode(&run.frames, &bytes, at.as_millis_f64());
        let from = run.frames[arrival.frame].flow.from;
        for to in others(from).filter(|to| receiver.is_none_or(|receiver| receiver == *to)) {
            wire[to].push(arrival);
        }
    }
    for (&to, rows) in scenario.order.iter().zip(&rows) {
        let node = &mut run.nodes[to];
        node.wire = std::mem::take(&mut wire[to]);
        node.wire.sort_by(|a, b| a.at.total_cmp(&b.at));
        if rows.iter().all(|row| row.downlink.is_none()) {
            node.received.clone_from(&node.wire);
            node.counters = sent.get(&to).map(|sent| [*sent, Counters::default()]);
            continue;
        }
        let frames = node.wire.iter().map(|arrival| {
            (
                arrival.at,
                addresses.encode(&run.frames, arrival.frame, arrival.marked),
            )
        });
        let line = OfflineDelayLine::new(mtu, entropy, &[]);
        let (output, counters) = drive(line, frames, &node.switches, rows, |line, now, row| {
            line.set_downlink(now, row.downlink.as_ref().map(|downlink| downlink.link));
        });
        node.received = output
            .iter()
            .map(|(at, bytes)| addresses.decode(&run.frames, bytes, at.as_millis_f64()))
            .collect();
        node.counters = sent.get(&to).map(|sent| [*sent, counters]);
    }
    Ok(run)
}

#[allow(clippy::cast_possible_truncation, clippy::cast_sign_loss)] // Times are positive and small.
fn span(millis: f64) -> Span {
    Span::from_nanos((millis * 1e6).round() as u64)
}

/// Passes `frames` through a line, to which `configure` applies each of `rows` in turn.
fn drive(
    mut line: OfflineDelayLine,
    frames: impl Iterator<Item = (f64, Vec<u8>)>,
    switches: &[Switch],
    rows: &[Row],
    configure: impl Fn(&mut OfflineDelayLine, Span, &Row),
) -> (Vec<(Span, Vec<u8>)>, Counters) {
    let mut frames = frames.peekable();
    let mut output = Vec::new();
    let mut start = 0.0;
    for (step, row) in rows.iter().enumerate() {
        let end = switches.get(step).map_or(END, |switch| switch.begun);
        configure(&mut line, span(start), row);
        while let Some((at, frame)) = frames.next_if(|(at, _)| *at < end) {
            output.append(&mut line.receive(span(at)));
            line.send(span(at), &frame);
        }
        output.append(&mut line.receive(span(end)));
        start = end;
    }
    let counters = line.counters();
    let counters = Counters {
        lost: counters.lost,
        duplicated: counters.duplicated,
        dropped: counters.dropped_queue,
    };
    (output, counters)
}

/// Passes the frames of all senders through one line.
fn drive_central(
    mut line: OfflineCentralLine,
    scenario: &Scenario,
    run: &Run,
    addresses: &Addresses,
    rows: &Rows,
) -> Vec<(Span, Vec<u8>)> {
    let mut frames = run.frames.iter().enumerate().peekable();
    let mut output = Vec::new();
    for (step, (start, _)) in scenario.steps.iter().enumerate() {
        let end = scenario
            .steps
            .get(step + 1)
            .map_or(END, |(at, _)| f64::from(*at));
        for (sender, rows) in rows.iter().enumerate() {
            line.set_row(sender, span(f64::from(*start)), &rows[step]);
        }
        while let Some((index, frame)) = frames.next_if(|(_, frame)| frame.sent < end) {
            let sender = scenario
                .order
                .iter()
                .take_while(|node| **node != frame.flow.from)
                .count();
            output.append(&mut line.receive(span(frame.sent)));
            line.send(
                sender,
                span(frame.sent),
                &addresses.encode(&run.frames, index, false),
            );
        }
        output.append(&mut line.receive(span(end)));
    }
    output
}

/// Reads the files of a scenario, and returns the MTU and the rows.
fn read(scenario: &Scenario, addresses: &Addresses) -> Result<(usize, Rows), Box<dyn Error>> {
    let input = scenario.input();
    let first = load(&input, NETWORK_FILE)?;
    let mtu = first
        .mtu()
        .map_or(Ok(1_500), |mtu| mtu.to_string().parse())?;
    let mut nodes = Vec::new();
    for node in scenario.order {
        nodes.push(Node {
            name: NAMES[node].parse()?,
            ipv4: Some(addresses.0[node].ipv4),
            ipv6: Some(addresses.0[node].ipv6),
            networks: Vec::new(),
        });
    }
    let base = first.to_rows(&nodes);
    let mut rows: Vec<_> = base.iter().map(|row| vec![row.clone()]).collect();
    let scope = NameScope::new(&nodes, first.regions());
    let mut current = base.clone();
    let mut rules = Rules::default();
    for arguments in &input.sets {
        let change = match &arguments[..] {
            [] => RuleChange::Converge(rules.converging()),
            _ => RuleChange::Set(set_rule(arguments)?),
        };
        rules.record(&change, &scope, first.regions(), &base)?;
        current = rules.rows(&scope, &base);
        for (steps, row) in rows.iter_mut().zip(&current) {
            steps.push(row.clone());
        }
    }
    if let Some(file) = input.timeline {
        let timeline = timeline(&input, file, &first)?;
        let times = scenario.steps.iter().map(|(at, _)| span(f64::from(*at)));
        if !timeline.steps().iter().map(|step| step.at).eq(times) {
            return Err("the timeline has other times than its file".into());
        }
        for (index, (steps, row)) in rows.iter_mut().zip(&mut current).enumerate() {
            steps.clear();
            for change in timeline.rows_of(&nodes, index) {
                *row = change.on(row);
                steps.push(row.clone());
            }
        }
    }
    Ok((mtu, rows))
}

fn load(input: &Input, file: &str) -> Result<IntendedNetwork, Box<dyn Error>> {
    let read = |path: &Path| {
        Ok(input.files[&path.display().to_string()]
            .clone()
            .into_bytes())
    };
    Ok(IntendedNetwork::load(
        Path::new(file),
        ReadOptions::default(),
        read,
    )?)
}

fn timeline(input: &Input, file: &str, base: &IntendedNetwork) -> Result<Timeline, Box<dyn Error>> {
    let names = base.matrix().names().to_vec();
    let text = &input.files[file];
    if file == TRACE_FILE {
        let trace = parse_trace(file, text)?;
        return Ok(Timeline::from_trace_over(
            names,
            &trace,
            &TraceBaseline::from_intended(base),
        )?);
    }
    let mut builder = TimelineBuilder::new(names);
    let mut networks = BTreeMap::new();
    for step in parse_schedule(file, text)?.steps {
        if !networks.contains_key(&step.matrix) {
            networks.insert(step.matrix.clone(), load(input, &step.matrix)?.to_network());
        }
        let network = networks[&step.matrix].clone();
        builder.add_intent(step.at, step.matrix, network)?;
    }
    Ok(builder.finish()?)
}

/// Builds the rule of `longhaul set` from its arguments.
fn set_rule(arguments: &[String]) -> Result<PathRule, Box<dyn Error>> {
    let names = arguments
        .iter()
        .take_while(|word| !word.starts_with("--"))
        .count();
    let ends = [0, 1].map(|index| arguments[..names].get(index).map_or("*", String::as_str));
    let option = |name: &str| {
        let flag = format!("--{}", name.replace('_', "-"));
        arguments.iter().skip_while(|word| **word != flag).nth(1)
    };
    let mut links = PathChanges::default();
    for (name, link) in [("up", &mut links.uplink), ("down", &mut links.downlink)] {
        if let Some(rate) = option(name) {
            *link = Some(LinkChange {
                rate: Some(rate.parse()?),
                queue: option("queue").map(|queue| queue.parse()).transpose()?,
            });
        }
    }
    let mut rule = PathRule::new(ends, false, &links);
    if let Some(name) = option("link") {
        let state = match arguments.last().map(String::as_str) {
            Some("--fail") => Some(LinkState::Failed),
            Some("--repair") => Some(LinkState::Up),
            _ => None,
        };
        rule = PathRule::everywhere().for_link(name, (names == 1).then_some(ends[0]), state);
    }
    for field in RULE_FIELDS {
        if let Some(text) = option(field.name).filter(|_| names == 2 || rule.link().is_some()) {
            rule.set(*field, text)?;
        }
    }
    Ok(rule)
}
