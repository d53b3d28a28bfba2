//! Recognises the requests of health checks and of collectors of metrics.

/// Beginnings of their user agents, in lower case.
const AGENTS: [&str; 12] = [
    "alloy/",
    "amazon-route53-health-check",
    "blackbox",
    "consul health check",
    "elb-healthchecker",
    "envoy/hc",
    "googlehc",
    "grafanaagent/",
    "kube-probe/",
    "prometheus/",
    "vm_promscrape",
    "vmagent",
];

const PATHS: [&str; 10] = [
    "/health",
    "/health/live",
    "/health/ready",
    "/healthcheck",
    "/healthz",
    "/liveness",
    "/livez",
    "/metrics",
    "/readiness",
    "/readyz",
];

const PATH_PREFIXES: [&str; 5] = [
    "/actuator/health",
    "/actuator/prometheus",
    "/grpc.health.",
    "/q/health",
    "grpc.health.",
];

/// Returns what a user agent says about its request: `None` unless it is a probe or a browser.
pub(super) fn is_probe_agent(agent: &str) -> Option<bool> {
    let agent = agent.to_ascii_lowercase();
    let is_probe = AGENTS.iter().any(|known| agent.starts_with(known));
    (is_probe || agent.starts_with("mozilla/")).then_some(is_probe)
}

/// Returns `true` if a path, or the last word of an operation's name, is a usual one of probes.
pub(super) fn is_probe_path(text: &str) -> bool {
    let path = text.rsplit(' ').next().unwrap_or(text);
    PATHS.contains(&path.trim_end_matches('/'))
        || PATH_PREFIXES.iter().any(|prefix| path.starts_with(prefix))
}
