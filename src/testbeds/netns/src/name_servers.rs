//! Selects the name servers that nodes can reach through the lab's gateway.

use std::net::Ipv4Addr;

/// The resolver configuration files. The second lists the upstream servers of systemd's stub
/// resolver.
const FILES: [&str; 2] = ["/etc/resolv.conf", "/run/systemd/resolve/resolv.conf"];

/// Returns the machine's `resolv.conf` without the name servers that nodes cannot reach, or `None`
/// if no server is left. `read` returns the contents of a file.
pub(super) fn settings(read: impl Fn(&str) -> Option<String>) -> Option<String> {
    FILES.into_iter().find_map(|file| {
        let text = read(file)?;
        let lines: Vec<&str> = text
            .lines()
            .filter(|line| server(line).is_none_or(is_reachable))
            .collect();
        let has_server = lines.iter().any(|line| server(line).is_some());
        tracing::debug!("{file} names a server that nodes can reach: {has_server}");
        has_server.then(|| lines.join("\n") + "\n")
    })
}

fn server(line: &str) -> Option<&str> {
    let mut fields = line.split_whitespace();
    fields.next().filter(|field| *field == "nameserver")?;
    fields.next()?.split(['#', ';']).next()
}

/// Returns `true` if nodes can reach `server`. A lab routes only IPv4 to the outside, and each node
/// has its own loopback interface.
fn is_reachable(server: &str) -> bool {
    server
        .parse::<Ipv4Addr>()
        .is_ok_and(|address| !address.is_loopback() && !address.is_unspecified())
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Returns the nodes' `resolv.conf` for a machine whose two resolver files have these contents.
    fn with(first: &str, second: Option<&str>) -> Option<String> {
        settings(|file| {
            let text = if file == FILES[0] {
                Some(first)
            } else {
                second
            };
            text.map(str::to_owned)
        })
    }

    #[test]
    fn loopback_servers_are_left_out() {
        let local = "nameserver 127.0.0.53\noptions edns0\n";
        let both = "search lan\nnameserver 127.0.0.1\nnameserver 192.0.2.53\n";
        let left = Some("search lan\nnameserver 192.0.2.53\n".to_owned());
        assert_eq!(with(both, None), left);
        assert_eq!(with(local, Some(both)), left);
        assert_eq!(with(local, None), None);
    }

    #[test]
    fn ipv6_servers_are_left_out() {
        for server in ["2001:db8::53", "fe80::1%eth0", "::1", "0.0.0.0"] {
            let alone = format!("nameserver {server}\n");
            assert_eq!(settings(|_| Some(alone.clone())), None, "{server}");
            let ipv4 = "nameserver 192.0.2.53\n";
            let both = settings(|_| Some(format!("{alone}{ipv4}")));
            assert_eq!(both.as_deref(), Some(ipv4), "{server}");
        }
    }
}
