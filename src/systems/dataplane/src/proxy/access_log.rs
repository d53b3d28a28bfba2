//! [`AccessLog`]: writes one line of JSON for each request.

use std::fs::{File, OpenOptions};
use std::io::{self, BufWriter, Write};
use std::net::SocketAddr;
use std::path::Path;
use std::sync::Once;
use std::time::{Duration, SystemTime, UNIX_EPOCH};

use hyper::header::HeaderValue;
use hyper::{Method, StatusCode, Uri};
use parking_lot::Mutex;
use serde::Serialize;

use longhaul_core::terminal;
use longhaul_core::units::Span;

/// Maximum number of bytes of a request target that are logged.
const MAX_TARGET_LEN: usize = 1_024;

/// A buffered, append-only log file.
#[derive(Debug)]
pub(super) struct AccessLog {
    file: Mutex<BufWriter<File>>,
    warning: Once,
}

/// A request and its response, as passed to the log.
pub(super) struct AccessLogEntry<'a> {
    pub(super) peer: SocketAddr,
    pub(super) method: &'a Method,
    pub(super) uri: &'a Uri,
    pub(super) status: StatusCode,
    pub(super) instance: Option<&'a HeaderValue>,
    /// Time from the request's arrival until the response head is available.
    pub(super) took: Span,
}

#[derive(Serialize)]
struct AccessLogJsonLine<'a> {
    at: f64,
    client: SocketAddr,
    method: &'a str,
    target: &'a str,
    status: u16,
    instance: Option<&'a str>,
    ms: f64,
}

impl AccessLog {
    pub(super) fn open(path: &Path) -> io::Result<Self> {
        let file = OpenOptions::new().create(true).append(true).open(path)?;
        Ok(Self {
            file: Mutex::new(BufWriter::with_capacity(32 * 1024, file)),
            warning: Once::new(),
        })
    }

    /// Appends a line.
    pub(super) fn write(&self, entry: &AccessLogEntry<'_>) {
        let target = entry.uri.path_and_query().map_or("", |path| path.as_str());
        let now = SystemTime::now()
            .duration_since(UNIX_EPOCH)
            .unwrap_or(Duration::ZERO);
        let json = AccessLogJsonLine {
            at: now.as_secs_f64(),
            client: entry.peer,
            method: entry.method.as_str(),
            target: target.get(..MAX_TARGET_LEN).unwrap_or(target),
            status: entry.status.as_u16(),
            instance: entry.instance.and_then(|name| name.to_str().ok()),
            ms: entry.took.as_millis_f64(),
        };
        let Ok(mut text) = serde_json::to_vec(&json) else {
            return;
        };
        text.push(b'\n');
        self.warn_once(self.file.lock().write_all(&text));
    }

    /// Flushes buffered lines to the operating system.
    pub(super) fn flush(&self) {
        self.warn_once(self.file.lock().flush());
    }

    /// Reports the first write error. A full disk must not fail requests.
    fn warn_once(&self, written: io::Result<()>) {
        if let Err(error) = written {
            self.warning.call_once(|| {
                let _ = writeln!(
                    terminal::errors(),
                    "warning: the access log loses lines: {error}"
                );
            });
        }
    }
}
