//! Classifies failures below HTTP by inspecting kube's error chain.

use std::error::Error as StdError;

use maint_core::matrix::classify::one_line;

/// How rustls describes a server that has stopped. HTTP/2 passes on only this text, which ends with a link to a manual.
const CLOSED_WITHOUT_NOTICE: &str = "peer closed connection without sending TLS close_notify";

/// Why a request has no response.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Failure {
    /// The kind of failure.
    pub class: FailureClass,
    /// The texts of all causes, outermost first.
    pub detail: String,
}

/// maint can neither impersonate a service account nor get its token, so nothing was probed.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("cannot act as service account {account}: {why}")]
pub struct NoToken {
    /// `namespace/name`
    pub account: String,
    /// The cause.
    pub why: String,
}

/// The kind of a failure below HTTP.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum FailureClass {
    /// The connection timed out.
    Timeout,
    /// The certificate is trusted but does not contain the address.
    TlsName,
    /// Any other TLS failure.
    Tls,
    /// Credentials could not be loaded, so nothing was sent.
    Credentials,
    /// The connection was refused, reset or closed, or routing or name resolution failed.
    Connection,
}

/// Classifies a client error.
pub fn classify(error: &kube::Error) -> Failure {
    let mut class = match error {
        kube::Error::Auth(_) => FailureClass::Credentials,
        _ => FailureClass::Connection,
    };
    let mut texts: Vec<String> = Vec::new();
    let mut next: Option<&(dyn StdError + 'static)> = Some(error);
    while let Some(cause) = next {
        let text = cause.to_string();
        // Many wrappers repeat the text of their cause. Keep it only once.
        texts.retain(|known| !known.ends_with(&text) || known == &text);
        if texts.last() != Some(&text) {
            texts.push(text);
        }
        if class == FailureClass::Connection {
            class = class_of(cause).unwrap_or(class);
        }
        next = inner(cause);
    }

    if texts.iter().any(|text| text.contains(CLOSED_WITHOUT_NOTICE)) {
        return Failure { class, detail: "the server closed the connection".to_owned() };
    }
    Failure { class, detail: one_line(&texts.join(": ")) }
}

/// Returns the next cause. `io::Error::source` would skip the wrapped error, which is the one that identifies TLS
/// failures.
fn inner<'a>(cause: &'a (dyn StdError + 'static)) -> Option<&'a (dyn StdError + 'static)> {
    match cause.downcast_ref::<std::io::Error>().and_then(std::io::Error::get_ref) {
        Some(wrapped) => Some(wrapped),
        None => cause.source(),
    }
}

fn class_of(cause: &(dyn StdError + 'static)) -> Option<FailureClass> {
    if cause.is::<NoToken>() {
        return Some(FailureClass::Credentials);
    }
    if let Some(tls) = cause.downcast_ref::<rustls::Error>() {
        use rustls::CertificateError::{NotValidForName, NotValidForNameContext};
        return Some(match tls {
            rustls::Error::InvalidCertificate(NotValidForName | NotValidForNameContext { .. }) => FailureClass::TlsName,
            _ => FailureClass::Tls,
        });
    }
    match cause.downcast_ref::<std::io::Error>()?.kind() {
        std::io::ErrorKind::TimedOut => Some(FailureClass::Timeout),
        _ => None,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn service(error: impl Into<Box<dyn StdError + Send + Sync>>) -> kube::Error {
        kube::Error::Service(error.into())
    }

    #[test]
    fn a_server_that_stops_is_described_without_the_library_that_noticed() {
        let text = "peer closed connection without sending TLS close_notify: \
            https://docs.rs/rustls/latest/rustls/manual/_03_howto/index.html#unexpected-eof";
        let failure = classify(&service(std::io::Error::new(std::io::ErrorKind::UnexpectedEof, text)));
        assert_eq!((failure.class, &*failure.detail), (FailureClass::Connection, "the server closed the connection"));
    }

    #[test]
    fn causes_are_found_through_wrapped_io_errors() {
        let io = |kind, inner: Box<dyn StdError + Send + Sync>| std::io::Error::new(kind, inner);
        let name = rustls::Error::InvalidCertificate(rustls::CertificateError::NotValidForName);
        let expired = rustls::Error::InvalidCertificate(rustls::CertificateError::Expired);
        let rows = [
            ("refused", service(std::io::Error::from(std::io::ErrorKind::ConnectionRefused)), FailureClass::Connection),
            ("late", service(io(std::io::ErrorKind::TimedOut, "deadline".into())), FailureClass::Timeout),
            (
                "name, twice wrapped",
                service(io(std::io::ErrorKind::Other, Box::new(io(std::io::ErrorKind::InvalidData, Box::new(name))))),
                FailureClass::TlsName,
            ),
            ("expired", service(io(std::io::ErrorKind::InvalidData, Box::new(expired))), FailureClass::Tls),
            ("anything", service("odd"), FailureClass::Connection),
        ];
        for (row, error, class) in rows {
            let failure = classify(&error);
            assert_eq!(failure.class, class, "{row}: {}", failure.detail);
            assert!(!failure.detail.is_empty(), "{row}");
        }
    }
}
