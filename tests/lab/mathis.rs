//! Compares TCP Reno under the default loss with the model of Mathis, Semke, Mahdavi and Ott
//! (1997).

use serde_json::Value;

use super::{run, users};

/// Payload of a full TCP packet with timestamps.
const PACKET_BITS: f64 = 1_448.0 * 8.0;

/// Sends until about `losses` packets are lost, for each of two round-trip times. The relative
/// standard deviation of the throughput is about 0.5 / √`losses`.
fn assert_follows_formula(percent: f64, losses: f64) {
    let user = users().swap_remove(0);
    let loss = percent / 100.0;
    user.write(
        "net.yaml",
        &format!("apiVersion: longhaul/v1\nmatrix: net.csv\nseed: 1\npaths: [{{from: a, loss: {percent}%}}]\n"),
    );
    for delay_ms in [20_u32, 50] {
        user.write("net.csv", &format!("a,b\n0,{delay_ms}\n{delay_ms},0\n"));
        let round_trip = f64::from(2 * delay_ms) / 1e3;
        let packets_per_second = (1.5 / loss).sqrt() / round_trip;
        let seconds = losses / loss / packets_per_second;
        // The formula does not cover the overshoot of slow start.
        let warm_up = 200.0 * round_trip;
        let script = format!(
            "longhaul lab exec b -- iperf3 --server --one-off -i 0 > /dev/null &
             sleep 0.5
             longhaul lab exec a -- iperf3 -4 --client b --json -i 0 -C reno -O {warm_up:.0} -t {seconds:.0}"
        );
        let arguments = [
            "lab",
            "run",
            "net.yaml",
            "--virtual",
            "--",
            "sh",
            "-ec",
            &script,
        ];
        let [json, _] = run(&user, &arguments, 0);
        let report: Value = serde_json::from_str(&json).unwrap();
        let measured = report["end"]["sum_received"]["bits_per_second"]
            .as_f64()
            .unwrap();
        let ratio = measured / (packets_per_second * PACKET_BITS);
        assert!(
            (0.8..=1.2).contains(&ratio),
            "{ratio:.2} times the formula at a round trip of {round_trip} s"
        );
    }
}

#[test]
fn reno_loses_one_in_a_hundred() {
    assert_follows_formula(1.0, 200.0);
}

#[test]
fn reno_loses_one_in_a_thousand() {
    assert_follows_formula(0.1, 150.0);
}

#[test]
fn reno_loses_one_in_ten_thousand() {
    assert_follows_formula(0.01, 100.0);
}
