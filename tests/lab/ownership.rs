//! Tests that programs get no more rights than asked for, and that only labs' folders are deleted.

use std::fs::{self, Permissions};
use std::os::unix::fs::{MetadataExt, PermissionsExt, symlink};
use std::os::unix::net::UnixListener;

use longhaul_harness::namespaces::NOBODY;
use longhaul_harness::{executable, root_or_skip, skip_without_namespaces};

use super::user::{User, describe};

const MATRIX: &str = ",a,b\na,0,1\nb,1,0\n";

/// Writes a lab whose program creates `open/program` as user 4711.
fn write_lab(user: &User) {
    let open = user.folder().join("open");
    fs::create_dir(&open).unwrap();
    fs::set_permissions(open, Permissions::from_mode(0o777)).unwrap();
    user.write("net.csv", MATRIX);
    user.write(
        "lab.yaml",
        "apiVersion: longhaul/v1\nmatrix: net.csv\nprograms:\n  start:
    - {name: one, on: a, user: '4711', shell: true, ready: {log: done},
       run: 'touch open/program; echo done; sleep 600'}\n",
    );
}

fn owner(user: &User, file: &str) -> (u32, u32) {
    let metadata = fs::metadata(user.folder().join(file)).unwrap();
    (metadata.uid(), metadata.gid())
}

#[test]
fn new_files_belong_to_the_requested_user_or_to_an_ordinary_caller() {
    skip_without_namespaces!();
    for user in User::all() {
        write_lab(&user);
        let script = "./longhaul lab exec --user nobody a -- touch open/name &&
            ./longhaul lab exec --user 4712 a -- touch open/number";
        user.succeed(&[
            "lab",
            "run",
            "lab.yaml",
            "--require-traffic=no",
            "--",
            "sh",
            "-c",
            script,
        ]);
        user.succeed(&["wrap", "--rtt", "1ms", "--", "touch", "open/wrapped"]);
        let caller = owner(&user, ".");
        assert_eq!(owner(&user, "open/wrapped"), caller);
        for (file, id) in [
            ("open/name", NOBODY),
            ("open/number", 4712),
            ("open/program", 4711),
        ] {
            let expected = if caller.0 == 0 { (id, id) } else { caller };
            assert_eq!(owner(&user, file), expected, "{file}");
        }
    }
}

#[test]
fn other_user_has_none_of_the_rights_of_root() {
    skip_without_namespaces!();
    if !root_or_skip() {
        return;
    }
    let root = User::all().remove(0);
    root.write("net.csv", MATRIX);
    fs::set_permissions(root.write("secret", "x"), Permissions::from_mode(0o660)).unwrap();
    let script = "! cat secret && ! ./longhaul clear && ! ip link set eth0 down && echo refused";
    let command =
        "lab run net.csv --require-traffic=no -- ./longhaul lab exec --user nobody a -- sh -c";
    let arguments: Vec<&str> = command.split(' ').chain([script]).collect();
    assert_eq!(root.succeed(&arguments), "refused\n");
}

#[test]
fn root_that_cannot_switch_users_runs_nothing() {
    skip_without_namespaces!();
    if !root_or_skip() {
        return;
    }
    let root = User::all().remove(0);
    write_lab(&root);
    for capability in ["-sys_admin", "-setuid"] {
        for arguments in [
            "lab.yaml -- true",
            "net.csv -- ./longhaul lab exec --user nobody a -- touch open/name",
        ] {
            let output = root
                .command_for("setpriv")
                .args(["--bounding-set", capability, "./longhaul", "lab", "run"])
                .args(arguments.split(' '))
                .output()
                .unwrap();
            let text = describe(&output);
            assert_eq!(output.status.code(), Some(2), "{text}");
            assert!(text.contains("would keep root's access"), "{text}");
        }
    }
    assert_eq!(fs::read_dir(root.folder().join("open")).unwrap().count(), 0);
}

#[test]
fn failed_user_lookup_is_an_error() {
    skip_without_namespaces!();
    let user = User::all().remove(0);
    user.write("net.csv", MATRIX);
    executable::write(user.folder().join("getent"), "#!/bin/sh\nexit 1\n");
    let script = "PATH=$PWD ./longhaul lab exec --user 4711 a -- /bin/true";
    let error = user.fail(&["lab", "run", "net.csv", "--", "sh", "-c", script], 2);
    assert!(error.contains("`getent passwd 4711` failed"), "{error}");
}

#[test]
fn only_the_folders_of_dead_labs_are_deleted() {
    const MARKER: &str = r#"{"format": "longhaul/lab/v1"}"#;
    skip_without_namespaces!();
    let user = User::all().remove(0);
    user.write("net.csv", MATRIX);
    let run = user.folder().join("run");
    let foreign = [
        ("database/data", "rows"),
        ("daemon/log", "started"),
        ("course/lab.json", r#"{"format": "slides"}"#),
        ("idle/lock", ""),
        ("../elsewhere/lab.json", MARKER),
    ];
    let labs = [
        ("first/hosts", "10.77.0.1\tn1\n"),
        ("later/lab.json", MARKER),
    ];
    for (file, text) in foreign.iter().chain(&labs) {
        let path = run.join(file);
        fs::create_dir_all(path.parent().unwrap()).unwrap();
        fs::write(path.with_file_name("lock"), "").unwrap();
        fs::write(path, text).unwrap();
    }
    for socket in ["first/control", "daemon/control"] {
        UnixListener::bind(run.join(socket)).unwrap();
    }
    fs::create_dir(run.join("empty")).unwrap();
    symlink("../elsewhere", run.join("link")).unwrap();
    fs::set_permissions(&run, Permissions::from_mode(0o700)).unwrap();

    assert_eq!(user.succeed(&["lab", "list"]), "no lab is running\n");
    for name in ["database", "link"] {
        let error = user.fail(&["lab", "up", "net.csv", "--detach", "--name", name], 2);
        assert!(error.contains("longhaul did not create it"), "{error}");
    }
    for (file, text) in foreign {
        assert_eq!(fs::read_to_string(run.join(file)).unwrap(), text);
    }
    assert!(run.join("empty").exists() && run.join("link").exists());
    assert!(!run.join("first").exists() && !run.join("later").exists());
}
