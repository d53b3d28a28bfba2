//! [`PingProblem`]: errors in ping logs.

use std::net::IpAddr;

use crate::csv::delay_cell;
use crate::error::Problem;
use longhaul_core::topology::NodeName;

#[derive(Debug, thiserror::Error)]
pub(crate) enum PingProblem {
    #[error(
        "the file holds round-trip times, but a delay matrix needs one-way delays; add \
         `--split-rtt halves` to use half for each direction"
    )]
    SplitNeeded,
    #[error(
        "`{0}` is not a line of ping, fping, hping or mtr output; pass the output of `LC_ALL=C \
         ping`, `fping -C 10` or `mtr --report-wide`"
    )]
    Line(String),
    #[error(
        "logs of {0} are not supported; list the results as `from,to,rtt` lines for `matrix \
         convert --from pairs`, or measure with ping"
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
    #[error("the file contains no ping or fping output; pass the log of a finished run")]
    Empty,
    #[error(
        "the log has no round-trip time to `{0}`; pass the complete output of `LC_ALL=C ping`, \
         including its last line"
    )]
    NoReply(String),
    #[error(
        "the log has a second target, `{0}`, but was passed as the log of one pair; pass it as \
         NAME=FILE"
    )]
    TwoTargets(String),
    #[error(
        "ping target `{0}` is not a known node; add a line `NAME,{0}` to the address list \
         (`--addresses FILE`), or, with `--from ping`, name both nodes as `FROM,TO=FILE`"
    )]
    Stranger(String),
    #[error(
        "ping target `{0}` is not a known node; add a line `NAME,{0}` to the address list \
         (`--addresses FILE`), or, with `--from ping`, name both nodes as `FROM,{0}=FILE`"
    )]
    UnknownHost(String),
    #[error(
        "the log has no reply from `{to}` to `{from}` ({sent} probes sent), so their delay is \
         unknown; measure the pair again in either direction, or remove `{to}` from the logs"
    )]
    Unanswered {
        from: NodeName,
        to: NodeName,
        sent: u64,
    },
    #[error(
        "both {first} and {second} answer pings to `{text}`, which may be a broadcast address; \
         ping each node at its own address"
    )]
    SeveralAnswer {
        text: String,
        first: IpAddr,
        second: IpAddr,
    },
    #[error(
        "the log shows that hosts are alive, but has no round-trip times; run fping with -e, or \
         with -C N"
    )]
    AliveOnly,
    #[error(
        "mtr did not reach {to} (the last hop is `{hop}`), so the report has no delay to it; use \
         ping, or omit this file"
    )]
    RouteEnded { to: String, hop: String },
    #[error(
        "cannot tell whether the last hop `{hop}` is `{destination}` or a router before it; run \
         `mtr -n --json ADDRESS`, or, if it is the destination, add the line `{to},{hop}` to the \
         address list (`--addresses FILE`)"
    )]
    LastHop {
        hop: String,
        to: NodeName,
        /// The destination as passed to mtr, or else the node's name.
        destination: String,
    },
    #[error("the report has no column `Avg`; run mtr without `-o`, or include the field A")]
    NoAverage,
    #[error("invalid RIPE Atlas JSON: {0}")]
    AtlasJson(String),
    #[error("the file is larger than {0} MiB; query the API for a shorter period or fewer probes")]
    AtlasTooLong(usize),
    #[error(
        "a result has the type `{0}` or no probe id (`prb_id`); expected the results of RIPE \
         Atlas ping measurements"
    )]
    NoAtlasPing(String),
    #[error("invalid mtr JSON: {0}")]
    Json(String),
    #[error("invalid mtr XML: {0}")]
    Xml(String),
    #[error(
        "the path from `{from}` to `{to}` was already measured with a different target; keep only \
         one of the two logs"
    )]
    PairTwice { from: NodeName, to: NodeName },
    #[error("no log covers the pair `{from}` and `{to}`; add one as `{from},{to}=FILE`")]
    NotMeasured { from: NodeName, to: NodeName },
    #[error(
        "ping target `{text}` is not a known node; add a line `NAME,{address}` to the address \
         list (`--addresses FILE`), or, with `--from ping`, name both nodes as `FROM,{text}=FILE`"
    )]
    UnlistedAddress { text: String, address: IpAddr },
    #[error(
        "mtr may have cut off the name `{0}`; run it with `--report-wide`, or, if the name is \
         complete, add a line `NAME,{0}` to the address list (`--addresses FILE`)"
    )]
    NameCut(String),
    #[error("cannot read {0} of mtr; run mtr with `--report-wide` or `--json` instead")]
    MtrForm(&'static str),
    #[error(
        "no result covers the pair `{from}` and `{to}`; add a file with pings from one to the \
         other, or remove the results of one of them"
    )]
    NoAtlasResult { from: NodeName, to: NodeName },
    #[error(
        "the address list names probe {probe} both `{first}` and `{second}`; use the same name \
         for all of its addresses"
    )]
    TwoNames {
        probe: u64,
        first: NodeName,
        second: NodeName,
    },
}

impl crate::error::FormatProblem for PingProblem {}

/// Returns the error for a line that no parser recognizes.
pub(super) fn unknown(line: &str) -> Problem {
    PingProblem::Line(delay_cell::excerpt(line)).into()
}
