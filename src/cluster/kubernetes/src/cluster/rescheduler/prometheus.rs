//! The rescheduler's access to Prometheus.

use std::path::PathBuf;

use anyhow::{Context, ensure};
use clap::Args;

use longhaul_core::remedy;
use longhaul_rescheduler::traffic::MetricSourceQueries;
use longhaul_rescheduler::traffic::prometheus::{ClusterSelector, Endpoint, PrometheusClient};

use super::https_client::get;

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
                let bytes = std::fs::read(&file)
                    .map_err(|error| remedy::reading(&file, error))
                    .with_context(|| format!("cannot read {name}"))?;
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

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use std::fs;
    use std::path::Path;
    use std::sync::Arc;
    use std::time::Duration;

    use hyper::StatusCode;
    use serde_json::json;
    use tokio::net::TcpListener;
    use tokio_rustls::TlsAcceptor;
    use tokio_rustls::rustls::RootCertStore;
    use tokio_rustls::rustls::pki_types::PrivateKeyDer;
    use tokio_rustls::rustls::server::{ServerConfig, WebPkiClientVerifier};

    use super::*;
    use crate::cluster::http_server::{TextResponse, accept, serve_connection};
    use crate::cluster::rescheduler::webhook::crypto_provider;
    use crate::kubectl::Kubectl;

    const TENANT: &str = r#"a"b\c"#;

    fn certified() -> rcgen::CertifiedKey<rcgen::KeyPair> {
        rcgen::generate_simple_self_signed(["127.0.0.1".to_owned()]).unwrap()
    }

    /// Returns an acceptor that requires a client certificate, and writes the client's files.
    fn acceptor(directory: &Path, is_authority: bool) -> TlsAcceptor {
        // Like the result of `openssl req -x509`, the certificate is its own authority.
        let mut params = rcgen::CertificateParams::new(["127.0.0.1".to_owned()]).unwrap();
        params.is_ca = rcgen::IsCa::Ca(rcgen::BasicConstraints::Unconstrained);
        let signing_key = rcgen::KeyPair::generate().unwrap();
        let cert = params.self_signed(&signing_key).unwrap();
        let server = if is_authority {
            rcgen::CertifiedKey { cert, signing_key }
        } else {
            certified()
        };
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
        for (uses_rustls, is_authority) in [(false, false), (true, false), (true, true)] {
            let directory = tempfile::tempdir().unwrap();
            let directory = directory.path();
            let acceptor = acceptor(directory, is_authority);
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
