//! Tests of `longhaul ci` and compose projects.

use std::fs;
use std::path::Path;
use std::process::Command;

use nix::sys::signal::{Signal, kill};
use nix::unistd::Pid;

use super::engine::Engine;
use super::{assert_exit, in_own_namespaces, wait_until};

const PROJECT: &str = "com.docker.compose.project";
const SERVICE: &str = "com.docker.compose.service";
const NUMBER: &str = "com.docker.compose.container-number";
const REGION: &str = "longhaul.region";

/// Round-trip times between regions, with a non-zero diagonal as users write it.
const REGIONS: &str = "region,eu,us\neu,4,60\nus,60,1\n";

pub(super) const WEB: [(&str, &str); 3] = [(PROJECT, "shop"), (SERVICE, "web"), (REGION, "eu")];
pub(super) const DB: [(&str, &str); 3] = [(PROJECT, "shop"), (SERVICE, "db"), (REGION, "us")];

/// Runs longhaul on the compose project, asserts that it exits with `code`, and returns all its
/// output.
pub(super) fn run(engine: &Engine, args: &str, code: i32) -> String {
    let mut args: Vec<&str> = args.split(' ').collect();
    args.splice(1..1, ["--compose", "compose.yaml"]);
    let (out, error) = assert_exit(&engine.run(&args), code);
    out + &error
}

pub(super) fn shop() -> Engine {
    let mut engine = Engine::new();
    for (number, address) in [("1", "10.77.0.2"), ("2", "10.77.0.3")] {
        let labels = [&WEB[..], &[(NUMBER, number)]].concat();
        engine.start(&format!("shop-web-{number}"), address, &labels);
    }
    engine.start("shop-db-1", "10.77.0.4", &DB);
    engine.write(
        "compose.yaml",
        "name: shop\nservices:\n  web: {image: x, labels: {longhaul.region: eu}}\n  db: {image: y, labels: {longhaul.region: us}}\n",
    );
    engine.write("regions.csv", REGIONS);
    engine
}

#[test]
fn services_are_delayed_according_to_their_region() {
    in_own_namespaces(|| {
        let engine = shop();
        let halves = [
            "regions.csv",
            "--split-rtt",
            "halves",
            "--compose",
            "compose.yaml",
        ];
        let apply = [&["apply", "--for", "1m"], &halves[..]].concat();
        let (_, error) = assert_exit(
            &engine.run(&["apply", "regions.csv", "--compose", "compose.yaml"]),
            2,
        );
        assert!(error.contains("--split-rtt halves"), "{error}");
        assert_exit(&engine.run(&apply), 0);
        for (from, to, ms) in [("web-1", "web-2", 4.0), ("web-2", "db-1", 60.0)] {
            let measured = engine.ping_ms(&format!("shop-{from}"), &format!("shop-{to}"));
            assert!(
                (ms..ms + 20.0).contains(&measured),
                "{from} {to}: {measured}"
            );
        }
        assert_exit(&engine.run(&["clear", "--compose", "compose.yaml"]), 0);
        engine.assert_clean();
    });
}

#[test]
fn ci_returns_test_exit_code() {
    in_own_namespaces(|| {
        let engine = shop();
        let ci = |command: &[&str]| {
            let options = ["ci", "--compose", "compose.yaml", "--matrix", "regions.csv"];
            let split = ["--split-rtt", "halves", "--"];
            engine.run(&[&options[..], &split, command].concat())
        };
        // A project that was already running stays up.
        let (out, error) = assert_exit(&ci(&["sh", "-c", "echo tested; exit 7"]), 7);
        assert!(
            error.contains("no packet was delayed during the test"),
            "{error}"
        );
        assert_eq!(out, "tested\n");
        assert!(engine.path("up").exists());
        fs::remove_file(engine.path("up")).unwrap();
        let (_, error) = assert_exit(&ci(&["ping", "-c", "1", "127.0.0.1"]), 2);
        assert!(error.contains("error: no packet was delayed"), "{error}");
        assert!(!engine.path("up").exists());
        let (_, error) = assert_exit(&ci(&["./no-such-program"]), 2);
        assert!(error.contains("run ./no-such-program"), "{error}");
        assert!(!engine.path("up").exists());
        assert!(engine.ping_ms("shop-web-1", "shop-db-1") < 20.0);
        engine.assert_clean();
    });
}

#[test]
fn set_and_replay_accept_regions() {
    in_own_namespaces(|| {
        let engine = shop();
        run(&engine, "apply regions.csv --split-rtt halves --for 1m", 0);
        let output = run(&engine, "set eu us --delay +10ms", 0);
        assert!(
            output.contains("web-2 → db  40ms (before: 30ms)"),
            "{output}"
        );
        engine.write("far.csv", &REGIONS.replace("60", "200"));
        let replay =
            "replay --every 100ms regions.csv far.csv --split-rtt halves --detach --for 1m";
        run(&engine, replay, 0);
        wait_until("the last step is in force", || {
            engine.ping_ms("shop-web-1", "shop-db-1") >= 200.0
        });
        run(&engine, "clear", 0);
        engine.assert_clean();
    });
}

#[test]
fn ci_requires_regions_and_ignores_earlier_failures() {
    in_own_namespaces(|| {
        let mut engine = shop();
        let ci = "ci --matrix regions.csv --split-rtt halves --require-traffic=no -- true";
        let job = |region| [(PROJECT, "shop"), (SERVICE, "job"), (REGION, region)];
        engine.start("job", "10.77.0.8", &job(""));
        let output = run(&engine, ci, 2);
        assert!(
            output.contains("`longhaul.region: none` excludes"),
            "{output}"
        );
        // This container failed before `ci` started.
        engine.start("job", "10.77.0.8", &job("eu"));
        engine.exit("job", 3);
        let helper = [(PROJECT, "shop"), (SERVICE, "helper"), (REGION, "none")];
        engine.start("helper", "10.77.0.9", &helper);
        run(&engine, ci, 0);
        engine.assert_clean();
    });
}

#[test]
fn test_processes_are_killed_when_ci_exits() {
    in_own_namespaces(|| {
        let engine = shop();
        let options = "ci --compose compose.yaml --matrix regions.csv --split-rtt halves -- sh -c";
        let mut args: Vec<&str> = options.split(' ').collect();
        args.push("setsid sleep 1000 & echo $! runs; wait");
        for (signal, code) in [(Signal::SIGTERM, Some(143)), (Signal::SIGKILL, None)] {
            let mut ci = engine.begin(&args);
            engine.wait_for_output("out", "runs");
            let out = fs::read_to_string(engine.path("out")).unwrap();
            let child = Path::new("/proc").join(out.split(' ').next().unwrap());
            kill(Pid::from_raw(i32::try_from(ci.id()).unwrap()), signal).unwrap();
            assert_eq!(ci.wait().unwrap().code(), code);
            wait_until("the test's child exits", || !child.exists());
            engine.assert_clean();
        }
    });
}

#[test]
fn mistakes_are_found_before_the_project_starts() {
    in_own_namespaces(|| {
        let engine = shop();
        fs::remove_file(engine.path("up")).unwrap();
        let ci = |options: &str| format!("ci --keep --split-rtt halves --matrix {options} -- true");
        engine.write("other.csv", &REGIONS.replace("us", "ap"));
        for (options, expected) in [
            ("other.csv", "`db` is in region `us`, but"),
            (
                "regions.csv --host-region ap",
                "`host` is in region `ap`, but",
            ),
        ] {
            let output = run(&engine, &ci(options), 2);
            assert!(output.contains(expected), "{output}");
        }

        let longhaul = engine.longhaul(&[]);
        let unprivileged = Command::new("setpriv")
            .args(["--bounding-set=-all", "--inh-caps=-all"])
            .arg(longhaul.get_program())
            .args(ci("regions.csv").split(' '))
            .envs(
                longhaul
                    .get_envs()
                    .filter_map(|(name, value)| Some((name, value?))),
            )
            .current_dir(engine.path(""))
            .output();
        let (_, error) = assert_exit(&unprivileged.unwrap(), 2);
        assert!(error.contains("`sudo longhaul ci --user"), "{error}");
        assert!(!engine.path("up").exists());

        let compose = "#!/bin/sh\ncase $* in *version) ;; *) echo TAG is unset >&2; exit 1;; esac";
        for program in ["docker", "docker-compose", "podman-compose"] {
            engine.script(program, compose);
        }
        assert_eq!(
            run(&engine, &ci("regions.csv"), 2),
            "error: `docker compose` cannot read the project: TAG is unset\n"
        );
    });
}

#[test]
fn unlabelled_service_gets_the_default_region() {
    in_own_namespaces(|| {
        let mut engine = shop();
        engine.start(
            "shop-cache-1",
            "10.77.0.8",
            &[(PROJECT, "shop"), (SERVICE, "cache")],
        );
        // The test's commands mean the project, although a lab is running.
        assert_exit(&engine.run(&["lab", "up", "--example", "--detach"]), 0);
        let script =
            r#""$0" set eu us --delay +40ms; echo changed; until [ -e end ]; do sleep 0.05; done"#;
        let options = "ci --matrix regions.csv --split-rtt halves --tolerance 0%,30ms --default-region us -- sh -ec";
        let args: Vec<&str> = options
            .split(' ')
            .chain([script, env!("CARGO_BIN_EXE_longhaul")])
            .collect();
        let mut ci = engine.begin(&args);
        engine.wait_for_output("out", "changed\n");
        let [far, near] =
            ["shop-web-1", "shop-db-1"].map(|from| engine.ping_ms(from, "shop-cache-1"));
        engine.write("end", "");
        assert!(ci.wait().unwrap().success());
        assert_exit(&engine.run(&["lab", "down"]), 0);
        assert!((100.0..140.0).contains(&far), "{far}");
        assert!((1.0..40.0).contains(&near), "{near}");
        engine.assert_clean();
    });
}

#[test]
fn lab_faults_in_a_compose_job_name_their_equivalents() {
    in_own_namespaces(|| {
        let test = concat!(env!("CARGO_BIN_EXE_longhaul"), " lab kill db");
        let output = run(
            &shop(),
            &format!("ci --matrix regions.csv --split-rtt -- {test}"),
            2,
        );
        assert!(output.contains("use `docker compose kill`"), "{output}");
    });
}
