//! Checks of `PodDelays` in a shared cluster: Services, namespaces, several objects and their
//! conditions.

use std::path::Path;

use longhaul_harness::contract::{ROUND_TRIP_MS, fastest_ms};
use serde_json::{Value, json};

use crate::cluster::Cluster;
use crate::contract::toolbox;

/// Runs all checks in this module. Requires the busybox pods `eu-0` on n1, `us-0` on n2 and `eu-1`
/// on n3, and the matrix that the contract tests use.
pub(crate) fn check(cluster: &Cluster, matrix: &Path) {
    let apply = format!("apply {} --for 1h --pods app=geth", matrix.display());
    cluster.longhaul(&apply).succeeded();
    wait_for(cluster, "longhaul", "Effective", "True");
    assert_eq!(cluster.field("poddelays longhaul", ".status.delayed"), "3");
    services_get_the_whole_round_trip(cluster);
    partition_cuts_services_or_fails(cluster);
    paths_are_set_and_suspended(cluster);
    refresh_keeps_suspend_and_the_last_valid_spec(cluster, &apply);
    lost_agent_is_reported(cluster);
    namespaces_opt_in(cluster, &apply);
    conditions_report_problems(cluster);

    let status = cluster.longhaul("status --kube");
    assert!(
        status.code == Some(1) && status.stdout.contains("`default/invalid` is invalid"),
        "{status:?}"
    );
    cluster
        .longhaul("panic --kube")
        .printed("deleted PodDelays");
    assert_eq!(
        cluster.kubectl("get poddelays --all-namespaces --output=name"),
        ""
    );
    assert!(ping_ms(cluster, "pod us-0") < ROUND_TRIP_MS / 4.0);
}

fn condition(cluster: &Cluster, object: &str, kind: &str, field: &str) -> String {
    let path = format!(".status.conditions[?(@.type==\"{kind}\")].{field}");
    cluster.field(&format!("poddelays {object}"), &path)
}

fn wait_for(cluster: &Cluster, object: &str, kind: &str, status: &str) {
    cluster.eventually(&format!("{kind} of {object} is {status}"), || {
        condition(cluster, object, kind, "status") == status
    });
}

/// Returns the fastest round trip from `eu-0` to a pod in milliseconds.
fn ping_ms(cluster: &Cluster, pod: &str) -> f64 {
    let to = cluster.field(pod, ".status.podIP");
    fastest_ms(&cluster.kubectl_in("eu-0", &format!("ping -c 3 -i 0.05 -W 1 {to}")))
}

/// Returns the fastest of three TCP handshakes from `eu-0` to `to` in milliseconds.
pub(crate) fn connect_ms(cluster: &Cluster, to: &str) -> f64 {
    (0..3)
        .filter_map(|_| {
            // The output looks like `real\t0m 0.12s`. The busybox applet `true` closes the
            // connection as soon as it is established.
            let output = cluster.kubectl_in(
                "eu-0",
                &format!("time busybox nc -w 2 {to} -e busybox true"),
            );
            let seconds = output.split_once("real\t0m ")?.1.split('s').next()?;
            (!output.contains("nc:")).then_some(seconds.parse::<f64>().ok()? * 1000.0)
        })
        .fold(f64::INFINITY, f64::min)
}

fn services_get_the_whole_round_trip(cluster: &Cluster) {
    cluster.apply(json!({
        "apiVersion": "v1", "kind": "Service", "metadata": {"name": "us"},
        "spec": {"selector": {"name": "us-0"}, "ports": [{"port": 80, "targetPort": 8080}]},
    }));
    let direct = format!("{} 8080", cluster.field("pod us-0", ".status.podIP"));
    let by_service = format!("{} 80", cluster.field("service us", ".spec.clusterIP"));
    let whole = ROUND_TRIP_MS - 1.0..ROUND_TRIP_MS * 1.4;
    cluster.eventually("a Service has the whole round trip", || {
        whole.contains(&connect_ms(cluster, &by_service))
    });
    cluster.eventually("its pod still has it", || {
        whole.contains(&connect_ms(cluster, &direct))
    });
}

fn partition_cuts_services_or_fails(cluster: &Cluster) {
    let partition = "partition eu us --pods app=geth";
    cluster.longhaul(partition).succeeded();
    let by_service = format!("{} 80", cluster.field("service us", ".spec.clusterIP"));
    assert!(connect_ms(cluster, &by_service).is_infinite());
    cluster.apply(json!({
        "apiVersion": "v1", "kind": "Service", "metadata": {"name": "both"},
        "spec": {"selector": {"app": "geth"}, "ports": [{"port": 80, "targetPort": 8080}]},
    }));
    cluster.eventually("a Service with backends on both sides is a leak", || {
        let finished = cluster.longhaul(partition);
        finished.code == Some(1) && finished.stdout.contains("cluster IP of service `both`")
    });
    cluster.kubectl("delete service both");
    cluster.longhaul("heal --pods app=geth").succeeded();
}

fn paths_are_set_and_suspended(cluster: &Cluster) {
    cluster
        .longhaul("set eu us --delay +100ms --pods app=geth")
        .succeeded();
    assert!(ping_ms(cluster, "pod us-0") >= ROUND_TRIP_MS + 100.0);
    cluster.longhaul("set --clear --pods app=geth").succeeded();
    for suspend in [true, false] {
        cluster.kubectl(&format!(
            "patch poddelays longhaul --type=merge --patch={{\"spec\":{{\"suspend\":{suspend}}}}}"
        ));
        cluster.eventually("the delays follow `suspend`", || {
            let range = if suspend {
                0.0..30.0
            } else {
                ROUND_TRIP_MS..ROUND_TRIP_MS + 50.0
            };
            range.contains(&ping_ms(cluster, "pod us-0"))
        });
    }
    wait_for(cluster, "longhaul", "Applied", "True");
}

fn refresh_keeps_suspend_and_the_last_valid_spec(cluster: &Cluster, apply: &str) {
    let patch = |spec: Value| {
        let patch = json!({"spec": spec});
        cluster.kubectl(&format!(
            "patch poddelays longhaul --type=merge --patch={patch}"
        ));
    };
    patch(json!({"suspend": true}));
    let refresh = cluster.longhaul(&format!("{apply} --refresh"));
    assert!(
        refresh.code == Some(1) && refresh.stdout.contains("is suspended"),
        "{refresh:?}"
    );
    assert_eq!(cluster.field("poddelays longhaul", ".spec.suspend"), "true");
    patch(json!({"suspend": false}));
    wait_for(cluster, "longhaul", "Applied", "True");

    patch(json!({"paths": [{"from": "eu", "to": "us", "delay": "1ms", "loss": "150%"}]}));
    wait_for(cluster, "longhaul", "Accepted", "False");
    assert!(ping_ms(cluster, "pod us-0") >= ROUND_TRIP_MS);
    cluster.longhaul(apply).succeeded();
}

fn lost_agent_is_reported(cluster: &Cluster) {
    cluster.kubectl("taint node n3 dedicated=db:NoSchedule");
    cluster.kubectl("delete pod --namespace=longhaul-pods --field-selector=spec.nodeName=n3");
    wait_for(cluster, "longhaul", "Interrupted", "True");
    cluster.eventually("the tainted node has its delays again", || {
        cluster.longhaul("status --pods app=geth").is_success()
    });
    let events = cluster.kubectl("get events --field-selector=involvedObject.kind=PodDelays");
    assert!(events.contains("Interrupted is True"), "{events}");
}

fn namespaces_opt_in(cluster: &Cluster, apply: &str) {
    cluster.kubectl("create namespace two");
    let mut pod = toolbox("us-two", 2, "us");
    pod["metadata"]["namespace"] = json!("two");
    cluster.eventually("the namespace takes pods", || {
        cluster.kubectl_with_objects("apply", &pod).is_success()
    });
    cluster.kubectl("wait --for=condition=Ready --timeout=120s pod/us-two --namespace=two");
    let both = format!("{apply} -n default,two --object-name longhaul");
    cluster
        .longhaul(&both)
        .refused("longhaul.dev/allow-delays=true");
    cluster.kubectl("label namespace two longhaul.dev/allow-delays=true");
    cluster.longhaul(&both).succeeded();
    assert!(ping_ms(cluster, "pod us-two --namespace=two") >= ROUND_TRIP_MS);
}

fn object(name: &str, pods: &str, loss: &str) -> Value {
    json!({
        "apiVersion": "longhaul.dev/v1alpha1", "kind": "PodDelays", "metadata": {"name": name},
        "spec": {"pods": pods, "duration": "1h", "paths": [{"from": "eu", "to": "us", "delay": "1ms", "loss": loss}]},
    })
}

fn conditions_report_problems(cluster: &Cluster) {
    for (name, pods, loss, kind) in [
        ("invalid", "app=other", "150%", "Accepted"),
        ("typo", "app=geht", "0", "Applied"),
        ("rival", "app=geth", "0", "Applied"),
    ] {
        cluster.apply(object(name, pods, loss));
        wait_for(cluster, name, kind, "False");
        assert_ne!(condition(cluster, name, kind, "message"), "");
    }
    let ping = ping_ms(cluster, "pod us-0");
    assert!(ping >= ROUND_TRIP_MS, "the rival has taken over: {ping} ms");
}
