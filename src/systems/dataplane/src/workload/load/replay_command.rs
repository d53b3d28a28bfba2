//! `longhaul-load`: replays a trace from a start time read from standard input. Trials on remote
//! machines use it; the command for users is `longhaul load`.

use std::io::{self, BufRead, Read};
use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::process::ExitCode;

use anyhow::Context;
use clap::Parser;
use hyper::header::{HOST, HeaderMap, HeaderValue};
use hyper::{Method, Uri};
use serde_json::json;

use super::{LoadOptions, RequestMix, RequestSource, RequestTrace, run_from, write_csv};
use crate::serving::Clock;
use longhaul_core::program::{YEAR, finish, time, version};
use longhaul_core::units::Span;
use longhaul_core::{formats, host_info, limited_reader, storage};
use longhaul_policies::balance::Qos;

/// Maximum length of the start-time line in bytes: twenty digits plus whitespace.
const MAX_START_LINE: u64 = 64;

/// Replays the HTTP requests that are listed in a CSV file.
#[derive(Debug, Parser)]
#[command(name = "longhaul-load", version = version())]
struct TraceReplayCli {
    /// URL to send the requests to, as http://ADDRESS:PORT/
    url: Uri,
    /// CSV file that lists the requests to send, with their times
    #[arg(long)]
    trace: PathBuf,
    /// Application file that defines the request kinds
    #[arg(long)]
    application: Option<PathBuf>,
    /// CSV file for the outcome of each request
    #[arg(long)]
    csv: PathBuf,
    /// Read the start time from standard input (always on)
    #[arg(long)]
    start_on_input: bool,
    /// Timeout for a response
    #[arg(long, value_parser = time(Span::from_micros(1), YEAR))]
    timeout: Span,
    /// Maximum latency at which a request still counts as good
    #[arg(long, value_parser = time(Span::ZERO, YEAR))]
    slo: Span,
    /// Maximum number of requests in flight
    #[arg(long)]
    in_flight: usize,
    /// Maximum number of connections per client
    #[arg(long)]
    connections: usize,
    /// Ignored; the trial itself checks whether requests were sent on time
    #[arg(long)]
    lateness: String,
}

/// Runs the `longhaul-load` command line and returns its exit code.
pub fn command() -> ExitCode {
    let args = TraceReplayCli::parse();
    finish(|out| {
        let text = limited_reader::read(&args.trace)
            .with_context(|| format!("cannot read {}", args.trace.display()))?;
        let authority = args
            .url
            .authority()
            .context("the URL has no host")?
            .as_str()
            .to_owned();
        let target: SocketAddr = authority
            .parse()
            .with_context(|| format!("`{authority}` is not an address with a port"))?;
        let mut headers = HeaderMap::new();
        headers.insert(HOST, HeaderValue::try_from(authority)?);
        let mix = args.application.as_deref().map(mix).transpose()?;
        let kinds = mix.as_ref().map_or_default(RequestMix::names);
        let options = LoadOptions {
            source: RequestSource::Traced(RequestTrace::parse(&text, &kinds)?),
            targets: vec![target],
            uri: args
                .url
                .path_and_query()
                .map_or("/", |path| path.as_str())
                .parse()?,
            method: Method::GET,
            headers,
            body: Vec::new().into(),
            http2: false,
            timeout: args.timeout,
            connections: args.connections,
            in_flight: args.in_flight,
            mix,
        };
        let ready = formats::line(formats::LOAD_READY, json!({ "ready": true }));
        writeln!(out, "{ready}")?;
        out.flush()?;
        let line = start_line().context("cannot read the start time from standard input")?;
        let wanted: u64 = line
            .trim()
            .parse()
            .context("cannot parse the start time from standard input")?;
        let clock = Clock::start();
        let ahead = wanted.saturating_sub(host_info::monotonic_ns()?);
        let records = run_from(&options, clock, clock.now() + Span::from_nanos(ahead))?;
        let qos = Qos {
            within: args.slo,
            at_least: 0.9,
            window: Span::from_secs(10),
        };
        storage::write_with(&args.csv, |file| write_csv(file, &records, &qos))?;
        Ok(ExitCode::SUCCESS)
    })
}

/// Reads the line with the start time from standard input.
pub fn start_line() -> io::Result<String> {
    let mut line = String::new();
    io::stdin()
        .lock()
        .take(MAX_START_LINE)
        .read_line(&mut line)?;
    Ok(line)
}

/// Reads the request kinds of an application. Weights are not needed, as the trace names each
/// request's kind.
fn mix(path: &Path) -> anyhow::Result<RequestMix> {
    let name = path.display().to_string();
    let text = limited_reader::read(path).with_context(|| format!("cannot read {name}"))?;
    Ok(RequestMix::read(&name, text.as_bytes(), None, 0)?)
}
