//! Tests of `PolicyProcess` with misbehaving programs.

use std::fs;

use super::*;

const SHORT: Duration = Duration::from_millis(300);

fn shell(script: &str, timeout: Duration) -> PolicyProcess {
    let command = ["sh", "-c", script].map(str::to_owned);
    PolicyProcess::start(&command, Path::new("/"), timeout).expect("sh starts")
}

fn ask_and_fail(script: &str, timeout: Duration) -> (ReplyError, ProgramError) {
    let mut process = shell(script, timeout);
    let error = process.ask("{\"atMs\":0}").expect_err("no answer");
    let failure = process.failure(error.clone());
    (error, failure)
}

#[test]
fn ask_returns_one_line() {
    let mut process = shell("while read line; do echo \"<$line>\"; done", REPLY_TIMEOUT);
    assert_eq!(process.ask("a"), Ok("<a>".to_owned()));
    assert_eq!(process.ask("b"), Ok("<b>".to_owned()));
    assert_eq!(
        process.conversation(),
        "→ a\n← <a>\n→ b\n← <b>\n".as_bytes()
    );
    assert_eq!(process.end(), Ok(()));
}

fn process_with_unread_reply() -> PolicyProcess {
    let mut process = shell("while read line; do echo \"<$line>\"; done", REPLY_TIMEOUT);
    assert_eq!(process.ask("a"), Ok("<a>".to_owned()));
    process.tell("no question");
    process
}

#[test]
fn unsolicited_output_is_an_error() {
    let unasked = ReplyError::Wrong(UNSOLICITED_OUTPUT.to_owned());
    let mut process = process_with_unread_reply();
    process.write();
    process.wait(REPLY_TIMEOUT, None);
    assert_eq!(process.ask("b"), Err(unasked.clone()));
    assert_eq!(process_with_unread_reply().end(), Err(unasked));
}

#[test]
fn failure_reports_exit_and_stderr() {
    let (_, error) = ask_and_fail("echo no such module >&2; exit 3", REPLY_TIMEOUT);
    let expected = "`sh -c echo no such module >&2; exit 3` ended with exit code 3 instead of answering\n  question: \
                    {\"atMs\":0}\n  last lines of its standard error:\n    no such module";
    assert_eq!(error.to_string(), expected);
    assert_eq!(
        ask_and_fail("kill -9 $$", REPLY_TIMEOUT).0,
        ReplyError::Ended("was killed by signal 9".to_owned())
    );
    let silent = ask_and_fail("exec sleep 100", SHORT).0;
    assert_eq!(silent, ReplyError::silent(SHORT));
    assert!(silent.to_string().contains("must flush"), "{silent}");
    let closed = ask_and_fail("exec >&-; sleep 100", REPLY_TIMEOUT).0;
    assert_eq!(
        closed,
        ReplyError::Ended("closed its standard output".to_owned())
    );
    let twice = ask_and_fail("read line; printf 'a\\nb\\n'; sleep 100", REPLY_TIMEOUT).0;
    assert!(matches!(twice, ReplyError::Wrong(_)), "{twice:?}");
}

#[test]
fn flooding_or_stalled_program_cannot_block() {
    assert_eq!(
        ask_and_fail("yes | tr -d '\\n'", REPLY_TIMEOUT).0,
        ReplyError::Endless
    );
    let flood = "yes no >&2 & read line; echo answer; wait";
    let mut process = shell(flood, REPLY_TIMEOUT);
    assert_eq!(process.ask("a"), Ok("answer".to_owned()));
    drop(process);
    let mut deaf = shell("exec sleep 100", SHORT);
    let line = "x".repeat(1_000);
    (0..1_000).for_each(|_| deaf.tell(&line));
    assert_eq!(deaf.ask("a"), Err(ReplyError::silent(SHORT)));
    assert!(deaf.stderr_tail.len() <= 2 * STDERR_TAIL_BYTES);
}

#[test]
fn drop_kills_descendants() {
    let folder = tempfile::tempdir().expect("a folder");
    let file = folder.path().join("pid");
    let script = format!(
        "setsid sh -c 'echo $$ > {0}.new; mv {0}.new {0}; exec sleep 1000' & while ! test -e {0}; do sleep 0.01; done; read line; \
         echo started; read line",
        file.display()
    );
    let mut process = shell(&script, REPLY_TIMEOUT);
    assert_eq!(process.ask("a"), Ok("started".to_owned()));
    let pid = fs::read_to_string(&file).expect("its number");
    let status = format!("/proc/{}/environ", pid.trim());
    // The environment reads as empty during `exec`, so wait until `sleep` runs.
    let name = format!("/proc/{}/comm", pid.trim());
    let deadline = Instant::now() + REPLY_TIMEOUT;
    while fs::read(&name).expect("a name") != b"sleep\n"
        || fs::read(&status).expect("an environment").is_empty()
    {
        assert!(Instant::now() < deadline, "`sleep` did not start");
        std::thread::sleep(Duration::from_millis(1));
    }
    assert_eq!(process.end(), Ok(()));
    drop(process);

    // A killed process exits once it is scheduled. It may remain as a zombie, without an
    // environment.
    let deadline = Instant::now() + REPLY_TIMEOUT;
    while fs::read(&status).is_ok_and(|text| !text.is_empty()) {
        assert!(Instant::now() < deadline, "`sleep` was not killed");
        std::thread::sleep(Duration::from_millis(1));
    }
}

fn start_error(word: &str) -> String {
    let failure = PolicyProcess::start(&[word.to_owned()], Path::new("/bin/.."), REPLY_TIMEOUT);
    failure.err().expect("no such program").to_string()
}

#[test]
fn spawn_error_names_missing_program() {
    assert!(start_error("./no-such").starts_with("`./no-such` cannot be started: No such file"));
    assert!(
        start_error("etc").contains("write ./etc"),
        "{}",
        start_error("etc")
    );
}
