//! Installs the pytest plugin and runs its tests, and runs the examples for Go, Java and Node.js.

use std::fs;
use std::path::Path;
use std::process::Command;

use longhaul_harness::manual::assert_shown;
use longhaul_harness::programs;

use super::user::{User, describe};

const CLIENTS: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/clients");

/// Installs the plugin from a wheel and from a git URL, and compares the two.
const INSTALL: &str = r#"
umask 022
chmod 755 .
cp -r "$0" clients
pip() { /usr/bin/python3 -m pip --quiet "$@"; }
pip wheel --no-deps --wheel-dir wheels clients/python
pip install --target site wheels/*.whl pytest==8.4.2 pytest-xdist==3.8.0 redis==6.4.0 'psycopg[binary]==3.2.10' \
  requests==2.32.5 urllib3==2.5.0
git init --quiet
git add clients
git -c user.name=test -c user.email=test@example.com -c commit.gpgsign=false commit --quiet --message test
pip install --no-deps --target from-git "git+file://$PWD#subdirectory=clients/python"
diff -r -x __pycache__ site/pytest_longhaul from-git/pytest_longhaul
test -e site/pytest_longhaul/py.typed

# The wheel of a release, with a stand-in for the program.
mkdir -p tree/bin tree/share/doc/longhaul
touch tree/share/doc/longhaul/copyright tree/share/doc/longhaul/rust.html.gz
cp /bin/true tree/bin/longhaul
"$0/../dist/wheel" tree "$(uname -m)" .
pip install --no-deps --target release ./*.whl
diff -r -x __pycache__ site/pytest_longhaul release/pytest_longhaul
find='from pytest_longhaul.command import _locate_program; print(_locate_program())'
cmp /bin/true "$(LONGHAUL= PYTHONPATH=release /usr/bin/python3 -c "$find")"
"#;

fn succeed(command: &mut Command) -> String {
    let output = command.output().unwrap();
    assert!(
        output.status.success(),
        "{command:?}: {}",
        describe(&output)
    );
    String::from_utf8(output.stdout).unwrap()
}

/// Returns a command that runs `program` in the user's copy of a client's folder.
fn in_copy(user: &User, client: &str, program: &Path) -> Command {
    programs::require("redis-server");
    let source = Path::new(CLIENTS).join(client);
    succeed(
        Command::new("cp")
            .args(["-r", "--no-preserve=mode"])
            .arg(source)
            .arg(user.folder()),
    );
    let mut command = user.command_for(program);
    let mut folders = vec![user.folder().to_owned()];
    folders.extend(["/usr/local/bin", "/usr/bin", "/bin"].map(Into::into));
    let postgresql = fs::read_dir("/usr/lib/postgresql").into_iter().flatten();
    folders.extend(postgresql.map(|version| version.unwrap().path().join("bin")));
    let path = std::env::join_paths(folders).unwrap();
    command
        .current_dir(user.folder().join(client))
        .env("PATH", path);
    command
}

#[test]
fn installed_pytest_plugin_passes_its_tests_in_parallel() {
    let folder = tempfile::tempdir().unwrap();
    succeed(
        Command::new("sh")
            .args(["-ec", INSTALL, CLIENTS])
            .current_dir(&folder),
    );
    let site = folder.path().join("site");
    assert!(
        site.join(format!(
            "pytest_longhaul-{}.dist-info",
            env!("CARGO_PKG_VERSION").replace("-dev", ".dev0")
        ))
        .exists()
    );
    for user in User::all() {
        succeed(
            in_copy(&user, "python", &site.join("bin/pytest"))
                .args([
                    "-n",
                    "3",
                    "-W",
                    "error",
                    "-p",
                    "no:cacheprovider",
                    "--ignore=wrap",
                    "--basetemp",
                ])
                .arg(user.folder().join("tmp"))
                .env("PYTHONPATH", &site),
        );
    }
    let user = User::all().remove(0);
    let printed = succeed(
        in_copy(&user, "python", &site.join("bin/pytest"))
            .args(["-q", "-p", "no:cacheprovider", "example/test_redis.py"])
            .arg("--basetemp")
            .arg(user.folder().join("tmp"))
            .env("PYTHONPATH", &site),
    );
    assert_shown("docs/guides/test-runners.md", "pytest -q", &printed);
    check_example_under_wrap(&site);
    check_table_for_toxiproxy(&site);
    check_test_of_readme(&site);
}

/// Runs the README's test against a web server that is already running.
fn check_test_of_readme(site: &Path) {
    const SCRIPT: &str = r#"
PATH=$PATH:/usr/sbin:/sbin
ip link set lo up
/usr/bin/python3 -m http.server --bind 127.0.0.1 8080 > /dev/null 2>&1 &
trap 'kill $!' EXIT
until curl -so /dev/null 127.0.0.1:8080; do sleep 0.05; done
printf %s "$1" > test_outage.py
unshare --map-user=1000 --map-group=1000 longhaul wrap --only 8080 -- "$0" -q -p no:cacheprovider test_outage.py 2>&1
"#;
    let (_, block) = include_str!("../../README.md")
        .split_once("```python\n")
        .unwrap();
    let (test, _) = block.split_once("```").unwrap();

    let user = User::all().remove(0);
    let printed = succeed(
        in_copy(&user, "python", Path::new("unshare"))
            .args(["-rn", "sh", "-ec", SCRIPT])
            .arg(site.join("bin/pytest"))
            .arg(test)
            .env("PYTHONPATH", site),
    );

    assert_shown("README.md", "longhaul wrap --only 8080 -- pytest", &printed);
}

/// Runs the commands of the guide's table against a web server that is already running.
fn check_table_for_toxiproxy(site: &Path) {
    const SCRIPT: &str = r#"
PATH=$PATH:/usr/sbin:/sbin
ip link set lo up
echo > small
head -c 125000 /dev/zero > large
/usr/bin/python3 -m http.server --protocol HTTP/1.1 --bind 127.0.0.1 8080 > /dev/null 2>&1 &
trap 'kill $!' EXIT
until curl -s 127.0.0.1:8080/small; do sleep 0.05; done
unshare --map-user=1000 --map-group=1000 longhaul wrap --only 8080 -- "$0" -q -p no:cacheprovider wrap/test_toxiproxy.py
"#;
    let user = User::all().remove(0);
    succeed(
        in_copy(&user, "python", Path::new("unshare"))
            .args(["-rn", "sh", "-ec", SCRIPT])
            .arg(site.join("bin/pytest"))
            .env("PYTHONPATH", site),
    );

    let guide = include_str!("../../docs/guides/test-runners.md");
    let (_, table) = guide.split_once("| Toxiproxy | longhaul |").unwrap();
    let cells = table.lines().filter_map(|row| row.split(" | ").nth(1));
    let commands: Vec<_> = cells
        .flat_map(|cell| cell.split('`').skip(1).step_by(2))
        .collect();
    assert!(commands.len() >= 10, "{commands:?}");
    let tests = include_str!("../../clients/python/wrap/test_toxiproxy.py");
    for command in commands {
        assert!(tests.contains(&format!("{command}\"")), "{command}");
    }
}

/// Runs the example beside a Redis that is already running, and then with a mistyped port.
fn check_example_under_wrap(site: &Path) {
    const SCRIPT: &str = r#"
ip link set lo up
as_user() { unshare --map-user=1000 --map-group=1000 "$@"; }
redis-server --save '' > /dev/null &
trap 'kill $!' EXIT
until redis-cli ping > /dev/null 2>&1; do sleep 0.05; done
run() { as_user longhaul wrap --only "$1" --rtt 20ms -- "$0" -q -p no:cacheprovider --longhaul-require-traffic "$2"; }
run 6379 wrap/test_cache.py 2>&1
printf 'def test_typo(lab):\n    lab.partition(only=6397).end()\n' > test_typo.py
! run 6379,6397 test_typo.py >&2
"#;
    let user = User::all().remove(0);
    let mut command = in_copy(&user, "python", Path::new("unshare"));
    let output = command
        .args([
            "-rn",
            "sh",
            "-ec",
            &format!("PATH=$PATH:/usr/sbin:/sbin{SCRIPT}"),
        ])
        .arg(site.join("bin/pytest"))
        .env("PYTHONPATH", site)
        .output()
        .unwrap();
    assert!(output.status.success(), "{}", describe(&output));

    let printed = String::from_utf8_lossy(&output.stdout);
    assert_shown(
        "docs/guides/test-runners.md",
        "longhaul wrap --only",
        &printed,
    );
    let page = include_str!("../../docs/guides/test-runners.md");
    assert!(page.contains(include_str!("../../clients/python/wrap/test_cache.py")));
    let idle = "`partition between client and all others for tcp:6397,udp:6397` met no traffic";
    let said = String::from_utf8_lossy(&output.stderr);
    assert!(said.contains("1 failed"), "{said}");
    assert!(said.contains(&format!("warning: {idle}")), "{said}");
}

#[test]
fn go_example_passes() {
    let Some(go) = programs::find_or_skip("go") else {
        return;
    };
    let user = User::all().remove(0);
    let output = succeed(
        in_copy(&user, "go", &go)
            .args(["test", "-v"])
            .env("GOPATH", user.folder().join("modules")),
    );
    assert!(output.contains("--- PASS"), "{output}");
}

#[test]
fn java_example_passes() {
    let Some(maven) = programs::find_or_skip("mvn") else {
        return;
    };
    let user = User::all().remove(0);
    // Debian's packages have JUnit and the plug-ins, though Surefire in a version of their own.
    let repository = user.folder().join("repository");
    succeed(
        user.command_for("cp")
            .args(["-rsL", "/usr/share/maven-repo"])
            .arg(&repository),
    );
    let mut command = in_copy(&user, "java", &maven);
    succeed(
        Command::new("chmod")
            .arg("a+w")
            .arg(user.folder().join("java")),
    );

    command.args([
        "--offline",
        "--batch-mode",
        "-Dsurefire.version=2.22.3",
        "test",
    ]);
    let output = succeed(command.arg(format!("-Dmaven.repo.local={}", repository.display())));
    assert!(
        output.contains("Tests run: 1, Failures: 0, Errors: 0, Skipped: 0"),
        "{output}"
    );
}

#[test]
fn node_example_passes() {
    let Some(node) = programs::find_or_skip("node") else {
        return;
    };
    let user = User::all().remove(0);
    let output = succeed(in_copy(&user, "node", &node).arg("--test"));
    assert!(output.contains(" pass 1"), "{output}");
}

#[test]
fn guide_shows_tested_example() {
    let guide = include_str!("../../docs/guides/test-runners.md");
    for name in [
        "net.csv",
        "lab.yaml",
        "test_redis.py",
        "postgresql/lab.yaml",
        "postgresql/test_postgresql.py",
    ] {
        let file = fs::read_to_string(format!("{CLIENTS}/python/example/{name}")).unwrap();
        assert!(guide.contains(&file), "{name}");
    }
}
