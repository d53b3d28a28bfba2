//! Compares the tables of `SECURITY.md` with the manifests.

use std::collections::{BTreeMap, BTreeSet};
use std::process::Command;

use clap::CommandFactory;
use longhaul::Cli;
use serde_json::Value;

const PAGE: &str = include_str!("../../SECURITY.md");

/// Ports that only a program's own configuration names.
const UNDECLARED_PORTS: [(&str, &str); 3] = [
    ("longhaul-proxy", "9090"),
    ("longhaul-proxy", "9091"),
    ("longhaul-scheduler", "9099"),
];

/// Returns the objects of all sets.
fn objects() -> Vec<Value> {
    let mut objects = Vec::new();
    for set in Cli::command()
        .find_subcommand("manifests")
        .unwrap()
        .get_subcommands()
    {
        let output = Command::new(env!("CARGO_BIN_EXE_longhaul"))
            .args(["manifests", set.get_name()])
            .output()
            .unwrap();
        assert!(output.status.success(), "{output:?}");
        for object in String::from_utf8(output.stdout).unwrap().split("\n---\n") {
            objects.push(longhaul_core::yaml::parse(object.as_bytes()).unwrap());
        }
    }
    objects
}

fn items(list: &Value) -> &[Value] {
    list.as_array().map_or(&[], Vec::as_slice)
}

fn text(value: &Value) -> &str {
    value.as_str().unwrap_or_default()
}

fn joined(list: &Value) -> String {
    items(list).iter().map(text).collect::<Vec<_>>().join(", ")
}

/// Asserts that the first `columns` of the table below `heading` hold exactly the `expected` rows.
fn assert_table(heading: &str, columns: usize, expected: &BTreeSet<String>) {
    let listed: BTreeSet<String> = PAGE
        .lines()
        .skip_while(|line| *line != heading)
        .skip_while(|line| !line.starts_with("|-"))
        .skip(1)
        .take_while(|line| line.starts_with('|'))
        .map(|line| line.split_inclusive('|').take(columns + 1).collect())
        .collect();
    let missing = expected
        .difference(&listed)
        .map(|row| format!("add    {row}"));
    let stale = listed
        .difference(expected)
        .map(|row| format!("remove {row}"));
    let changes: Vec<String> = missing.chain(stale).collect();
    assert!(
        changes.is_empty(),
        "SECURITY.md, {heading}:\n{}",
        changes.join("\n")
    );
}

#[test]
fn lists_every_port() {
    let mut rows =
        BTreeSet::from(UNDECLARED_PORTS.map(|(pods, port)| format!("| `{pods}` | {port} |")));
    for object in objects() {
        let spec = &object["spec"];
        for port in items(&spec["ports"]) {
            let pods = text(&spec["selector"]["app.kubernetes.io/name"]);
            let port = port.get("targetPort").unwrap_or(&port["port"]);
            rows.insert(format!("| `{pods}` | {port} |"));
        }
        let pods = text(&object["metadata"]["name"]);
        for container in items(&spec["template"]["spec"]["containers"]) {
            let probed = container
                .as_object()
                .unwrap()
                .values()
                .filter_map(|probe| probe.pointer("/httpGet/port"));
            let declared = items(&container["ports"])
                .iter()
                .map(|port| &port["containerPort"]);
            rows.extend(
                probed
                    .chain(declared)
                    .map(|port| format!("| `{pods}` | {port} |")),
            );
        }
    }
    assert_table("### Ports", 2, &rows);
}

#[test]
fn lists_every_privilege() {
    let mut rows = BTreeSet::new();
    for object in objects() {
        let pod = &object["spec"]["template"]["spec"];
        let mut privileges: BTreeSet<&str> = ["hostNetwork", "hostPID", "hostIPC"]
            .into_iter()
            .filter(|key| pod[key] == true)
            .collect();
        privileges.extend(
            items(&pod["volumes"])
                .iter()
                .filter_map(|volume| volume["hostPath"]["path"].as_str()),
        );
        for container in items(&pod["containers"])
            .iter()
            .chain(items(&pod["initContainers"]))
        {
            let context = &container["securityContext"];
            privileges.extend(items(&context["capabilities"]["add"]).iter().map(text));
            privileges.extend((context["privileged"] == true).then_some("privileged"));
        }
        if !privileges.is_empty() {
            let pods = text(&object["metadata"]["name"]);
            rows.insert(format!(
                "| `{pods}` | `{}` |",
                Vec::from_iter(privileges).join("`, `")
            ));
        }
    }
    assert_table("### Privileges on nodes", 2, &rows);
}

/// Describes a role's rules, grouped by their verbs.
fn rights(role: &Value) -> String {
    let mut by_verbs = BTreeMap::<String, Vec<String>>::new();
    for rule in items(&role["rules"]) {
        let mut parts = vec![joined(&rule["resources"]) + &joined(&rule["nonResourceURLs"])];
        // Only this group has resources with the names of others.
        if joined(&rule["apiGroups"]) == "metrics.k8s.io" {
            parts.insert(0, "metrics of".to_owned());
        }
        parts.extend(
            rule.get("resourceNames")
                .map(|names| format!("(only {})", joined(names))),
        );
        by_verbs
            .entry(joined(&rule["verbs"]))
            .or_default()
            .push(parts.join(" "));
    }
    let rules = by_verbs
        .iter()
        .map(|(verbs, resources)| format!("**{verbs}** {}", resources.join(", ")));
    rules.collect::<Vec<_>>().join("; ")
}

#[test]
fn lists_every_right() {
    let objects = objects();
    let mut roles = BTreeMap::<(&str, &str), (BTreeSet<String>, Option<String>)>::new();
    for object in &objects {
        let metadata = &object["metadata"];
        if object.get("rules").is_some() {
            roles
                .entry((text(&metadata["name"]), text(&object["kind"])))
                .or_default()
                .1 = Some(rights(object));
        }
        let role = &object["roleRef"];
        let scope = metadata["namespace"]
            .as_str()
            .map_or("everywhere".to_owned(), |name| format!("in `{name}`"));
        for subject in items(&object["subjects"]) {
            let (holders, _) = roles
                .entry((text(&role["name"]), text(&role["kind"])))
                .or_default();
            holders.insert(format!("`{}` {scope}", text(&subject["name"])));
        }
    }
    let rows = roles.into_iter().map(|((name, kind), (holders, rights))| {
        let holders = if holders.is_empty() {
            "–".to_owned()
        } else {
            Vec::from_iter(holders).join(", ")
        };
        let rights = rights.as_deref().unwrap_or("defined by Kubernetes");
        format!("| {kind} `{name}` | {holders} | {rights} |")
    });
    assert_table("### Rights", 3, &rows.collect());
}
