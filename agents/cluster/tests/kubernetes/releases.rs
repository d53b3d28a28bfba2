//! Tests that API servers of several releases accept the manifests, and enforce validation rules
//! and admission policies where they support them.

use std::fs;

use serde_json::{Value, json};

use crate::cluster::{Cluster, node_delays, root, start_release};

const SETS: [&str; 8] = [
    "measure",
    "testbed",
    "pods",
    "proxy",
    "scheduler",
    "metrics",
    "network-topology",
    "node-labels",
];

#[test]
fn supported_releases_accept_manifests() {
    // Each of these releases introduced a feature that the manifests use. The other tests run on
    // the latest release.
    for release in ["1.20", "1.25", "1.30"] {
        let Some(cluster) = start_release(Some(release), 0, "routes", &[]) else {
            return;
        };
        for set in SETS {
            cluster.install(set);
        }
        if release != "1.20" {
            cluster.install("cronjob");
            cluster.install("traffic");
            cluster.install("rescheduler --prometheus https://a --prometheus-secret b");
        }
        let policy = cluster.longhaul(&format!("manifests own-node-only --kubernetes {release}"));
        if release == "1.30" {
            cluster.apply(&policy.stdout);
            agents_write_only_own_node(&cluster);
            rescheduler_changes_only_its_certificate(&cluster);
        } else {
            policy.refused("they require 1.30 or later");
        }
        let both = json!({"permanent": true, "expires": "2100-01-01T00:00:00Z"});
        let output = cluster
            .kubectl_with_objects("apply", node_delays("n1", &both))
            .stderr;
        assert_eq!(
            output.contains("give either expires or permanent"),
            release != "1.20",
            "{release}: {output}"
        );
    }
}

#[test]
fn kustomize_output_equals_generated_manifests() {
    let Some(cluster) = start_release(Some("1.34"), 0, "routes", &[]) else {
        return;
    };
    let folder = tempfile::tempdir().unwrap();
    let built = |text: &str| {
        fs::write(folder.path().join("kustomization.yaml"), text).unwrap();
        cluster.kubectl(&format!(
            "kustomize --load-restrictor=LoadRestrictionsNone {}",
            folder.path().display()
        ))
    };
    let manifests = folder.path().join("manifests");
    std::os::unix::fs::symlink(root().join("manifests"), &manifests).unwrap();
    for set in SETS.into_iter().chain(["own-node-only"]) {
        let part = match set {
            "measure" | "testbed" | "pods" | "scheduler" => {
                format!("resources: [manifests/overlays/{set}]\n")
            }
            _ => format!("components: [manifests/components/{set}]\n"),
        };
        let output = cluster.longhaul(&format!("manifests {set}")).stdout;
        assert_eq!(
            objects(&cluster, &built(&part)),
            objects(&cluster, &output),
            "{set}"
        );
        let moved = built(&format!("namespace: edge\n{part}"));
        assert!(moved.contains("\n  namespace: edge\n"), "{moved}");
    }
}

/// Parses manifests with kubectl and returns their objects in a canonical order.
fn objects(cluster: &Cluster, text: &str) -> Vec<Value> {
    let json = cluster
        .kubectl_with_objects("create --dry-run=client --output=json", text)
        .succeeded();
    let mut objects: Vec<Value> = serde_json::Deserializer::from_str(&json)
        .into_iter()
        .map(Result::unwrap)
        .collect();
    if let Some(items) = objects[0]["items"].as_array() {
        objects = items.clone();
    }
    objects.sort_by_key(|object| format!("{} {}", object["kind"], object["metadata"]));
    objects
}

fn agents_write_only_own_node(cluster: &Cluster) {
    cluster.apply(node_delays("n1", &json!({"permanent": true})));
    let administrator = fs::read_to_string(cluster.state.join("keys/admin.conf")).unwrap();
    // The account has all permissions, so that only the policy can refuse.
    let patch_status_as = |node: &str| {
        let account = format!(
            "user: {{as: 'system:serviceaccount:longhaul-testbed:longhaul-testbed', as-groups: ['system:masters'], \
             as-user-extra: {{authentication.kubernetes.io/node-name: [{node}]}}, client"
        );
        let agent = tempfile::NamedTempFile::new().unwrap();
        let keys = administrator.replacen("user: {client", &account, 1);
        fs::write(agent.path(), keys).unwrap();
        cluster.try_kubectl(&format!(
            "--kubeconfig={} patch nodedelays n1 --subresource=status --type=merge --patch={}",
            agent.path().display(),
            json!({"status": {"paths": 1}})
        ))
    };
    // The server enforces a policy only some time after its object is created.
    cluster.eventually("an agent may not write about another node", || {
        let refused = patch_status_as("n2");
        !refused.is_success() && refused.stderr.contains("only about its own node")
    });
    patch_status_as("n1").succeeded();
}

fn rescheduler_changes_only_its_certificate(cluster: &Cluster) {
    let patch = |mut webhook: Value| {
        webhook["name"] = json!("pods.longhaul.dev");
        cluster.try_kubectl(&format!(
            "--as=system:serviceaccount:longhaul-rescheduler:longhaul-rescheduler patch \
             mutatingwebhookconfiguration longhaul-rescheduler --dry-run=server --patch={}",
            json!({"webhooks": [webhook]})
        ))
    };
    for change in [
        json!({"namespaceSelector": null}),
        json!({"objectSelector": null}),
        json!({"failurePolicy": "Fail"}),
        json!({"clientConfig": {"service": {"name": "other"}}}),
        json!({"$patch": "delete"}),
    ] {
        cluster.eventually("the rescheduler may not change its webhook", || {
            patch(change.clone()).stderr.contains("only the caBundle")
        });
    }
    patch(json!({"clientConfig": {"caBundle": "YQ=="}})).succeeded();
}
