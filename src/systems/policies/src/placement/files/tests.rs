//! Tests of reading valid and invalid problem files.

use super::{FileError, Files, Source};
use crate::placement::problem::Draft;
use longhaul_core::units::Delay;
use longhaul_formats::ReadOptions;
use longhaul_harness::messages::assert_message;

const MATRIX: &str = "# unit: ms\n,n1,n2,n3\nn1,0,3,8\nn2,8,0,4\nn3,4,12,0\n";
const NODES: &str = "apiVersion: longhaul/v1\nnodes:\n  n3: {capacity: {cpu: 4, memory: 16Gi}, used: {cpu: 500m}}\n  n1: {capacity: {cpu: 2}}\n";
const SERVICES: &str = "apiVersion: longhaul/v1\nrequests: {cpu: 150m}\nservices:\n  web: {}\n  db: {requests: {cpu: 1, memory: 64Mi}, nodes: [n3]}\n";
const TRAFFIC: &str = "# unit: KB\nfrom,to,request,response\nweb,db,1.5,20\n";
const CURRENT: &str = "apiVersion: longhaul/v1\nplacement:\n  web: n1\n";

fn source<'a>(name: &'a str, text: &'a str) -> Source<'a> {
    Source {
        name,
        bytes: text.as_bytes(),
    }
}

fn draft(traffic: &str, nodes: &str, services: &str, current: &str) -> Result<Draft, FileError> {
    let options = ReadOptions::default();
    let matrix = longhaul_formats::parse("m.csv", MATRIX.as_bytes(), options).expect("a matrix");
    let files = Files {
        traffic: source("t.csv", traffic),
        nodes: source("n.yaml", nodes),
        services: source("s.yaml", services),
        current: Some(source("c.yaml", current)),
    };
    files.draft(&matrix)
}

#[test]
fn memory_without_a_unit_gets_a_note() {
    let matrix = longhaul_formats::parse("m.csv", MATRIX.as_bytes(), ReadOptions::default())
        .expect("a matrix");
    for (capacity, request, expected) in [
        (
            "16",
            "64Mi",
            Some("n.yaml: `n1` has only 16 bytes of memory"),
        ),
        (
            "16Gi",
            "64",
            Some("s.yaml: `web` has only 64 bytes of memory"),
        ),
        ("17179869184", "64Mi", None),
    ] {
        let nodes = format!(
            "apiVersion: longhaul/v1\nnodes: {{n1: {{capacity: {{cpu: 4, memory: {capacity}}}}}}}"
        );
        let services = format!(
            "apiVersion: longhaul/v1\nservices: {{db: {{}}, web: {{requests: {{memory: {request}}}}}}}"
        );
        let files = Files {
            traffic: source("t.csv", TRAFFIC),
            nodes: source("n.yaml", &nodes),
            services: source("s.yaml", &services),
            current: None,
        };
        let (_, remarks) = files.draft_with_notes(&matrix).expect("a draft");
        assert_eq!(
            remarks.first().and_then(|note| note.split(';').next()),
            expected
        );
    }
}

#[test]
fn names_are_resolved_to_indices() {
    let draft = draft(TRAFFIC, NODES, SERVICES, CURRENT).expect("a draft");
    let names = draft.resources.iter().map(|resource| &*resource.name);
    assert_eq!(names.collect::<Vec<_>>(), ["cpu", "memory"]);
    assert_eq!(draft.hosts[0].capacity, [4000, 16 << 30]);
    assert_eq!(draft.hosts[0].used, [500, 0]);
    assert_eq!(draft.hosts[1].capacity, [2000, 0]);
    // The nodes are in the order of their file, not of the matrix.
    assert_eq!(draft.delays, [0, 4, 8, 0].map(Delay::from_millis));
    let [web, db] = &draft.services[..] else {
        panic!("two services")
    };
    assert_eq!(web.demand, [150, 0]);
    assert_eq!((web.allowed.as_deref(), web.current), (None, Some(1)));
    assert_eq!(db.demand, [1000, 64 << 20]);
    assert_eq!((db.allowed.as_deref(), db.current), (Some(&[0][..]), None));
    let edge = draft.edges[0];
    assert_eq!((edge.request, edge.response), (1500, 20_000));
}

#[test]
fn reads_all_traffic_formats() {
    for text in [
        "from,to,request,response\nweb,db,1500,20000\n",
        "\"from\",\"to\",\"request\",\"response\"\n\"web\",\"db\",\"1500\",\"20000\"\n",
        "to;from;response;request\ndb;web;20 000;1.500\n",
        "from;to;request (KB);response (KB);\nweb;db;1,5;20,0;\n;;;;\n",
        "Traffic of a minute (MB),,,\nsource,destination,request,response\nweb,db,0.0015,2e-2\n",
        "sep=,\n,from,to,request,response\n0,web\u{a0},**db**,1.5KB,20 kB\n",
        "# units = KB\nfrom,to,request,response\nweb,db,1.5,20\n",
        "src_service|dst_service|request in KB|response in KB\nweb|db|1.5|20\n",
        // A proxy's response. External requests have no caller.
        r#"[{"caller":"","failed":0,"good":1,"requestBytes":9,"responseBytes":9,"service":"web","timeNs":1},
            {"caller":"web","failed":0,"good":8,"requestBytes":1500,"responseBytes":20000,"service":"db","timeNs":9}]"#,
        "caller,failed,good,requestBytes,responseBytes,service,timeNs\n,0,1,9,9,web,1\nweb,0,8,1500,20000,db,9\n",
        "CALLER,SERVICE,REQUEST_BYTES,RESPONSE_BYTES\nweb,web,1,1\nweb,db,1500,20000\n",
        "from,to,request,response,owner\nweb,db,1500,20000,team blue\n",
        "[\n  {\"from\": \"web\", \"to\": \"db\", \"request_kb\": 1.5, \"response\": 20000}\n]\n[]\n",
        "\u{feff}from\tto\tresponse_kb\trequest\nweb\tdb\t20\t1500.0\n",
    ] {
        let edges = draft(text, NODES, SERVICES, CURRENT).expect(text).edges;
        let actual: Vec<_> = edges
            .iter()
            .map(|edge| (edge.from, edge.to, edge.request, edge.response))
            .collect();
        assert_eq!(actual, [(0, 1, 1500, 20_000)], "{text}");
    }
}

#[test]
fn stress_column_applies_to_both_directions() {
    let draft = draft("from,to,stress\nweb,db,7\n", NODES, SERVICES, CURRENT).expect("a draft");
    assert_eq!((draft.edges[0].request, draft.edges[0].response), (7, 7));
}

fn traffic_error(text: &str) -> FileError {
    draft(text, NODES, SERVICES, CURRENT).expect_err("invalid traffic")
}

fn nodes_error(text: &str) -> FileError {
    draft(TRAFFIC, text, SERVICES, CURRENT).expect_err("invalid nodes")
}

fn services_error(text: &str) -> FileError {
    draft(TRAFFIC, NODES, text, CURRENT).expect_err("invalid services")
}

fn current_error(text: &str) -> FileError {
    draft(TRAFFIC, NODES, SERVICES, text).expect_err("invalid placement")
}

#[test]
fn errors_name_file_and_position() {
    for (error, expected) in [
        (
            traffic_error(""),
            "t.csv: … empty … expected the header `from,to,request,response`",
        ),
        (
            traffic_error("web,db,1\n"),
            "t.csv:1: the header must be `from,to,request,response` or `from,to,stress`, not `web,db,1`",
        ),
        (
            traffic_error("from,to,stress\nweb, dbx,1\n"),
            "t.csv:2: column 2: there is no service `dbx` in the services file",
        ),
        (
            traffic_error(r#"[{"from": "web", "to": "db", "stress": -1}]"#),
            "t.csv: record 1: column 3: `-1` is not an amount of traffic; expected a number, 0 or more",
        ),
        (
            traffic_error("from,to,stress,in\nweb,db,1,MB\n"),
            "t.csv:1: column 4: column `in` is not supported in this file; remove it",
        ),
        (
            traffic_error("from,to,stress\nweb,db,-1\n"),
            "t.csv:2: column 3: `-1` is not an amount of traffic; expected a number, 0 or more",
        ),
        (
            traffic_error("from,to,stress\nweb,db\n"),
            "t.csv:2: the row has 2 fields, but the header has 3",
        ),
        (
            traffic_error("from,to,stress\nweb,web,1\n"),
            "t.csv:2: column 2: service `web` sends traffic to itself, which costs nothing; remove this line",
        ),
        (
            traffic_error("from,to,stress\nWeb,db,1\n"),
            "t.csv:2: column 1: there is no service `Web` in the services file; did you mean `web`?",
        ),
        (
            traffic_error("from,to,stress,calls\nweb,db,1,2\n"),
            "t.csv:1: column 4: column `calls` is not supported in this file; remove it",
        ),
        (
            traffic_error("from,to,stress\nweb,db,12.000\n"),
            "t.csv:2: column 3: `12.000` can mean 12.000 or 12000 … `# decimal: point`",
        ),
        (
            traffic_error("# unit: miles\n"),
            "t.csv:1: `miles` is not a unit of traffic; expected bytes, KB, MB or GB",
        ),
        (
            nodes_error("apiVersion: longhaul/v1\nnodes:\n  n9: {capacity: {cpu: 4}}\n"),
            "n.yaml:3:3: the delay matrix has no node `n9`; its nodes are n1, n2, n3",
        ),
        (
            nodes_error("apiVersion: longhaul/v1\nnodes:\n  n1: {capacity: {cpu: lots}}\n"),
            "n.yaml:3:24: `lots` … not a valid amount of cpu … 150m",
        ),
        (
            nodes_error(
                "apiVersion: longhaul/v1\nnodes:\n  n1: {capacity: {cpu: 1,5, memory: 1Gi}}\n",
            ),
            "n.yaml:3:27: `1,5` is read as two values … use a decimal point, as in 1.5",
        ),
        (
            nodes_error("apiVersion: longhaul/v1\nnodes:\n  n1: {capacity: {cpu: }}\n"),
            "n.yaml:3:22: a value is missing; write it after the colon",
        ),
        (
            nodes_error("apiVersion: longhaul/v2\nnodes: {}\n"),
            "n.yaml:1:13: unsupported apiVersion `longhaul/v2`; expected longhaul/v1",
        ),
        (
            services_error("apiVersion: longhaul/v1\nservices:\n  web: {requests: {gpu: 1}}\n"),
            "s.yaml:3:20: no node provides the resource `gpu`, which web requests; the nodes provide cpu, memory",
        ),
        (
            services_error("apiVersion: longhaul/v1\nservices:\n  web: {nodes: [n2]}\n"),
            "s.yaml:3:17: there is no node `n2` in the nodes file",
        ),
        (
            services_error("apiVersion: longhaul/v1\nservices:\n  web: {nodes: []}\n"),
            "s.yaml:3:16: service `web` is not allowed on any node; list at least one, or remove `nodes`",
        ),
        (
            current_error("apiVersion: longhaul/v1\nplacement: {cache: n1}\n"),
            "c.yaml:2:13: there is no service `cache` in the services file",
        ),
    ] {
        assert_message(&error.to_string(), expected);
    }
}
