//! Probes real servers at their defaults, and runs the README's cron lines through a rotation.

use longhaul_harness::{ENVIRONMENT, programs, skip_without_namespaces};
use nix::unistd::Uid;

/// Runs a script in a folder and a network of its own, and asserts that it succeeds. Its processes
/// end with it.
fn run_isolated(script: &str, variables: &[(&str, &str)]) {
    let folder = tempfile::tempdir().unwrap();
    let mut command = programs::command("unshare");
    if !Uid::effective().is_root() {
        command.args(["--user", "--map-current-user", "--keep-caps"]);
    }
    let output = command
        .args(["--net", "--pid", "--fork", "--kill-child", "--mount-proc"])
        .args(["bash", "-euxc", &format!("ip link set lo up\n{script}")])
        .current_dir(&folder)
        .envs(ENVIRONMENT)
        .envs(variables.iter().copied())
        .env("LONGHAUL", env!("CARGO_BIN_EXE_longhaul"))
        .env("HOME", folder.path())
        .env_remove("XDG_STATE_HOME")
        .output()
        .unwrap();
    assert!(
        output.status.success(),
        "{}",
        super::user::describe(&output)
    );
}

#[test]
fn servers_notice_nothing_of_a_thousand_probes() {
    skip_without_namespaces!();
    for program in [
        "mariadbd",
        "mariadb",
        "pg_ctlcluster",
        "redis-server",
        "sshd",
    ] {
        programs::require(program);
    }
    run_isolated(include_str!("servers.sh"), &[]);
}

#[test]
fn router_that_limits_its_rate_loses_no_ping() {
    const SCRIPT: &str = r#"
        nft 'table inet router { chain input { type filter hook input priority 0;
            icmp type echo-request limit rate 3/second burst 3 packets accept;
            icmp type echo-request drop; }; }'
        "$LONGHAUL" measure --targets router=127.0.0.1 --probes 5 | grep ' 0/5 '
        "$LONGHAUL" watch --targets router=127.0.0.1 --rounds 2 --append day.csv
        [ "$(grep -c ',router,[0-9.]*,0%,' day.csv)" = 2 ]
        # The limit does act.
        "$LONGHAUL" measure --targets router=127.0.0.1 --interval 8ms | grep ' [5-9]/10 '"#;
    skip_without_namespaces!();
    programs::require("nft");
    run_isolated(SCRIPT, &[]);
}

#[test]
fn hundred_targets_are_probed_at_the_same_time() {
    // No target gets its last probe before all have got their first.
    const SCRIPT: &str = r#"
        timeout 120 python3 -c '
import socket, subprocess, sys
tap = socket.socket(socket.AF_INET, socket.SOCK_RAW, socket.IPPROTO_ICMP)
targets = ",".join(f"t{n}=127.0.1.{n}" for n in range(1, 101))
measure = subprocess.Popen([sys.argv[1], "measure", "--targets", targets, "--probes", "6"])
order = []
while len(order) < 600:
    packet = tap.recv(100)
    if packet[20] == 8:
        order.append(packet[19])
assert measure.wait() == 0
last_first = max(order.index(n) for n in range(1, 101))
assert all(order[:last_first].count(n) < 6 for n in range(1, 101)), order
' "$LONGHAUL""#;
    skip_without_namespaces!();
    run_isolated(SCRIPT, &[]);
}

#[test]
fn cron_lines_of_the_readme_mail_twice_for_an_outage_across_rotations() {
    const SCRIPT: &str = r#"
        printf '127.0.0.1 router db\n' > hosts && mount --bind hosts /etc/hosts
        echo "$PWD/day.csv {
            rotate 4
            missingok
            compress
            delaycompress
            create
        }" > rotation
        chmod 600 rotation
        start() { python3 -m http.server --bind 127.0.0.1 5432 > /dev/null 2>&1 & server=$!
            until curl -s -o /dev/null db:5432; do sleep 0.1; done; }
        check() { sh -c "$CHECK" > mail 2>&1 || :; [ ! -s mail ] || { cat mail; echo ---; } >> mails; }
        round() { sh -c "$MEASURE --probes 3 --interval 10ms" 2>> mails || :; check; }
        rotate() { logrotate --force --state state rotation; check; }

        start; round; round; rotate; round
        kill $server; wait $server || :
        round; round; rotate; rotate; round; rotate
        start; round; round; rotate; round

        cat mails
        [ "$(grep -c '^---' mails)" = 2 ]
        grep -E '^began: .* db: outage.* UTC: the port refuses' mails
        grep -E '^ended: .* db: outage, .* UTC ' mails"#;
    skip_without_namespaces!();
    programs::require("logrotate");

    let [measure, check] = ["*/15 ", "1-59/15 "].map(|schedule| {
        let mut lines = include_str!("../../README.md").lines();
        let line = lines.find(|line| line.starts_with(schedule)).unwrap();
        let (_, arguments) = line.split_once("/longhaul").unwrap();
        format!("\"$LONGHAUL\"{arguments}")
    });
    run_isolated(SCRIPT, &[("MEASURE", &measure), ("CHECK", &check)]);
}
