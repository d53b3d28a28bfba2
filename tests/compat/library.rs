//! Checks that the Rust paths imported by the first release's tests and benchmarks still resolve.
#![allow(unused_imports)]

use longhaul::agent::protocol::{
    Applied, BeatLine, CancelLine, Compared, NodeStatus, Place, ReplayOrder, ReplayPhase,
    ReplayState, Request, RequestLine, Response, ResponseLine, TakeUp,
};
use longhaul::agent::session::{Measuring, NodeControl, serve};
use longhaul::balance::{
    Completion, InstanceId, Outcome, POLICIES, Policy, Qos, RequestId, Setting as BalanceSetting,
    build,
};
use longhaul::cli::matrix::{MatrixArgs, run};
use longhaul::cli::{Cli, agent_command, proxy_command, service_command};
use longhaul::experiment::plan::{MAX_TRIALS, Plan, PlanError};
use longhaul::intended::{Intended, is_impairment_file};
use longhaul::matrix::csv::{CsvOptions, Delimiter, to_csv};
use longhaul::matrix::generate::{parse_cities, parse_pairs};
use longhaul::matrix::{
    AddressList, DelayMatrix, DelayUnit, MAX_NODES, PingLog, Place as MatrixPlace, ReadError,
    ReadOptions, RttSplit, parse, parse_pings, parse_tcconfig, read, read_bytes, read_from, to_gml,
    to_json, to_tcconfig,
};
use longhaul::measure::{
    IcmpProber, Pattern, ProbeError, ProbeOrder, ProbeReport, Prober, Sample, Stamps, StopSignal,
    collect,
};
use longhaul::parameters::{Given, Parameters};
use longhaul::placement::plugins::tiered::{Clock, Tiered};
use longhaul::placement::plugins::{GroupScheduler, Objectives, PLUGINS, Plugin, find, worth};
use longhaul::placement::problem::{Draft, Host, Resource, Service, ServiceIndex};
use longhaul::placement::scheduling::{Cluster, Scorer, Ties, schedule};
use longhaul::placement::{NO_HURRY, Problem, Setting as PlacementSetting};
use longhaul::serving::{Framing, Refusal, runtime};
use longhaul::shaping::{
    Abilities, Backend, BackendChoice, Distribution, Impairment, Jitter, OwnTable, Row, RowPath,
    Selector, State, desired,
};
use longhaul::tc::line::{Line, LineConfig, LineCounters, LineError, THREAD_NAME};
use longhaul::timeline::{parse_schedule, parse_trace};
use longhaul::topology::NodeName;
use longhaul::units::{Delay, Moment, Rtt, Span};
use longhaul::{inventory, netlink, proxy, tc, testbed::lab};
