//! Reads credentials from a Kubernetes Secret, or from a directory with the same files.

use std::collections::BTreeMap;
use std::fmt;
use std::fs::{self, File};
use std::io::{self, Read};
use std::path::Path;

use base64::prelude::{BASE64_STANDARD, Engine};
use hyper::header::{AUTHORIZATION, HeaderMap, HeaderName, HeaderValue};
use serde_json::Value;

use longhaul_core::sanitize::excerpt;

use crate::api::{ApiClient, ApiError, SECRETS, find};

const KEYS: [&str; 7] = [
    "headers", "token", "username", "password", "ca.crt", "tls.crt", "tls.key",
];

/// The size limit of a Secret.
const MAX_FILE_BYTES: u64 = 1 << 20;
/// Shorter values, such as the tenant `1`, occur in any message by chance.
const MIN_SECRET_BYTES: usize = 4;

#[derive(Clone, Default, PartialEq, Eq)]
pub struct Credentials {
    pub headers: HeaderMap,
    /// The authorities of the server's certificate, as PEM.
    pub authorities: Option<String>,
    /// The client's certificate and its key, as PEM.
    pub identity: Option<(String, String)>,
}

impl fmt::Debug for Credentials {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Credentials").finish_non_exhaustive()
    }
}

/// Unusable credentials. No message repeats the content of a file.
#[derive(Debug, thiserror::Error)]
pub enum CredentialsError {
    #[error("expected a directory with files such as `token`: {0}")]
    Directory(io::Error),
    #[error("cannot read `{0}`: {1}")]
    Read(&'static str, io::Error),
    #[error("found no credentials; add `token`, `username` and `password`, `headers` or `ca.crt`")]
    Empty,
    #[error("`{0}` and `{1}` must be provided together; add the missing file")]
    Incomplete(&'static str, &'static str),
    #[error("the file `token` must contain only the token, without `Bearer`")]
    Token,
    #[error("line {0} of `headers` is malformed; expected `Name: value`")]
    Header(usize),
    #[error("provide only one of `token`, `username` and the `Authorization` header")]
    Ambiguous,
    #[error("the namespace has no such Secret")]
    NoSecret,
    #[error("unknown key `{}`; expected one of: {}", excerpt(.0), KEYS.join(", "))]
    UnknownKey(String),
    #[error(transparent)]
    Api(#[from] ApiError),
}

impl Credentials {
    pub(crate) fn read(directory: &Path) -> Result<Self, CredentialsError> {
        fs::read_dir(directory).map_err(CredentialsError::Directory)?;
        let mut files = BTreeMap::new();
        for name in KEYS {
            files.extend(read(directory, name)?.map(|text| (name, text)));
        }
        Self::parse(files)
    }

    pub fn from_secret(
        api: &dyn ApiClient,
        namespace: &str,
        name: &str,
    ) -> Result<Self, CredentialsError> {
        let secret: Value =
            find(api, SECRETS.named(Some(namespace), name))?.ok_or(CredentialsError::NoSecret)?;
        let mut files = BTreeMap::new();
        for (key, value) in secret["data"].as_object().into_iter().flatten() {
            let name = KEYS
                .into_iter()
                .find(|name| name == key)
                .ok_or_else(|| CredentialsError::UnknownKey(key.clone()))?;
            let text = value
                .as_str()
                .and_then(|encoded| String::from_utf8(BASE64_STANDARD.decode(encoded).ok()?).ok())
                .ok_or_else(|| CredentialsError::Read(name, io::ErrorKind::InvalidData.into()))?;
            files.insert(name, text);
        }
        Self::parse(files)
    }

    fn parse(mut files: BTreeMap<&str, String>) -> Result<Self, CredentialsError> {
        for text in files.values_mut() {
            text.truncate(text.trim_end_matches(['\r', '\n']).len());
        }
        let mut headers = parse_headers(&files.remove("headers").unwrap_or_default())?;
        if let Some(token) = files.remove("token") {
            authorize(&mut headers, "Bearer", token.trim())?;
        }
        match (files.remove("username"), files.remove("password")) {
            (Some(name), Some(password)) => {
                let pair = BASE64_STANDARD.encode(format!("{name}:{password}"));
                authorize(&mut headers, "Basic", &pair)?;
            }
            (None, None) => {}
            _ => return Err(CredentialsError::Incomplete("username", "password")),
        }
        let identity = match (files.remove("tls.crt"), files.remove("tls.key")) {
            (Some(certificate), Some(key)) => Some((certificate, key)),
            (None, None) => None,
            _ => return Err(CredentialsError::Incomplete("tls.crt", "tls.key")),
        };
        let credentials = Self {
            headers,
            authorities: files.remove("ca.crt"),
            identity,
        };
        if credentials.headers.is_empty() && !credentials.has_certificates() {
            return Err(CredentialsError::Empty);
        }
        Ok(credentials)
    }

    pub(crate) fn has_certificates(&self) -> bool {
        self.authorities.is_some() || self.identity.is_some()
    }

    /// Returns `true` if a request would show secret headers to a server whose certificate no
    /// authority of these credentials checks.
    pub(crate) fn lacks_authority(&self) -> bool {
        let has_secrets = self.headers.keys().any(|name| name != hyper::header::HOST);
        has_secrets && self.authorities.is_none()
    }

    /// Removes the values of the headers from a server's message, which may repeat the request.
    pub(crate) fn redact(&self, message: &str) -> String {
        self.headers
            .values()
            .filter_map(|value| value.to_str().ok())
            .flat_map(str::split_whitespace)
            .filter(|word| word.len() >= MIN_SECRET_BYTES)
            .fold(message.to_owned(), |text, word| text.replace(word, "***"))
    }
}

/// Returns the text of a file, or `None` if it does not exist.
fn read(directory: &Path, name: &'static str) -> Result<Option<String>, CredentialsError> {
    let text = File::open(directory.join(name))
        .and_then(|file| io::read_to_string(file.take(MAX_FILE_BYTES + 1)));
    match text {
        Ok(text) if text.len() as u64 > MAX_FILE_BYTES => Err(CredentialsError::Read(
            name,
            io::ErrorKind::FileTooLarge.into(),
        )),
        Ok(text) => Ok(Some(text)),
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(None),
        Err(error) => Err(CredentialsError::Read(name, error)),
    }
}

fn authorize(headers: &mut HeaderMap, scheme: &str, token: &str) -> Result<(), CredentialsError> {
    if token.split_whitespace().count() != 1 {
        return Err(CredentialsError::Token);
    }
    let value = sensitive(&format!("{scheme} {token}")).ok_or(CredentialsError::Token)?;
    match headers.try_insert(AUTHORIZATION, value) {
        Ok(None) => Ok(()),
        _ => Err(CredentialsError::Ambiguous),
    }
}

fn sensitive(text: &str) -> Option<HeaderValue> {
    let mut value = HeaderValue::from_str(text).ok()?;
    value.set_sensitive(true);
    (text.is_ascii() && !text.is_empty()).then_some(value)
}

/// Parses lines of the form `Name: value`.
pub fn parse_headers(text: &str) -> Result<HeaderMap, CredentialsError> {
    let mut headers = HeaderMap::new();
    for (line, number) in text.lines().zip(1..) {
        if !line.trim().is_empty() {
            let (name, value) = parse_header(line).ok_or(CredentialsError::Header(number))?;
            headers
                .try_append(name, value)
                .map_err(|_| CredentialsError::Header(number))?;
        }
    }
    Ok(headers)
}

fn parse_header(line: &str) -> Option<(HeaderName, HeaderValue)> {
    let (name, value) = line.split_once(':')?;
    Some((name.trim().parse().ok()?, sensitive(value.trim())?))
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use proptest::prelude::*;

    use super::*;

    #[test]
    fn secret_headers_need_an_authority() {
        for (files, expected) in [
            (&[("token", "sesame")][..], true),
            (&[("headers", "X-Key: sesame")], true),
            (&[("token", "sesame"), ("ca.crt", "pem")], false),
            (&[("headers", "Host: shop")], false),
        ] {
            let texts = files.iter().map(|(name, text)| (*name, (*text).to_owned()));
            let credentials = Credentials::parse(texts.collect()).unwrap();
            assert_eq!(credentials.lacks_authority(), expected, "{files:?}");
        }
    }

    proptest! {
        #[test]
        fn header_values_are_kept_and_never_shown(noise in "[ -~]{0,12}") {
            let value = format!("secret{noise}secret");
            let headers = parse_headers(&format!("\r\nX-Key: {value}\r\n")).unwrap();
            prop_assert_eq!(&headers["x-key"], &value);
            let credentials = Credentials { headers, ..Credentials::default() };
            let shown = format!("{credentials:?} {}", credentials.redact(&value));
            prop_assert!(!shown.contains("secret"), "{}", shown);
        }
    }
}
