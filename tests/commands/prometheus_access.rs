//! Tests of credentials, HTTP statuses and clusters, with a stand-in for Prometheus.

use std::fs;
use std::io::{BufRead, BufReader, Write};
use std::net::TcpListener;
use std::process::Command;

use serde_json::{Value, json};

/// Starts a server that derives a status and a body from each request's head. Returns its address.
fn serve(answer: impl Fn(&str) -> (u16, String) + Send + 'static) -> String {
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    let address = listener.local_addr().unwrap().to_string();
    std::thread::spawn(move || {
        for mut stream in listener.incoming().map(Result::unwrap) {
            let lines = BufReader::new(&stream).lines().map(Result::unwrap);
            let head: Vec<String> = lines.take_while(|line| !line.is_empty()).collect();
            let (status, body) = answer(&head.join("\n"));
            let response = format!(
                "HTTP/1.1 {status} -\r\nLocation: /moved\r\nContent-Length: {}\r\n\r\n{body}",
                body.len()
            );
            stream.write_all(response.as_bytes()).unwrap();
        }
    });
    address
}

/// Runs longhaul in a directory with `files`, and checks its exit code. Returns all output, which
/// must not show the secret of these tests.
fn longhaul(line: &str, files: &[(&str, &str)], code: i32) -> String {
    let directory = tempfile::tempdir().unwrap();
    for (name, content) in files {
        fs::write(directory.path().join(name), content).unwrap();
    }
    let output = Command::new(env!("CARGO_BIN_EXE_longhaul"))
        .args(line.split_whitespace())
        .env("LONGHAUL_KUBECTL", "/nonexistent")
        .env("CURL_HOME", directory.path())
        .current_dir(&directory)
        .output()
        .unwrap();
    let text = String::from_utf8([output.stdout, output.stderr].concat()).unwrap();
    assert_eq!(output.status.code(), Some(code), "{line}: {text}");
    assert!(!text.contains("sesame"), "{line}: {text}");
    text
}

fn assert_traffic(options: &str, files: &[(&str, &str)], code: i32, expected: &str) {
    let line =
        format!("traffic --namespace shop --metrics opentelemetry -o - --prometheus {options}");
    let text = longhaul(&line, files, code);
    assert!(text.contains(expected), "{line}: {text}");
}

fn calls(clusters: &[(&str, &str)]) -> String {
    let series = clusters.iter().map(|(cluster, calls)| {
        json!({"metric": {"client": "a", "server": "b", "cluster": cluster}, "value": [0, calls]})
    });
    json!({"status": "success", "data": {"result": series.collect::<Value>()}}).to_string()
}

#[test]
fn statuses_come_with_advice() {
    for (status, expected) in [
        (302, "302 Found; redirects are not followed"),
        (401, "401 Unauthorized; pass a valid token"),
        (403, "403 Forbidden; pass an account"),
        (
            404,
            "404 Not Found; the address must end with the path prefix",
        ),
        (503, "503 Service Unavailable; try again"),
    ] {
        let address = serve(move |_| (status, String::new()));
        for user in ["", "me:sesame@"] {
            assert_traffic(&format!("http://{user}{address}"), &[], 2, expected);
        }
    }
    assert_traffic("http://me:#sesame@127.0.0.1:1", &[], 2, "%23");
}

#[test]
fn curlrc_cannot_enable_redirects() {
    let address = serve(|head| {
        if head.starts_with("GET /moved") {
            (200, calls(&[("prod", "7")]))
        } else {
            (302, String::new())
        }
    });
    assert_traffic(
        &format!("http://me:sesame@{address}"),
        &[(".curlrc", "location\n")],
        2,
        "redirects are not followed",
    );
}

#[test]
fn credentials_are_sent_and_never_shown() {
    let address = serve(|head| {
        let given = head.lines().find(|line| line.starts_with("authorization"));
        if given == Some("authorization: Basic bWU6c2VzYW1l") && head.contains("x-scope-orgid: a") {
            (200, calls(&[("prod", "7")]))
        } else {
            (401, given.unwrap_or_default().to_owned())
        }
    });
    let options = format!("http://{address} --prometheus-credentials .");
    let valid = [
        ("username", "me\n"),
        ("password", "sesame\n"),
        ("headers", "X-Scope-OrgID: a"),
    ];
    assert_traffic(&options, &valid, 0, "a,b,,,7\n");
    for (files, expected) in [
        (&[][..], "found no credentials"),
        (
            &[("token", "sesame")],
            "401 Unauthorized (authorization: *** ***)",
        ),
        (&[("token", "sesame\nHost: a")], "only the token"),
        (&[("headers", "A: b\nsesame")], "line 2"),
        (&[("password", "sesame")], "must be provided together"),
        (
            &[("token", "sesame"), valid[0], valid[1]],
            "provide only one",
        ),
        (&[("token", "sesame"), ("ca.crt", "")], "does not use TLS"),
    ] {
        assert_traffic(&options, files, 2, expected);
    }
    assert_traffic(&format!("{options}/sesame"), &[], 2, "expected a directory");
}

#[test]
fn several_clusters_need_a_choice() {
    let address = serve(|head| {
        assert!(
            head.contains("%20cluster%2C"),
            "the query sums the clusters: {head}"
        );
        (200, calls(&[("prod", "1"), ("staging", "9")]))
    });
    let both = "cluster=prod, cluster=staging";
    assert_traffic(&format!("http://{address}"), &[], 2, both);
    for (choice, code, expected) in [
        ("cluster=prod", 0, "a,b,,,1\n"),
        ("all", 0, "a,b,,,10\n"),
        ("all", 0, both),
        ("cluster=test", 2, both),
        ("site=prod", 2, both),
    ] {
        assert_traffic(
            &format!("http://{address} --prometheus-cluster {choice}"),
            &[],
            code,
            expected,
        );
    }
}

#[test]
fn rescheduler_takes_credentials_only_from_a_secret() {
    let command = "manifests rescheduler --prometheus";
    for address in ["http://me:sesame@a", "https://a"] {
        assert!(longhaul(&format!("{command} {address}"), &[], 2).contains("--prometheus-secret"));
    }
    let text = longhaul(
        &format!("{command} https://a --prometheus-secret login"),
        &[],
        0,
    );
    let deployment = text
        .split("\n---\n")
        .find(|text| text.contains("\nkind: Deployment"));
    let deployment: Value = longhaul_core::yaml::parse(deployment.unwrap().as_bytes()).unwrap();
    let pod = &deployment["spec"]["template"]["spec"];
    assert_eq!(pod["volumes"][0]["secret"]["secretName"], "login");
    let mount = &pod["containers"][0]["volumeMounts"][0];
    assert_eq!(mount["name"], pod["volumes"][0]["name"]);
    let argument = format!(
        "--prometheus-credentials={}",
        mount["mountPath"].as_str().unwrap()
    );
    assert!(
        pod["containers"][0]["args"]
            .as_array()
            .unwrap()
            .contains(&json!(argument))
    );
}
