//! Error messages for invalid impairment files.

use crate::refusals::{Outcome, assert_refused, longhaul};

const RULES: &str = "\
apiVersion: longhaul/v1
matrix: net.csv
defaults: {rate: 10mbit}
paths:
  - {from: b, loss: 1%}
";

const REGIONS: &str = "\
apiVersion: longhaul/v1
regions: {eu: [a, b]}
delays: {eu: {eu: 1ms}}
";

const TABLES: &str = "\
apiVersion: longhaul/v1
matrices: {delay: net.csv, loss: loss.csv}
";

fn check(impairments: &str) -> Outcome {
    let files = [
        ("net.yaml", impairments),
        ("net.csv", ",a,b,c\na,0,10,20\nb,10,0,30\nc,20,30,0\n"),
        ("j.csv", ",a,b,c\na,0,15,1\nb,1,0,1\nc,1,1,0\n"),
        ("loss.csv", ",a,b,c\na,0%,5%,1%\nb,1%,0%,1%\nc,1%,1%,0%\n"),
        (
            "l-other.csv",
            ",a,b,x\na,0%,5%,1%\nb,1%,0%,1%\nx,1%,1%,0%\n",
        ),
        ("l-two.csv", ",a,b\na,0%,5%\nb,1%,0%\n"),
        ("l-unit.csv", ",a,b,c\na,0%,5,1%\nb,1%,0%,1%\nc,1%,1%,0%\n"),
        ("r-word.csv", ",a,b,c\na,-,fast,-\nb,-,-,-\nc,-,-,-\n"),
        ("few.dist", "# too few\n1 2 3 4\n"),
        ("wide.dist", "1 2\n3 99999\n"),
        ("word.dist", "# a word\n1 2 three 4\n"),
        ("few.txt", "1.5\n2.5\n"),
        ("same.txt", &"1.5\n".repeat(64)),
        ("word.txt", "1.5\nsoon\n"),
    ];
    longhaul("matrix check net.yaml", &files)
}

#[test]
#[rustfmt::skip]
fn rejects_bad_documents() {
    assert_refused(check, RULES, &[
        (RULES, "", "net.yaml:1:1: unexpected end of file"),
        (RULES, "- a\n- b\n", "net.yaml:1:1: expected a mapping, as in {name: value}"),
        ("net.csv", "[net.csv", "net.yaml:2:9: expected a string"),
        ("apiVersion: longhaul/v1\n", "", "net.yaml:1:1: missing field `apiVersion`"),
        ("longhaul/v1", "longhaul/v2", "net.yaml:1:13: unsupported apiVersion `longhaul/v2`; expected longhaul/v1"),
        ("net.csv", "net.csv\npath: []", "net.yaml:3:1: unknown field `path` … apiVersion, matrix"),
        ("net.csv", "net.csv\nseed: -1",
         "net.yaml:3:7: `-1` is not a seed; write a whole number from 0 to 18446744073709551615"),
        ("matrix: net.csv\n", "", "net.yaml: the file defines no delays … set `matrix`"),
        ("net.csv", "nowhere.csv", "nowhere.csv: there is no such file"),
        ("net.csv", "word.txt", "word.txt: … at least 2 nodes … has 1"),
        ("net.csv", "net.csv\nmatrices: {delay: net.csv}",
         "net.yaml:3:19: `matrix` and `matrices: {delay: …}` both set the delay matrix; remove one"),
    ]);
}

#[test]
#[rustfmt::skip]
fn rejects_bad_nodes_and_regions() {
    assert_refused(check, RULES, &[
        ("paths:", "nodes:\n  d: {networks: [10.0.0.0/8]}\npaths:",
         "net.yaml:5:3: there is no node and no region called `d`"),
        ("paths:", "nodes:\n  a: {networks: [home]}\npaths:",
         "net.yaml:5:18: `home` is neither an address nor a prefix; expected a value such as 10.0.0.2, 10.0.0.0/24 or \
          fd00::/64"),
        ("paths:", "regions:\n  a: [b]\npaths:",
         "net.yaml:5:3: `a` is already the name of a node; rename the region"),
        ("paths:", "regions:\n  eu: [a, x]\npaths:", "net.yaml:5:11: there is no node and no region called `x`"),
        ("paths:", "regions:\n  eu: [a, b]\n  us: [b, c]\ndelays:\n  eu: {us: 40ms}\npaths:",
         "net.yaml:8:3: node `b` is already in region `eu` … only one region"),
        ("from: b", "from: d", "net.yaml:5:12: there is no node and no region called `d`"),
        ("{from: b, loss: 1%}", "from:\n      - a\n      - d",
         "net.yaml:7:9: there is no node and no region called `d`"),
        ("from: b", "to: x*", "net.yaml:5:10: there is no node and no region called `x*`"),
        ("from: b", "to: 'region:moon'",
         "net.yaml:5:10: there is no region called `moon`; define it under `regions`"),
    ]);
}

#[test]
#[rustfmt::skip]
fn rejects_bad_defaults() {
    assert_refused(check, RULES, &[
        ("rate: 10mbit", "from: a", "net.yaml:3:18: `defaults` … cannot have `from` or `to` … under `paths`"),
        ("rate: 10mbit", "between: [a, b]", "net.yaml:3:21: `defaults` … cannot have `between` … under `paths`"),
        ("rate: 10mbit", "jitter: 5 parsec", "net.yaml:3:20: `5 parsec` … not a duration … 20ms"),
        ("rate: 10mbit", "jitter: 1ms, distribution: gauss",
         "net.yaml:3:39: unknown distribution `gauss`; expected uniform, normal, pareto or paretonormal"),
        ("rate: 10mbit", "jitter: 1ms, distribution: {quantiles: x.dist}",
         "net.yaml:3:40: unknown field `quantiles`, expected one of table, samples"),
        ("rate: 10mbit", "jitter: 1ms, distribution: {table: few.dist, samples: few.txt}",
         "net.yaml:3:39: write either {table: FILE} or {samples: FILE}"),
        ("rate: 10mbit", "jitter: 1ms, distribution: {table: nowhere.dist}", "nowhere.dist: there is no such file"),
        ("rate: 10mbit", "jitter: 1ms, distribution: {table: few.dist}",
         "few.dist: a distribution table needs 64 to 16384 entries, but this one has 4"),
        ("rate: 10mbit", "jitter: 1ms, distribution: {table: wide.dist}",
         "wide.dist:2: invalid distribution table entry `99999` … -32768 to 32767"),
        ("rate: 10mbit", "jitter: 1ms, distribution: {table: word.dist}",
         "word.dist:2: invalid distribution table entry `three` … -32768 to 32767"),
        ("rate: 10mbit", "distribution: {samples: few.txt}", "few.txt: a distribution needs at least 64 samples, but this one has 2"),
        ("rate: 10mbit", "distribution: {samples: same.txt}",
         "same.txt: all samples are equal, so they describe no jitter"),
        ("rate: 10mbit", "distribution: {samples: word.txt}",
         "word.txt:2: `soon` … not a delay … 1.5"),
        ("rate: 10mbit", "loss: 5", "net.yaml:3:18: `5` … not a probability … 0.5%"),
        ("rate: 10mbit", "loss: -1%", "net.yaml:3:18: `-1%` is negative; a probability must be zero or more"),
        ("rate: 10mbit", "loss: 101%", "net.yaml:3:18: `101%` is too large for a probability"),
        ("rate: 10mbit", "bursts: {toBad: 1%}", "net.yaml:3:20: missing field `toGood`"),
        ("rate: 10mbit", "states: {p13: 60%, p12: 10%}",
         "net.yaml:3:31: unknown field `p12` … p13, p31"),
        ("rate: 10mbit", "states: {p13: 60%, p31: 10%, p14: 50%}",
         "net.yaml:3:20: … a to b: p13 of 60% and p14 of 50% add up to more than 100%"),
        ("10mbit", "10mbps", "net.yaml:3:18: `10mbps` is ambiguous … 10mbit … 80mbit"),
    ]);
}

#[test]
#[rustfmt::skip]
fn rejects_bad_rules() {
    assert_refused(check, RULES, &[
        ("{from: b, loss: 1%}", "from: a\n    rate: 1bit",
         "net.yaml:6:11: … a to b: a rate of 1bit is below the minimum of 8bit"),
        ("loss", "los", "net.yaml:5:15: unknown field `los` … from, to"),
        ("from: b", "between: [a, b], to: b", "net.yaml:5:27: `between` already names both ends; remove `from` and `to`"),
        ("from: b", "between: random", "net.yaml:5:15: `between: random` is allowed only in the events of a plan; name both ends here"),
        ("from: b", "between: [a, a]", "net.yaml:5:19: this rule matches no path: both of its ends are the same node"),
        ("loss: 1%", "loss: 1%, loss: 6%", "net.yaml:5:25: duplicate key `loss`; remove one"),
        ("loss: 1%", "delay: long", "net.yaml:5:22: `long` … not a delay … 20ms"),
        ("loss: 1%", "delay: -11ms",
         "net.yaml:5:22: … b to a: cannot subtract 11ms from its delay of 10ms"),
        ("loss: 1%", "delay: +60s", "net.yaml:5:22: … b to a: a delay of 60.01s exceeds the maximum of 60s"),
        ("loss: 1%", "jitter: 15ms", "net.yaml:5:23: … b to a … jitter of 15ms … delay of 10ms"),
        ("rate: 10mbit}\npaths:\n  - {from: b, loss: 1%", "jitter: 5ms}\npaths:\n  - {from: b, to: a, delay: 1ms",
         "net.yaml:3:20: … b to a … jitter of 5ms … delay of 1ms"),
        ("loss: 1%", "distribution: normal",
         "net.yaml:5:29: … b to a: a delay distribution needs a jitter above 0"),
        ("loss: 1%", "lossCorrelation: 10%",
         "net.yaml:5:32: … b to a: a loss correlation needs a probability above 0%"),
        ("loss: 1%", "duplicateCorrelation: 10%",
         "net.yaml:5:37: … b to a: a duplication correlation needs a probability above 0%"),
        ("loss: 1%", "loss: 1%, bursts: {toBad: 1%, toGood: 1%, badLoss: 1%}",
         "net.yaml:5:33: `loss`, `bursts` and `states` are mutually exclusive; keep only one of them"),
        ("loss: 1%", "delay: 0ms, reorder: 5%",
         "net.yaml:5:36: … b to a: reordering needs a delay above 0"),
        ("loss: 1%", "gap: 5", "net.yaml:5:20: gap has no effect without reorder in this rule or an earlier one"),
        ("loss: 1%", "reorder: 5%, gap: 0",
         "net.yaml:5:24: … b to a: reordering needs a gap of 1 packet or more"),
        ("loss: 1%", "service: http",
         "net.yaml:5:24: `http` … not a valid protocol or port selector … tcp:22"),
        ("loss: 1%", "service: 'tcp:0'",
         "net.yaml:5:24: `tcp:0` … not a port or port range … 5000-5010"),
        ("loss: 1%", "service: tcp, except: ['tcp:22']",
         "net.yaml:5:38: `except` cannot be combined with `service` … put `except` … `service`"),
    ]);
}

#[test]
#[rustfmt::skip]
fn rejects_bad_regions_without_matrix() {
    assert_refused(check, REGIONS, &[
        ("[a, b]", "[a]", "net.yaml:3:9: … at least 2 nodes … has 1"),
        ("[a, b]", "[a*]", "net.yaml:2:16: the pattern `a*` needs a matrix whose node names it can match … set `matrix`"),
        ("1ms", "1", "net.yaml:3:19: `1` … not a delay … 20ms"),
        ("eu: 1ms", "eu: 1ms, us: 40ms",
         "net.yaml:3:24: there is no region called `us`; define it under `regions`"),
        ("[a, b]}\ndelays: {eu: {eu: 1ms}}", "[a, b], us: [c], ap: [d]}\ndelays: {eu: {eu: 1ms, us: 40ms, ap: 90ms}}",
         "net.yaml:3:9: no delay is defined between regions `us` and `ap` in either direction"),
    ]);
}

#[test]
#[rustfmt::skip]
fn rejects_bad_tables() {
    assert_refused(check, TABLES, &[
        ("loss: loss.csv", "jitter: j.csv", "j.csv: … a to b … jitter of 15ms … delay of 10ms"),
        ("loss.csv", "l-other.csv", "l-other.csv: … differ … no node `c`"),
        ("loss.csv", "l-two.csv", "l-two.csv: … differ … 2 nodes, but the matrix has 3"),
        ("loss.csv", "l-unit.csv", "l-unit.csv:2: column 3: `5` … not a probability … 0.5%"),
        ("loss: loss.csv", "rate: r-word.csv",
         "r-word.csv:2: column 3: `fast` … not a rate … 10mbit"),
    ]);
}
