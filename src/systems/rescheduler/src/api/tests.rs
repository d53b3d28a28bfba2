//! Tests of pages, watches and the cache against a server with prepared answers.
#![allow(clippy::unwrap_used)]

use std::cell::RefCell;
use std::collections::VecDeque;
use std::sync::Arc;
use std::time::{Duration, Instant};

use parking_lot::Mutex;
use proptest::prelude::*;

use super::watch::{WatchEvent, WatchRequest};
use super::*;
use crate::cluster::Pod;
use crate::test_fixtures;

type Answer = Result<Vec<u8>, ApiError>;
/// Produces the next chunk of a watch. It runs when all earlier events have been applied.
type Step = Box<dyn FnOnce() -> Answer + Send>;

const TERM: Duration = Duration::from_secs(600);

/// A server with prepared answers. An additional list panics, and an additional watch is forbidden.
#[derive(Default)]
struct Server {
    pages: Mutex<VecDeque<Answer>>,
    watches: Mutex<VecDeque<Vec<Step>>>,
    requests: Mutex<Vec<String>>,
}

impl Server {
    fn page(&self, version: u64, token: &str, items: &[Value]) {
        let metadata = json!({"resourceVersion": version.to_string(), "continue": token});
        let page = json!({"metadata": metadata, "items": items});
        self.pages.lock().push_back(Ok(page.to_string().into()));
    }

    fn fail(&self, code: u16) {
        let error = ApiError::from_status(code, String::new());
        self.pages.lock().push_back(Err(error));
    }

    fn watch(&self, steps: Vec<Step>) {
        self.watches.lock().push_back(steps);
    }
}

impl ApiClient for Server {
    fn get(&self, path: &str) -> Answer {
        self.requests.lock().push(path.to_owned());
        self.pages.lock().pop_front().unwrap()
    }

    fn create(&self, _: &str, _: &Value) -> Answer {
        unreachable!()
    }

    fn patch(&self, _: ObjectAddress<'_>, _: PatchKind, _: &Value) -> Result<(), ApiError> {
        unreachable!()
    }

    fn delete(&self, _: &str) -> Result<(), ApiError> {
        unreachable!()
    }
}

impl StreamingApi for Server {
    fn stream(&self, path: &str, _: Instant) -> Result<ResponseChunks, ApiError> {
        self.requests.lock().push(path.to_owned());
        let steps = self.watches.lock().pop_front();
        let steps = steps.ok_or(ApiError::Forbidden(String::new()))?;
        Ok(Box::new(steps.into_iter().map(|step| step())))
    }
}

fn pod(name: &str, version: u64) -> Value {
    json!({"metadata": {"name": name, "uid": name, "resourceVersion": version.to_string()}})
}

fn names(pods: &[Pod]) -> String {
    pods.iter().map(|pod| pod.metadata.name.as_str()).collect()
}

fn chunk(bytes: &[u8]) -> Step {
    let bytes = bytes.to_vec();
    Box::new(|| Ok(bytes))
}

fn event(kind: &str, object: &Value) -> Step {
    chunk(format!("{}\n", json!({"type": kind, "object": object})).as_bytes())
}

#[test]
fn list_starts_over_when_its_token_expires() {
    let server = Server::default();
    server.page(1, "x+/=", &[pod("a", 1)]);
    server.fail(410);
    server.page(2, "y", &[pod("b", 1)]);
    server.page(2, "z", &[]);
    server.page(2, "", &[pod("c", 1)]);
    assert_eq!(names(&list(&server, "/p?s=1").unwrap()), "bc");
    let expected = ["", "&continue=x%2B%2F%3D", "", "&continue=y", "&continue=z"];
    assert_eq!(
        *server.requests.lock(),
        expected.map(|token| format!("/p?s=1&limit=500{token}"))
    );
}

#[test]
fn incomplete_list_is_an_error() {
    let server = Server::default();
    for codes in [&[500][..], &[410, 410, 410]] {
        for code in codes {
            server.page(1, "x", &[pod("a", 1)]);
            server.fail(*code);
        }
        assert!(list::<Pod>(&server, "/p").is_err());
    }
    server.page(1, "x", &[]);
    server.page(1, "x", &[]);
    assert!(list::<Pod>(&server, "/p").is_err());
    assert!(server.pages.lock().is_empty());
}

struct Cluster {
    server: Server,
    mirror: CollectionMirror<Pod>,
}

impl Cluster {
    /// Returns a mirror that has listed the pod `a` at version 5.
    fn listed(term: Duration) -> Arc<Self> {
        let cluster = Self {
            server: Server::default(),
            mirror: CollectionMirror::new(term),
        };
        cluster.server.page(5, "", &[pod("a", 1)]);
        assert_eq!(cluster.read(0), "a");
        Arc::new(cluster)
    }

    fn read(&self, seen: u64) -> String {
        let seen = longhaul_core::json::from_value(pod("seen", seen)).unwrap();
        names(&self.mirror.read(&self.server, &[seen]).unwrap())
    }

    /// Returns a step that runs `check` while the watch is open.
    fn meanwhile(self: &Arc<Self>, check: fn(&Self)) -> Step {
        let cluster = Arc::clone(self);
        Box::new(move || {
            check(&cluster);
            Ok(Vec::new())
        })
    }
}

#[test]
fn watched_mirror_is_read_without_requests() {
    let cluster = Cluster::listed(TERM);
    cluster.server.watch(vec![
        event("ADDED", &pod("b", 6)),
        cluster.meanwhile(|cluster| assert_eq!(cluster.read(6), "ab")),
        event("DELETED", &pod("a", 7)),
        cluster.meanwhile(|cluster| assert_eq!(cluster.read(7), "b")),
        event("ERROR", &json!({"code": 410, "message": "old"})),
    ]);
    let end = cluster.mirror.follow(&cluster.server);
    assert_eq!(end, Err(ApiError::Expired("old".to_owned())));
}

#[test]
fn watch_is_renewed_from_its_bookmark() {
    let cluster = Cluster::listed(Duration::ZERO);
    cluster.server.watch(vec![event("BOOKMARK", &pod("", 9))]);
    cluster.mirror.follow(&cluster.server).unwrap_err();
    let requests = cluster.server.requests.lock();
    assert!(requests[1].starts_with("/api/v1/pods?resourceVersion=5&watch=true"));
    assert!(requests[2].starts_with("/api/v1/pods?resourceVersion=9&watch=true"));
}

#[test]
fn broken_or_forbidden_watch_falls_back_to_lists() {
    for steps in [
        None,
        Some(vec![]),
        Some(vec![chunk(b"{\"type\"")]),
        Some(vec![event("ADDED", &json!({"spec": 1}))]),
        Some(vec![event("ERROR", &json!({"code": 410, "message": ""}))]),
    ] {
        let cluster = Cluster::listed(TERM);
        cluster.server.watches.lock().extend(steps);
        cluster.mirror.follow(&cluster.server).unwrap_err();
        assert_eq!(cluster.server.requests.lock().len(), 2);
        cluster.server.fail(500);
        assert!(cluster.mirror.read(&cluster.server, &[]).is_err());
        for name in ["b", "c"] {
            cluster.server.page(9, "", &[pod(name, 9)]);
            assert_eq!(cluster.read(0), name);
        }
    }
}

#[test]
fn lagging_watch_is_replaced_and_its_late_events_are_ignored() {
    let cluster = Cluster::listed(TERM);
    cluster.server.page(9, "", &[pod("c", 9)]);
    cluster.server.watch(vec![
        cluster.meanwhile(|cluster| assert_eq!(cluster.read(9), "c")),
        event("ADDED", &pod("b", 6)),
    ]);
    cluster.mirror.follow(&cluster.server).unwrap();
    let check = cluster.meanwhile(|cluster| assert_eq!(cluster.read(9), "c"));
    cluster.server.watch(vec![check]);
    cluster.mirror.follow(&cluster.server).unwrap_err();
}

#[test]
fn watch_that_outlasts_its_deadline_is_not_trusted() {
    let cluster = Cluster::listed(Duration::ZERO);
    cluster.server.page(9, "", &[pod("b", 9)]);
    cluster.server.watch(vec![cluster.meanwhile(|cluster| {
        let start = Instant::now();
        while cluster.read(0) != "b" {
            assert!(start.elapsed() < Duration::from_secs(60));
            std::thread::sleep(Duration::from_millis(50));
        }
    })]);
    cluster.mirror.follow(&cluster.server).unwrap();
}

#[test]
fn cache_has_details_only_of_the_live_pods_of_the_namespace() {
    let [old, new, foreign] =
        [("a", "shop"), ("b", "shop"), ("c", "other")].map(|(name, namespace)| {
            let patch = json!({
                "metadata": {"name": name, "namespace": namespace},
                "spec": {"volumes": [{"emptyDir": {}}, {"projected": {}}]},
            });
            test_fixtures::object::<Value>(test_fixtures::pod("cart", 0, "n1"), &patch)
        });
    let server = Server::default();
    server.page(1, "", &[new]);
    server.page(1, "", &[old, foreign]);
    let pods = ClusterCache::default().pods(&server, "shop").unwrap();
    assert_eq!(names(&pods), "cb");
    for (pod, volumes) in pods.iter().zip([0, 1]) {
        assert_eq!(pod.spec.volumes.len(), volumes);
        assert_eq!(pod.requests().get("cpu"), 1_000);
        assert_eq!(pod.workload(), ("Deployment", "cart"));
        assert!(pod.is_ready());
    }
}

#[test]
fn notifier_reports_changes_with_and_without_a_watch() {
    let server = Server::default();
    let mut notifier = ChangeNotifier::new("/p".to_owned());
    server.watch(vec![
        event("ADDED", &pod("b", 2)),
        event("BOOKMARK", &pod("", 3)),
        event("DELETED", &pod("a", 4)),
    ]);
    for (listed, expected) in [
        (pod("a", 1), &[1, 2, 1][..]),
        (pod("b", 2), &[]),
        (pod("b", 5), &[1]),
    ] {
        let counts = RefCell::new(Vec::new());
        server.page(1, "", &[listed]);
        notifier
            .run(&server, &|count| counts.borrow_mut().push(count))
            .unwrap();
        assert_eq!(counts.take(), expected);
    }
}

proptest! {
    #[test]
    fn events_do_not_depend_on_chunks(
        sent in prop::collection::vec("[a\né]{1,4}", 0..5),
        size in 1..300_usize,
    ) {
        let body: Vec<u8> = sent
            .iter()
            .flat_map(|name| event("ADDED", &pod(name, 1))().unwrap())
            .collect();
        let server = Server::default();
        server.watch(body.chunks(size).map(chunk).collect());
        let mut watch = WatchRequest::open(&server, "/p", "1", Duration::ZERO).unwrap();
        let mut received = Vec::new();
        while let Some(WatchEvent::Applied(pod)) = watch.next::<Pod>().unwrap() {
            received.push(pod.metadata.name.clone());
        }
        prop_assert_eq!(received, sent);
    }
}
