//! Tests of [`LiveBalancer`] with fast, slow and broken programs.

use std::path::Path;
use std::thread;
use std::time::Instant;

use rand::SeedableRng;

use super::*;
use crate::policy_process::REPLY_TIMEOUT;

const QOS: Qos = Qos {
    within: Span::from_millis(80),
    at_least: 0.9,
    window: Span::from_secs(10),
};

fn config(script: &str) -> LiveBalancerConfig {
    LiveBalancerConfig {
        command: ["sh", "-c", script].map(str::to_owned).to_vec(),
        folder: PathBuf::from("/"),
        node: "Paris".to_owned(),
        parameters: Vec::new(),
        pace: TimeScaling::default(),
    }
}

/// Starts a shell script as the balancer of a node that is far from instance `i1` and near `i2`.
fn live(script: &str) -> LiveBalancer {
    let mut live = LiveBalancer::start(&config(script), QOS, 1, ChaCha8Rng::seed_from_u64(1));
    // Use a long timeout, so that a busy machine cannot fail the test.
    live.reply_timeout = REPLY_TIMEOUT;
    for (number, name, ms) in [(1, "i1", 20), (2, "i2", 3)] {
        live.name(InstanceId(number), name);
        live.add(
            Moment::START,
            InstanceId(number),
            Some(Rtt::from_millis(ms)),
        );
    }
    live
}

fn pick(live: &mut LiveBalancer, request: u64) -> u32 {
    let picked = live.pick(Moment::START, RequestId(request));
    picked.expect("there are instances").0
}

fn questions(live: &LiveBalancer) -> Questions {
    live.questions().expect("it is a program")
}

#[test]
fn late_reply_falls_back_to_nearest_instance() {
    let script = "read hello; echo '{\"ready\":true,\"asks\":\"picks\"}'; read add; read pick; echo '{\"instance\":\"i1\"}'; \
                  read pick; sleep 0.2; echo '{\"instance\":\"i1\"}'; read pick; echo '{\"instance\":\"i1\"}'; read end";
    let mut live = live(script);
    assert_eq!(pick(&mut live, 1), 1);
    live.reply_timeout = Duration::from_millis(1);
    assert_eq!(pick(&mut live, 2), 2);
    assert_eq!(pick(&mut live, 3), 2, "it still thinks");
    assert_eq!((questions(&live).asked, questions(&live).late), (3, 2));
    // Once the late reply has arrived, the program is queried again.
    let deadline = Instant::now() + REPLY_TIMEOUT;
    while live
        .connection
        .as_ref()
        .expect("it speaks")
        .is_behind(live.reply_timeout)
        && Instant::now() < deadline
    {
        thread::sleep(Duration::from_millis(1));
    }
    live.reply_timeout = REPLY_TIMEOUT;
    assert_eq!(pick(&mut live, 4), 1);
}

#[test]
fn queries_are_pipelined() {
    let script = "read hello; echo '{\"ready\":true,\"asks\":\"picks\"}'; read add; read a; read b; read c; \
                  for i in 1 2 1; do echo '{\"instance\":\"i'$i'\"}'; done; read end";
    let mut live = live(script);
    let (sender, answers) = channel();
    for request in 1..=3 {
        let sender = sender.clone();
        live.ask(Moment::START, RequestId(request), move |line| {
            drop(sender.send((request, line)));
        });
    }
    let answers: Vec<(u64, String)> = (0..3)
        .map(|_| answers.recv_timeout(REPLY_TIMEOUT).expect("an answer"))
        .collect();
    live.remove(Moment::START, InstanceId(1));
    // Replies stay valid however late they are used.
    live.reply_timeout = Duration::ZERO;
    let chosen: Vec<_> = answers
        .into_iter()
        .map(|(request, line)| (request, live.choose(Some(&line))))
        .collect();
    // The first instance was removed meanwhile, which is not the program's fault.
    let second = Some(InstanceId(2));
    assert_eq!(chosen, [(1, second), (2, second), (3, second)]);
    assert_eq!(questions(&live).failure, None);
}

fn read_file(folder: &Path, name: &str) -> String {
    std::fs::read_to_string(folder.join(name)).expect("written")
}

#[test]
fn program_sees_plan_time() {
    let folder = tempfile::tempdir().expect("a folder");
    let script = "read hello; echo \"$hello\" > hello; echo '{\"ready\":true,\"asks\":\"weights\",\"everyMs\":1000}'; \
                  read add; read question; echo \"$add$question\" > said; echo '{\"weights\":{\"i1\":1}}'; read end";
    let config = LiveBalancerConfig {
        folder: folder.path().to_owned(),
        pace: TimeScaling::new(0.25).expect("a pace"),
        ..config(script)
    };
    let mut live = LiveBalancer::start(&config, QOS, 1, ChaCha8Rng::seed_from_u64(1));
    live.reply_timeout = REPLY_TIMEOUT;
    assert_eq!(live.interval(), Some(Span::from_secs(4)));
    live.name(InstanceId(1), "i1");
    live.add(Moment::START, InstanceId(1), Some(Rtt::from_millis(20)));
    live.maintain(Moment::from_millis(400));
    let deadline = Instant::now() + REPLY_TIMEOUT;
    while live.awaits_weights && Instant::now() < deadline {
        live.take_weights();
        thread::sleep(Duration::from_millis(1));
    }
    let hello = read_file(folder.path(), "hello");
    assert!(hello.contains("\"withinMs\":20,"), "{hello}");
    let expected = "{\"atMs\":100,\"node\":\"Paris\",\"add\":{\"i1\":5}}{\"atMs\":100,\"node\":\"Paris\",\"done\":{}}\n";
    assert_eq!(read_file(folder.path(), "said"), expected);
}

#[test]
fn weights_persist_after_program_exits() {
    let script = "read hello; echo '{\"ready\":true,\"asks\":\"weights\",\"everyMs\":1000}'; read add; read done; \
                  echo '{\"weights\":{\"i1\":1}}'; read done; exit 3";
    let mut live = live(script);
    assert_eq!(live.interval(), Some(Span::from_secs(1)));
    pick(&mut live, 1);
    let deadline = Instant::now() + REPLY_TIMEOUT;
    while live.weights()[0].1 < 1.0 && Instant::now() < deadline {
        live.take_weights();
        thread::sleep(Duration::from_millis(1));
    }
    let weights = live.weights();
    assert_eq!(weights, [(InstanceId(1), 1.0), (InstanceId(2), 0.0)]);
    live.maintain(Moment::START);
    while questions(&live).failure.is_none() && Instant::now() < deadline {
        thread::sleep(Duration::from_millis(1));
    }
    let failure = questions(&live).failure.expect("it has ended");
    assert!(failure.contains("ended with exit code 3"), "{failure}");
    let conversation = questions(&live).conversation.expect("it is kept");
    assert!(conversation.starts_with("→ {\"hello\""), "{conversation}");
    assert!(
        conversation.contains("\n← {\"weights\":{\"i1\":1}}\n→ "),
        "{conversation}"
    );
    assert_eq!(live.weights(), weights);
}
