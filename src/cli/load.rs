//! `longhaul load`: sends HTTP requests on a fixed schedule (open loop), and reports the results.

mod summary;

use std::io::Write;
use std::net::SocketAddr;
use std::path::PathBuf;
use std::process::ExitCode;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use anyhow::{Context, bail, ensure};
use clap::{Args, ValueEnum};
use hyper::header::{HOST, HeaderMap, HeaderName, HeaderValue};
use hyper::{Method, Uri};
use serde_json::json;

use super::json_option::JsonReportArgs;
use super::output_formatting::to_json;
use super::shared_args::table_text;
use super::signal_handler::EndEarly;
use longhaul_core::formats;
use longhaul_core::limited_reader;
use longhaul_core::name_lookup;
use longhaul_core::program::{YEAR, time};
use longhaul_core::sanitize::excerpt;
use longhaul_core::storage;
use longhaul_core::units::{Moment, Span};
use longhaul_dataplane::serving::Clock;
use longhaul_dataplane::workload::load::replay_command::start_line;
use longhaul_dataplane::workload::load::{
    self, EarlyStop, LoadOptions, LoadResult, LoadSummary, RequestMix, RequestSchedule,
    RequestSource, RequestTrace, RequestWeights, summarise, write_csv,
};
use longhaul_dataplane::workload::{ArrivalProcess, RequestRate};
use longhaul_jobs::supervision::SignalQueue;
use longhaul_policies::balance::Qos;

/// Maximum number of requests in one run, since a record of each is kept in memory.
const MAX_REQUESTS: f64 = 2e7;

/// Send HTTP requests on a schedule and record every response
#[derive(Debug, Args)]
#[command(after_help = "\
Examples:
  longhaul service --listen 127.0.0.1:8080 &     # start a test server
  longhaul load http://127.0.0.1:8080/ --clients 4 --request-rate 10/s
  longhaul load http://127.0.0.1:8080/ --arrivals poisson --at-least 90%
  longhaul load http://127.0.0.1:8080/x --service detect --csv load.csv
  longhaul load http://127.0.0.1:8080/ --trace servers/requests.csv
  longhaul load http://127.0.0.1:8080/ --application servers/shop.yaml

Latency is measured from a request's scheduled send time, so a stalled server affects every request
that was due meanwhile (no coordinated omission). A request is good if its status is 2xx and its
latency is within --slo. Ctrl-C stops the load and reports the results; a second Ctrl-C exits.

Exit code: 0 requests were sent on schedule; 1 they were sent too late, none got a 2xx response, or
a client had fewer good requests than --at-least requires; 2 input or system error; 130 Ctrl-C.")]
pub(super) struct LoadArgs {
    /// Target, as http://HOST:PORT/PATH
    #[arg(value_name = "URL")]
    url: Uri,
    /// Request rate of each client
    #[arg(long = "request-rate", value_name = "N/s", default_value = "10/s")]
    rate: RequestRate,
    /// Number of clients, each with its own connections
    #[arg(long, value_name = "N", default_value_t = 1, value_parser = clap::value_parser!(u32).range(1..=100_000))]
    clients: u32,
    /// How long to send requests
    #[arg(long = "for", value_name = "DURATION", default_value = "10s", value_parser = time(MIN_DURATION, YEAR))]
    duration: Span,
    /// Arrival process of a client's requests
    #[arg(long, value_enum, default_value_t = ArrivalProcessArg::Fixed)]
    arrivals: ArrivalProcessArg,
    /// Random seed for --arrivals poisson and --mix
    #[arg(long, value_name = "N", default_value_t = 1)]
    seed: u64,
    /// Replay the requests in this CSV file, which has the columns `at_ms,client` and optionally
    /// `work_ms` (service time) and `request` (request type)
    #[arg(long, value_name = "FILE", conflicts_with_all = ["rate", "clients", "duration", "arrivals", "seed"])]
    trace: Option<PathBuf>,
    /// Send the request types defined in this YAML file of a microservice application; the URL must
    /// be a proxy for its services
    #[arg(long, value_name = "FILE", conflicts_with_all = ["service", "method", "body"])]
    application: Option<PathBuf>,
    /// Weights of the request types, as TYPE=N,TYPE=N [default: equal weights]
    #[arg(long, value_name = "WEIGHTS", requires = "application")]
    mix: Option<RequestWeights>,
    /// Wait for a start time on standard input, to synchronise several load generators. Prints
    /// {"ready":true} first, and expects monotonic-clock nanoseconds
    #[arg(long)]
    start_on_input: bool,
    /// Latency objective: a 2xx response within this time counts as good
    #[arg(long = "slo", value_name = "DURATION", default_value = "80ms", value_parser = time(Span::ZERO, YEAR))]
    within: Span,
    /// Fail unless this percentage of each client's requests meets --slo, such as 90%
    #[arg(long, value_name = "PERCENT", value_parser = parse_share)]
    at_least: Option<f64>,
    /// Window length for reporting the worst period, in which the lowest share of requests met
    /// --slo
    #[arg(long, value_name = "DURATION", default_value = "10s", value_parser = time(MIN_DURATION, YEAR))]
    window: Span,
    /// Timeout for a response
    #[arg(long, value_name = "DURATION", default_value = "1s", value_parser = time(MIN_DURATION, YEAR))]
    timeout: Span,
    /// Fail if more than 1% of the requests are sent this much later than scheduled
    #[arg(long, value_name = "DURATION", default_value = "5ms", value_parser = time(Span::ZERO, YEAR))]
    lateness: Span,
    /// Name of the service that the proxy should route the requests to (X-Longhaul-Service header)
    #[arg(long, value_name = "NAME")]
    service: Option<HeaderValue>,
    /// Extra header, as 'Name: value'; may be given several times
    #[arg(long, value_name = "HEADER", value_parser = parse_header)]
    header: Vec<(HeaderName, HeaderValue)>,
    /// HTTP method
    #[arg(long, value_name = "METHOD", default_value = "GET")]
    method: Method,
    /// Size of each request body
    #[arg(long, value_name = "BYTES", default_value_t = 0, value_parser = clap::value_parser!(u32).range(..=1 << 24))]
    body: u32,
    /// Use HTTP/2 with prior knowledge
    #[arg(long)]
    http2: bool,
    /// Connections per client; with --http2, concurrent requests per client
    #[arg(long, value_name = "N", default_value_t = 64, value_parser = clap::value_parser!(u16).range(1..))]
    connections: u16,
    /// Maximum requests in flight over all clients; excess requests are not sent
    #[arg(long, value_name = "N", default_value_t = 10_000, value_parser = clap::value_parser!(u32).range(1..))]
    in_flight: u32,
    #[command(flatten)]
    json: JsonReportArgs,
    /// Also write a record of every request to this CSV file
    #[arg(long, value_name = "FILE")]
    csv: Option<PathBuf>,
}

/// Time between start-up and the first request.
const START_DELAY: Span = Span::from_millis(50);

/// Lower bound for durations, timeouts and windows, which make no sense at zero.
const MIN_DURATION: Span = Span::from_micros(1);

/// Arrival process of a client's requests.
#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum)]
enum ArrivalProcessArg {
    /// Evenly spaced
    Fixed,
    /// Independent random intervals
    Poisson,
}

#[derive(Debug, thiserror::Error)]
enum ParseLoadOptionError {
    #[error("expected a percentage, such as 90%, or a number from 0 to 1")]
    Share,
    #[error("expected 'Name: value'")]
    Header,
    #[error("invalid header name `{}`", excerpt(.0))]
    HeaderName(String),
    #[error("invalid header value `{}`", excerpt(.0))]
    HeaderValue(String),
}

/// Parses a fraction written as `90%`, as in plans, or as `0.9`.
fn parse_share(text: &str) -> Result<f64, ParseLoadOptionError> {
    let share = match text.strip_suffix('%') {
        Some(percent) => percent
            .trim_end()
            .parse()
            .map(|percent: f64| percent / 100.0),
        None => text.parse(),
    };
    share
        .ok()
        .filter(|share| (0.0..=1.0).contains(share))
        .ok_or(ParseLoadOptionError::Share)
}

fn parse_header(text: &str) -> Result<(HeaderName, HeaderValue), ParseLoadOptionError> {
    let (name, value) = text.split_once(':').ok_or(ParseLoadOptionError::Header)?;
    Ok((
        name.trim()
            .parse()
            .map_err(|_| ParseLoadOptionError::HeaderName(name.to_owned()))?,
        value
            .trim()
            .parse()
            .map_err(|_| ParseLoadOptionError::HeaderValue(value.to_owned()))?,
    ))
}

pub(super) fn run(args: &LoadArgs, out: &mut dyn Write) -> anyhow::Result<ExitCode> {
    let options = options(args)?;
    args.json.check()?;
    if let Some(file) = &args.csv {
        storage::check(file)?;
    }
    let (clock, start) = if args.start_on_input {
        start_on_input(out)?
    } else {
        let clock = Clock::start();
        (clock, clock.now() + START_DELAY)
    };
    let stop = Arc::new(AtomicBool::new(false));
    let set = Arc::clone(&stop);
    let signal = SignalQueue::take()?.end_early(move || set.store(true, Ordering::Relaxed))?;
    let LoadResult { records, cut_short } = load::run_until(&options, clock, start, &stop)?;
    let at_least = args.at_least.unwrap_or(0.9);
    let qos = Qos {
        within: args.within,
        at_least,
        window: args.window,
    };
    let summary = summarise(&records, &qos);
    let mut text = args.json.text(out);
    let incomplete = cut_short.map(|cut| incomplete(args, cut));
    let code = summary::print(&summary, args, incomplete.as_deref(), &mut text)?;
    args.json
        .write(|| document(args, &options, &summary, cut_short))?;
    if let Some(file) = &args.csv {
        storage::write_with(file, |file| {
            if let Some(note) = &incomplete {
                writeln!(file, "# {note}")?;
            }
            write_csv(file, &records, &qos)
        })?;
    }

    if let (Some(signal), Some(_)) = (signal.number(), cut_short) {
        return Ok(ExitCode::from(128 + signal));
    }
    anyhow::ensure!(
        args.at_least.is_none() || !records.is_empty(),
        "no request was due, so --at-least judged nothing; raise --request-rate or --for"
    );
    Ok(code)
}

fn incomplete(args: &LoadArgs, cut: EarlyStop) -> String {
    let planned = if args.trace.is_some() {
        String::new()
    } else {
        format!(" of {}", args.duration)
    };
    let after = cut.after.as_duration().as_secs_f64();
    let left = match cut.under_way {
        0 => String::new(),
        1 => "; 1 request in flight is not counted".to_owned(),
        count => format!("; {count} requests in flight are not counted"),
    };
    format!("incomplete: stopped by a signal after {after:.1} s{planned}{left}")
}

/// Returns the settings and the summary as JSON.
fn document(
    args: &LoadArgs,
    options: &LoadOptions,
    summary: &LoadSummary,
    early_stop: Option<EarlyStop>,
) -> String {
    let mut document = json!({
        "trace": args.trace, "clients": options.source.clients(), "rate_per_client": args.rate.per_second(), "seed": args.seed,
        "arrivals": if args.arrivals == ArrivalProcessArg::Fixed { "fixed" } else { "poisson" },
        "duration_ms": args.duration.as_millis_f64(), "within_ms": args.within.as_millis_f64(),
        "window_ms": args.window.as_millis_f64(), "timeout_ms": args.timeout.as_millis_f64(), "figures": summary,
    });
    if let Some(EarlyStop { after, under_way }) = early_stop {
        document["incomplete"] =
            json!({ "after_ms": after.as_millis_f64(), "under_way": under_way });
    }
    if let Some(mix) = &options.mix {
        document["application"] = json!(args.application);
        // A trace may specify the kind of each request, in which case the weights are unused.
        let weights = (!has_kinds(&options.source)).then(|| mix.weights());
        document["mix"] = json!(weights);
    }
    to_json(formats::LOAD, document)
}

/// Signals readiness on `out`, reads the start time from stdin, and returns it with its clock.
fn start_on_input(out: &mut dyn Write) -> anyhow::Result<(Clock, Moment)> {
    let ready = formats::line(formats::LOAD_READY, json!({ "ready": true }));
    writeln!(out, "{ready}")?;
    out.flush()?;
    let line = start_line().context("cannot read the start time")?;
    let wanted = line
        .trim()
        .parse::<u64>()
        .with_context(|| format!("`{}` is not a start time in nanoseconds", excerpt(&line)))?;
    let clock = Clock::start();
    let ahead = wanted.saturating_sub(longhaul_core::host_info::monotonic_ns()?);
    Ok((clock, clock.now() + Span::from_nanos(ahead)))
}

fn has_kinds(source: &RequestSource) -> bool {
    matches!(source, RequestSource::Traced(trace) if trace.has_kinds())
}

/// Reads the request mix of `--application`, if given.
fn mix(args: &LoadArgs) -> anyhow::Result<Option<RequestMix>> {
    let Some(path) = &args.application else {
        return Ok(None);
    };
    let name = path.display().to_string();
    let text = limited_reader::read(path).with_context(|| format!("cannot read {name}"))?;
    let mix = RequestMix::read(&name, text.as_bytes(), args.mix.as_ref(), args.seed)?;
    Ok(Some(mix))
}

fn source(args: &LoadArgs, mix: Option<&RequestMix>) -> anyhow::Result<RequestSource> {
    if let Some(path) = &args.trace {
        let kinds = mix.map_or_default(RequestMix::names);
        let parsed = RequestTrace::parse(&table_text(path)?, &kinds);
        let source = RequestSource::Traced(
            parsed.with_context(|| format!("cannot read {}", path.display()))?,
        );
        if args.mix.is_some() && has_kinds(&source) {
            bail!(
                "{} already gives the type of each request; remove --mix",
                path.display()
            );
        }
        return Ok(source);
    }
    let arrivals = match args.arrivals {
        ArrivalProcessArg::Fixed => ArrivalProcess::Fixed,
        ArrivalProcessArg::Poisson => ArrivalProcess::Poisson,
    };
    Ok(RequestSource::Drawn(RequestSchedule {
        clients: args.clients,
        pace: args.rate,
        arrivals,
        duration: args.duration,
        seed: args.seed,
    }))
}

fn options(args: &LoadArgs) -> anyhow::Result<LoadOptions> {
    let mix = mix(args)?;
    let source = source(args, mix.as_ref())?;
    if source.expected() > MAX_REQUESTS {
        bail!(
            "this would send {:.0} requests, but at most {MAX_REQUESTS} can be recorded; lower \
             --request-rate, --clients or --for",
            source.expected()
        );
    }
    let (Some("http"), Some(authority)) = (args.url.scheme_str(), args.url.authority()) else {
        bail!(
            "unsupported URL `{}`; expected http://HOST:PORT/PATH",
            excerpt(&args.url.to_string())
        );
    };
    let host = authority.host().trim_matches(['[', ']']);
    let port = authority.port_u16().unwrap_or(80);
    let targets: Vec<SocketAddr> = name_lookup::addresses(host)
        .with_context(|| format!("cannot resolve {}", excerpt(host)))?
        .into_iter()
        .map(|address| SocketAddr::new(address, port))
        .collect();
    ensure!(!targets.is_empty(), "{} has no address", excerpt(host));
    let mut headers = HeaderMap::new();
    headers.extend(args.header.iter().cloned());
    if let Some(service) = &args.service {
        headers.insert("x-longhaul-service", service.clone());
    }
    let mut uri = args.url.clone();
    if !args.http2 {
        headers
            .entry(HOST)
            .or_insert(HeaderValue::try_from(authority.as_str())?);
        let path = args.url.path_and_query();
        uri = path.map_or("/", |path| path.as_str()).parse()?;
    }
    Ok(LoadOptions {
        source,
        targets,
        uri,
        method: args.method.clone(),
        headers,
        body: vec![b'.'; args.body as usize].into(),
        http2: args.http2,
        timeout: args.timeout,
        connections: usize::from(args.connections),
        in_flight: args.in_flight as usize,
        mix,
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn parses_percentages_and_fractions() {
        for (text, expected) in [
            ("90%", Some(0.9)),
            ("0.9", Some(0.9)),
            ("90", None),
            ("110%", None),
        ] {
            assert_eq!(parse_share(text).ok(), expected, "{text}");
        }
    }
}
