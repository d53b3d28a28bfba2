//! Parses and validates the proxy's [`ProxyConfig`], with source locations in errors. Performs no
//! I/O.

use std::collections::BTreeMap;
use std::fmt;
use std::net::SocketAddr;
use std::ops::RangeInclusive;
use std::path::PathBuf;

use hyper::header::HeaderName;
use serde::de::DeserializeOwned;

use super::config_document::{
    ConfigDocument, LimitFields, LocatedString, ProbeFields, QosFields, ServiceFields,
    TimeoutFields,
};
use super::http_version::UpstreamProtocol;
use crate::workload::SERVICE_HEADER;
use longhaul_core::sanitize::{OneLine, excerpt};
use longhaul_core::units::{Span, UnitError};
use longhaul_core::yaml::{self, Located, YamlLocation};
use longhaul_external_policies::live_balancer::{LiveBalancerConfig, TimeScaling};
use longhaul_policies::balance::{Policy, Qos, find, policies};
use longhaul_policies::parameters::{Given, Parameters};

/// Required `apiVersion` of the proxy's files.
pub(super) const API_VERSION: &str = "longhaul/v1";

const MILLISECOND: Span = Span::from_millis(1);
const HOUR: Span = Span::from_secs(3_600);
const DAY: Span = Span::from_secs(86_400);

/// An error in a configuration or instance file, with its location.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("{file}{}", OneLine(format_args!("{spot}: {message}")))]
pub struct ConfigError {
    pub file: String,
    pub spot: YamlLocation,
    pub message: String,
}

/// Address of the admin socket, which only this machine can reach.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum AdminAddress {
    Tcp(SocketAddr),
    Unix(PathBuf),
}

impl fmt::Display for AdminAddress {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Tcp(address) => address.fmt(f),
            Self::Unix(path) => write!(f, "unix:{}", path.display()),
        }
    }
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct ProxyLimits {
    pub connections: usize,
    /// Maximum number of requests in flight; further ones get 503.
    pub in_flight: usize,
    /// Maximum size of a request head in bytes.
    pub head_bytes: usize,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Timeouts {
    /// Timeout for connecting to an instance.
    pub connect: Span,
    /// Timeout from a request's arrival to the response head, including retries.
    pub request: Span,
    /// Timeout for a client to send a request head.
    pub head: Span,
    /// Timeout between two frames of a body, in either direction.
    pub body: Span,
    /// Timeout between two requests on a client's connection.
    pub idle: Span,
    /// Grace period for requests in flight at shutdown.
    pub drain: Span,
    /// Period at the start of shutdown, before draining, in which the proxy still serves requests
    /// but closes each connection after its response.
    pub lame_duck: Span,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct ProbeSettings {
    /// Address on which to answer latency probes from other proxies.
    pub listen: SocketAddr,
    /// Interval between probes of a peer.
    pub interval: Span,
}

#[derive(Debug, Clone)]
pub struct ServiceConfig {
    /// Name of the service, which requests give in the service header to select it.
    pub name: String,
    pub decider: BalancerConfig,
    pub qos: Qos,
    /// Protocol used to reach the service's instances.
    pub protocol: UpstreamProtocol,
    /// Delay from adding the first instance until the policy's first periodic update; `None` means
    /// one update interval.
    pub phase: Option<Span>,
}

/// Balancer that picks an instance for each request.
#[derive(Debug, Clone)]
pub enum BalancerConfig {
    Policy(&'static Policy, Parameters),
    Program(LiveBalancerConfig),
}

impl BalancerConfig {
    /// Returns the name of the policy, or `program` for an external program.
    pub fn name(&self) -> &str {
        match self {
            Self::Policy(policy, _) => policy.name,
            Self::Program(_) => "program",
        }
    }
}

impl PartialEq for BalancerConfig {
    fn eq(&self, other: &Self) -> bool {
        match (self, other) {
            (Self::Policy(own, parameters), Self::Policy(other, others)) => {
                own.name == other.name && parameters == others
            }
            (Self::Program(own), Self::Program(other)) => own == other,
            _ => false,
        }
    }
}

impl PartialEq for ServiceConfig {
    fn eq(&self, other: &Self) -> bool {
        self.name == other.name
            && self.decider == other.decider
            && self.qos == other.qos
            && self.protocol == other.protocol
    }
}

/// Configuration of a proxy.
#[derive(Debug, Clone, PartialEq)]
pub struct ProxyConfig {
    pub listen: SocketAddr,
    /// Address of the admin socket, which serves the metrics.
    pub admin: Option<AdminAddress>,
    /// Path of the file that lists the service instances, relative to the configuration file.
    pub instances: PathBuf,
    pub service_header: HeaderName,
    /// Random seed of the policies. If unset, each proxy picks its own.
    pub seed: Option<u64>,
    /// Path of the access log, relative to the configuration file.
    pub access_log: Option<PathBuf>,
    pub probes: Option<ProbeSettings>,
    pub limits: ProxyLimits,
    pub timeouts: Timeouts,
    /// Services by name. Never empty.
    pub services: BTreeMap<String, ServiceConfig>,
}

pub(super) type LocatedError = (YamlLocation, String);

/// Parses and validates a configuration. `file` is the name used in errors.
pub fn parse(file: &str, text: &str) -> Result<ProxyConfig, ConfigError> {
    config(&document(file, text)?).map_err(|located| error(file, located))
}

pub(super) fn error(file: &str, (location, message): LocatedError) -> ConfigError {
    ConfigError {
        file: file.to_owned(),
        spot: location,
        message,
    }
}

/// Deserializes a configuration or instance file without validating it.
pub(super) fn document<D: DeserializeOwned>(file: &str, text: &str) -> Result<D, ConfigError> {
    yaml::parse(text.as_bytes()).map_err(|located| error(file, (located.spot, located.words)))
}

pub(super) fn at<T>(field: &Located<T>, message: impl Into<String>) -> LocatedError {
    (field.spot, message.into())
}

pub(super) fn check_version(version: &LocatedString) -> Result<(), LocatedError> {
    if version.value == API_VERSION {
        return Ok(());
    }
    let text = excerpt(&version.value);
    let message = format!("unsupported apiVersion `{text}`; expected {API_VERSION}");
    Err(at(version, message))
}

fn config(document: &ConfigDocument) -> Result<ProxyConfig, LocatedError> {
    check_version(&document.api_version)?;
    let access_log = document.access_log.as_ref();
    Ok(ProxyConfig {
        listen: address(&document.listen)?,
        admin: document.admin.as_ref().map(admin).transpose()?,
        instances: PathBuf::from(&document.instances.value),
        service_header: service_header(document.service_header.as_ref())?,
        seed: document.seed,
        access_log: access_log.map(|path| PathBuf::from(&path.value)),
        probes: document.probes.as_ref().map(probes).transpose()?,
        limits: limits(&document.limits)?,
        timeouts: timeouts(&document.timeouts)?,
        services: services(&document.services)?,
    })
}

pub(super) fn address(field: &LocatedString) -> Result<SocketAddr, LocatedError> {
    field.value.parse().map_err(|_| {
        let text = excerpt(&field.value);
        let message = format!(
            "`{text}` is not an address with a port, such as 10.0.0.1:8080 or [fd00::1]:8080"
        );
        at(field, message)
    })
}

fn admin(field: &LocatedString) -> Result<AdminAddress, LocatedError> {
    if let Some(path) = field.value.strip_prefix("unix:") {
        return Ok(AdminAddress::Unix(PathBuf::from(path)));
    }
    let address = address(field)?;
    if address.ip().is_loopback() {
        return Ok(AdminAddress::Tcp(address));
    }
    let message = format!(
        "the admin socket must be local, but {} is not a loopback address; use 127.0.0.1:PORT or \
         unix:FILE",
        address.ip()
    );
    Err(at(field, message))
}

fn service_header(field: Option<&LocatedString>) -> Result<HeaderName, LocatedError> {
    let Some(field) = field else {
        return Ok(HeaderName::from_static(SERVICE_HEADER));
    };
    field.value.parse().map_err(|_| {
        at(
            field,
            format!("`{}` is not a header name", excerpt(&field.value)),
        )
    })
}

fn probes(fields: &ProbeFields) -> Result<ProbeSettings, LocatedError> {
    let interval = fields
        .interval
        .as_ref()
        .map(|field| time(field, Span::from_millis(10)..=HOUR));
    Ok(ProbeSettings {
        listen: address(&fields.listen)?,
        interval: interval.unwrap_or(Ok(Span::from_secs(1)))?,
    })
}

fn check_bounds<V, T: PartialOrd + fmt::Display>(
    field: &Located<V>,
    value: T,
    bounds: &RangeInclusive<T>,
) -> Result<T, LocatedError> {
    if bounds.contains(&value) {
        return Ok(value);
    }
    let min = bounds.start();
    let max = bounds.end();
    let message = format!("{value} is out of range; expected a value from {min} to {max}");
    Err(at(field, message))
}

fn time(field: &LocatedString, bounds: RangeInclusive<Span>) -> Result<Span, LocatedError> {
    let parsed = field.value.parse();
    let time = parsed.map_err(|error: UnitError| at(field, error.to_string()))?;
    check_bounds(field, time, &bounds)
}

fn time_or(default: Span, field: Option<&LocatedString>) -> Result<Span, LocatedError> {
    field.map_or(Ok(default), |field| time(field, MILLISECOND..=DAY))
}

fn count_or(
    default: usize,
    field: Option<&Located<u64>>,
    bounds: RangeInclusive<u64>,
) -> Result<usize, LocatedError> {
    let Some(field) = field else {
        return Ok(default);
    };
    let count = check_bounds(field, field.value, &bounds)?;
    Ok(usize::try_from(count).unwrap_or(usize::MAX))
}

fn limits(fields: &LimitFields) -> Result<ProxyLimits, LocatedError> {
    Ok(ProxyLimits {
        connections: count_or(4_096, fields.connections.as_ref(), 1..=1_000_000)?,
        in_flight: count_or(1_024, fields.in_flight.as_ref(), 1..=1_000_000)?,
        head_bytes: count_or(16_384, fields.head_bytes.as_ref(), 8_192..=131_072)?,
    })
}

fn timeouts(fields: &TimeoutFields) -> Result<Timeouts, LocatedError> {
    let lame_duck = fields.lame_duck.as_ref();
    Ok(Timeouts {
        connect: time_or(Span::from_secs(1), fields.connect.as_ref())?,
        request: time_or(Span::from_secs(30), fields.request.as_ref())?,
        head: time_or(Span::from_secs(10), fields.head.as_ref())?,
        body: time_or(Span::from_secs(30), fields.body.as_ref())?,
        idle: time_or(Span::from_secs(75), fields.idle.as_ref())?,
        drain: time_or(Span::from_secs(10), fields.drain.as_ref())?,
        lame_duck: lame_duck.map_or(Ok(Span::ZERO), |field| time(field, Span::ZERO..=HOUR))?,
    })
}

fn services(
    fields: &Located<Vec<ServiceFields>>,
) -> Result<BTreeMap<String, ServiceConfig>, LocatedError> {
    let mut services = BTreeMap::new();
    for entry in &fields.value {
        let name = service_name(&entry.name)?;
        if services
            .insert(name.clone(), service(entry, name)?)
            .is_some()
        {
            let message = format!("service `{}` is listed twice; remove one", entry.name.value);
            return Err(at(&entry.name, message));
        }
    }
    if services.is_empty() {
        Err(at(fields, "no services are configured; list at least one"))
    } else {
        Ok(services)
    }
}

/// Validates a service name, so that it is safe as a header value and as a metric label.
pub(super) fn service_name(field: &LocatedString) -> Result<String, LocatedError> {
    let name = field.value.as_str();
    if (1..=64).contains(&name.len())
        && name
            .chars()
            .all(|c| c.is_ascii_alphanumeric() || "._-/".contains(c))
    {
        return Ok(name.to_owned());
    }
    let rule = "use up to 64 letters, digits, `.`, `_`, `-` and `/`";
    Err(at(
        field,
        format!("`{}` is not a valid name; {rule}", excerpt(name)),
    ))
}

fn program(
    command: &Located<Vec<String>>,
    fields: &ServiceFields,
) -> Result<LiveBalancerConfig, LocatedError> {
    if command.value.is_empty() {
        return Err(at(
            command,
            "the command is empty; `program` must name a program to run",
        ));
    }
    let pace = match &fields.time_scale {
        None => TimeScaling::default(),
        Some(scale) => TimeScaling::new(scale.value).ok_or_else(|| {
            let message = format!(
                "timeScale is {}, but must be from 0.001 to 1000",
                scale.value
            );
            at(scale, message)
        })?,
    };
    Ok(LiveBalancerConfig {
        command: command.value.clone(),
        folder: fields
            .folder
            .as_ref()
            .map_or_default(|field| PathBuf::from(&field.value)),
        node: fields
            .node
            .as_ref()
            .map_or("here", |field| &field.value)
            .to_owned(),
        parameters: fields
            .parameters
            .iter()
            .map(|(name, value)| (name.clone(), value.value.clone()))
            .collect(),
        pace,
    })
}

fn policy(field: &LocatedString) -> Result<&'static Policy, LocatedError> {
    find(&field.value).ok_or_else(|| {
        let known: Vec<&str> = policies().map(|policy| policy.name).collect();
        let name = excerpt(&field.value);
        let known = known.join(", ");
        at(
            field,
            format!("unknown policy `{name}`; expected one of: {known}"),
        )
    })
}

fn qos(fields: &QosFields) -> Result<Qos, LocatedError> {
    let at_least = match &fields.at_least {
        Some(share) if !(0.0..=1.0).contains(&share.value) => {
            let message = format!(
                "{} is out of range; expected a fraction from 0 to 1",
                share.value
            );
            return Err(at(share, message));
        }
        Some(share) => share.value,
        None => 0.9,
    };
    Ok(Qos {
        within: time_or(Span::from_millis(80), fields.within.as_ref())?,
        at_least,
        window: time_or(Span::from_secs(10), fields.window.as_ref())?,
    })
}

/// Looks up the policy `name` and validates its parameters.
fn parameterised(
    name: &LocatedString,
    written: &BTreeMap<String, LocatedString>,
) -> Result<BalancerConfig, LocatedError> {
    let policy = policy(name)?;
    // Check each parameter on its own first, so that an error points at the invalid one.
    for (parameter, value) in written {
        let single = Given::from([(parameter.clone(), value.value.clone())]);
        Parameters::new(policy.name, policy.parameters, &single)
            .map_err(|error| at(value, error.to_string()))?;
    }
    let given: Given = written
        .iter()
        .map(|(name, value)| (name.clone(), value.value.clone()))
        .collect();
    let parameters = Parameters::new(policy.name, policy.parameters, &given)
        .map_err(|error| at(name, error.to_string()))?;
    Ok(BalancerConfig::Policy(policy, parameters))
}

fn service(fields: &ServiceFields, name: String) -> Result<ServiceConfig, LocatedError> {
    let decider = match (&fields.policy, &fields.program) {
        (Some(policy), None) => parameterised(policy, &fields.parameters)?,
        (None, Some(program)) => BalancerConfig::Program(self::program(program, fields)?),
        (_, Some(program)) => {
            return Err(at(
                program,
                "a service can have a `policy` or a `program`, but not both",
            ));
        }
        (None, None) => {
            return Err(at(
                &fields.name,
                "the service has no policy; set `policy` or `program`",
            ));
        }
    };
    let phase = fields.phase.as_ref();
    let protocol = fields.protocol.as_ref();
    Ok(ServiceConfig {
        name,
        decider,
        qos: qos(&fields.qos)?,
        protocol: protocol.map_or(Ok(UpstreamProtocol::default()), self::protocol)?,
        phase: phase
            .map(|field| time(field, Span::ZERO..=DAY))
            .transpose()?,
    })
}

fn protocol(field: &LocatedString) -> Result<UpstreamProtocol, LocatedError> {
    UpstreamProtocol::find(&field.value).ok_or_else(|| {
        let name = excerpt(&field.value);
        let known = UpstreamProtocol::ALL.map(UpstreamProtocol::name).join(", ");
        at(
            field,
            format!("unknown protocol `{name}`; expected one of: {known}"),
        )
    })
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use super::*;

    const SMALL: &str = "apiVersion: longhaul/v1\nlisten: 127.0.0.1:0\ninstances: i.yaml\nservices:\n  - {name: a, policy: round-robin}\n";

    #[test]
    fn minimal_config_uses_defaults() {
        let config = parse("p.yaml", SMALL).unwrap();
        assert_eq!(config.service_header.as_str(), "x-longhaul-service");
        assert_eq!(config.services["a"].qos.within, Span::from_millis(80));
        assert_eq!((config.probes, config.admin), (None, None));
        assert_eq!(config.services["a"].protocol, UpstreamProtocol::Http1);
        assert_eq!(config.limits.in_flight, 1_024);
    }

    #[test]
    fn parses_all_fields() {
        let text = "apiVersion: longhaul/v1\nlisten: 0.0.0.0:80\nadmin: unix:/run/p.sock\ninstances: i.yaml\n\
            serviceHeader: X-Service\nseed: 7\naccessLog: access.jsonl\nprobes: {listen: '0.0.0.0:9', interval: 100ms}\n\
            limits: {connections: 10, inFlight: 20, headBytes: 9000}\n\
            timeouts: {connect: 1s, request: 2s, head: 3s, body: 4s, idle: 5s, drain: 6s, lameDuck: 7s}\n\
            services:\n  - name: a\n    policy: round-robin\n    protocol: h2c\n    qos: {within: 50ms, atLeast: 0.95, window: 5s}\n";
        let config = parse("p.yaml", text).unwrap();
        assert_eq!(config.admin, Some(AdminAddress::Unix("/run/p.sock".into())));
        let limits = config.limits;
        assert_eq!((limits.connections, limits.in_flight), (10, 20));
        assert_eq!(limits.head_bytes, 9_000);
        assert_eq!(config.timeouts.connect, Span::from_secs(1));
        assert_eq!(config.timeouts.drain, Span::from_secs(6));
        assert_eq!(config.timeouts.lame_duck, Span::from_secs(7));
        assert_eq!(config.probes.unwrap().interval, Span::from_millis(100));
        assert!((config.services["a"].qos.at_least - 0.95).abs() < 1e-12);
        assert_eq!(config.services["a"].protocol, UpstreamProtocol::H2c);
    }

    #[test]
    fn errors_have_locations() {
        for (old, new, message) in [
            (
                "longhaul/v1",
                "v9",
                "p.yaml:1:13: unsupported apiVersion `v9`; expected longhaul/v1",
            ),
            (
                "127.0.0.1:0",
                "here",
                "p.yaml:2:9: `here` is not an address with a port, such as 10.0.0.1:8080 or [fd00::1]:8080",
            ),
            (
                "instances: i.yaml",
                "instances: i.yaml\nadmin: 10.0.0.1:9",
                "p.yaml:4:8: the admin socket must be local, but 10.0.0.1 is not a loopback address; use 127.0.0.1:PORT or unix:FILE",
            ),
            (
                "round-robin",
                "guess",
                "p.yaml:5:23: unknown policy `guess`; expected one of: ",
            ),
            (
                "round-robin",
                "round-robin, parameters: {x: 1}",
                "p.yaml:5:52: `x` is not a parameter of round-robin",
            ),
            (
                "name: a",
                "name: a b",
                "p.yaml:5:12: `a b` is not a valid name; use up to 64 letters, digits, `.`, `_`, `-` and `/`",
            ),
            (
                "  - {name: a",
                "  - {name: a, policy: round-robin}\n  - {name: a",
                "p.yaml:6:12: service `a` is listed twice; remove one",
            ),
            (
                "round-robin",
                "round-robin, qos: {atLeast: 2}",
                "p.yaml:5:51: 2 is out of range; expected a fraction from 0 to 1",
            ),
            (
                "round-robin",
                "round-robin, qos: {within: 80}",
                "p.yaml:5:50: `80` is not a duration",
            ),
            (
                "services",
                "timeouts: {request: 0ms}\nservices",
                "p.yaml:4:21: 0ms is out of range; expected a value from 1ms to 86400s",
            ),
            (
                "services",
                "limits: {inFlight: 0}\nservices",
                "p.yaml:4:20: 0 is out of range; expected a value from 1 to 1000000",
            ),
            (
                "services",
                "colour: red\nservices",
                "p.yaml:4:1: unknown field `colour`",
            ),
            (
                "services",
                "serviceHeader: 'a b'\nservices",
                "p.yaml:4:16: `a b` is not a header name",
            ),
            (
                "services:\n  - {name: a, policy: round-robin}",
                "services: []",
                "p.yaml:4:11: no services are configured; list at least one",
            ),
        ] {
            assert!(SMALL.contains(old), "{old}");
            let error = parse("p.yaml", &SMALL.replace(old, new)).unwrap_err();
            let actual = error.to_string();
            assert!(actual.starts_with(message), "{actual}\nis not\n{message}");
        }
    }
}
