//! Error messages for invalid delay matrices.

use std::io::{self, Read};

use longhaul_formats::{ReadOptions, read_from};
use longhaul_matrix::MAX_NODES;

use crate::refusals::{Outcome, assert_errors, assert_refused, longhaul};

const PLAIN: &str = "\
0,3,8
8,0,4
4,12,0
";

const NAMED: &str = "\
,a,b,c
a,0,3,8
b,8,0,4
c,4,12,0
";

const JSON: &str = r#"{"names": ["a", "b"],
 "delays_ns": [[0, 3], [3, 0]]}
"#;

const GML: &str = r#"graph [
  node [ id 0 ]
  node [ id 1 ]
  edge [
    source 0 target 1
    latency "10 ms"
  ]
]
"#;

const GRAPHML: &str = r#"<graphml>
  <key id="d0" for="edge" attr.name="latency" attr.type="string"/>
  <graph edgedefault="undirected">
    <node id="a"/>
    <node id="b"/>
    <edge source="a" target="b">
      <data key="d0">3 ms</data>
    </edge>
  </graph>
</graphml>
"#;

fn check(file: &str, matrix: &str) -> Outcome {
    longhaul(&format!("matrix check {file}"), &[(file, matrix)])
}

#[test]
#[rustfmt::skip]
fn rejects_bad_files() {
    assert_refused(|matrix| check("net.csv", matrix), PLAIN, &[
        (PLAIN, "", "net.csv: … empty … row of delays"),
        (PLAIN, "# unit: ms\n# nothing else\n\n", "net.csv: … empty … row of delays"),
        (PLAIN, "# unit: ms\na,b,c\n", "net.csv: … a header but no delays … row of delays"),
        (PLAIN, ",a,b\n", "net.csv: … a header but no delays … row of delays"),
        (PLAIN, "0\n", "net.csv: … at least 2 nodes … has 1"),
        (PLAIN, ",a\na,0\n", "net.csv: … at least 2 nodes … has 1"),
        (PLAIN, "0,3\n\0\u{1}\u{2}\n", "net.csv: line 2 has a NUL byte, so the file is binary … text file"),
        (PLAIN, "lat,lon,loc\n48.9,2.3,Paris\n59.9,10.7,Oslo\n",
         "net.csv:1: … coordinates but no delays … compute … `longhaul matrix generate cities`"),
        (PLAIN, ",1,2\n1,,3\n2,3,\n",
         "net.csv:1: `1` could be a node name or a delay … put `0` … `node`"),
        (PLAIN, "from,to,delay\nParis,Oslo,1\nparis,Rome,2\n",
         "net.csv:3: column 1: node name `paris` is too similar to `Paris` in line 2 … spell both the same"),
        (PLAIN, "from,to,delay,loss\na,b,1,2\n",
         "net.csv:1: column 4: … cannot store column `loss` … remove … `matrix convert --from pairs --ignore-unsupported`"),
        (PLAIN, "Loss (%),a,b\na,0,3\nb,3,0\n",
         "net.csv:1: `Loss (%)` … other than delays … label"),
        (PLAIN, "Bandwidth (Mbit/s)\n,a,b\na,0,3\nb,3,0\n",
         "net.csv:1: `Bandwidth (Mbit/s)` … other than delays … label"),
        (PLAIN, "from,to,delay\na,b,1\nb,c,2\n",
         "net.csv: the file lists 2 of 3 pairs, but a matrix needs them all … add … `a` … `c`"),
        (PLAIN, "0,\"1,250\"\n\"1,251\",0\n",
         "net.csv:1: column 2 (path `n1` → `n2`): `1,250` can mean 1.250 or 1250 … `# decimal: point`"),
        (PLAIN, ";a;b\na;0;1.250\nb;1.251;0\n",
         "net.csv:2: column 3 (path `a` → `b`): `1.250` can mean 1.250 or 1250 … `# decimal: point`"),
        (PLAIN, "\u{feff}# from a spreadsheet\r\n\r\n;a;b\r\na;0;3\r\n# between\r\nb;x;0\r\n",
         "net.csv:6: column 2 (path `b` → `a`): `x` … not a number … milliseconds"),
        ("4,12,0\n", "", "net.csv: the table is not square: 2 rows of 3 delays … one row and one column"),
        (PLAIN, "a,b\n0,3\n4,0\n5,6\n",
         "net.csv: the table is not square: 3 rows of 2 delays … one row and one column"),
        (PLAIN, "# unit: ms\n0,3,8\n8,0\n4,12,0\n", "net.csv:3: the line has 2 fields; expected 3, as in line 2"),
    ]);
}

#[test]
#[rustfmt::skip]
fn rejects_bad_cells() {
    assert_refused(|matrix| check("net.csv", matrix), PLAIN, &[
        ("8,0", "8,\"0", "net.csv:2: a quoted field continues past the end of the line; close the quotation mark"),
        ("0,4", "0,fast", "net.csv:2: column 3 (path `n2` → `n3`): `fast` … not a one-way delay"),
        ("8,0", "NaN,0",
         "net.csv:2: column 1 (path `n2` → `n1`): `NaN` … not a number … milliseconds"),
        ("0,3", "0,inf", "net.csv:1: column 2 (path `n1` → `n2`): `inf` is infinite … at most 60s"),
        ("0,3", "0,-Infinity",
         "net.csv:1: column 2 (path `n1` → `n2`): `-Infinity` is infinite … at most 60s"),
        ("0,3", "0,+3", "net.csv:1: column 2 (path `n1` → `n2`): `+3` … not a one-way delay"),
        ("0,3", "0,1\u{1b}[2J",
         "net.csv:1: column 2 (path `n1` → `n2`): `1\\u{1b}[2J` … not a one-way delay"),
        ("8,0", "60000.001,0",
         "net.csv:2: column 1 (path `n2` → `n1`): `60000.001` … maximum … 60s … milliseconds"),
        ("8,0", "123456789012345678901234567890,0",
         "net.csv:2: column 1 (path `n2` → `n1`): `123456789012345678901234567890` … maximum … 60s … milliseconds"),
        ("8,0", "2min,0",
         "net.csv:2: column 1 (path `n2` → `n1`): `2min` … maximum … 60s … milliseconds"),
        ("0,3", "# unit: s\n0,61",
         "net.csv:2: column 2 (path `n1` → `n2`): `61` … maximum … 60s … seconds"),
    ]);
}

#[test]
#[rustfmt::skip]
fn rejects_bad_metadata() {
    assert_refused(|matrix| check("net.csv", matrix), PLAIN, &[
        ("0,3", "# unit: minutes\n0,3", "net.csv:1: unknown unit `minutes`; write ms, us, s or ns"),
        ("0,3", "# unit: ms\n# source: nobody\n# unit: us\n0,3",
         "net.csv:3: `unit` … line 1; remove one"),
        ("0,3", "# kind: sideways\n0,3", "net.csv:1: unknown kind `sideways`; write one-way or rtt"),
        ("12,0\n", "12,0\n# kind: rtt\n",
         "net.csv:4: `kind` comes after the first row of data; move it to the top of the file"),
        ("0,3", "# source: a cloud table\n# kind: rtt\n0,3",
         "net.csv:2: … round-trip times … `--split-rtt halves`"),
    ]);
}

#[test]
#[rustfmt::skip]
fn rejects_bad_names() {
    assert_refused(|matrix| check("net.csv", matrix), PLAIN, &[
        ("0,3", "a,,c\n0,3", "net.csv:1: column 2: a node name is empty; enter a valid name"),
        ("0,3", "a,b\u{7},c\n0,3", "net.csv:1: column 2: node name \"b\\u{7}\" has a control character; enter a valid name"),
        ("0,3", &format!("a,{},c\n0,3", "b".repeat(254)),
         "net.csv:1: column 2: node name `bbbbbbbbbbbbbbbbbbbbbbbb…` is longer than 253 characters; enter a valid name"),
    ]);
}

#[test]
#[rustfmt::skip]
fn rejects_bad_named_rows() {
    assert_refused(|matrix| check("net.csv", matrix), NAMED, &[
        ("b,c", "b,a", "net.csv:1: column 4: node name `a` … column 2 … unique name"),
        ("\nb", "\n", "net.csv:3: column 1: a node name is empty; enter a valid name"),
        ("\nb", "\nB", "net.csv:3: column 1: row name `B` matches no column; expected `b`"),
        ("b,8,0,4\nc,4,12,0\n", "c,4,12,0\nb,8,0,4\n",
         "net.csv:3: column 1: found row name `c`, expected `b` … same order"),
        ("c,4,12,0\n", "", "net.csv: the table is not square: column `c` has no row; add the row"),
        ("12,0", "12,0,9", "net.csv:4: the line has 5 fields; expected 4, as in line 1"),
        ("0,3", "0,", "net.csv:2: column 3 (path `a` → `b`): the cell is empty … milliseconds"),
        ("0,4", "0,-2",
         "net.csv:3: column 4 (path `b` → `c`): `-2` is negative … 0 or more milliseconds"),
        ("8,0", "8,0.5",
         "net.csv:3: column 3: the delay from `b` to itself is `0.5`; the diagonal must be 0 … `matrix convert --from table` with `--split-rtt halves` or a first line `# kind: one-way`)"),
        (",a", "RTT between our sites,,,\n,a",
         "net.csv:1: `RTT between our sites` indicates round-trip times … `--split-rtt halves` … `# kind: one-way`"),
        (",a", "# unit: us\ndelay (ms),a",
         "net.csv:2: `delay (ms)` contradicts the unit us in line 1; correct one of them"),
    ]);
}

#[test]
#[rustfmt::skip]
fn rejects_bad_json() {
    assert_refused(|matrix| check("net.json", matrix), JSON, &[
        ("]]}", "]", "net.json:3: … not a valid JSON delay matrix: EOF while parsing a list at line 3 column 0"),
        ("delays_ns", r"del\nays\u001b",
         "net.json:2: … not a valid JSON delay matrix: unknown field `del\\nays\\u{1b}` … `format`, `names`"),
        ("\"b\"],", r#""b"], "kind": "rtt","#,
         "net.json:1: … not a valid JSON delay matrix: unknown field `kind` … `format`, `names`"),
        ("\"b\"],", r#""b"], "unit": "ms","#, 
         "net.json: unit `ms` contradicts `delays_ns` … rename … `delays` … `ms`"),
        (JSON,
         r#"{"eth0": {"outgoing": {"dst-network=10.0.0.2/32, protocol=ip": {"delay": "10.0ms"}}, "incoming": {}}}"#,
         "net.json: … a tcconfig file … `matrix convert --from tcconfig --addresses FILE NAME=FILE NAME=FILE …`"),
        (JSON, r#"{"names": ["a"], "delays_ns": [[0]]}"#, "net.json: … at least 2 nodes … has 1"),
        ("b", " ", "net.json:1: … not a valid JSON delay matrix: a node name is empty at line 1 column 20"),
        ("b", "a", "net.json: duplicate node name `a` at positions 1 and 2"),
        (", [3, 0]", "", "net.json: `delays_ns` has 1 rows, but `names` has 2 names … one row"),
        ("[3, 0]", "[3]", "net.json: `delays_ns[1]` has 1 delays, but `names` has 2 names … one delay"),
        ("[3, 0]", "[3, 1000000]", "net.json: the delay from `b` to itself is 1ms; the diagonal must be 0"),
        ("[3, 0]", "[-3, 0]",
         "net.json: delays_ns[1][0] (path `b` → `a`): `-3` is negative … 0 or more nanoseconds"),
        ("[0, 3]", "[0, 60000000001]", "net.json: the delay from `a` to `b` is 60.000000001s; at most 60s is allowed"),
    ]);
}

#[test]
#[rustfmt::skip]
fn rejects_bad_gml() {
    assert_refused(|matrix| check("net.gml", matrix), GML, &[
        ("  ]\n]\n", "  ]\n", "net.gml:8: invalid GML: found the end of the file, expected a key or `]`"),
        ("10 ms\"", "10 ms", "net.gml:6: invalid GML: found the end of the file, expected a closing `\"`"),
        ("id 0", "id", "net.gml:2: invalid GML: found `]`, expected a number, a quoted string or `[`"),
        ("id 0", "label \"a\"", "net.gml:2: a node has no `id`; add one"),
        ("id 1", "id 0", "net.gml:3: node id `0` … line 2 … unique id"),
        ("id 0 ]\n  node [ id 1", "id 0 label \"a\" ]\n  node [ id 1 label \"a\"",
         "net.gml:3: node label `a` … line 2 … unique label"),
        ("target 1", "target 9", "net.gml:4: the edge names node `9` … add the node"),
        ("target 1", "target \"3\n\u{1b}[2J\"",
         r"net.gml:4: the edge names node `3\n\u{1b}[2J`, but no node has this id; add the node or fix the edge"),
        (GML, "graph [ node [ id 0 ] node [ id 1 ] ]",
         "net.gml: there is no route from `0` to `1`; add edges that connect them"),
        (GML, "Creator \"Topology Zoo Toolset\"\n\
               graph [ node [ id 0 Latitude 48.2 ] node [ id 1 ] edge [ source 0 target 1 LinkLabel \"10 Gbps\" ] ]",
         "net.gml: no edge has a `latency` or `delay` … add `latency \"10 ms\"` … `matrix generate cities`"),
        ("id 1 ]", "id 1 ]\n  node [ id 2 ]\n  edge [ source 1 target 2 ]",
         "net.gml:5: the edge from `1` to `2` has no `latency`; add one, such as \"10 ms\""),
        ("10 ms", "fast", "net.gml:6: `fast` … not a one-way delay"),
        ("\"10 ms\"", "10.5",
         "net.gml:6: latency `10.5` has no unit … write … `matrix convert --latency-unit ms`"),
        ("target 1", "target 1 bandwidth 100",
         "net.gml: `bandwidth` is 100 … one rate with its unit … `matrix convert --ignore-unsupported`"),
        ("target 1", "target 1 jitter 0.01",
         "net.gml:4: `jitter` is 0.01 … set it to 0, or drop it with `matrix convert --ignore-unsupported`"),
    ]);
}

#[test]
#[rustfmt::skip]
fn rejects_bad_graphml() {
    assert_refused(|matrix| check("net.graphml", matrix), GRAPHML, &[
        ("  </graph>\n", "", "net.graphml:9: invalid XML: expected 'graph' tag, not 'graphml' at 9:1"),
        (GRAPHML, "<?xml version=\"1.0\"?>\n<html/>\n",
         "net.graphml:2: the XML root element is <html> … expected GraphML, whose root"),
        (GRAPHML, "<graphml/>\n", "net.graphml:1: the file contains no graph; expected `graph [ … ]` in GML or <graph> in GraphML"),
        (" target=\"b\"", "", "net.graphml:6: an edge has no `target`; add one"),
        ("3 ms", "-3 ms", "net.graphml:7: `-3 ms` is negative … 0 or more milliseconds"),
    ]);
}

#[test]
fn rejects_bad_encodings() {
    let check = |matrix: &[u8]| longhaul("matrix check net.csv", &[("net.csv", matrix)]);
    let western = [
        "net.csv: line 1 is not UTF-8 (in `S\u{fffd}o`); save the file as UTF-8 (\"CSV UTF-8\" in \
         spreadsheets), or convert it from its encoding, as in `iconv -f WINDOWS-1252 -t UTF-8 OLD > NEW`",
    ];
    assert_errors(&check(b"S\xe3o Paulo,Paris\n0,3\n3,0\n"), &western);
    let utf_16 = ["net.csv: line 2 is not valid UTF-16, so the file is cut off"];
    assert_errors(&check(b"\xff\xfe0\0,\x003\0\n\x003\0,\x000\0\n"), &utf_16);
}

#[test]
fn rejects_directories_and_missing_files() {
    let files = [("net.csv", "0,3\n3,0\n")];
    assert_errors(
        &longhaul("matrix check .", &files),
        &[".: this is a directory; specify a file in it"],
    );
    assert_errors(
        &longhaul("matrix check no/such.csv", &files),
        &["no/such.csv: there is no such file"],
    );
}

struct Forbidden;

impl Read for Forbidden {
    fn read(&mut self, _: &mut [u8]) -> io::Result<usize> {
        Err(io::Error::from(io::ErrorKind::PermissionDenied))
    }
}

#[test]
fn reports_permission_denied() {
    let error = read_from("secret.csv", Forbidden, ReadOptions::default()).unwrap_err();
    assert_eq!(
        error.to_string(),
        "secret.csv: permission denied; check the file's mode and owner"
    );
}

/// A reader that yields a table row that never ends, and counts the bytes read.
struct EndlessRow(u64);

impl Read for EndlessRow {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        self.0 += buffer.len() as u64;
        assert!(self.0 < 1 << 26, "read on and on");
        buffer
            .iter_mut()
            .zip(b"1,".iter().cycle())
            .for_each(|(to, from)| *to = *from);
        Ok(buffer.len())
    }
}

#[test]
fn rejects_too_many_nodes_without_reading_whole_input() {
    let error = read_from("wide.csv", EndlessRow(0), ReadOptions::default()).unwrap_err();
    let message = "the file has more than 8192 nodes, the limit for a delay matrix";
    assert_eq!(error.to_string(), format!("wide.csv: {message}"));

    let row = vec!["0"; MAX_NODES + 1].join(",");
    let error = read_from("large.csv", row.as_bytes(), ReadOptions::default()).unwrap_err();
    assert_eq!(error.to_string(), format!("large.csv:1: {message}"));

    let named = format!(
        "# kind: one-way\n,{}\n",
        (0..=MAX_NODES)
            .map(|n| format!("x{n}"))
            .collect::<Vec<_>>()
            .join(",")
    );
    let error = read_from("named.csv", named.as_bytes(), ReadOptions::default()).unwrap_err();
    assert_eq!(error.to_string(), format!("named.csv:2: {message}"));
}
