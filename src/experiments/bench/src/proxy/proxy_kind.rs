//! The proxies to compare, configured as similarly as possible.

use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::process::Command;

use super::server_process::{ServerProcess, free_address};
use crate::setup::node_commands::find_program;

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum ProxyKind {
    /// No proxy: requests go directly to the service.
    Direct,
    Longhaul,
    Nginx,
    Haproxy,
}

impl ProxyKind {
    pub(super) const ALL: [Self; 4] = [Self::Direct, Self::Longhaul, Self::Nginx, Self::Haproxy];

    pub(super) const fn name(self) -> &'static str {
        match self {
            Self::Direct => "no proxy",
            Self::Longhaul => "longhaul",
            Self::Nginx => "nginx",
            Self::Haproxy => "HAProxy",
        }
    }

    /// Returns the program's name, which is also its Debian package.
    pub(super) const fn program(self) -> &'static str {
        match self {
            Self::Direct | Self::Longhaul => "longhaul",
            Self::Nginx => "nginx",
            Self::Haproxy => "haproxy",
        }
    }

    pub(super) fn is_installed(self) -> bool {
        matches!(self, Self::Direct | Self::Longhaul) || find(self.program()).is_some()
    }

    /// Starts the proxy in front of `services`, with its files in `folder`.
    pub(super) fn start(
        self,
        folder: &Path,
        services: &[SocketAddr],
        policy: &str,
    ) -> anyhow::Result<ServerProcess> {
        let folder = folder.join(self.program());
        std::fs::create_dir_all(&folder)?;
        match self {
            Self::Direct => ServerProcess::service("alone"),
            Self::Longhaul => longhaul(&folder, services, policy),
            Self::Nginx => nginx(&folder, services),
            Self::Haproxy => haproxy(&folder, services),
        }
    }
}

/// Finds a program, also in `/usr/sbin`, which is not on a Debian user's `PATH`.
fn find(program: &str) -> Option<PathBuf> {
    let file = Path::new("/usr/sbin").join(program);
    if file.is_file() {
        Some(file)
    } else {
        find_program(program)
    }
}

/// Returns the standalone `longhaul-proxy` if it is next to this program. Nodes run that binary,
/// which is much smaller and uses less memory.
pub(super) fn own_program() -> Option<PathBuf> {
    let program = std::env::current_exe()
        .ok()?
        .with_file_name("longhaul-proxy");
    program.is_file().then_some(program)
}

fn longhaul(folder: &Path, services: &[SocketAddr], policy: &str) -> anyhow::Result<ServerProcess> {
    let instances = for_each(services, |number, address| {
        format!("  - {{name: i{number}, service: s, address: '{address}'}}\n")
    });
    let instances = format!("apiVersion: longhaul/v1\ninstances:\n{instances}");
    std::fs::write(folder.join("instances.yaml"), instances)?;
    let config = format!(
        "apiVersion: longhaul/v1
listen: 127.0.0.1:0
instances: instances.yaml
services:
  - {{name: s, policy: {policy}}}
"
    );
    let path = folder.join("proxy.yaml");
    std::fs::write(&path, config)?;
    let path = path.to_string_lossy();
    match own_program() {
        Some(program) => ServerProcess::longhaul(Some(&program), &["--config", &path]),
        None => ServerProcess::longhaul(None, &["proxy", "--config", &path]),
    }
}

fn for_each(services: &[SocketAddr], line: impl Fn(usize, &SocketAddr) -> String) -> String {
    services
        .iter()
        .enumerate()
        .map(|(number, service)| line(number, service))
        .collect()
}

fn nginx(folder: &Path, services: &[SocketAddr]) -> anyhow::Result<ServerProcess> {
    let address = free_address()?;
    let servers = for_each(services, |_, service| format!("    server {service};\n"));
    let files = folder.display();
    let config = format!(
        "daemon off;
master_process off;
pid {files}/pid;
error_log {files}/error.log;
events {{ worker_connections 4096; }}
http {{
  access_log off;
  keepalive_requests 100000000;
  client_body_temp_path {files}/a;
  proxy_temp_path {files}/b;
  fastcgi_temp_path {files}/c;
  uwsgi_temp_path {files}/d;
  scgi_temp_path {files}/e;
  tcp_nodelay on;
  upstream services {{
    least_conn;
{servers}    keepalive 64;
    keepalive_requests 100000000;
  }}
  server {{
    listen {address};
    location / {{
      proxy_pass http://services;
      proxy_http_version 1.1;
      proxy_set_header Connection \"\";
      proxy_set_header Host $host;
    }}
  }}
}}
"
    );
    let path = folder.join("nginx.conf");
    std::fs::write(&path, config)?;
    let mut command = Command::new(find("nginx").unwrap_or_default());
    command.arg("-p").arg(folder).arg("-c").arg(&path);
    ServerProcess::other(command, address)
}

fn haproxy(folder: &Path, services: &[SocketAddr]) -> anyhow::Result<ServerProcess> {
    let address = free_address()?;
    let servers = for_each(services, |number, service| {
        format!("  server s{number} {service} pool-max-conn 64\n")
    });
    let config = format!(
        "global
  nbthread 1
  maxconn 4096
defaults
  mode http
  timeout connect 1s
  timeout client 75s
  timeout server 30s
  option http-keep-alive
  http-reuse always
listen services
  bind {address}
  balance leastconn
{servers}"
    );
    let path = folder.join("haproxy.cfg");
    std::fs::write(&path, config)?;
    let mut command = Command::new(find("haproxy").unwrap_or_default());
    command.arg("-db").arg("-f").arg(&path);
    ServerProcess::other(command, address)
}
