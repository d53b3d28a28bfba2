//! Writes a scenario as the files and commands of a user.

mod links;

use std::collections::BTreeMap;
use std::fmt;

use crate::scenario::{
    Driver, EXCEPTED_PORT, Link, NAMES, NODES, Network, Queue, SERVICES, Scenario, Service,
    Settings, pairs,
};

/// The impairment file of the first step.
pub(crate) const NETWORK_FILE: &str = "net0.yaml";
pub(crate) const TRACE_FILE: &str = "trace.csv";
const SCHEDULE_FILE: &str = "schedule.yaml";

#[derive(Debug, Default)]
pub(crate) struct Input {
    /// Text by file name.
    pub files: BTreeMap<String, String>,
    /// The file for `longhaul replay`.
    pub timeline: Option<&'static str>,
    /// The arguments of `longhaul set` for each step after the first; none where routes converge.
    pub sets: Vec<Vec<String>>,
}

impl Scenario {
    pub(crate) fn input(&self) -> Input {
        let mut input = Input::default();
        let mut add = |name: &str, lines: Vec<String>| {
            input.files.insert(name.to_owned(), lines.join("\n") + "\n");
        };
        let mut matrix = vec![self.order.map(|node| NAMES[node]).join(",")];
        matrix.extend(vec![["0"; NODES].join(","); NODES]);
        add("nodes.csv", matrix);
        add(NETWORK_FILE, self.impairment_file(&self.steps[0].1));
        match self.driver {
            _ if self.steps.len() == 1 => {}
            Driver::Trace => {
                add(
                    TRACE_FILE,
                    self.routing
                        .map_or_else(|| self.trace(), |_| self.link_trace()),
                );
                input.timeline = Some(TRACE_FILE);
            }
            Driver::Schedule => {
                let mut lines = vec!["apiVersion: longhaul/v1\ntimeline:".to_owned()];
                for (at, network) in &self.steps {
                    let first_use = self
                        .networks()
                        .take_while(|other| *other != network)
                        .count();
                    let name = format!("net{first_use}.yaml");
                    add(&name, self.impairment_file(network));
                    lines.push(format!("  - {{at: {at}ms, matrix: {name}}}"));
                }
                add(SCHEDULE_FILE, lines);
                input.timeline = Some(SCHEDULE_FILE);
            }
            Driver::Set => {
                let changes = self.steps.windows(2);
                input.sets = changes
                    .map(|pair| match self.routing {
                        Some(_) => links::set(&pair[0].1, &pair[1].1),
                        None => self.set(&pair[0].1, &pair[1].1),
                    })
                    .collect();
            }
        }
        input
    }

    fn impairment_file(&self, network: &Network) -> Vec<String> {
        let mut lines = vec!["apiVersion: longhaul/v1\nmatrix: nodes.csv".to_owned()];
        lines.extend(self.seed.map(|seed| format!("seed: {seed}")));
        lines.extend((self.mtu != 1_500).then(|| format!("mtu: {}", self.mtu)));
        lines.extend(
            self.routing
                .iter()
                .flat_map(|routing| links::section(*routing, network)),
        );
        let mut nodes = Vec::new();
        for node in self.order {
            let fields = self.node_fields(network, node).join(", ");
            if !fields.is_empty() {
                nodes.push(format!("  {}: {{{fields}}}", NAMES[node]));
            }
        }
        let mut rules = Vec::new();
        for (from, to) in pairs() {
            let path = &network.paths[from][to];
            let mut add = |fields: String| {
                rules.push(format!(
                    "  - {{from: {}, to: {}, {fields}}}",
                    NAMES[from], NAMES[to]
                ));
            };
            if path.all != Settings::default() {
                add(path_fields(path.all).join(", "));
            }
            for (rule, service) in path.services.iter().zip(SERVICES) {
                if let Some(rule) = rule {
                    add(format!(
                        "service: \"{service}\", {}",
                        service_fields(rule).join(", ")
                    ));
                }
            }
            if path.except {
                add(format!("except: [\"udp:{EXCEPTED_PORT}\"]"));
            }
        }
        for (key, entries) in [("nodes:", nodes), ("paths:", rules)] {
            if !entries.is_empty() {
                lines.push(key.to_owned());
                lines.extend(entries);
            }
        }
        lines
    }

    fn node_fields(&self, network: &Network, node: usize) -> Vec<String> {
        // `queue` also applies to a link that a later step adds.
        let links = self
            .networks()
            .flat_map(|step| [step.up[node], step.down[node]]);
        let mut queues: Vec<_> = links.flatten().map(|link| link.queue).collect();
        queues.dedup();
        let keys = if queues.len() > 1 {
            ["upQueue", "downQueue"]
        } else {
            ["queue", "queue"]
        };
        let mut fields = link_fields(network.up[node], "up", keys[0]);
        fields.extend(link_fields(network.down[node], "down", keys[1]));
        fields.sort();
        fields.dedup();
        fields
    }

    /// Writes a trace with columns only for the values that change. The base supplies the others.
    fn trace(&self) -> Vec<String> {
        let mut columns = Vec::new();
        let mut records = Vec::new();
        let mut before = trace_records(&self.steps[0].1);
        for (at, network) in &self.steps {
            let now = trace_records(network);
            let is_unchanged = now == before;
            for (index, (old, new)) in before.iter().zip(&now).enumerate() {
                columns.extend(new.keys().filter(|key| old[*key] != new[*key]));
                if old != new || (is_unchanged && index == 0) {
                    records.push((at, new.clone()));
                }
            }
            before = now;
        }
        if !["jitter", "loss", "rate"]
            .iter()
            .any(|key| columns.contains(key))
        {
            columns.push("delay");
        }
        if columns.contains(&"up") || columns.contains(&"down") {
            columns.push("node");
        }
        columns.extend(["from", "to"]);
        let mut header = vec![
            "from", "to", "delay", "jitter", "loss", "rate", "node", "up", "down",
        ];
        header.retain(|key| columns.contains(key));
        let mut lines = vec![format!("# base: {NETWORK_FILE}\ntime,{}", header.join(","))];
        for (at, record) in records {
            let cells: Vec<_> = header
                .iter()
                .map(|key| record.get(key).map_or("", String::as_str))
                .collect();
            lines.push(format!("{at}ms,{}", cells.join(",")));
        }
        lines
    }

    /// Returns the arguments of the `set` command for the one value that differs.
    fn set(&self, before: &Network, now: &Network) -> Vec<String> {
        if now != before && *now == self.steps[0].1 {
            return vec!["--clear".to_owned()];
        }
        let mut command = "a b --delay +0ms".to_owned();
        let mut links = Vec::new();
        for (from, to) in pairs() {
            let ends = format!("{} {}", NAMES[from], NAMES[to]);
            let old = before.paths[from][to].all;
            let new = now.paths[from][to].all;
            if old.delay != new.delay {
                command = format!("{ends} --delay {}ms", new.delay);
            } else if old.jitter != new.jitter {
                command = format!("{ends} --jitter {}ms", new.jitter);
            } else if old.loss != new.loss && new.burst_length > 0 {
                command = format!(
                    "{ends} --loss {}% --burst-length {}",
                    new.loss, new.burst_length
                );
            } else if old.loss != new.loss {
                command = format!("{ends} --loss {}%", new.loss);
            }
            links.push((format!("{ends} --rate"), old.link, new.link));
        }
        for (node, name) in NAMES.iter().enumerate() {
            links.push((format!("{name} --up"), before.up[node], now.up[node]));
            links.push((format!("{name} --down"), before.down[node], now.down[node]));
        }
        let mut queue = None;
        if let Some((option, old, new)) = links.into_iter().find(|(_, old, new)| old != new) {
            command = format!("{option} {}", rate(new).as_deref().unwrap_or("none"));
            queue = new.and_then(|link| link.queue).filter(|_| old.is_none());
        }
        let mut arguments: Vec<_> = command.split(' ').map(str::to_owned).collect();
        if let Some(queue) = queue {
            arguments.extend(["--queue".to_owned(), queue.to_string()]);
        }
        arguments
    }
}

fn rate(link: Option<Link>) -> Option<String> {
    link.map(|link| format!("{}kbit", link.rate))
}

fn rate_cell(link: Option<Link>) -> String {
    rate(link).unwrap_or_else(|| "none".to_owned())
}

/// Returns the cells of a trace line for each path and each node.
fn trace_records(network: &Network) -> Vec<BTreeMap<&'static str, String>> {
    let paths = pairs().map(|(from, to)| {
        let path = network.paths[from][to].all;
        BTreeMap::from([
            ("from", NAMES[from].to_owned()),
            ("to", NAMES[to].to_owned()),
            ("delay", path.delay.to_string()),
            ("jitter", path.jitter.to_string()),
            ("loss", format!("{}%", path.loss)),
            ("rate", rate_cell(path.link)),
        ])
    });
    let nodes = (0..NODES).map(|node| {
        BTreeMap::from([
            ("node", NAMES[node].to_owned()),
            ("up", rate_cell(network.up[node])),
            ("down", rate_cell(network.down[node])),
        ])
    });
    paths.chain(nodes).collect()
}

fn link_fields(link: Option<Link>, rate_key: &str, queue_key: &str) -> Vec<String> {
    let queue = link.and_then(|link| link.queue).map(|queue| match queue {
        Queue::Codel { fair, ecn, target } => {
            let kind = codel_name(fair);
            format!("{queue_key}: {{kind: {kind}, target: {target}ms, ecn: {ecn}}}")
        }
        _ => format!("{queue_key}: {queue}"),
    });
    let rate = rate(link).map(|rate| format!("{rate_key}: {rate}"));
    rate.into_iter().chain(queue).collect()
}

fn path_fields(path: Settings) -> Vec<String> {
    let numbers = [
        ("delay", path.delay, "ms"),
        ("jitter", path.jitter, "ms"),
        ("loss", path.loss, "%"),
        ("burstLength", path.burst_length, ""),
        ("duplicate", path.duplicate, "%"),
        ("corrupt", path.corrupt, "%"),
        ("reorder", path.reorder, "%"),
    ];
    let mut fields = Vec::new();
    for (key, value, unit) in numbers {
        fields.extend((value > 0).then(|| format!("{key}: {value}{unit}")));
    }
    fields.extend(path.normal.then(|| "distribution: normal".to_owned()));
    fields.extend((path.jitter > 0).then(|| format!("keepOrder: {}", path.keep_order)));
    // This lets `auto` choose netem despite loss. The model sends no large segments.
    fields.extend(path.link.is_none().then(|| "perPacket: false".to_owned()));
    fields.extend(link_fields(path.link, "rate", "queue"));
    fields
}

fn service_fields(rule: &Service) -> Vec<String> {
    let mut fields = link_fields(rule.link, "rate", "queue");
    fields.extend(rule.delay.map(|delay| format!("delay: {delay}ms")));
    fields.extend(rule.jitter.map(|jitter| format!("jitter: {jitter}ms")));
    fields.extend(rule.loss.map(|loss| format!("loss: {loss}%")));
    if fields.is_empty() {
        fields.push("delay: +0ms".to_owned());
    }
    fields
}

fn codel_name(fair: bool) -> &'static str {
    if fair { "fq_codel" } else { "codel" }
}

impl fmt::Display for Queue {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match *self {
            Self::Millis(limit) => write!(f, "{limit}ms"),
            Self::Packets(limit) => write!(f, "{limit}"),
            Self::Bytes(limit) => write!(f, "{limit}B"),
            Self::Codel { fair, ecn, target } => {
                let ecn = if ecn { "ecn" } else { "noecn" };
                write!(f, "{} target {target}ms {ecn}", codel_name(fair))
            }
            Self::Pie => f.write_str("pie"),
        }
    }
}

impl fmt::Display for Scenario {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let input = self.input();
        for (name, text) in &input.files {
            write!(f, "--- {name}\n{text}")?;
        }
        for (arguments, (at, _)) in input.sets.iter().zip(&self.steps[1..]) {
            writeln!(f, "--- at {at} ms: longhaul set {}", arguments.join(" "))?;
        }
        self.flows
            .iter()
            .try_for_each(|flow| writeln!(f, "--- {flow:.5?}"))
    }
}
