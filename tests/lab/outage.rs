//! A replay with an outage. A stall of the machine fails it, so `tests/run` uses virtual time.

use longhaul_harness::accuracy;
use serde_json::Value;

use super::user::User;

#[test]
fn replay_passes_an_outage_and_names_it() {
    let user = User::all().pop().unwrap();
    user.write("trace.csv", "time,from,to,delay,rate\n0s,b,a,20ms,10mbit\n0s,a,b,20ms,10mbit\n1s,a,b,20ms,0bit\n2s,a,b,20ms,10mbit\n");
    let command = ["replay", "--lab", "--measure", "trace.csv"];
    let options = ["--tolerance", accuracy::tolerance(), "--output", "out"];
    let printed = user.succeed(&[command, options].concat());
    let text = std::fs::read_to_string(user.folder().join("out/replay.json")).unwrap();
    let result: Value = text.parse().unwrap();
    assert!(
        printed.contains(
            "not judged: delay while probes queue on 1 path, rate on 2 paths, outages on 1 path"
        ),
        "{printed}"
    );
    assert_eq!(result["summary"]["not_judged"][2]["what"], "outages");
}
