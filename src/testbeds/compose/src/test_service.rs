//! Recognises the services that a test command runs itself. Performs no I/O.

use std::collections::BTreeSet;
use std::ffi::OsString;

/// Returns those of `services` that `command` runs to completion with their own command.
pub(super) fn run_by(command: &[OsString], services: &BTreeSet<String>) -> BTreeSet<String> {
    let line = command
        .join(" ".as_ref())
        .to_string_lossy()
        .replace("--exit-code-from=", "--exit-code-from ");
    let found = line.split([';', '&', '|', '\n']).filter_map(|part| {
        let words: Vec<&str> = part
            .split_whitespace()
            .skip_while(|word| !word.ends_with("compose"))
            .collect();
        let after = |mark| {
            words
                .iter()
                .position(|word| *word == mark)
                .map(|index| &words[index + 1..])
        };
        if let Some(rest) = after("--exit-code-from") {
            return rest.first().copied();
        }
        let (service, options) = after("run")?.split_last()?;
        let is_plain = options.iter().all(|word| {
            !word.starts_with("--entrypoint")
                && (word.starts_with('-') || word.contains(['=', ':']))
        });
        is_plain.then_some(*service)
    });
    found
        .filter_map(|name| services.get(name).cloned())
        .collect()
}

/// Programs that run another one and pass on its exit code.
const LAUNCHERS: [&str; 6] = ["env", "nice", "nohup", "sudo", "time", "timeout"];

/// Returns `true` if `command` calls Compose directly or through a launcher, so that no script can
/// have handled the failure of a container.
pub fn is_compose(command: &[OsString]) -> bool {
    let mut words = command
        .iter()
        .map(|word| word.to_string_lossy())
        .skip_while(|word| is_launcher_word(word))
        .take(2);
    words.any(|word| {
        word == "compose" || word.ends_with("docker-compose") || word.ends_with("podman-compose")
    })
}

/// Returns `true` for a launcher, and for the options, numbers and assignments that follow one.
fn is_launcher_word(word: &str) -> bool {
    let name = word.rsplit('/').next().unwrap_or(word);
    LAUNCHERS.contains(&name)
        || word.contains('=')
        || word.starts_with(|first: char| first == '-' || first.is_ascii_digit())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn compose_is_found_behind_launchers_but_not_behind_scripts() {
        for (command, expected) in [
            ("docker compose run tests", true),
            ("/usr/bin/env A=b podman-compose run tests", true),
            ("sudo -E timeout -k 5 10m docker compose run tests", true),
            ("./retry docker compose run tests", false),
            ("timeout 60 make test compose", false),
        ] {
            let words: Vec<_> = command.split(' ').map(OsString::from).collect();
            assert_eq!(is_compose(&words), expected, "{command}");
        }
    }

    #[test]
    fn only_a_service_with_its_own_command_is_left_to_the_test() {
        let services = ["tests".to_owned(), "api".to_owned()].into();
        for (command, expected) in [
            ("docker compose up --exit-code-from tests", Some("tests")),
            ("docker-compose up --exit-code-from=tests db", Some("tests")),
            (
                "sh -c make && docker compose run --rm -e A=b tests; true",
                Some("tests"),
            ),
            ("docker compose run api pytest tests", None),
            ("docker compose run --entrypoint=check api", None),
            ("npm run tests", None),
        ] {
            assert_eq!(
                run_by(&[command.into()], &services)
                    .first()
                    .map(String::as_str),
                expected,
                "{command}"
            );
        }
    }
}
