//! Probes an application from outside its cluster, directly or through one `kubectl proxy`.

use std::fmt::Write;
use std::fs::{self, File};
use std::os::unix::net::UnixStream;
use std::os::unix::process::CommandExt;
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};
use std::str::FromStr;
use std::sync::Arc;
use std::time::{Duration, Instant};
use std::{io, thread};

use hyper::Uri;
use nix::sys::{prctl, signal::Signal};
use parking_lot::Mutex;

use longhaul_core::sanitize::short;

use crate::api::{ApiClient, ApiError, SERVICES, list, parse_name};
use crate::cluster::Service;
use crate::http_client::{self, HttpError, Response};

pub(super) const INTERVAL: Duration = Duration::from_millis(200);
const TIMEOUT: Duration = Duration::from_secs(5);
const START_TIMEOUT: Duration = Duration::from_secs(40);

/// A path that the API server answers itself, to every user.
const REFERENCE_PATH: &str = "/version";

#[derive(Debug, thiserror::Error)]
pub enum ProbeError {
    #[error("expected SERVICE[:PORT]/PATH, such as front:80/cart, or an http:// URL")]
    Syntax,
    #[error("the namespace has no Service `{0}` with a port")]
    NoService(String),
    #[error("`kubectl proxy` did not start: {0}")]
    Proxy(String),
    #[error("cannot start `kubectl proxy`: {0}")]
    Io(#[from] io::Error),
    #[error(transparent)]
    Api(#[from] ApiError),
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub enum ProbeTarget {
    Url(String),
    Service {
        name: String,
        port: Option<u16>,
        /// The path and query, starting with a slash.
        path: String,
    },
}

impl FromStr for ProbeTarget {
    type Err = ProbeError;

    fn from_str(text: &str) -> Result<Self, ProbeError> {
        if text.starts_with("http://") {
            text.parse::<Uri>().map_err(|_| ProbeError::Syntax)?;
            return Ok(Self::Url(text.to_owned()));
        }
        let (service, path) = text.split_at(text.find('/').ok_or(ProbeError::Syntax)?);
        let (name, port) = match service.split_once(':') {
            Some((name, port)) => (name, Some(port.parse().map_err(|_| ProbeError::Syntax)?)),
            None => (service, None),
        };
        path.parse::<Uri>().map_err(|_| ProbeError::Syntax)?;
        // The proxy itself answers such paths with a redirect, which would count as a success.
        let decoded = decoded_path(path);
        if decoded.contains("//") || decoded.split('/').any(|part| part == "." || part == "..") {
            return Err(ProbeError::Syntax);
        }
        Ok(Self::Service {
            name: parse_name(name).map_err(|_| ProbeError::Syntax)?,
            port,
            path: path.to_owned(),
        })
    }
}

/// Removes the query and the percent-encoding, as the proxy does before it filters requests.
fn decoded_path(path: &str) -> String {
    let mut parts = path.split(['?', '#']).next().unwrap_or_default().split('%');
    let mut bytes = Vec::from(parts.next().unwrap_or_default());
    for part in parts {
        let byte = part
            .get(..2)
            .and_then(|hex| u8::from_str_radix(hex, 16).ok());
        bytes.push(byte.unwrap_or(b'%'));
        bytes.extend(part.bytes().skip(if byte.is_some() { 2 } else { 0 }));
    }
    String::from_utf8_lossy(&bytes).into_owned()
}

#[derive(Debug, Clone, PartialEq)]
pub enum ProbeSample {
    Answered {
        ms: f64,
        /// The round trip from this machine to the cluster, which `ms` includes.
        access_ms: f64,
    },
    Failed(String),
    /// The API server did not answer, which says nothing about the application.
    Unknown(String),
}

/// A running series of probes.
pub trait ProbeSeries {
    /// Returns all results so far, oldest first.
    fn all(&self) -> Vec<ProbeSample>;
}

/// Sends probes on a thread until it is dropped.
#[derive(Debug)]
pub struct Prober {
    samples: Arc<Mutex<Vec<ProbeSample>>>,
    _proxy: Option<KubectlProxy>,
}

impl Prober {
    /// Starts to probe. `kubectl` is the program with the options that choose the cluster.
    pub fn start(
        target: &ProbeTarget,
        api: &dyn ApiClient,
        namespace: &str,
        kubectl: Command,
    ) -> Result<Self, ProbeError> {
        match target.clone() {
            ProbeTarget::Url(url) => Ok(Self::spawn(None, move || probe_url(&url))),
            ProbeTarget::Service { name, port, path } => {
                let services = SERVICES.path(Some(namespace));
                let port = list::<Service>(api, &services)?
                    .iter()
                    .find(|service| service.metadata.name == name)
                    .and_then(|service| port.or(service.spec.ports.first().map(|first| first.port)))
                    .ok_or_else(|| ProbeError::NoService(name.clone()))?;
                let path = format!("{services}/{name}:{port}/proxy{path}");
                let proxy = KubectlProxy::start(kubectl, &path)?;
                let socket = proxy.socket();
                Ok(Self::spawn(Some(proxy), move || {
                    probe_service(&socket, &path)
                }))
            }
        }
    }

    fn spawn(
        proxy: Option<KubectlProxy>,
        probe: impl Fn() -> ProbeSample + Send + 'static,
    ) -> Self {
        let samples = Arc::new(Mutex::new(Vec::new()));
        let shared = Arc::downgrade(&samples);
        thread::spawn(move || {
            while let Some(samples) = shared.upgrade() {
                let start = Instant::now();
                let sample = probe();
                samples.lock().push(sample);
                thread::sleep(INTERVAL.saturating_sub(start.elapsed()));
            }
        });
        Self {
            samples,
            _proxy: proxy,
        }
    }
}

impl ProbeSeries for Prober {
    fn all(&self) -> Vec<ProbeSample> {
        self.samples.lock().clone()
    }
}

fn successful(result: Result<Response, HttpError>) -> Result<Response, String> {
    let response = result.map_err(|error| error.to_string())?;
    if response.status < 400 {
        return Ok(response);
    }
    let body = String::from_utf8_lossy(&response.body);
    Err(format!(
        "status {} {}",
        response.status,
        short(body.trim(), 300)
    ))
}

fn answered(response: &Response, access: Duration) -> ProbeSample {
    ProbeSample::Answered {
        ms: response.exchange_time.as_secs_f64() * 1e3,
        access_ms: access.as_secs_f64() * 1e3,
    }
}

fn probe_url(url: &str) -> ProbeSample {
    successful(http_client::get(url, TIMEOUT)).map_or_else(ProbeSample::Failed, |response| {
        answered(&response, response.connect_time)
    })
}

fn probe_service(socket: &Path, path: &str) -> ProbeSample {
    let response = successful(http_client::get_unix(socket, path, TIMEOUT));
    match (
        response,
        successful(http_client::get_unix(socket, REFERENCE_PATH, TIMEOUT)),
    ) {
        (_, Err(why)) => ProbeSample::Unknown(why),
        (Err(why), Ok(_)) => ProbeSample::Failed(why),
        (Ok(response), Ok(reference)) => answered(&response, reference.exchange_time),
    }
}

/// A `kubectl proxy`. It acts with the user's credentials, so it listens in a private folder, only
/// reads two paths, and exits with the thread that started it.
#[derive(Debug)]
struct KubectlProxy {
    folder: PathBuf,
    child: Option<Child>,
}

impl KubectlProxy {
    #[allow(unsafe_code)] // `pre_exec` runs between fork and exec.
    fn start(mut kubectl: Command, path: &str) -> Result<Self, ProbeError> {
        let template = std::env::temp_dir().join("longhaul-XXXXXX");
        let mut proxy = Self {
            folder: nix::unistd::mkdtemp(&template).map_err(io::Error::from)?,
            child: None,
        };
        let socket = proxy.socket();
        let log = proxy.folder.join("log");
        let mut pattern = String::new();
        for c in decoded_path(path).chars() {
            let _ = write!(pattern, r"\x{{{:x}}}", u32::from(c));
        }
        kubectl
            .args(["proxy", "--append-server-path", "--reject-methods=^[^G]"])
            .arg(format!("--accept-paths=^{pattern}$,^{REFERENCE_PATH}$"))
            .arg("--unix-socket")
            .arg(&socket)
            .stdout(Stdio::null())
            .stderr(File::create(&log)?);
        // SAFETY: only `prctl` is called, which is allowed between fork and exec.
        unsafe { kubectl.pre_exec(|| Ok(prctl::set_pdeathsig(Signal::SIGKILL)?)) };
        let child = proxy.child.insert(kubectl.spawn()?);
        let start = Instant::now();
        while UnixStream::connect(&socket).is_err() {
            if child.try_wait()?.is_some() {
                return Err(ProbeError::Proxy(short(
                    fs::read_to_string(&log)?.trim(),
                    300,
                )));
            }
            if start.elapsed() > START_TIMEOUT {
                return Err(io::Error::from(io::ErrorKind::TimedOut).into());
            }
            thread::sleep(INTERVAL);
        }
        // The first request logs in and connects. The probes report a failure.
        let _ = http_client::get_unix(&socket, REFERENCE_PATH, START_TIMEOUT);
        Ok(proxy)
    }

    fn socket(&self) -> PathBuf {
        self.folder.join("socket")
    }
}

impl Drop for KubectlProxy {
    fn drop(&mut self) {
        if let Some(child) = &mut self.child {
            let _ = child.kill();
            let _ = child.wait();
        }
        let _ = fs::remove_dir_all(&self.folder);
    }
}
