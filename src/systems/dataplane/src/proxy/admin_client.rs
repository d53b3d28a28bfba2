//! A client for the admin socket of a running proxy.

use std::io::{self, Write};
use std::os::unix::net::UnixStream;
use std::path::Path;
use std::time::Duration;

use serde_json::Value;
const TIMEOUT: Duration = Duration::from_millis(200);

/// Fetches `/instances` from the proxy whose admin socket is `socket`.
pub fn ask_instances(socket: &Path) -> io::Result<Value> {
    get(socket, "/instances")
}

/// Fetches `/traffic`, the bytes and outcomes by caller and service, from the proxy whose admin
/// socket is `socket`.
pub fn ask_traffic(socket: &Path) -> io::Result<Value> {
    get(socket, "/traffic")
}

fn get(socket: &Path, path: &str) -> io::Result<Value> {
    let mut stream = UnixStream::connect(socket)?;
    stream.set_read_timeout(Some(TIMEOUT))?;
    let request = format!("GET {path} HTTP/1.1\r\nhost: proxy\r\nconnection: close\r\n\r\n");
    stream.write_all(request.as_bytes())?;
    let response = io::read_to_string(&mut stream)?;
    let (_, body) = response
        .split_once("\r\n\r\n")
        .ok_or(io::ErrorKind::InvalidData)?;
    Ok(longhaul_core::json::from_str(body)?)
}
