//! Tests with real Docker and Podman, which keep their state in temporary folders.

mod machine;

use std::fs::{self, File};
use std::io::{BufRead, BufReader};
use std::path::PathBuf;
use std::process::{Child, Command, Stdio};

use longhaul_harness::contract::{self, Subject};
use longhaul_harness::{manual, programs, root_or_skip};
use tempfile::TempDir;

use super::in_own_namespaces;

struct Engine {
    /// The required programs; the first is the engine's client.
    needs: &'static [&'static str],
    setup: &'static str,
    /// The `docker run` or `podman run` arguments that select the image. `@` stands for the test's
    /// directory.
    image: &'static str,
}

const DOCKER: Engine = Engine {
    needs: &["docker", "dockerd", "docker-compose", "busybox"],
    setup: include_str!("dockerd.sh"),
    image: "busybox:1",
};

const PODMAN: Engine = Engine {
    needs: &["podman", "runc", "busybox"],
    setup: include_str!("podman-setup.sh"),
    image: "--rootfs @/root",
};

/// The root file system of every container.
const ROOT: &str = r#"
set -e
ip link set lo up
mkdir -p root/bin root/proc root/sys root/dev root/etc root/run root/tmp
cp "$(command -v busybox)" root/bin
for file in $(ldd root/bin/busybox | grep -o '/[^ ]*'); do
    mkdir -p "root${file%/*}"
    cp -L "$file" "root$file"
done
"#;

#[test]
fn podman_containers_are_delayed() {
    run_script(&PODMAN, include_str!("podman.sh"));
}

#[test]
fn docker_compose_project_is_delayed() {
    run_script(&DOCKER, include_str!("docker.sh"));
}

#[test]
fn ci_delays_new_containers_or_fails() {
    run_script(&DOCKER, include_str!("gate.sh"));
}

#[test]
fn docker_starts_leave_no_gaps() {
    let options = "engine=docker image=(busybox:1) network=()\n";
    run_script(&DOCKER, &[options, include_str!("starts.sh")].concat());
}

#[test]
fn podman_starts_leave_no_gaps() {
    let options = "engine=podman image=(--rootfs \"$PWD/root\") network=(--disable-dns)\n";
    run_script(&PODMAN, &[options, include_str!("starts.sh")].concat());
}

#[test]
fn testcontainers_and_test_services_run_on_the_intended_network() {
    let page = include_str!("../../docs/testbeds/containers.md");
    assert!(page.contains(include_str!("test_cache.py")));
    assert!(page.contains(include_str!("docker_conftest.py")));
    let packages = concat!(
        env!("CARGO_TARGET_TMPDIR"),
        "/testcontainers-4.13.2-pytest-docker-3.2.6"
    );
    // The test runs again in namespaces without a network, and finds the packages then.
    if !fs::exists(packages).unwrap() {
        let install = "-m pip install --quiet testcontainers==4.13.2 pytest==8.4.2 redis==6.4.0 \
             pytest-docker==3.2.6 --target";
        assert!(
            Command::new("/usr/bin/python3")
                .args(install.split(' '))
                .arg(packages)
                .status()
                .unwrap()
                .success()
        );
    }
    let variables = format!(
        "SOURCE='{}' PACKAGES='{packages}'\n",
        env!("CARGO_MANIFEST_DIR")
    );
    run_script(&DOCKER, &(variables + include_str!("teams.sh")));
}

#[test]
fn only_user_of_ci_changes_rules() {
    run_script(&DOCKER, include_str!("rules.sh"));
}

#[test]
fn docker_satisfies_testbed_contract() {
    check_contract(&DOCKER);
}

#[test]
fn podman_satisfies_testbed_contract() {
    check_contract(&PODMAN);
}

/// Runs `body` in new namespaces, with a shell that starts the engine and then runs `script`.
fn with_shell(engine: &Engine, script: &str, body: impl FnOnce(Command, TempDir)) {
    if !root_or_skip()
        || engine
            .needs
            .iter()
            .any(|name| programs::find_or_skip(name).is_none())
    {
        return;
    }
    in_own_namespaces(|| {
        let folder = tempfile::Builder::new().prefix("lh").tempdir().unwrap();
        let mut shell = Command::new("bash");
        shell
            .args([
                "-c",
                &format!("exec 2>&1\n{ROOT}\n{}\n{script}", engine.setup),
            ])
            .current_dir(folder.path())
            .env("CONSOLE", manual::SCRIPT)
            .env("LONGHAUL", env!("CARGO_BIN_EXE_longhaul"))
            .env("LONGHAUL_RUNTIME_DIR", folder.path().join("labs"));
        body(shell, folder);
    });
}

/// Runs a script, and asserts that it succeeds and prints `done`.
fn run_script(engine: &Engine, script: &str) {
    with_shell(engine, script, |mut shell, _folder| {
        let output = shell.stdin(Stdio::null()).output().unwrap();
        let stdout = String::from_utf8_lossy(&output.stdout);
        assert!(
            output.status.success() && stdout.contains("\ndone\n"),
            "{stdout}"
        );
    });
}

/// A compose project whose engine runs until the shell's standard input is closed.
struct Project {
    engine: &'static Engine,
    shell: Child,
    variables: Vec<(String, String)>,
    folder: TempDir,
}

fn check_contract(engine: &'static Engine) {
    with_project(engine, |project| {
        project.run("web", "eu");
        project.run("db", "us");
        contract::check(project);
    });
}

/// Runs `body` with an engine that has no containers yet.
fn with_project(engine: &'static Engine, body: impl FnOnce(&mut Project)) {
    let script =
        "env | grep -E '^(DOCKER_HOST|CONTAINERS_|LONGHAUL_)' | sed 's/^/set /'; echo ready; cat";
    with_shell(engine, script, |mut shell, folder| {
        let mut shell = shell
            .stdin(Stdio::piped())
            .stdout(Stdio::piped())
            .spawn()
            .unwrap();
        let output = BufReader::new(shell.stdout.as_mut().unwrap())
            .lines()
            .map(Result::unwrap);
        let lines: Vec<String> = output.take_while(|line| line != "ready").collect();
        let variables: Vec<_> = lines
            .iter()
            .filter_map(|line| line.strip_prefix("set ")?.split_once('='))
            .map(|(name, value)| (name.to_owned(), value.to_owned()))
            .collect();
        assert!(!variables.is_empty(), "{lines:#?}");
        let mut project = Project {
            engine,
            shell,
            variables,
            folder,
        };
        // Hide the other engines, which may be the machine's own.
        let absent = project.folder.path().join("absent");
        fs::create_dir(&absent).unwrap();
        for name in ["docker", "podman", "nerdctl"]
            .into_iter()
            .filter(|name| *name != engine.needs[0])
        {
            std::os::unix::fs::symlink("/bin/false", absent.join(name)).unwrap();
        }
        let path = format!("{}:{}", absent.display(), std::env::var("PATH").unwrap());
        project.variables.push(("PATH".to_owned(), path));
        fs::write(
            project.folder.path().join("compose.yaml"),
            "name: shop\nservices: {}\n",
        )
        .unwrap();
        body(&mut project);
    });
}

impl Project {
    fn command(&self, program: &str) -> Command {
        let mut command = Command::new(program);
        command
            .current_dir(self.folder.path())
            .envs(self.variables.iter().cloned())
            .stdin(Stdio::null());
        command
    }

    fn client(&self, arguments: &str) -> String {
        let output = self
            .command(self.engine.needs[0])
            .args(arguments.split_whitespace())
            .output()
            .unwrap();
        super::assert_exit(&output, 0).0.trim().to_owned()
    }

    fn run(&self, service: &str, region: &str) {
        self.run_with(service, region, "");
    }

    fn run_with(&self, service: &str, region: &str, options: &str) {
        let image = self
            .engine
            .image
            .replace('@', &self.folder.path().to_string_lossy());
        self.client(&format!(
            "run --detach --name={service} --label=com.docker.compose.project=shop \
             --label=com.docker.compose.service={service} --label=longhaul.region={region} {options} {image} /bin/busybox sleep 1000"
        ));
    }

    fn ping_from(&self, service: &str, options: &str) -> String {
        let pid = self.client(&format!("inspect --format={{{{.State.Pid}}}} {service}"));
        let to = self.client("inspect --format={{.NetworkSettings.IPAddress}} db");
        let arguments = format!("--net=/proc/{pid}/ns/net ping {options} {to}");
        let output = self
            .command("nsenter")
            .args(arguments.split(' '))
            .output()
            .unwrap();
        String::from_utf8(output.stdout).unwrap()
    }
}

impl Subject for Project {
    fn folder(&self) -> PathBuf {
        self.folder.path().to_owned()
    }

    fn start(&self, arguments: &[&str], output: File) -> Child {
        let mut command = self.command(env!("CARGO_BIN_EXE_longhaul"));
        command
            .args(arguments)
            .env("XDG_STATE_HOME", self.folder().join("state"))
            .stdout(output.try_clone().unwrap())
            .stderr(output)
            .spawn()
            .unwrap()
    }

    fn options(&self) -> &'static str {
        "--compose compose.yaml --project shop"
    }

    fn entries(&self) -> &'static [&'static str] {
        &["eu", "us"]
    }

    fn ping(&self, options: &str) -> String {
        self.ping_from("web", options)
    }

    fn add_member(&mut self) -> bool {
        self.run("cache", "eu");
        true
    }

    fn ping_from_member(&self, options: &str) -> Option<String> {
        Some(self.ping_from("cache", options))
    }
}

impl Drop for Project {
    fn drop(&mut self) {
        // `wait` closes the shell's standard input, which stops the engine.
        let _ = self.shell.wait();
    }
}
