//! A probe's request, and the meaning of its response.

use longhaul_core::sanitize::short;

use super::TIMEOUT;
use crate::credentials::Credentials;
use crate::http_client::{self, HttpError, HttpsClient, Response};

#[derive(Debug, Clone, PartialEq)]
pub enum ProbeSample {
    Answered {
        ms: f64,
        /// The round trip from this machine to the cluster, if `ms` includes it.
        access_ms: f64,
    },
    Failed(String),
    /// A failure that a wrong path, missing credentials or a network policy would also cause.
    Rejected(String),
    /// The API server did not answer, which says nothing about the application.
    Unknown(String),
}

impl ProbeSample {
    pub(crate) fn error(&self) -> Option<&str> {
        match self {
            Self::Answered { .. } => None,
            Self::Failed(why) | Self::Rejected(why) | Self::Unknown(why) => Some(why),
        }
    }
}

#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct ProbeRequest {
    /// The name in messages, and by which results before and after a move are matched.
    pub(crate) name: String,
    pub(crate) url: String,
    /// The expected status. By default, any of 200 to 299.
    pub(crate) status: Option<u16>,
    pub(crate) credentials: Credentials,
}

impl ProbeRequest {
    /// Sends the request directly. The round trip of the TCP handshake is subtracted.
    pub(crate) fn send(&self, https: HttpsClient) -> ProbeSample {
        let result = http_client::get(&self.url, &self.credentials, TIMEOUT, https);
        match self.check(result) {
            Ok(response) => ProbeSample::Answered {
                ms: response
                    .exchange_time
                    .saturating_sub(response.connect_time)
                    .as_secs_f64()
                    * 1e3,
                access_ms: 0.0,
            },
            Err(failure) => failure,
        }
    }

    /// Accepts only the expected status. A redirect usually leads to a login page, which works
    /// without the rest of the application, so it is not followed.
    pub(crate) fn check(
        &self,
        result: Result<Response, HttpError>,
    ) -> Result<Response, ProbeSample> {
        let response = result.map_err(|error| match error {
            HttpError::Timeout(_) | HttpError::Body(_) => ProbeSample::Failed(error.to_string()),
            _ => ProbeSample::Rejected(error.to_string()),
        })?;
        let status = response.status;
        if self
            .status
            .map_or((200..300).contains(&status), |expected| expected == status)
        {
            return Ok(response);
        }
        let detail = match (&response.location, self.status) {
            (_, Some(expected)) => format!("instead of {expected}"),
            (Some(location), None) => {
                // The API server puts the path of its proxy before the application's.
                let target = location
                    .split_once("/proxy/")
                    .map_or(location.clone(), |(_, path)| format!("/{path}"));
                format!(
                    "redirects to {}; probe a path that does the work itself, with credentials if it needs a login",
                    short(&self.credentials.redact(&target), 100)
                )
            }
            (None, None) => {
                let body = String::from_utf8_lossy(&response.body);
                // The API server's proxy reports a failed connection as a `Status` object.
                let object: serde_json::Value =
                    longhaul_core::json::from_str(&body).unwrap_or_default();
                short(
                    &self
                        .credentials
                        .redact(object["message"].as_str().unwrap_or(body.trim())),
                    200,
                )
            }
        };
        let why = format!("status {status} {detail}");
        Err(if status < 500 {
            ProbeSample::Rejected(why)
        } else {
            ProbeSample::Failed(why)
        })
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use std::io::{BufRead, BufReader, Write};
    use std::net::TcpListener;

    use super::*;
    use crate::credentials::parse_headers;
    use crate::curl_client;

    #[test]
    fn only_the_expected_status_is_an_answer() {
        let listener = TcpListener::bind("127.0.0.1:0").unwrap();
        let url = format!("http://{}/", listener.local_addr().unwrap());
        let server = std::thread::spawn(move || {
            for mut stream in listener.incoming().take(4).flatten() {
                let lines = BufReader::new(&stream).lines().map(Result::unwrap);
                let head: String = lines.take_while(|line| !line.is_empty()).collect();
                let status = if head.contains("user=1") {
                    "200 OK"
                } else {
                    "302 Found\r\nLocation: /login"
                };
                write!(stream, "HTTP/1.1 {status}\r\nContent-Length: 0\r\n\r\n").unwrap();
            }
        });
        let mut request = ProbeRequest {
            url,
            ..ProbeRequest::default()
        };
        for (headers, status, expected) in [
            ("", None, "redirects to /login"),
            ("", Some(302), "Answered"),
            ("Cookie: user=1", None, "Answered"),
            ("Cookie: user=1", Some(204), "200 instead of 204"),
        ] {
            request.credentials.headers = parse_headers(headers).unwrap();
            request.status = status;
            let sample = format!("{:?}", request.send(curl_client::get));
            assert!(sample.contains(expected), "{sample}");
        }
        server.join().unwrap();
        "http://127.0.0.1:0/".clone_into(&mut request.url);
        let sample = request.send(curl_client::get);
        assert!(
            matches!(&sample, ProbeSample::Rejected(why) if why.contains("cannot connect")),
            "{sample:?}"
        );
    }
}
