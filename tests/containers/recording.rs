//! Checks that a recording follows a container through a restart.

use std::fs;
use std::process::Child;

use super::ci::{DB, shop};
use super::engine::Engine;
use super::{in_own_namespaces, wait_until};

const RESTARTED: &str = ",shop-web-1,shop-db-1,";
const HEALTHY: &str = ",shop-web-1,shop-web-2,";

struct Watch(Child);

impl Drop for Watch {
    fn drop(&mut self) {
        let _ = self.0.kill();
        let _ = self.0.wait();
    }
}

/// Returns the recorded losses of the rows that contain `path`.
fn losses(engine: &Engine, path: &str) -> Vec<String> {
    let text = fs::read_to_string(engine.path("day.csv")).unwrap_or_default();
    text.split_inclusive('\n')
        .filter(|line| line.ends_with('\n') && line.contains(path))
        .map(|line| line.split(',').nth(4).unwrap().to_owned())
        .collect()
}

fn expect_row(engine: &Engine, path: &str, loss: &str) {
    let known = losses(engine, path).len();
    wait_until(
        &format!("a new row with {path} has the loss {loss}"),
        || losses(engine, path)[known..].iter().any(|new| new == loss),
    );
}

#[test]
fn restarted_container_leaves_only_gaps() {
    in_own_namespaces(|| {
        let mut engine = shop();
        let line =
            "watch --containers shop-web-1,shop-web-2,shop-db-1 --every 500ms --append day.csv";
        let _watch = Watch(engine.begin(&line.split(' ').collect::<Vec<_>>()));
        expect_row(&engine, RESTARTED, "0%");
        engine.exit("shop-db-1", 0);
        expect_row(&engine, RESTARTED, "NaN");
        expect_row(&engine, HEALTHY, "0%");
        engine.start("shop-db-1", "10.77.0.9", &DB);
        expect_row(&engine, RESTARTED, "0%");
        let all = losses(&engine, ",shop-");
        assert!(
            all.iter().all(|loss| loss == "0%" || loss == "NaN"),
            "{all:?}"
        );
    });
}
