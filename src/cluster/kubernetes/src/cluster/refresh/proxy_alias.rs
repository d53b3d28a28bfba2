//! Maintains `http://longhaul-proxy.longhaul/` as an alias of the proxies, which run in their own
//! namespace.

use k8s_openapi::api::core::v1::Service;
use kube::api::{DeleteParams, PostParams};
use kube::{Api, Client, ResourceExt};
use serde_json::json;

/// Name of the proxies' Service.
const PROXY: &str = "longhaul-proxy";
const MANAGED_BY: &str = "app.kubernetes.io/managed-by";
const REFRESH: &str = "longhaul-refresh";

/// Creates the alias Service while the proxies are installed, and deletes it once they are
/// uninstalled. A Service that the refresh controller did not create is left alone.
pub(super) async fn keep_alias(client: &Client) -> anyhow::Result<()> {
    let own: Api<Service> = Api::default_namespaced(client.clone());
    let alias = own.get_opt(PROXY).await?;
    let namespace = format!("{}-proxy", client.default_namespace());
    let proxies = Api::<Service>::namespaced(client.clone(), &namespace)
        .get_opt(PROXY)
        .await?;
    match (alias, proxies) {
        (None, Some(_)) => {
            let domain = std::fs::read_to_string("/etc/resolv.conf")
                .ok()
                .and_then(|text| cluster_domain(&text));
            // An alias is useless without cluster DNS.
            let Some(domain) = domain else { return Ok(()) };
            let service = longhaul_core::json::from_value(json!({
                "metadata": { "name": PROXY, "labels": { MANAGED_BY: REFRESH } },
                "spec": { "type": "ExternalName", "externalName": format!("{PROXY}.{namespace}.svc.{domain}") },
            }))?;
            own.create(&PostParams::default(), &service).await?;
        }
        (Some(alias), None)
            if alias
                .labels()
                .get(MANAGED_BY)
                .is_some_and(|manager| manager == REFRESH) =>
        {
            own.delete_opt(PROXY, &DeleteParams::default()).await?;
        }
        _ => {}
    }
    Ok(())
}

/// Extracts the cluster domain from a pod's `resolv.conf`, which has a line like `search
/// longhaul.svc.cluster.local svc.cluster.local …`.
fn cluster_domain(resolver: &str) -> Option<String> {
    resolver
        .lines()
        .filter_map(|line| line.strip_prefix("search "))
        .flat_map(str::split_whitespace)
        .filter_map(|domain| domain.strip_prefix("svc."))
        .map(|domain| domain.trim_end_matches('.').to_owned())
        .next()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn finds_cluster_domain() {
        let resolver = "nameserver 10.96.0.10\nsearch longhaul.svc.edge.example svc.edge.example edge.example lan\n";
        assert_eq!(cluster_domain(resolver).as_deref(), Some("edge.example"));
        assert_eq!(cluster_domain("nameserver 10.0.0.1\nsearch lan\n"), None);
    }
}
