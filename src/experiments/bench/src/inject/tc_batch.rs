//! Generates `tc -batch` input for two layouts of qdiscs and filters: longhaul's own, and an HTB
//! tree on the root qdisc. Performs no I/O.

use std::collections::BTreeMap;

use super::destinations::DelayedDestination;
use longhaul_core::units::Delay;
use longhaul_shaping::{Backend, limit_for};

/// The network interface of a lab node.
pub(super) const INTERFACE: &str = "eth0";
/// The device that longhaul redirects delayed traffic to.
pub(super) const DEVICE: &str = "lh0";
/// HTB parameters of every class. longhaul's layout and the root-qdisc layout share them, so that
/// only their structure differs.
const CLASS: &str = "htb rate 100gbit ceil 100gbit burst 1250000b cburst 1250000b quantum 60000";
/// Protocol and priority of longhaul's filters.
const LIST: &str = "protocol ip prio 19528";

/// Returns the commands that create longhaul's objects for these destinations, except the device.
///
/// The userspace backend needs only capturing filters, although longhaul captures with a BPF
/// program where the kernel allows. Netem also needs classes and a second filter list to select
/// them.
pub(super) fn redirect(destinations: &[DelayedDestination], backend: Backend) -> String {
    let mut lines = Vec::new();
    if backend == Backend::Netem {
        lines.push(format!("qdisc add dev {DEVICE} root handle 6c68: htb"));
        let mut classes: BTreeMap<Delay, usize> = destinations
            .iter()
            .map(|destination| (destination.delay, 0))
            .collect();
        for (number, (delay, class)) in (1..).zip(&mut classes) {
            *class = number << 4;
            let netem = netem(*delay);
            lines.extend([
                format!("class add dev {DEVICE} parent 6c68: classid 6c68:{class:x} {CLASS}"),
                format!(
                    "qdisc add dev {DEVICE} parent 6c68:{class:x} handle {:x}: {netem}",
                    0x1000 + number
                ),
            ]);
        }
        let list = format!("dev {DEVICE} parent 6c68: {LIST}");
        lines.extend(hash_table(&list, destinations, |destination| {
            format!("flowid 6c68:{:x}", classes[&destination.delay])
        }));
    }
    lines.push(format!("qdisc add dev {INTERFACE} clsact"));
    let list = format!("dev {INTERFACE} egress {LIST}");
    lines.extend(hash_table(&list, destinations, |_| {
        format!("action mirred egress redirect dev {DEVICE}")
    }));
    text(&lines)
}

/// Returns the commands for a u32 table with 256 buckets, hashed by the destination's last byte,
/// and the filter that links to it.
fn hash_table(
    list: &str,
    destinations: &[DelayedDestination],
    action: impl Fn(&DelayedDestination) -> String,
) -> Vec<String> {
    let mut lines = vec![format!("filter add {list} handle 120: u32 divisor 256")];
    let mut sorted: Vec<&DelayedDestination> = destinations.iter().collect();
    sorted.sort_by_key(|destination| destination.address);
    let mut rules = [0u32; 256];
    for destination in sorted {
        let address = destination.address;
        let bucket = address.octets()[3];
        let rule = &mut rules[usize::from(bucket)];
        *rule += 1;
        lines.push(format!(
            "filter add {list} handle 120:{bucket:x}:{rule:x} u32 ht 120:{bucket:x}: match ip dst {address}/32 {}",
            action(destination)
        ));
    }
    lines.push(format!(
        "filter add {list} handle 800::10 u32 ht 800:: match u32 0 0 at 0 link 120: hashkey mask 0x000000ff at 16"
    ));
    lines
}

/// Returns the commands for an HTB root qdisc with one class and one linear filter per destination,
/// optionally with netem leaves.
pub(super) fn root(destinations: &[DelayedDestination], has_netem: bool) -> String {
    let mut lines = vec![format!("qdisc add dev {INTERFACE} root handle 1: htb")];
    for (number, destination) in (1..).zip(destinations) {
        lines.push(format!(
            "class add dev {INTERFACE} parent 1: classid 1:{number:x} {CLASS}"
        ));
        if has_netem {
            lines.push(format!("qdisc add {}", leaf(number, destination)));
        }
        lines.push(format!(
            "filter add dev {INTERFACE} parent 1: protocol ip prio 1 u32 match ip dst {}/32 flowid 1:{number:x}",
            destination.address
        ));
    }
    text(&lines)
}

/// Returns the commands that change the delays in the root-qdisc layout in place.
pub(super) fn change(destinations: &[DelayedDestination]) -> String {
    let lines: Vec<String> = (1..)
        .zip(destinations)
        .map(|(number, destination)| format!("qdisc change {}", leaf(number, destination)))
        .collect();
    text(&lines)
}

/// Returns the commands that change the delays by deleting and rebuilding the root-qdisc layout.
pub(super) fn rebuild(destinations: &[DelayedDestination]) -> String {
    format!(
        "qdisc del dev {INTERFACE} root\n{}",
        root(destinations, true)
    )
}

fn leaf(number: usize, destination: &DelayedDestination) -> String {
    format!(
        "dev {INTERFACE} parent 1:{number:x} handle {:x}: {}",
        0x1000 + number,
        netem(destination.delay)
    )
}

fn netem(delay: Delay) -> String {
    format!(
        "netem delay {}us limit {}",
        delay.as_nanos() as f64 / 1e3,
        limit_for(delay)
    )
}

fn text(lines: &[String]) -> String {
    lines.join("\n") + "\n"
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use std::process::{Command, Stdio};

    use serde_json::Value;

    use longhaul_harness::namespaces;

    use super::*;
    use crate::inject::destinations::{self, destinations};
    use longhaul_core::units::Span;
    use longhaul_shaping::CapabilityStatus;
    use longhaul_tc::{KernelTc, abilities, impair};

    fn few() -> Vec<DelayedDestination> {
        [(2, 20), (3, 10), (17, 20)]
            .map(|(host, millis)| DelayedDestination {
                address: [10, 77, 0, host].into(),
                delay: Delay::from_millis(millis),
            })
            .to_vec()
    }

    #[test]
    fn root_qdisc_script_has_class_and_filter_per_destination() {
        insta::assert_snapshot!(root(&few()[..1], true), @r"
        qdisc add dev eth0 root handle 1: htb
        class add dev eth0 parent 1: classid 1:1 htb rate 100gbit ceil 100gbit burst 1250000b cburst 1250000b quantum 60000
        qdisc add dev eth0 parent 1:1 handle 1001: netem delay 20000us limit 100000
        filter add dev eth0 parent 1: protocol ip prio 1 u32 match ip dst 10.77.0.2/32 flowid 1:1
        ");
        assert!(!root(&few(), false).contains("netem"));
        insta::assert_snapshot!(change(&few()), @r"
        qdisc change dev eth0 parent 1:1 handle 1001: netem delay 20000us limit 100000
        qdisc change dev eth0 parent 1:2 handle 1002: netem delay 10000us limit 100000
        qdisc change dev eth0 parent 1:3 handle 1003: netem delay 20000us limit 100000
        ");
        let rebuilt = rebuild(&few());
        assert_eq!(
            rebuilt.strip_prefix("qdisc del dev eth0 root\n"),
            Some(root(&few(), true).as_str())
        );
    }

    #[test]
    fn longhaul_layout_shares_classes_and_hashes_filters() {
        insta::assert_snapshot!(redirect(&few(), Backend::Userspace), @r"
        qdisc add dev eth0 clsact
        filter add dev eth0 egress protocol ip prio 19528 handle 120: u32 divisor 256
        filter add dev eth0 egress protocol ip prio 19528 handle 120:2:1 u32 ht 120:2: match ip dst 10.77.0.2/32 action mirred egress redirect dev lh0
        filter add dev eth0 egress protocol ip prio 19528 handle 120:3:1 u32 ht 120:3: match ip dst 10.77.0.3/32 action mirred egress redirect dev lh0
        filter add dev eth0 egress protocol ip prio 19528 handle 120:11:1 u32 ht 120:11: match ip dst 10.77.0.17/32 action mirred egress redirect dev lh0
        filter add dev eth0 egress protocol ip prio 19528 handle 800::10 u32 ht 800:: match u32 0 0 at 0 link 120: hashkey mask 0x000000ff at 16
        ");
        insta::assert_snapshot!(redirect(&few(), Backend::Netem), @r"
        qdisc add dev lh0 root handle 6c68: htb
        class add dev lh0 parent 6c68: classid 6c68:10 htb rate 100gbit ceil 100gbit burst 1250000b cburst 1250000b quantum 60000
        qdisc add dev lh0 parent 6c68:10 handle 1001: netem delay 10000us limit 100000
        class add dev lh0 parent 6c68: classid 6c68:20 htb rate 100gbit ceil 100gbit burst 1250000b cburst 1250000b quantum 60000
        qdisc add dev lh0 parent 6c68:20 handle 1002: netem delay 20000us limit 100000
        filter add dev lh0 parent 6c68: protocol ip prio 19528 handle 120: u32 divisor 256
        filter add dev lh0 parent 6c68: protocol ip prio 19528 handle 120:2:1 u32 ht 120:2: match ip dst 10.77.0.2/32 flowid 6c68:20
        filter add dev lh0 parent 6c68: protocol ip prio 19528 handle 120:3:1 u32 ht 120:3: match ip dst 10.77.0.3/32 flowid 6c68:10
        filter add dev lh0 parent 6c68: protocol ip prio 19528 handle 120:11:1 u32 ht 120:11: match ip dst 10.77.0.17/32 flowid 6c68:20
        filter add dev lh0 parent 6c68: protocol ip prio 19528 handle 800::10 u32 ht 800:: match u32 0 0 at 0 link 120: hashkey mask 0x000000ff at 16
        qdisc add dev eth0 clsact
        filter add dev eth0 egress protocol ip prio 19528 handle 120: u32 divisor 256
        filter add dev eth0 egress protocol ip prio 19528 handle 120:2:1 u32 ht 120:2: match ip dst 10.77.0.2/32 action mirred egress redirect dev lh0
        filter add dev eth0 egress protocol ip prio 19528 handle 120:3:1 u32 ht 120:3: match ip dst 10.77.0.3/32 action mirred egress redirect dev lh0
        filter add dev eth0 egress protocol ip prio 19528 handle 120:11:1 u32 ht 120:11: match ip dst 10.77.0.17/32 action mirred egress redirect dev lh0
        filter add dev eth0 egress protocol ip prio 19528 handle 800::10 u32 ht 800:: match u32 0 0 at 0 link 120: hashkey mask 0x000000ff at 16
        ");
    }

    /// Runs `body` in a new network namespace that has an `eth0`.
    fn inside(body: impl FnOnce()) {
        namespaces::run(namespaces::UNPRIVILEGED, || {
            run("ip link add eth0 type veth peer name far", "");
            run("ip link set eth0 up", "");
            body();
        });
    }

    /// Runs a command with `input` on standard input and returns its output.
    fn run(command: &str, input: &str) -> String {
        let args: Vec<&str> = command.split_whitespace().collect();
        let mut child = Command::new(args[0])
            .args(&args[1..])
            .stdin(Stdio::piped())
            .stdout(Stdio::piped())
            .stderr(Stdio::piped())
            .spawn()
            .unwrap();
        std::io::Write::write_all(&mut child.stdin.take().unwrap(), input.as_bytes()).unwrap();
        let output = child.wait_with_output().unwrap();
        assert!(
            output.status.success(),
            "{command}: {}\n{input}",
            String::from_utf8_lossy(&output.stderr)
        );
        String::from_utf8(output.stdout).unwrap()
    }

    /// Returns all qdiscs, classes and filters as tc shows them, sorted and without counters.
    fn tc_objects() -> Vec<Value> {
        let mut all = Vec::new();
        for command in [
            "tc -j qdisc show dev lh0",
            "tc -j filter show dev lh0",
            "tc -j qdisc show dev eth0",
            "tc -j filter show dev eth0 egress",
        ] {
            let text = run(command, "");
            // Treat empty output as an empty list.
            let text = if text.trim().is_empty() { "[]" } else { &text };
            let Value::Array(objects) = longhaul_core::json::from_str(text).unwrap() else {
                panic!("{command}: {text}")
            };
            all.extend(objects.into_iter().map(without_numbers));
        }
        // tc cannot print these objects as JSON.
        all.extend(run("tc -d class show dev lh0", "").lines().map(Value::from));
        all.sort_by_key(Value::to_string);
        all
    }

    /// Removes the fields that vary between runs: indices, counters, and a filter's position in its
    /// bucket, which does not matter here.
    fn without_numbers(mut value: Value) -> Value {
        match &mut value {
            Value::Object(fields) => {
                for name in [
                    "index",
                    "ref",
                    "bind",
                    "direct_packets_stat",
                    "to_dev_index",
                    "order",
                ] {
                    fields.remove(name);
                }
                if let Some(Value::String(handle)) = fields.get_mut("fh") {
                    handle.truncate(handle.rfind(':').unwrap_or(handle.len()));
                }
                fields
                    .values_mut()
                    .for_each(|field| *field = without_numbers(field.take()));
            }
            Value::Array(list) => list
                .iter_mut()
                .for_each(|item| *item = without_numbers(item.take())),
            _ => {}
        }
        value
    }

    /// Tests that are only complete on a kernel with netem. The filter `tests::netem::` selects
    /// them there.
    mod netem {
        use super::*;

        /// The tc batch creates the same kernel objects as longhaul. Without netem, only the
        /// objects that capture packets are compared.
        #[test]
        fn tc_batch_creates_same_objects_as_longhaul() {
            inside(|| {
                let mut abilities = abilities::probe();
                let netem = abilities.netem.is_present();
                assert!(
                    netem || std::env::var_os("LONGHAUL_UML").is_none(),
                    "no netem under User-Mode Linux"
                );
                // Force capturing by filters, even if this kernel supports tcx.
                abilities.tcx = CapabilityStatus::missing("rules are compared", "");
                let mut backends = vec![Backend::Userspace];
                if netem {
                    backends.push(Backend::Netem);
                }
                for backend in backends {
                    let all = destinations([10, 77, 0, 2].into(), 300, 20, Span::ZERO);
                    let mut tc = KernelTc::open("eth0").unwrap();
                    impair(&mut tc, &destinations::row(&all), backend, &abilities).unwrap();
                    let from_longhaul = tc_objects();
                    longhaul_tc::clear(&mut tc).unwrap();
                    let device = if backend == Backend::Netem {
                        "ifb"
                    } else {
                        "veth"
                    };
                    run(&format!("ip link add lh0 type {device}"), "");
                    run("ip link set lh0 up", "");
                    run("tc -batch -", &redirect(&all, backend));
                    assert!(from_longhaul.len() > 300, "{}", from_longhaul.len());
                    assert_eq!(from_longhaul, tc_objects());
                    run("ip link del lh0", "");
                    run("tc qdisc del dev eth0 clsact", "");
                }
            });
        }

        /// Each filter in the root-qdisc layout selects a class whose netem qdisc has the right
        /// delay.
        #[test]
        fn root_layout_applies_delays() {
            inside(|| {
                let netem = abilities::probe().netem.is_present();
                assert!(
                    netem || std::env::var_os("LONGHAUL_UML").is_none(),
                    "no netem under User-Mode Linux"
                );
                run("tc -batch -", &root(&few(), netem));
                let filters = run("tc filter show dev eth0", "");
                for (number, destination) in (1..).zip(few()) {
                    let address =
                        format!("match {:08x}/ffffffff at 16", destination.address.to_bits());
                    let lines: Vec<&str> = filters.lines().collect();
                    let at = lines
                        .iter()
                        .position(|line| line.contains(&address))
                        .unwrap();
                    assert!(
                        lines[at - 1].contains(&format!("flowid 1:{number} ")),
                        "{filters}"
                    );
                }
                if netem {
                    run("tc -batch -", &change(&[few(), few()].concat()[1..4]));
                    let qdiscs = run("tc qdisc show dev eth0", "");
                    let delays: Vec<&str> = ["1001", "1002", "1003"]
                        .iter()
                        .map(|handle| {
                            let line = qdiscs
                                .lines()
                                .find(|line| line.starts_with(&format!("qdisc netem {handle}:")))
                                .unwrap();
                            line.split("delay ").nth(1).unwrap()
                        })
                        .collect();
                    assert_eq!(delays, ["10ms", "20ms", "20ms"]);
                    run("tc -batch -", &rebuild(&few()));
                    assert_eq!(
                        run("tc qdisc show dev eth0", "").matches("netem").count(),
                        3
                    );
                }
            });
        }
    }
}
