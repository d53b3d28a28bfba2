//! HTTPS requests through `curl`, which has the system's authorities, proxies and `~/.netrc`.

use std::io::Write;
use std::process::{Command, Stdio};

use hyper::Uri;

use super::{Credentials, HttpReply, QueryError, TIMEOUT};
use crate::http_client::MAX_BODY_BYTES;

/// An exit code of `curl`.
const UNTRUSTED_CERTIFICATE: i32 = 60;

/// Fetches a URL. Secrets go to standard input, because other users can read a command line.
pub(super) fn get(url: &str, credentials: &Credentials) -> Result<HttpReply, QueryError> {
    let mut child = Command::new("curl")
        .args(["--silent", "--show-error", "--globoff", "--netrc-optional"])
        .args(["--config", "-", "--write-out", "%{http_code}"])
        .args(["--max-time", &TIMEOUT.as_secs().to_string()])
        .args(["--max-filesize", &MAX_BODY_BYTES.to_string()])
        .stdin(Stdio::piped())
        .stdout(Stdio::piped())
        .stderr(Stdio::piped())
        .spawn()
        .map_err(QueryError::NoCurl)?;
    if let Some(mut input) = child.stdin.take() {
        // If the write fails, curl has exited, and its error output gives the reason.
        let _ = input.write_all(config(url, credentials).as_bytes());
    }
    let output = child.wait_with_output().map_err(QueryError::NoCurl)?;
    let mut body = output.stdout;
    let status = body.split_off(body.len().saturating_sub(3));
    let errors = String::from_utf8_lossy(&output.stderr);
    let cause = credentials.redact(errors.lines().next().unwrap_or("curl failed"));
    match (
        output.status.code(),
        String::from_utf8_lossy(&status).parse(),
    ) {
        (Some(0), Ok(status)) => Ok(HttpReply { status, body }),
        (Some(UNTRUSTED_CERTIFICATE), _) => Err(QueryError::Untrusted(cause)),
        _ => Err(QueryError::Transport(cause)),
    }
}

fn config(url: &str, credentials: &Credentials) -> String {
    let mut config = option("url", url);
    // A proxy from the environment cannot reach a port that `kubectl port-forward` has opened.
    if let Ok(uri) = url.parse::<Uri>()
        && matches!(uri.host(), Some("localhost" | "127.0.0.1" | "[::1]"))
    {
        config += &option("noproxy", "*");
    }
    for (name, value) in &credentials.headers {
        let value = String::from_utf8_lossy(value.as_bytes());
        config += &option("header", &format!("{name}: {value}"));
    }
    if let Some(file) = &credentials.authorities {
        config += &option("cacert", &file.to_string_lossy());
    }
    if let Some((certificate, key)) = &credentials.identity {
        // A colon would start the key's password.
        config += &option("cert", &certificate.to_string_lossy().replace(':', r"\:"));
        config += &option("key", &key.to_string_lossy());
    }
    config
}

fn option(name: &str, value: &str) -> String {
    let value = value
        .replace('\\', r"\\")
        .replace('"', "\\\"")
        .replace('\n', r"\n");
    format!("{name} = \"{value}\"\n")
}
