//! The controller's probes of the application's entry point.

use std::net::{IpAddr, SocketAddr};

use hyper::header::{HOST, HeaderValue};

use super::custom_resource::{EntryPoint, ProbeSpec, Scheme};
use super::data_sources::TrafficAndDelaySource;
use super::error::PeriodicCheckError;
use crate::api::ApiClient;
use crate::cluster::ClusterSnapshot;
use crate::credentials::{Credentials, CredentialsError};
use crate::probe::{ProbeRequest, ProbeSeries};

/// The running probes, each with its request.
#[derive(Default)]
pub(super) struct EntryProbes(Vec<(ProbeRequest, Box<dyn ProbeSeries>)>);

impl EntryProbes {
    pub(super) fn series(&self) -> Vec<&dyn ProbeSeries> {
        self.0.iter().map(|(_, series)| &**series).collect()
    }

    /// Starts the probes anew if their address or credentials have changed, and then returns
    /// `true`.
    pub(super) fn update(
        &mut self,
        entry: &EntryPoint,
        api: &dyn ApiClient,
        snapshot: &ClusterSnapshot,
        source: &dyn TrafficAndDelaySource,
    ) -> Result<bool, PeriodicCheckError> {
        let mut requests = Vec::<ProbeRequest>::new();
        for probe in entry.all_probes() {
            let mut request = request(entry, &probe, api, snapshot).inspect_err(|error| {
                // The address of a deleted Service may be given to another one.
                if !matches!(
                    error,
                    PeriodicCheckError::Secret(_, CredentialsError::Api(_))
                ) {
                    self.0.clear();
                }
            })?;
            if requests.iter().any(|other| other.name == request.name) {
                request.name = format!("{} (number {})", request.name, requests.len() + 1);
            }
            requests.push(request);
        }
        if self.0.iter().map(|(request, _)| request).eq(&requests) {
            return Ok(false);
        }
        self.0 = requests
            .into_iter()
            .map(|request| (request.clone(), source.probe(request)))
            .collect();
        Ok(true)
    }
}

/// Builds a probe's request. Only a Service that selects pods qualifies, so that a `Rescheduler`
/// object cannot make the controller call a host outside its namespace.
fn request(
    entry: &EntryPoint,
    probe: &ProbeSpec,
    api: &dyn ApiClient,
    snapshot: &ClusterSnapshot,
) -> Result<ProbeRequest, PeriodicCheckError> {
    let name = &entry.service;
    let service = snapshot
        .services
        .iter()
        .find(|service| service.metadata.name == *name && !service.spec.selector.is_empty())
        .ok_or_else(|| PeriodicCheckError::NoService(name.clone()))?;
    let address: IpAddr = service
        .spec
        .cluster_ip
        .parse()
        .map_err(|_| PeriodicCheckError::NoClusterIp(name.clone()))?;
    let port = service
        .ports()
        .find(|port| {
            probe
                .port
                .or(entry.port)
                .is_none_or(|wanted| wanted == *port)
        })
        .ok_or_else(|| PeriodicCheckError::NoPort(name.clone()))?;
    let mut credentials = match &probe.secret {
        Some(secret) => Credentials::from_secret(api, &snapshot.namespace, secret)
            .map_err(|error| PeriodicCheckError::Secret(secret.clone(), error))?,
        None => Credentials::default(),
    };
    let scheme = match probe.scheme {
        Scheme::Http if credentials.has_certificates() => {
            return Err(PeriodicCheckError::NoTls(probe.path.clone()));
        }
        Scheme::Http => "http",
        Scheme::Https if credentials.lacks_authority() => {
            return Err(PeriodicCheckError::NoAuthority(probe.path.clone()));
        }
        Scheme::Https => {
            if let Ok(host) =
                HeaderValue::try_from(format!("{name}.{}.svc:{port}", snapshot.namespace))
            {
                credentials.headers.entry(HOST).or_insert(host);
            }
            "https"
        }
    };
    let path = probe.path.trim_start_matches('/');
    Ok(ProbeRequest {
        name: probe.path.clone(),
        url: format!("{scheme}://{}/{path}", SocketAddr::new(address, port)),
        status: probe.status,
        credentials,
    })
}
