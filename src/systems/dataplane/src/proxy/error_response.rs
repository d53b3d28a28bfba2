//! [`ProxyErrorResponse`]: the error responses that the proxy generates itself.

use hyper::StatusCode;

/// An error response that the proxy generates itself.
#[derive(Debug, Clone, Copy)]
pub(super) struct ProxyErrorResponse {
    pub(super) status: StatusCode,
    pub(super) reason: &'static str,
    pub(super) text: &'static str,
}

const fn reject(status: u16, reason: &'static str, text: &'static str) -> ProxyErrorResponse {
    match StatusCode::from_u16(status) {
        Ok(status) => ProxyErrorResponse {
            status,
            reason,
            text,
        },
        Err(_) => panic!("invalid HTTP status"),
    }
}

pub(super) const TUNNEL: ProxyErrorResponse =
    reject(501, "tunnel", "this proxy does not support tunnels\n");
pub(super) const UNNAMED: ProxyErrorResponse = reject(
    400,
    "unnamed",
    "the request has no header that names a service\n",
);
pub(super) const UNKNOWN: ProxyErrorResponse = reject(404, "unknown", "unknown service\n");
pub(super) const FULL: ProxyErrorResponse = reject(503, "full", "too many requests in flight\n");
pub(super) const NO_INSTANCE: ProxyErrorResponse =
    reject(503, "nobody", "the service has no instance\n");
pub(super) const FAILED: ProxyErrorResponse = reject(502, "failed", "the instance failed\n");
pub(super) const INVALID_HOST: ProxyErrorResponse = reject(400, "host", "invalid Host header\n");
pub(super) const LATE: ProxyErrorResponse =
    reject(504, "late", "the instance did not answer in time\n");
pub(super) const BAD_BODY: ProxyErrorResponse =
    reject(400, "body", "the request body was cut short\n");
