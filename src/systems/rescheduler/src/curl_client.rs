//! HTTPS requests through `curl`, which has the system's authorities, proxies and `~/.netrc`.
//!
//! A TLS library would add over 3 % to the first build of the command.

use std::fs::File;
use std::io::{self, Write};
use std::os::fd::AsRawFd;
use std::process::{Command, Stdio};
use std::time::Duration;

use hyper::Uri;
use longhaul_core::child::Start;
use nix::sys::memfd::{MFdFlags, memfd_create};

use crate::credentials::Credentials;
use crate::http_client::{HttpError, MAX_BODY_BYTES, Response};

/// Exit codes of `curl`.
const UNKNOWN_HOST: i32 = 6;
const CANNOT_CONNECT: i32 = 7;
const UNTRUSTED_CERTIFICATE: i32 = 60;

/// The line that `curl` appends to the body.
const TRAILER: &str = "\n%{http_code} %{time_namelookup} %{time_connect} %{time_pretransfer} \
                       %{time_total} %{redirect_url}";

/// Fetches a URL. Secrets go to standard input, because other users can read a command line.
pub(crate) fn get(
    url: &str,
    credentials: &Credentials,
    timeout: Duration,
) -> Result<Response, HttpError> {
    let mut files = Vec::new();
    let config = config(url, credentials, &mut files)?;
    let mut child = Command::new("curl")
        // Ignores `~/.curlrc`, whose retries would hide failures, and whose redirects would send
        // the headers to other hosts. It has an effect only as the first argument.
        .arg("-q")
        .args(["--silent", "--show-error", "--globoff", "--netrc-optional"])
        .args(["--config", "-", "--write-out", TRAILER])
        .args(["--max-time", &timeout.as_secs().to_string()])
        .args(["--max-filesize", &MAX_BODY_BYTES.to_string()])
        .env("LC_ALL", "C")
        .stdin(Stdio::piped())
        .stdout(Stdio::piped())
        .stderr(Stdio::piped())
        .start()
        .map_err(HttpError::NoCurl)?;
    if let Some(mut input) = child.stdin.take() {
        // If the write fails, curl has exited, and its error output gives the reason.
        let _ = input.write_all(config.as_bytes());
    }
    let output = child.wait_with_output().map_err(HttpError::NoCurl)?;
    let errors = String::from_utf8_lossy(&output.stderr);
    let cause = credentials.redact(errors.lines().next().unwrap_or("curl failed"));
    match (output.status.code(), parse_output(output.stdout)) {
        (Some(0), Some(response)) => Ok(response),
        (Some(UNKNOWN_HOST | CANNOT_CONNECT), _) => Err(HttpError::Connect(cause)),
        (Some(UNTRUSTED_CERTIFICATE), _) => Err(HttpError::Untrusted(cause)),
        _ => Err(HttpError::Transport(cause)),
    }
}

fn parse_output(mut body: Vec<u8>) -> Option<Response> {
    let trailer = body.split_off(body.iter().rposition(|byte| *byte == b'\n')?);
    let trailer = String::from_utf8_lossy(&trailer);
    let mut fields = trailer.split_whitespace();
    let status = fields.next()?.parse().ok()?;
    let [resolved, connected, ready, finished] =
        std::array::from_fn(|_| Duration::try_from_secs_f64(fields.next()?.parse().ok()?).ok());
    Some(Response {
        status,
        body: body.into(),
        location: fields.next().map(str::to_owned),
        connect_time: connected?.saturating_sub(resolved?),
        exchange_time: finished?.saturating_sub(ready?),
    })
}

/// Stores text in a file that exists only in memory, and only as long as `files`. Returns its path.
fn store(text: &str, files: &mut Vec<File>) -> io::Result<String> {
    // `curl` inherits the descriptor.
    let mut file = File::from(memfd_create("pem", MFdFlags::empty())?);
    writeln!(file, "{text}")?;
    let path = format!("/proc/self/fd/{}", file.as_raw_fd());
    files.push(file);
    Ok(path)
}

fn config(url: &str, credentials: &Credentials, files: &mut Vec<File>) -> io::Result<String> {
    let mut config = named_url(url, credentials).unwrap_or_else(|| option("url", url));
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
    if let Some(authorities) = &credentials.authorities {
        config += &option("cacert", &store(authorities, files)?);
    }
    if let Some((certificate, key)) = &credentials.identity {
        config += &option("cert", &store(certificate, files)?);
        config += &option("key", &store(key, files)?);
    }
    Ok(config)
}

/// Returns the options that connect to `url`, but check the certificate against the `Host` header.
fn named_url(url: &str, credentials: &Credentials) -> Option<String> {
    let name = credentials.headers.get("host")?.to_str().ok()?;
    let uri: Uri = url.parse().ok().filter(|_| url.starts_with("https://"))?;
    let target = format!("::{}:{}", uri.host()?, uri.port_u16().unwrap_or(443));
    Some(
        option("url", &format!("https://{name}{}", uri.path_and_query()?))
            + &option("connect-to", &target),
    )
}

fn option(name: &str, value: &str) -> String {
    let value = value
        .replace('\\', r"\\")
        .replace('"', "\\\"")
        .replace('\n', r"\n");
    format!("{name} = \"{value}\"\n")
}
