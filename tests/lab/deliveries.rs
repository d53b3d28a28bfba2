//! Tests that seeded programs see the same under `wrap` as in a lab of two nodes.

use longhaul_harness::{programs, root_or_skip};

use super::user::{User, describe};

/// Root reaches the other host through the kernel, and an ordinary user through `pasta`.
#[test]
fn no_data_is_lost_with_the_server_in_any_place() {
    if !root_or_skip() {
        return;
    }
    programs::require("pasta");
    for (uid, seeds) in [("0", ["1", "2", "3"]), ("1000", ["1", "4", "5"])] {
        let root = User::all().remove(0);
        root.write("deliveries.py", include_str!("deliveries.py"));
        root.write("deliveries.sh", include_str!("deliveries.sh"));
        let output = root
            .command_for("unshare")
            .args(["--net", "--mount-proc", "--pid", "--kill-child"])
            .args(["bash", "deliveries.sh", uid])
            .args(seeds)
            .output()
            .unwrap();
        assert_eq!(
            String::from_utf8_lossy(&output.stdout),
            "lab agrees\ninside agrees\nmachine agrees\nfar agrees\n",
            "uid {uid}: {}",
            describe(&output)
        );
    }
}
