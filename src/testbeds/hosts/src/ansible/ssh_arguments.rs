//! Converts ssh command-line arguments into options in `ssh_config` syntax.

const UNSUPPORTED: &str = "has an unsupported ssh argument; write it as `-o NAME=VALUE`";

#[derive(Default)]
pub(super) struct SshArguments {
    options: Vec<(String, String)>,
    /// The value of `-F`, which has no equivalent option.
    pub(super) config_file: Option<String>,
}

impl SshArguments {
    pub(super) fn add_option(&mut self, name: &str, value: &str) {
        self.options.push((name.to_owned(), value.to_owned()));
    }

    pub(super) fn add_key_file(&mut self, file: &str) {
        self.add_option("IdentityFile", &format!("\"{file}\""));
    }

    /// Adds arguments in shell syntax. An error completes a sentence about their setting.
    pub(super) fn add_line(&mut self, line: &str) -> Result<(), &'static str> {
        let words = split_words(line).ok_or("has an unclosed quote; close it")?;
        let mut words = words.iter().map(String::as_str);
        while let Some(word) = words.next() {
            match word {
                "-4" => self.add_option("AddressFamily", "inet"),
                "-6" => self.add_option("AddressFamily", "inet6"),
                "-A" => self.add_option("ForwardAgent", "yes"),
                "-a" => self.add_option("ForwardAgent", "no"),
                "-C" => self.add_option("Compression", "yes"),
                // These affect only the terminal and diagnostics.
                "-q" | "-T" | "-t" | "-tt" | "-v" | "-vv" | "-vvv" | "-x" => {}
                _ => match word.split_at_checked(2).ok_or(UNSUPPORTED)? {
                    (flag, "") => self.add_flag(flag, words.next().ok_or(UNSUPPORTED)?)?,
                    (flag, value) => self.add_flag(flag, value)?,
                },
            }
        }
        Ok(())
    }

    fn add_flag(&mut self, flag: &str, value: &str) -> Result<(), &'static str> {
        match flag {
            "-F" => self.config_file = Some(value.to_owned()),
            "-i" => self.add_key_file(value),
            "-J" => self.add_option("ProxyJump", value),
            "-l" => self.add_option("User", value),
            "-p" => self.add_option("Port", value),
            "-o" => {
                let (name, value) = value.trim().split_once(['=', ' ']).ok_or(UNSUPPORTED)?;
                self.add_option(name, value.trim_start_matches(['=', ' ']));
            }
            _ => return Err(UNSUPPORTED),
        }
        Ok(())
    }

    /// Removes an option, and returns its first value.
    pub(super) fn take_option(&mut self, name: &str) -> Option<String> {
        let (_, value) = self
            .options
            .iter()
            .find(|(own, _)| own.eq_ignore_ascii_case(name))?;
        let value = value.trim_matches('"').to_owned();
        self.options
            .retain(|(own, _)| !own.eq_ignore_ascii_case(name));
        Some(value)
    }

    pub(super) fn into_options(mut self) -> Vec<String> {
        // These speed up Ansible's many logins, and would leave ssh processes behind.
        self.take_option("ControlMaster");
        self.take_option("ControlPersist");
        self.options
            .iter()
            .map(|(name, value)| format!("{name}={value}"))
            .collect()
    }
}

/// Splits a line as Python's `shlex` does. Returns `None` if it ends inside a quote or an escape.
pub(super) fn split_words(line: &str) -> Option<Vec<String>> {
    let mut words = Vec::new();
    let mut word: Option<String> = None;
    let mut quote = None;
    let mut characters = line.chars();
    while let Some(character) = characters.next() {
        if quote.is_none() && character.is_ascii_whitespace() {
            words.extend(word.take());
            continue;
        }
        let text = word.get_or_insert_default();
        match (quote, character) {
            (None, '\'' | '"') => quote = Some(character),
            (Some(open), _) if open == character => quote = None,
            (None | Some('"'), '\\') => {
                let escaped = characters.next()?;
                if quote.is_some() && !matches!(escaped, '"' | '\\') {
                    text.push('\\');
                }
                text.push(escaped);
            }
            _ => text.push(character),
        }
    }
    words.extend(word);
    quote.is_none().then_some(words)
}
