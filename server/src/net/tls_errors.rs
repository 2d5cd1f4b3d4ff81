//! What went wrong with TLS, in the words that operators of etcd search for.

use std::io;

use rustls::{AlertDescription, CertificateError, Error};
use rustls_pki_types::{DnsName, ServerName};

/// Stands for "one of the allowed names" in an error that can only carry a single one. The domain is reserved: nobody dials it.
const ALLOWED: &str = "allowed.invalid";

/// The refusal of a certificate with none of the allowed names, but these. Go answers it with the alert `bad_certificate`, and rustls does so for
/// this error alone.
pub(super) fn name_not_allowed(presented: Vec<String>) -> Error {
    let expected = ServerName::DnsName(DnsName::try_from(ALLOWED).expect("a name"));
    CertificateError::NotValidForNameContext { expected, presented }.into()
}

/// The same error in the field's words, where it has any.
pub(super) fn in_the_fields_words(error: io::Error) -> io::Error {
    match error.get_ref().and_then(|inner| inner.downcast_ref::<Error>()).and_then(words) {
        Some(text) => io::Error::new(error.kind(), text),
        None => error,
    }
}

fn words(error: &Error) -> Option<String> {
    match error {
        Error::AlertReceived(alert) => Some(format!("remote error: tls: {}", alert_text(*alert))),
        Error::InvalidCertificate(CertificateError::NotValidForNameContext { expected, presented })
            if expected.to_str() == ALLOWED =>
        {
            Some(format!("client certificate authentication failed: none of the certificate's names {presented:?} is allowed"))
        }
        Error::InvalidCertificate(_) => Some(quorate_client::trust::with_remedy(error)),
        _ => None,
    }
}

/// An alert as Go's programs print it.
fn alert_text(alert: AlertDescription) -> String {
    use AlertDescription::*;
    let text = match alert {
        CloseNotify => "close notify",
        UnexpectedMessage => "unexpected message",
        BadRecordMac => "bad record MAC",
        HandshakeFailure => "handshake failure",
        BadCertificate => "bad certificate",
        UnsupportedCertificate => "unsupported certificate",
        CertificateRevoked => "revoked certificate",
        CertificateExpired => "expired certificate",
        CertificateUnknown => "unknown certificate",
        IllegalParameter => "illegal parameter",
        UnknownCA => "unknown certificate authority",
        AccessDenied => "access denied",
        DecodeError => "error decoding message",
        DecryptError => "error decrypting message",
        ProtocolVersion => "protocol version not supported",
        InsufficientSecurity => "insufficient security level",
        InternalError => "internal error",
        UserCanceled => "user canceled",
        MissingExtension => "missing extension",
        UnsupportedExtension => "unsupported extension",
        UnrecognisedName => "unrecognized name",
        CertificateRequired => "certificate required",
        NoApplicationProtocol => "no application protocol",
        other => return format!("alert({})", u8::from(other)),
    };
    text.to_owned()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn texts() {
        let text = |error: Error| in_the_fields_words(io::Error::new(io::ErrorKind::InvalidData, error)).to_string();
        assert_eq!(text(Error::AlertReceived(AlertDescription::BadCertificate)), "remote error: tls: bad certificate");
        assert_eq!(text(Error::AlertReceived(AlertDescription::ExportRestriction)), "remote error: tls: alert(60)");
        assert_eq!(
            text(name_not_allowed(vec!["ann".into()])),
            "client certificate authentication failed: none of the certificate's names [\"ann\"] is allowed"
        );
        assert!(text(CertificateError::Expired.into()).contains("Expired"), "others stay as they are");
        assert_eq!(in_the_fields_words(io::ErrorKind::TimedOut.into()).kind(), io::ErrorKind::TimedOut);
    }
}
