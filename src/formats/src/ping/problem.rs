//! [`PingProblem`]: errors in ping logs.

use std::net::IpAddr;

use crate::csv::cell;
use crate::error::Problem;
use longhaul_core::topology::NodeName;

#[derive(Debug, thiserror::Error)]
pub(crate) enum PingProblem {
    #[error(
        "holds round-trip times, and a delay matrix holds one-way delays; \
         add `--split-rtt halves` to give each way half of them"
    )]
    SplitNeeded,
    #[error(
        "`{0}` is not a line of ping, fping, hping or mtr; give the output of `LC_ALL=C ping`, \
         `fping -C 10` or `mtr --report-wide`"
    )]
    Line(String),
    #[error(
        "is a log of {0}, which is not read; write its results into a list of `from,to,rtt` lines for `matrix convert --from \
         pairs`, or measure with ping"
    )]
    OtherProgram(&'static str),
    #[error(
        "a reply comes before any `PING …` line; keep the whole output of ping, or name both ends as FROM,TO=FILE"
    )]
    NoHeader,
    #[error(
        "the reply has no time in milliseconds; ping with at least 16 bytes of data, as in `LC_ALL=C ping -s 16 …`"
    )]
    NoTime,
    #[error("has no output of ping or fping; give the log of a finished run")]
    Empty,
    #[error(
        "no round trip to `{0}` is in the log; give the whole output of `LC_ALL=C ping`, with its last line"
    )]
    NoReply(String),
    #[error("`{0}` is a second target in the log of one pair; give the file as NAME=FILE")]
    TwoTargets(String),
    #[error(
        "target `{0}` is not a node; add a line `NAME,{0}` to the list of addresses (`--addresses FILE`)"
    )]
    Stranger(String),
    #[error(
        "target `{0}` is not a node; add a line `NAME,{0}` to the list of addresses (`--addresses FILE`)"
    )]
    UnknownHost(String),
    #[error(
        "the log has no answer of `{to}` to `{from}` ({sent} probes sent), so their delay is unknown; \
         measure the pair again or from `{to}`, or leave `{to}` out of the logs"
    )]
    Unanswered {
        from: NodeName,
        to: NodeName,
        sent: u64,
    },
    #[error(
        "both {first} and {second} answer pings to `{text}`, as for a broadcast address; ping each node by its own"
    )]
    SeveralAnswer {
        text: String,
        first: IpAddr,
        second: IpAddr,
    },
    #[error("says that hosts are alive, but not how far away; run fping with -e, or with -C N")]
    AliveOnly,
    #[error(
        "the route to {to} was not followed to its end (the last hop is `{hop}`), so the report has no delay to it; \
         use ping, or leave the file out"
    )]
    RouteEnded { to: String, hop: String },
    #[error(
        "the last hop is `{hop}`, and nothing tells that this is `{destination}` rather than a router before it; \
         run `mtr -n --json ADDRESS`, or, if it is, add the line `{to},{hop}` to the list of addresses (`--addresses FILE`)"
    )]
    LastHop {
        hop: String,
        to: NodeName,
        /// The destination as passed to mtr, or else the node's name.
        destination: String,
    },
    #[error("the report has no column `Avg`; leave `-o` out, or name A in it")]
    NoAverage,
    #[error("is not JSON of RIPE Atlas: {0}")]
    AtlasJson(String),
    #[error("is longer than {0} MiB; ask the API for a shorter time or fewer probes")]
    AtlasTooLong(usize),
    #[error(
        "has a result of the type `{0}` or without a probe (`prb_id`); give results of ping measurements of RIPE Atlas"
    )]
    NoAtlasPing(String),
    #[error("is not JSON of mtr: {0}")]
    Json(String),
    #[error("is not XML of mtr: {0}")]
    Xml(String),
    #[error(
        "`{from}` to `{to}` was measured already, with another target; keep one of the two logs"
    )]
    PairTwice { from: NodeName, to: NodeName },
    #[error("no log measures between `{from}` and `{to}`; add one as `{from},{to}=FILE`")]
    NotMeasured { from: NodeName, to: NodeName },
    #[error(
        "target `{text}` is not a node; add a line `NAME,{address}` to the list of addresses \
         (`--addresses FILE`)"
    )]
    UnlistedAddress { text: String, address: IpAddr },
    #[error(
        "mtr may have cut off the name `{0}`; run it with `--report-wide`, or, if the name is \
         complete, add a line `NAME,{0}` to the list of addresses (`--addresses FILE`)"
    )]
    NameCut(String),
    #[error("is {0} of mtr, which is not read; run mtr with `--report-wide` or `--json` instead")]
    MtrForm(&'static str),
    #[error(
        "no result measures between `{from}` and `{to}`; add a file with pings from one to the \
         other, or leave out the results of one of them"
    )]
    NoAtlasResult { from: NodeName, to: NodeName },
    #[error(
        "the list of addresses calls probe {probe} both `{first}` and `{second}`; give its \
         addresses one name"
    )]
    TwoNames {
        probe: u64,
        first: NodeName,
        second: NodeName,
    },
}

/// Returns the error for a line that no parser recognizes.
pub(super) fn unknown(line: &str) -> Problem {
    PingProblem::Line(cell::excerpt(line)).into()
}
