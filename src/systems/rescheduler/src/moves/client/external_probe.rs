//! Probes an application from outside its cluster, directly or through one `kubectl proxy`.

use std::fmt::Write;
use std::fs::{self, File};
use std::os::unix::net::UnixStream;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};
use std::str::FromStr;
use std::time::{Duration, Instant};
use std::{io, thread};

use hyper::Uri;
use hyper::header::{AUTHORIZATION, HOST, HeaderMap};
use nix::sys::signal::Signal;

use longhaul_core::child::{Child, Start, die_with_parent};
use longhaul_core::sanitize::short;
use longhaul_core::storage;

use crate::api::{ApiClient, ApiError, SERVICES, list, parse_name};
use crate::cluster::Service;
use crate::credentials::Credentials;
use crate::probe::{ProbeRequest, ProbeSample, ProbeSeries, Prober, TIMEOUT};
use crate::{curl_client, http_client};

const START_INTERVAL: Duration = Duration::from_millis(50);
const START_TIMEOUT: Duration = Duration::from_secs(40);

/// A path that the API server answers itself, to every user.
const REFERENCE_PATH: &str = "/version";

#[derive(Debug, thiserror::Error)]
pub enum ProbeError {
    #[error(
        "expected [https:]SERVICE[:PORT]/PATH, such as front:80/cart, or a URL without a password"
    )]
    Syntax,
    #[error(
        "the API server passes on neither certificates nor the headers Authorization and Host; \
         probe a URL that this machine can reach"
    )]
    Proxied,
    #[error("the Secret has certificates, but the URL does not use TLS; use https://")]
    NoTls,
    #[error(
        "the API server would send the Secret to a server whose certificate it does not check; \
         probe a URL that this machine can reach"
    )]
    Unchecked,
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
        is_tls: bool,
        name: String,
        port: Option<u16>,
        /// The path and query, starting with a slash.
        path: String,
    },
}

impl FromStr for ProbeTarget {
    type Err = ProbeError;

    fn from_str(text: &str) -> Result<Self, ProbeError> {
        if text.starts_with("http://") || text.starts_with("https://") {
            let uri = text.parse::<Uri>().map_err(|_| ProbeError::Syntax)?;
            uri.authority()
                .filter(|host| !host.as_str().contains('@'))
                .ok_or(ProbeError::Syntax)?;
            return Ok(Self::Url(text.to_owned()));
        }
        // The name of a Service starts with a letter, and a port does not.
        let secure = text
            .strip_prefix("https:")
            .filter(|rest| rest.starts_with(char::is_alphabetic));
        let text = secure.unwrap_or(text);
        let (service, path) = text.split_at(text.find('/').ok_or(ProbeError::Syntax)?);
        let (name, port) = match service.split_once(':') {
            Some((name, port)) => (name, Some(port.parse().map_err(|_| ProbeError::Syntax)?)),
            None => (service, None),
        };
        path.parse::<Uri>().map_err(|_| ProbeError::Syntax)?;
        // The proxy itself answers such paths with a redirect.
        let decoded = decoded_path(path);
        if decoded.contains("//") || decoded.split('/').any(|part| part == "." || part == "..") {
            return Err(ProbeError::Syntax);
        }
        Ok(Self::Service {
            is_tls: secure.is_some(),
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
    String::from_utf8_lossy_owned(bytes)
}

/// The settings that the probes of one command share.
#[derive(Debug, Default)]
pub struct ProbeOptions {
    pub status: Option<u16>,
    pub credentials: Credentials,
}

/// Sends probes until it is dropped.
#[derive(Debug)]
pub struct ExternalProbe {
    prober: Prober,
    _proxy: Option<KubectlProxy>,
}

impl ExternalProbe {
    /// Starts to probe. `kubectl` is the program with the options that choose the cluster.
    pub fn start(
        target: &ProbeTarget,
        options: &ProbeOptions,
        api: &dyn ApiClient,
        namespace: &str,
        kubectl: Command,
    ) -> Result<Self, ProbeError> {
        let credentials = &options.credentials;
        let mut request = ProbeRequest {
            status: options.status,
            credentials: credentials.clone(),
            ..ProbeRequest::default()
        };
        match target.clone() {
            ProbeTarget::Url(url)
                if url.starts_with("http://") && credentials.has_certificates() =>
            {
                Err(ProbeError::NoTls)
            }
            ProbeTarget::Url(url) => {
                request.url.clone_from(&url);
                Ok(Self {
                    prober: Prober::start(url, move || request.send(curl_client::get)),
                    _proxy: None,
                })
            }
            ProbeTarget::Service {
                is_tls,
                name,
                port,
                path,
            } => {
                if credentials.has_certificates()
                    || [AUTHORIZATION, HOST]
                        .iter()
                        .any(|name| credentials.headers.contains_key(name))
                {
                    return Err(ProbeError::Proxied);
                }
                if is_tls && credentials.lacks_authority() {
                    return Err(ProbeError::Unchecked);
                }
                let services = SERVICES.path(Some(namespace));
                let port = list::<Service>(api, &services)?
                    .iter()
                    .find(|service| service.metadata.name == name)
                    .and_then(|service| port.or(service.ports().next()))
                    .ok_or_else(|| ProbeError::NoService(name.clone()))?;
                let scheme = if is_tls { "https:" } else { "" };
                request.url = format!("{services}/{scheme}{name}:{port}/proxy{path}");
                let proxy = KubectlProxy::start(kubectl, &request.url)?;
                let socket = proxy.socket();
                Ok(Self {
                    prober: Prober::start(format!("{name}:{port}{path}"), move || {
                        probe_service(&socket, &request)
                    }),
                    _proxy: Some(proxy),
                })
            }
        }
    }

    pub fn series(&self) -> &dyn ProbeSeries {
        &self.prober
    }
}

fn probe_service(socket: &Path, request: &ProbeRequest) -> ProbeSample {
    let response =
        http_client::get_unix(socket, &request.url, &request.credentials.headers, TIMEOUT);
    let reference = http_client::get_unix(socket, REFERENCE_PATH, &HeaderMap::new(), TIMEOUT);
    match (
        request.check(response),
        ProbeRequest::default().check(reference),
    ) {
        (_, Err(failure)) => ProbeSample::Unknown(failure.error().unwrap_or_default().to_owned()),
        (Err(failure), Ok(_)) => failure,
        (Ok(response), Ok(reference)) => ProbeSample::Answered {
            ms: response.exchange_time.as_secs_f64() * 1e3,
            access_ms: reference.exchange_time.as_secs_f64() * 1e3,
        },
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
        die_with_parent(&mut kubectl, Signal::SIGKILL);
        let child = proxy.child.insert(kubectl.start()?);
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
            thread::sleep(START_INTERVAL);
        }
        // The first request logs in and connects. The probes report a failure.
        let _ = http_client::get_unix(&socket, REFERENCE_PATH, &HeaderMap::new(), START_TIMEOUT);
        Ok(proxy)
    }

    fn socket(&self) -> PathBuf {
        self.folder.join("socket")
    }
}

impl Drop for KubectlProxy {
    fn drop(&mut self) {
        if let Some(child) = &mut self.child {
            child.stop();
        }
        storage::discard_all(&self.folder);
    }
}
