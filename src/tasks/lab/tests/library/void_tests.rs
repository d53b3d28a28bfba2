//! Tests that a lab fails a test which proves nothing.

use std::panic::{AssertUnwindSafe, catch_unwind};

use longhaul_harness::skip_without_namespaces;
use longhaul_lab::{Error, Impairment, Lab};

use super::{builder, ms};

type Test = fn(&Lab);

fn start() -> Lab {
    let delayed = builder().require_traffic(true).nodes(["a", "b"]);
    delayed.delay("a", "b", ms(5)).start().unwrap()
}

fn send(lab: &Lab) {
    let _listener = lab.node("b").tcp_listener(80).unwrap();
    lab.node("a").tcp_connect("b", 80).unwrap();
}

fn cut(lab: &Lab) {
    lab.partition(["a"], ["b"]).unwrap();
}

fn slow_down(lab: &Lab) {
    let slower = Impairment::new().delay(ms(9));
    lab.impair("a", "b", &slower).unwrap();
}

fn remove_delays(lab: &Lab) {
    let mut delete = lab.node("a").command("sh");
    delete.args(["-c", "PATH=$PATH:/usr/sbin:/sbin; ip link delete lh0"]);
    assert!(delete.status().unwrap().success());
}

#[test]
fn void_test_gets_an_error_or_a_panic() {
    skip_without_namespaces!();
    let cases: [(Test, _); 4] = [
        (|_| {}, "no packet was delayed"),
        (cut, "met no traffic"),
        (slow_down, "met no traffic"),
        (remove_delays, "delays were missing"),
    ];
    for (test, finding) in cases {
        let lab = start();
        test(&lab);
        let error = lab.finish().unwrap_err();
        assert!(matches!(error, Error::Void(_)), "{error}");
        assert!(error.to_string().contains(finding), "{error}");
    }

    let lab = start();
    let panic = catch_unwind(AssertUnwindSafe(|| drop(lab))).unwrap_err();
    let message: &String = panic.downcast_ref().unwrap();
    assert!(message.contains("require_traffic"), "{message}");
}

#[test]
fn only_the_marked_fault_may_be_idle() {
    skip_without_namespaces!();
    for has_second_fault in [false, true] {
        let lab = start();
        lab.allow_idle(|lab| lab.partition(["a"], ["b"])).unwrap();
        lab.heal().unwrap();
        send(&lab);
        if has_second_fault {
            lab.hang(["a"], ["b"]).unwrap();
        }
        assert_eq!(lab.finish().is_err(), has_second_fault);
    }
}
