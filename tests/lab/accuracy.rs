//! Tests that each backend delays packets as the matrix specifies.

use std::fs;

use longhaul_harness::accuracy::{self, MAX_VIRTUAL_LINE_ERROR_MS, MAX_VIRTUAL_NETEM_ERROR_MS};
use longhaul_harness::skip_without_namespaces;
use serde_json::Value;

use super::ping::assert_round_trip;
use super::user::User;

const NODES: [&str; 3] = ["a", "b", "c"];
const MATRIX: &str = ",a,b,c\na,0,0.25,20.125\nb,3,0,125\nc,8.5,50,0\n";
/// The values of [`MATRIX`], repeated here so that the expected delays do not depend on longhaul's
/// parser.
const DELAYS_MS: [[f64; 3]; 3] = [[0.0, 0.25, 20.125], [3.0, 0.0, 125.0], [8.5, 50.0, 0.0]];
const PROBES: usize = 200;

#[test]
fn probe_delays_match_matrix() {
    skip_without_namespaces!();
    for user in User::all() {
        user.write("net.csv", MATRIX);
        let backend = verify(&user, "auto");
        if std::env::var_os("LONGHAUL_UML").is_some() {
            if user.is_other() {
                assert_eq!(backend, "userspace");
                assert_eq!(verify(&user, "netem"), "netem");
            } else {
                assert_eq!(backend, "netem");
            }
        }
        if backend == "netem" {
            assert_eq!(verify(&user, "userspace"), "userspace");
        }
    }
}

#[test]
fn ping_times_match_matrix() {
    skip_without_namespaces!();
    let user = User::all().remove(0);
    user.write("net.csv", MATRIX);
    for backend in ["auto", "userspace"] {
        user.succeed(&["lab", "up", "net.csv", "--backend", backend, "--detach"]);
        assert_round_trip(&user, ("a", "b"), 3.25);
        assert_round_trip(&user, ("c", "a"), 28.625);
        user.succeed(&["lab", "down"]);
    }
}

/// Runs `longhaul verify`, checks the raw samples, and returns the backend that was used.
fn verify(user: &User, backend: &str) -> String {
    let command = format!(
        "verify net.csv --backend {backend} --output {backend} --probes {PROBES} --interval 5ms \
         --tolerance {}",
        accuracy::tolerance()
    );
    user.succeed(&command.split(' ').collect::<Vec<_>>());
    let folder = user.folder().join(backend);
    let run: Value = serde_json::from_slice(&fs::read(folder.join("run.json")).unwrap()).unwrap();
    let chosen = run["backends"][0]["backend"].as_str().unwrap();
    let samples = fs::read_to_string(folder.join("samples.csv")).unwrap();
    for (from, row) in NODES.iter().zip(DELAYS_MS) {
        for (to, intended) in NODES.iter().zip(row).filter(|(to, _)| *to != from) {
            let path = format!("as {}: {from} to {to} by {chosen}", user.name());
            let delays = one_way_delays(&samples, from, to);
            assert_eq!(delays.len(), PROBES, "{path}");
            accuracy::assert_minimum(&path, intended, delays[0]);
            if accuracy::time_is_virtual() {
                let max_error = match chosen {
                    "netem" => MAX_VIRTUAL_NETEM_ERROR_MS,
                    _ => MAX_VIRTUAL_LINE_ERROR_MS,
                };
                accuracy::assert_within(&path, intended, delays[PROBES - 1], max_error);
            }
            println!(
                "{path}: {intended} ms, {} to {} ms",
                delays[0],
                delays[PROBES - 1]
            );
        }
    }
    chosen.to_owned()
}

/// Returns the delays of one path in `samples.csv`, in ascending order.
fn one_way_delays(samples: &str, from: &str, to: &str) -> Vec<f64> {
    let prefix = format!("{from},{to},");
    let mut delays: Vec<f64> = samples
        .lines()
        .filter(|line| line.starts_with(&prefix))
        .filter_map(|line| line.split(',').nth(4)?.parse().ok())
        .collect();
    delays.sort_by(f64::total_cmp);
    delays
}
