//! The rescheduler's HTTPS requests. Its image has no `curl`, so it uses rustls.

use std::io;
use std::sync::Arc;
use std::time::Duration;

use anyhow::Context;
use hyper::header::HOST;
use hyper::http::uri::Authority;
use tokio_rustls::TlsConnector;
use tokio_rustls::rustls::client::WebPkiServerVerifier;
use tokio_rustls::rustls::client::danger::{
    HandshakeSignatureValid, ServerCertVerified, ServerCertVerifier,
};
use tokio_rustls::rustls::crypto::WebPkiSupportedAlgorithms;
use tokio_rustls::rustls::pki_types::pem::PemObject;
use tokio_rustls::rustls::pki_types::{CertificateDer, PrivateKeyDer, ServerName, UnixTime};
use tokio_rustls::rustls::{
    self, CertificateError, ClientConfig, DigitallySignedStruct, RootCertStore, SignatureScheme,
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
    let mut verifier = ServerVerifier {
        algorithms,
        trusted: Vec::new(),
        standard: None,
    };
    if let Some(authorities) = &credentials.authorities {
        verifier.trusted = certificates(authorities, "ca.crt")?;
        let mut roots = RootCertStore::empty();
        roots.add_parsable_certificates(verifier.trusted.clone());
        let standard = WebPkiServerVerifier::builder_with_provider(roots.into(), crypto_provider());
        verifier.standard = Some(standard.build().context("cannot use ca.crt")?);
    }
    let builder = builder
        .dangerous()
        .with_custom_certificate_verifier(Arc::new(verifier));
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
struct ServerVerifier {
    algorithms: WebPkiSupportedAlgorithms,
    /// The certificates of `ca.crt`.
    trusted: Vec<CertificateDer<'static>>,
    /// The verifier for `ca.crt`. Without one, any key is accepted, so its signatures prove
    /// nothing. Checking them would reject certificates of X.509 version 1.
    standard: Option<Arc<WebPkiServerVerifier>>,
}

impl ServerCertVerifier for ServerVerifier {
    fn verify_server_cert(
        &self,
        certificate: &CertificateDer<'_>,
        intermediates: &[CertificateDer<'_>],
        name: &ServerName<'_>,
        ocsp: &[u8],
        now: UnixTime,
    ) -> Result<ServerCertVerified, rustls::Error> {
        let Some(standard) = &self.standard else {
            return Ok(ServerCertVerified::assertion());
        };
        let is_pinned = self
            .trusted
            .iter()
            .any(|known| known[..] == certificate[..]);
        match standard.verify_server_cert(certificate, intermediates, name, ocsp, now) {
            // `openssl req -x509` marks its result as an authority, which rustls denies to servers.
            Err(rustls::Error::InvalidCertificate(CertificateError::Other(_))) if is_pinned => {
                Ok(ServerCertVerified::assertion())
            }
            result => result,
        }
    }

    fn verify_tls12_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signature: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, rustls::Error> {
        match &self.standard {
            Some(standard) => standard.verify_tls12_signature(message, certificate, signature),
            None => Ok(HandshakeSignatureValid::assertion()),
        }
    }

    fn verify_tls13_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signature: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, rustls::Error> {
        match &self.standard {
            Some(standard) => standard.verify_tls13_signature(message, certificate, signature),
            None => Ok(HandshakeSignatureValid::assertion()),
        }
    }

    fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
        self.algorithms.supported_schemes()
    }
}
