//! Tests which values of `--hosts` reach Ansible, which runs the programs that it is given.

use std::fs;
use std::os::unix::fs::symlink;
use std::process::Command;

use longhaul_harness::executable;

/// Returns the first tool that `status --hosts VALUE` calls, and the command's standard error.
fn first_tool(value: &str) -> (String, String) {
    let folder = tempfile::tempdir().unwrap();
    let path = |name: &str| folder.path().join(name);
    for name in ["bin", "db", "db.example.sh", "me@db"] {
        fs::create_dir(path(name)).unwrap();
    }
    symlink("db", path("link")).unwrap();
    for name in ["db/reset.sh", "deploy", "cloud.py"] {
        executable::write(path(name), "#!/bin/sh\n");
    }
    executable::copy("/bin/true", path("server"));
    executable::write(path("production"), "[web]\nweb1\n");
    for tool in ["ssh", "ansible-inventory"] {
        let script = format!("#!/bin/sh\necho {tool} >> calls\nexit 255\n");
        executable::write(path("bin").join(tool), &script);
    }

    let output = Command::new(env!("CARGO_BIN_EXE_longhaul"))
        .args(["status", "--hosts", value])
        .current_dir(&folder)
        .env_clear()
        .env("PATH", path("bin"))
        .env("LONGHAUL_RUNTIME_DIR", path("labs"))
        .output()
        .unwrap();

    let calls = fs::read_to_string(path("calls")).unwrap_or_default();
    let tool = calls.lines().next().unwrap_or_default().to_owned();
    (tool, String::from_utf8(output.stderr).unwrap())
}

#[test]
fn host_wins_over_a_folder_or_program_of_its_name() {
    for value in ["db", "me@db", "link", "deploy", "server"] {
        let (tool, errors) = first_tool(value);
        assert_eq!(tool, "ssh", "{value}: {errors}");
        let advice = format!("write --hosts ./{value}\n");
        assert_eq!(errors.matches(&advice).count(), 1, "{errors}");
    }
}

#[test]
fn name_that_ends_like_a_script_and_a_domain_is_refused() {
    for value in ["cloud.py", "db.example.sh"] {
        let (tool, errors) = first_tool(value);
        assert_eq!(tool, "", "{value}: {errors}");
        assert!(errors.contains(&format!("--hosts ./{value} ")), "{errors}");
    }
}

#[test]
fn paths_and_static_inventories_reach_ansible() {
    for value in ["db/", "./db", ".", "./deploy", "./cloud.py", "production"] {
        let (tool, errors) = first_tool(value);
        assert_eq!(tool, "ansible-inventory", "{value}: {errors}");
        assert!(!errors.contains("warning"), "{errors}");
    }
}
