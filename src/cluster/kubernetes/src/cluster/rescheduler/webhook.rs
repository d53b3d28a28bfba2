//! The TLS server of the admission webhook, and its self-signed certificate.

use std::sync::Arc;
use std::time::{Duration, SystemTime};

use http_body_util::{BodyExt, Limited};
use hyper::body::Incoming;
use hyper::{Request, StatusCode};
use k8s_openapi::ByteString;
use serde_json::{Value, json};
use tokio::net::TcpListener;
use tokio_rustls::TlsAcceptor;
use tokio_rustls::rustls::pki_types::PrivatePkcs8KeyDer;
use tokio_rustls::rustls::{ServerConfig, crypto};

use longhaul_rescheduler::api::{ApiClient, ApiError, PatchKind, WEBHOOKS, find};
use longhaul_rescheduler::moves::NAME;
use longhaul_rescheduler::time::Timestamp;

use super::SharedState;
use crate::cluster::http_server::{TextResponse, accept, serve_connection};

/// Maximum size of an admission review. An object takes at most 3 MiB, and a review holds two
/// versions of it.
const MAX_REVIEW_BYTES: usize = 7 << 20;
const HANDSHAKE_TIMEOUT: Duration = Duration::from_secs(10);

#[allow(deprecated)] // It lacks post-quantum algorithms, but `kube` links it already.
pub(super) fn crypto_provider() -> Arc<crypto::CryptoProvider> {
    crypto::ring::default_provider().into()
}

/// A certificate for the rescheduler's Service. Its key never leaves this process.
pub(super) struct TlsIdentity {
    acceptor: TlsAcceptor,
    /// The certificate, encoded for the `caBundle` field of the webhook configuration.
    bundle: Value,
}

impl TlsIdentity {
    pub(super) fn generate(namespace: &str) -> anyhow::Result<Self> {
        let certified = rcgen::generate_simple_self_signed([format!("{NAME}.{namespace}.svc")])?;
        let key = PrivatePkcs8KeyDer::from(certified.signing_key.serialize_der());
        let config = ServerConfig::builder_with_provider(crypto_provider())
            .with_safe_default_protocol_versions()?
            .with_no_client_auth()
            .with_single_cert(vec![certified.cert.der().clone()], key.into())?;
        Ok(Self {
            acceptor: Arc::new(config).into(),
            bundle: json!(ByteString(certified.cert.pem().into_bytes())),
        })
    }

    /// Makes the API server trust the certificate, unless it does already.
    pub(super) fn register(&self, api: &dyn ApiClient) -> Result<(), ApiError> {
        let address = WEBHOOKS.named(None, NAME);
        let configuration = find::<Value>(api, address)?.unwrap_or_default();
        let stale: Vec<Value> = configuration["webhooks"]
            .as_array()
            .into_iter()
            .flatten()
            .filter(|webhook| webhook["clientConfig"]["caBundle"] != self.bundle)
            .map(|webhook| json!({"name": webhook["name"], "clientConfig": {"caBundle": self.bundle}}))
            .collect();
        if stale.is_empty() {
            return Ok(());
        }
        api.patch(address, PatchKind::Strategic, &json!({"webhooks": stale}))
    }
}

pub(super) async fn serve(listener: TcpListener, shared: Arc<SharedState>) {
    loop {
        let handshake = shared.identity.acceptor.accept(accept(&listener).await);
        let shared = Arc::clone(&shared);
        tokio::spawn(async move {
            if let Ok(Ok(stream)) = tokio::time::timeout(HANDSHAKE_TIMEOUT, handshake).await {
                serve_connection(stream, |request| answer(request, Arc::clone(&shared))).await;
            }
        });
    }
}

async fn answer(request: Request<Incoming>, shared: Arc<SharedState>) -> TextResponse {
    let body = Limited::new(request.into_body(), MAX_REVIEW_BYTES)
        .collect()
        .await;
    let Some(review) = body
        .ok()
        .and_then(|body| longhaul_core::json::from_slice::<Value>(&body.to_bytes()).ok())
    else {
        return TextResponse::line(StatusCode::BAD_REQUEST, "expected an AdmissionReview");
    };
    let mut response = json!({"uid": review["request"]["uid"], "allowed": true});
    if let Ok(Some(patch)) = tokio::task::spawn_blocking(move || {
        shared.webhook.admit(
            &shared.api,
            &review["request"],
            Timestamp(SystemTime::now()),
        )
    })
    .await
    {
        response["patchType"] = json!("JSONPatch");
        response["patch"] = json!(ByteString(patch.to_string().into_bytes()));
    }
    let review = json!({
        "apiVersion": "admission.k8s.io/v1",
        "kind": "AdmissionReview",
        "response": response,
    });
    TextResponse::json(review.to_string())
}
