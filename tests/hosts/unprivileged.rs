//! Tests of hosts on which the agent has neither root nor sudo.

use std::fs;

use crate::fixture::{by_v4, in_own_namespaces};
use crate::site::{Layout, Site, assert_line};
use longhaul_harness::executable;

fn read(site: &Site, file: &str) -> String {
    fs::read_to_string(site.fixture.path(file)).unwrap()
}

#[test]
fn ping_sockets_are_enough_to_measure() {
    in_own_namespaces(|| {
        let site = Site::new(Layout::Flat, 3);
        for host in 0..2 {
            let bin = site.fixture.path(&format!("h{host}/bin"));
            let agent = bin.with_file_name("longhaul-agent");
            fs::rename(bin.join("longhaul-agent"), &agent).unwrap();
            let setpriv = "setpriv --bounding-set=-all --inh-caps=-all --ambient-caps=-all";
            let script = format!("#!/bin/sh\nexec {setpriv} {} \"$@\"\n", agent.display());
            executable::write(bin.join("longhaul-agent"), &script);
            executable::write(bin.join("id"), "#!/bin/sh\necho 1000\n");
            executable::write(
                bin.join("sudo"),
                "#!/bin/sh\necho 'sudo: a password is required' >&2\n: > ~/refused\nexit 1\n",
            );
        }
        assert_line(&site.run("measure --hosts h1,h2", 2), &["ping_group_range"]);

        for host in 0..2 {
            site.shell_on(
                host,
                "echo $(id -g) $(id -g) > /proc/sys/net/ipv4/ping_group_range",
            );
        }
        let refused = site.fixture.path("h0/refused");
        fs::remove_file(&refused).unwrap();
        site.run("measure --probes 5 --append day.csv --hosts h1,h2,h3", 0);
        assert!(!refused.exists());
        assert_line(
            &site.run("doctor --hosts h1,h2,h3", 1),
            &["h1", "measure only", "2 of 2 answer"],
        );
        let record = read(&site, "day.csv");
        let complete = record
            .lines()
            .filter(|line| line.contains(",0%,") && !line.contains("NaN"));
        assert_eq!(complete.count(), 6, "{record}");

        for change in ["apply net.csv --for 1m", "set h1 h3 --delay 5ms", "clear"] {
            let printed = site.run(&format!("{change} --hosts h1,h2,h3"), 2);
            assert_line(&printed, &["sudo: a password is required"]);
        }
        site.wait_until_clean();

        // Only h1 misses replies, so h2 is done long before it.
        site.shell_on(
            1,
            "nft 'add table ip lossy
                add chain ip lossy in { type filter hook input priority 0; }
                add rule ip lossy in ip saddr 10.9.0.1 icmp type echo-request drop'",
        );
        site.run("measure --probes 5 --append lossy.csv --hosts h1,h2", 1);
        assert_line(&read(&site, "lossy.csv"), &[",h1,h2,NaN,100%,NaN,NaN,5"]);
        site.shell_on(1, "nft delete table ip lossy");

        // Root adds a delay of which the unprivileged agents know nothing.
        site.fixture.inventory("root.yaml", by_v4, |_| {
            format!(
                "interface: eth0, agent: {}",
                site.fixture.path("h2/bin/longhaul-agent").display()
            )
        });
        site.run("set n1 n2 --delay 1500ms --hosts root.yaml", 0);
        let printed = site.run("measure --probes 5 --append slow.csv --hosts h1,h2", 0);
        assert_line(&printed, &["`h1`", "a privileged agent"]);
        assert_line(&read(&site, "slow.csv"), &[",h1,h2,7", ",0%,"]);
        site.run("clear --hosts root.yaml", 0);
    });
}
