//! Runs a scenario from its files to UDP sockets, in a lab in virtual time.

use std::collections::BTreeSet;
use std::error::Error;
use std::fs;
use std::path::Path;
use std::process::Command;

use crate::files::NETWORK_FILE;
use crate::scenario::{NAMES, Scenario};
use crate::statistics::Statistics;
use crate::traffic::{Arrival, NodeRun, Run, Switch};

/// The receiver and first frame of each datagram that reached a socket.
type Datagrams = BTreeSet<(usize, usize)>;

/// Checks the network of a seed on a backend. `longhaul` is the program without arguments, and
/// `folder` a new folder for its files.
pub fn check(
    seed: u64,
    backend: &str,
    longhaul: Command,
    folder: &Path,
) -> Result<Statistics, String> {
    // A real interface discards or misdirects a frame with a corrupted header.
    let scenario = Scenario::generate(seed).map_paths(|path| path.all.corrupt = 0);
    let check = || -> Result<Statistics, Box<dyn Error>> {
        let log = run_lab(&scenario, seed, backend, longhaul, folder)?;
        let (run, datagrams) = parse_log(&scenario, &log)?;
        let statistics = crate::judge(&scenario, &run)?;
        check_datagrams(&run, &datagrams)?;
        Ok(statistics)
    };
    check().map_err(|error| crate::report(seed, &scenario, &format!("backend {backend}: {error}")))
}

fn run_lab(
    scenario: &Scenario,
    seed: u64,
    backend: &str,
    mut longhaul: Command,
    folder: &Path,
) -> Result<String, Box<dyn Error>> {
    let input = scenario.input();
    let mut script = Vec::new();
    script.extend(
        input
            .timeline
            .map(|file| format!("replay,{file},--backend,{backend}")),
    );
    for (arguments, (at, _)) in input.sets.iter().zip(&scenario.steps[1..]) {
        script.push(format!("set,{at},{}", arguments.join(",")));
    }
    for frames in Run::planned(scenario)
        .frames
        .chunk_by(|a, b| a.datagram == b.datagram)
    {
        let first = frames[0];
        let flow = first.flow;
        let to = flow.to.map_or("all", |to| NAMES[to]);
        let sizes: Vec<_> = frames
            .iter()
            .map(|frame| frame.payload.to_string())
            .collect();
        script.push(format!(
            "send,{},{to},{},{},{},{},{},{}",
            NAMES[flow.from],
            flow.port,
            flow.ipv6,
            flow.ecn,
            first.sent,
            first.datagram,
            sizes.join(",")
        ));
    }
    fs::create_dir(folder)?;
    fs::write(folder.join("script.csv"), script.join("\n"))?;
    fs::write(folder.join("sockets.py"), include_str!("sockets.py"))?;
    for (name, text) in &input.files {
        fs::write(folder.join(name), text)?;
    }
    let output = longhaul
        .current_dir(folder)
        .args([
            "lab",
            "run",
            NETWORK_FILE,
            "--virtual",
            "--require-traffic=no",
            "--memory",
            "512",
            "--timeout",
            "10m",
        ])
        .args([
            "--backend",
            backend,
            "--seed",
            &seed.to_string(),
            "--output",
            "out",
        ])
        .args(["--", "/usr/bin/python3", "-IS", "sockets.py"])
        .output()?;
    if !output.status.success() {
        return Err(String::from_utf8_lossy(&output.stderr).into());
    }
    Ok(fs::read_to_string(folder.join("out/log"))?)
}

/// Parses the events that `sockets.py` has recorded.
fn parse_log(scenario: &Scenario, log: &str) -> Result<(Run, Datagrams), Box<dyn Error>> {
    let mut run = Run {
        nodes: NAMES.map(|_| NodeRun::default()),
        resolution: 0.002,
        // The accuracy of the user-space line in virtual time.
        tolerance: 0.05,
        ..Run::planned(scenario)
    };
    let mut datagrams = Datagrams::new();
    for line in log.lines() {
        let words: Vec<_> = line.split(' ').collect();
        let index = NAMES
            .iter()
            .position(|name| *name == words[0])
            .ok_or(line)?;
        let node = &mut run.nodes[index];
        match words[1..] {
            ["backend", name] => node.uses_netem.push(name == "netem"),
            ["switch", begun, done] => node.switches.push(Switch {
                begun: begun.parse()?,
                done: done.parse()?,
            }),
            ["sent", frame, at] => run.frames[frame.parse::<usize>()?].sent = at.parse()?,
            ["datagram", frame] => {
                datagrams.insert((index, frame.parse()?));
            }
            [place @ ("wire" | "received"), frame, at, ecn] => {
                let arrivals = if place == "wire" {
                    &mut node.wire
                } else {
                    &mut node.received
                };
                arrivals.push(Arrival {
                    frame: frame.parse()?,
                    at: at.parse()?,
                    marked: ecn == "3",
                    corrupt: false,
                });
            }
            _ => return Err(format!("malformed event `{line}`").into()),
        }
    }
    for node in &mut run.nodes {
        if node.switches.len() + 1 != scenario.steps.len() {
            return Err("a node has left out switches".into());
        }
        node.wire.sort_by(|a, b| a.at.total_cmp(&b.at));
        node.received.sort_by(|a, b| a.at.total_cmp(&b.at));
    }
    Ok((run, datagrams))
}

/// Checks that a socket gets exactly the datagrams of which every fragment has arrived.
fn check_datagrams(run: &Run, datagrams: &Datagrams) -> Result<(), String> {
    for (to, node) in run.nodes.iter().enumerate() {
        let seen = run.by_frame(&node.received);
        for frames in run.frames.chunk_by(|a, b| a.datagram == b.datagram) {
            let first = frames[0].datagram;
            let is_complete = seen[first..][..frames.len()]
                .iter()
                .all(|copies| !copies.is_empty());
            if is_complete != datagrams.contains(&(to, first)) {
                let problem = if is_complete {
                    "is not reassembled"
                } else {
                    "arrives without its frames"
                };
                return Err(format!(
                    "at {}, the datagram of {} {problem}",
                    NAMES[to],
                    run.describe(first)
                ));
            }
        }
    }
    Ok(())
}
