//! The rescheduler's access to Prometheus. Its image has no `curl`, so it uses rustls.

use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use anyhow::{Context, ensure};
use clap::Args;
use tokio_rustls::TlsConnector;
use tokio_rustls::rustls::pki_types::pem::PemObject;
use tokio_rustls::rustls::pki_types::{CertificateDer, PrivateKeyDer, ServerName};
use tokio_rustls::rustls::{self, ClientConfig, RootCertStore};

use longhaul_rescheduler::http_client::{self, HttpError};
use longhaul_rescheduler::traffic::MetricSourceQueries;
use longhaul_rescheduler::traffic::prometheus::{
    ClusterSelector, Credentials, Endpoint, HttpReply, PrometheusClient, QueryError, TIMEOUT,
};

use super::webhook::crypto_provider;

#[derive(Debug, Args)]
pub(super) struct PrometheusArgs {
    /// Prometheus server with service mesh metrics [default: use the traffic agents]
    #[arg(long = "prometheus", value_name = "ADDRESS")]
    address: Option<String>,
    /// Directory with Prometheus credentials; changes take effect without a restart
    #[arg(
        long = "prometheus-credentials",
        value_name = "DIR",
        requires = "address"
    )]
    credentials: Option<PathBuf>,
    /// Cluster to select if Prometheus holds data from several clusters
    #[arg(
        long = "prometheus-cluster",
        value_name = "LABEL=NAME",
        requires = "address"
    )]
    cluster: Option<ClusterSelector>,
    /// File with custom Prometheus queries [default: the first built-in set that returns data]
    #[arg(long, value_name = "FILE", requires = "address")]
    source: Option<PathBuf>,
}

impl PrometheusArgs {
    pub(super) fn open(self) -> anyhow::Result<Option<PrometheusClient>> {
        let Some(address) = self.address else {
            return Ok(None);
        };
        let endpoint: Endpoint = address.parse().context("--prometheus")?;
        ensure!(
            !endpoint.has_password(),
            "--prometheus must not contain a password; move the password to \
             --prometheus-credentials"
        );
        let sources = match self.source {
            Some(file) => {
                let name = file.display().to_string();
                let bytes = std::fs::read(file).with_context(|| format!("cannot read {name}"))?;
                vec![MetricSourceQueries::parse(&name, &bytes)?]
            }
            None => MetricSourceQueries::built_in(None)?,
        };
        Ok(Some(PrometheusClient {
            credentials: self.credentials,
            cluster: self.cluster,
            https: get,
            ..PrometheusClient::new(endpoint.from_inside(), sources)
        }))
    }
}

fn get(url: &str, credentials: &Credentials) -> Result<HttpReply, QueryError> {
    let config =
        config(credentials).map_err(|error| QueryError::Transport(format!("{error:#}")))?;
    let connector = TlsConnector::from(Arc::new(config));
    let response =
        http_client::get_over(url, &credentials.headers, TIMEOUT, async |host, stream| {
            let name = ServerName::try_from(host).map_err(io::Error::other)?;
            connector.connect(name, stream).await
        });
    match response {
        Err(HttpError::Io(error)) if is_untrusted(&error) => {
            Err(QueryError::Untrusted(error.to_string()))
        }
        response => Ok(response?.into()),
    }
}

fn is_untrusted(error: &io::Error) -> bool {
    let cause = error.get_ref().and_then(|cause| cause.downcast_ref());
    matches!(cause, Some(rustls::Error::InvalidCertificate(_)))
}

fn config(credentials: &Credentials) -> anyhow::Result<ClientConfig> {
    let authorities = credentials.authorities.as_deref().context(
        "the container image has no CA certificates; add the server's CA certificate to the \
         Secret as `ca.crt`",
    )?;
    let mut roots = RootCertStore::empty();
    roots.add_parsable_certificates(certificates(authorities)?);
    let builder = ClientConfig::builder_with_provider(crypto_provider())
        .with_safe_default_protocol_versions()?
        .with_root_certificates(roots);
    let Some((certificate, key)) = &credentials.identity else {
        return Ok(builder.with_no_client_auth());
    };
    // The parser's errors may quote the file.
    let key = PrivateKeyDer::from_pem_file(key)
        .ok()
        .with_context(|| format!("cannot read a PEM key from {}", key.display()))?;
    Ok(builder.with_client_auth_cert(certificates(certificate)?, key)?)
}

fn certificates(file: &Path) -> anyhow::Result<Vec<CertificateDer<'static>>> {
    CertificateDer::pem_file_iter(file)
        .and_then(Iterator::collect::<Result<Vec<_>, _>>)
        .ok()
        .filter(|certificates| !certificates.is_empty())
        .with_context(|| format!("cannot read PEM certificates from {}", file.display()))
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use std::fs;
    use std::time::Duration;

    use hyper::StatusCode;
    use rustls::server::{ServerConfig, WebPkiClientVerifier};
    use serde_json::json;
    use tokio::net::TcpListener;
    use tokio_rustls::TlsAcceptor;

    use super::*;
    use crate::cluster::http_server::{TextResponse, accept, serve_connection};
    use crate::kubectl::Kubectl;

    const TENANT: &str = r#"a"b\c"#;

    fn certified() -> rcgen::CertifiedKey<rcgen::KeyPair> {
        rcgen::generate_simple_self_signed(["127.0.0.1".to_owned()]).unwrap()
    }

    /// Returns an acceptor that requires a client certificate, and writes the client's files.
    fn acceptor(directory: &Path) -> TlsAcceptor {
        let server = certified();
        let client = certified();
        fs::write(directory.join("ca.crt"), server.cert.pem()).unwrap();
        fs::write(directory.join("tls.crt"), client.cert.pem()).unwrap();
        fs::write(
            directory.join("tls.key"),
            client.signing_key.serialize_pem(),
        )
        .unwrap();
        let mut roots = RootCertStore::empty();
        roots.add(client.cert.der().clone()).unwrap();
        let key = PrivateKeyDer::Pkcs8(server.signing_key.serialize_der().into());
        let verifier = WebPkiClientVerifier::builder_with_provider(roots.into(), crypto_provider());
        let config = ServerConfig::builder_with_provider(crypto_provider())
            .with_safe_default_protocol_versions()
            .unwrap()
            .with_client_cert_verifier(verifier.build().unwrap())
            .with_single_cert(vec![server.cert.der().clone()], key);
        Arc::new(config.unwrap()).into()
    }

    fn answer<B>(request: &hyper::Request<B>) -> TextResponse {
        assert_eq!(request.uri().path(), "/prefix/api/v1/query");
        assert_eq!(request.headers()["x-scope-orgid"], TENANT);
        if request.headers()["authorization"] != "Bearer rotated" {
            return TextResponse::line(StatusCode::UNAUTHORIZED, "");
        }
        let series = json!({"metric": {"client": "front", "server": "cart"}, "value": [0, "7"]});
        TextResponse::json(json!({"status": "success", "data": {"result": [series]}}).to_string())
    }

    async fn observe(prometheus: &PrometheusClient) -> String {
        let prometheus = prometheus.clone();
        let task = tokio::task::spawn_blocking(move || {
            match prometheus.observe(&Kubectl::default(), "shop", Duration::from_secs(60)) {
                Ok(traffic) => traffic.to_csv(),
                Err(error) => error.to_string(),
            }
        });
        task.await.unwrap()
    }

    #[tokio::test]
    async fn curl_and_rustls_verify_the_server_and_follow_rotated_credentials() {
        for uses_rustls in [false, true] {
            let directory = tempfile::tempdir().unwrap();
            let directory = directory.path();
            let acceptor = acceptor(directory);
            let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
            let url = format!("https://{}/prefix", listener.local_addr().unwrap());
            tokio::spawn(async move {
                loop {
                    if let Ok(stream) = acceptor.accept(accept(&listener).await).await {
                        serve_connection(stream, |request| std::future::ready(answer(&request)))
                            .await;
                    }
                }
            });
            let sources = MetricSourceQueries::built_in(Some("opentelemetry")).unwrap();
            let mut prometheus = PrometheusClient::new(url.parse().unwrap(), sources);
            prometheus.credentials = Some(directory.to_owned());
            if uses_rustls {
                prometheus.https = get;
            }
            fs::write(
                directory.join("headers"),
                format!("X-Scope-OrgID: {TENANT}"),
            )
            .unwrap();
            for (file, content, expected) in [
                ("token", "expired", "401 Unauthorized"),
                ("token", "rotated\n", "front,cart,,,7"),
                (
                    "ca.crt",
                    &certified().cert.pem(),
                    "CA certificate as `ca.crt`",
                ),
            ] {
                fs::write(directory.join(file), content).unwrap();
                let outcome = observe(&prometheus).await;
                assert!(
                    outcome.contains(expected),
                    "rustls {uses_rustls}: {outcome}"
                );
            }
        }
    }
}
