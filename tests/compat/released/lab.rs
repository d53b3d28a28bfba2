//! Checks that each version can list, enter, change and stop a lab that the other version started.

use std::path::Path;
use std::process::Command;

use crate::program;

/// The binary under test.
const CURRENT: &str = env!("CARGO_BIN_EXE_longhaul");

#[test]
fn old_and_new_versions_manage_each_others_labs() {
    let released = program::released();
    for (first, second) in [
        (released.as_path(), Path::new(CURRENT)),
        (Path::new(CURRENT), released.as_path()),
    ] {
        let folder = tempfile::tempdir().unwrap();
        std::fs::write(folder.path().join("near.csv"), "0,10\n10,0\n").unwrap();
        std::fs::write(folder.path().join("far.csv"), "0,30\n30,0\n").unwrap();
        let succeed = |program: &Path, args: &str| {
            let mut command = Command::new(program);
            command
                .args(args.split(' '))
                .current_dir(folder.path())
                .env("LONGHAUL_RUNTIME_DIR", folder.path().join("run"));
            let output = command.output().unwrap();
            let printed = [output.stdout, output.stderr]
                .map(|bytes| String::from_utf8(bytes).unwrap())
                .concat();
            assert!(
                output.status.success(),
                "{} {args}\n{printed}",
                program.display()
            );
            printed
        };
        succeed(first, "lab up near.csv --name left --detach");
        assert!(succeed(second, "lab list").contains("left"));
        assert!(program::reports_no_drift(&succeed(
            second,
            "status --name left"
        )));
        assert!(succeed(second, "apply far.csv --name left").starts_with("applied to lab `left`"));
        // The tolerance is half of the change, so the earlier delay fails.
        let measured = succeed(second, "measure --name left --tolerance 5%,10ms");
        assert!(measured.contains("PASS"), "{measured}");
        let pinged = succeed(second, "lab exec --name left n1 -- ping -c 5 -i 0.2 n2");
        let (_, times) = pinged.split_once("mdev = ").unwrap();
        let fastest_ms: f64 = times.split('/').next().unwrap().parse().unwrap();
        assert!((60.0..70.0).contains(&fastest_ms), "{pinged}");
        assert!(succeed(second, "lab exec --name left n1 -- ip -br link").contains("eth0"));
        succeed(second, "clear --name left");
        succeed(second, "lab down left");
        assert!(succeed(first, "lab list").starts_with("no lab is running"));
    }
}
