//! The rescheduler's HTTPS requests. Its image has no `curl`, so it uses rustls.

use std::io;
use std::sync::Arc;
use std::time::Duration;

use anyhow::Context;
use hyper::header::HOST;
use hyper::http::uri::Authority;
use tokio_rustls::TlsConnector;
use tokio_rustls::rustls::client::danger::{
    HandshakeSignatureValid, ServerCertVerified, ServerCertVerifier,
};
use tokio_rustls::rustls::crypto::{self, WebPkiSupportedAlgorithms};
use tokio_rustls::rustls::pki_types::pem::PemObject;
use tokio_rustls::rustls::pki_types::{CertificateDer, PrivateKeyDer, ServerName, UnixTime};
use tokio_rustls::rustls::{
    self, ClientConfig, DigitallySignedStruct, RootCertStore, SignatureScheme,
};

use longhaul_rescheduler::credentials::Credentials;
use longhaul_rescheduler::http_client::{self, HttpError, Response};

use super::webhook::crypto_provider;

/// Fetches a URL from a server whose certificate must be valid.
pub(super) fn get(
    url: &str,
    credentials: &Credentials,
    timeout: Duration,
) -> Result<Response, HttpError> {
    if credentials.authorities.is_none() {
        return Err(HttpError::Transport(
            "the container image has no CA certificates; add the server's CA certificate to the \
             Secret as `ca.crt`"
                .to_owned(),
        ));
    }
    send(url, None, credentials, timeout)
}

/// Fetches a URL from a Service, whose name is in the header `Host`. Without authorities in the
/// credentials, any certificate is accepted, as in the kubelet's probes.
pub(super) fn probe(
    url: &str,
    credentials: &Credentials,
    timeout: Duration,
) -> Result<Response, HttpError> {
    let host = credentials
        .headers
        .get(HOST)
        .and_then(|host| Authority::try_from(host.as_bytes()).ok());
    send(
        url,
        host.as_ref().map(Authority::host),
        credentials,
        timeout,
    )
}

fn send(
    url: &str,
    server_name: Option<&str>,
    credentials: &Credentials,
    timeout: Duration,
) -> Result<Response, HttpError> {
    let config = config(credentials).map_err(|error| HttpError::Transport(format!("{error:#}")))?;
    let connector = TlsConnector::from(Arc::new(config));
    let response =
        http_client::get_over(url, &credentials.headers, timeout, async |host, stream| {
            let name = ServerName::try_from(server_name.map_or(host, str::to_owned))
                .map_err(io::Error::other)?;
            connector.connect(name, stream).await
        });
    match response {
        Err(HttpError::Io(error)) if is_untrusted(&error) => {
            Err(HttpError::Untrusted(error.to_string()))
        }
        response => response,
    }
}

fn is_untrusted(error: &io::Error) -> bool {
    let cause = error.get_ref().and_then(|cause| cause.downcast_ref());
    matches!(cause, Some(rustls::Error::InvalidCertificate(_)))
}

fn config(credentials: &Credentials) -> anyhow::Result<ClientConfig> {
    let provider = crypto_provider();
    let algorithms = provider.signature_verification_algorithms;
    let builder =
        ClientConfig::builder_with_provider(provider).with_safe_default_protocol_versions()?;
    let builder = if let Some(authorities) = &credentials.authorities {
        let mut roots = RootCertStore::empty();
        roots.add_parsable_certificates(certificates(authorities, "ca.crt")?);
        builder.with_root_certificates(roots)
    } else {
        builder
            .dangerous()
            .with_custom_certificate_verifier(Arc::new(AnyCertificate(algorithms)))
    };
    let Some((certificate, key)) = &credentials.identity else {
        return Ok(builder.with_no_client_auth());
    };
    // The parser's errors may quote the key.
    let key = PrivateKeyDer::from_pem_slice(key.as_bytes())
        .ok()
        .context("cannot read a PEM key from tls.key")?;
    Ok(builder.with_client_auth_cert(certificates(certificate, "tls.crt")?, key)?)
}

fn certificates(pem: &str, name: &str) -> anyhow::Result<Vec<CertificateDer<'static>>> {
    CertificateDer::pem_slice_iter(pem.as_bytes())
        .collect::<Result<Vec<_>, _>>()
        .ok()
        .filter(|certificates| !certificates.is_empty())
        .with_context(|| format!("cannot read PEM certificates from {name}"))
}

#[derive(Debug)]
struct AnyCertificate(WebPkiSupportedAlgorithms);

impl ServerCertVerifier for AnyCertificate {
    fn verify_server_cert(
        &self,
        _: &CertificateDer<'_>,
        _: &[CertificateDer<'_>],
        _: &ServerName<'_>,
        _: &[u8],
        _: UnixTime,
    ) -> Result<ServerCertVerified, rustls::Error> {
        Ok(ServerCertVerified::assertion())
    }

    fn verify_tls12_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signature: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, rustls::Error> {
        crypto::verify_tls12_signature(message, certificate, signature, &self.0)
    }

    fn verify_tls13_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signature: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, rustls::Error> {
        crypto::verify_tls13_signature(message, certificate, signature, &self.0)
    }

    fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
        self.0.supported_schemes()
    }
}
