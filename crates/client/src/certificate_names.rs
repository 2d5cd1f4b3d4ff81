//! Reads the names of a certificate, and matches hosts against them by the rules of Go's `crypto/x509`.

use std::net::IpAddr;

use rustls_pki_types::CertificateDer;
use rustls_pki_types::pem::PemObject;
use x509_parser::prelude::{FromDer, GeneralName, X509Certificate};

/// Returns the last common name of the subject, or an empty string.
pub fn common_name(cert: &CertificateDer<'_>) -> String {
    let name = |(_, cert): (_, X509Certificate<'_>)| cert.subject().iter_common_name().last()?.as_str().ok().map(str::to_owned);
    X509Certificate::from_der(cert).ok().and_then(name).unwrap_or_default()
}

/// Returns the [`common_name`] of the first certificate in a PEM file.
pub fn common_name_of_file(path: &str) -> Option<String> {
    CertificateDer::from_pem_slice(&quorate_cli::text::decode_pem(&std::fs::read(path).ok()?)).ok().map(|cert| common_name(&cert))
}

/// Returns the DNS names and the addresses in the subject alternative names.
pub fn subject_names(cert: &CertificateDer<'_>) -> Result<(Vec<String>, Vec<IpAddr>), String> {
    let (mut names, mut ips) = (Vec::new(), Vec::new());
    let (_, parsed) = X509Certificate::from_der(cert).map_err(|e| e.to_string())?;
    let san = parsed.subject_alternative_name().map_err(|e| e.to_string())?;
    for name in san.iter().flat_map(|ext| &ext.value.general_names) {
        match name {
            GeneralName::DNSName(name) => names.push((*name).to_owned()),
            GeneralName::IPAddress(raw) => ips.extend(ip_of(raw)),
            _ => {}
        }
    }
    Ok((names, ips))
}

/// Returns true if `names` or `ips` cover the host `allowed`. A wildcard stands for exactly one label, or for itself.
pub fn matches_host(names: &[String], ips: &[IpAddr], allowed: &str) -> bool {
    let bare = allowed.strip_prefix('[').and_then(|rest| rest.strip_suffix(']')).unwrap_or(allowed);
    if let Ok(ip) = bare.parse::<IpAddr>() {
        return ips.contains(&ip.to_canonical());
    }
    let host = allowed.strip_suffix('.').unwrap_or(allowed);
    names.iter().any(|name| {
        let fills = || {
            let (label, rest) = host.split_once('.')?;
            let plain = !label.is_empty() && !host.contains('*');
            Some(plain && name.strip_prefix("*.")?.eq_ignore_ascii_case(rest))
        };
        !host.is_empty() && (name.eq_ignore_ascii_case(host) || fills().unwrap_or(false))
    })
}

fn ip_of(raw: &[u8]) -> Option<IpAddr> {
    <[u8; 4]>::try_from(raw).map(IpAddr::from).ok().or_else(|| <[u8; 16]>::try_from(raw).map(IpAddr::from).ok())
}

#[cfg(test)]
mod tests {
    use super::*;

    /// A name allowed meets the names of a certificate as in Go: literally first, then under a star of one label.
    #[test]
    fn allowed_names() {
        let (names, ips) = (["a.example", "*.foo.example", "*.example"].map(String::from), ["10.0.0.1".parse().expect("ip")]);
        for yes in
            ["a.example", "A.Example", "a.example.", "*.foo.example", "x.foo.example", "bob.example", "10.0.0.1", "*.example"]
        {
            assert!(matches_host(&names, &ips, yes), "{yes}");
        }
        for no in
            ["", ".", "foo.example.org", "x.y.foo.example", "*.bar.example.org", ".example", "*.*.example", "10.0.0.2", "example"]
        {
            assert!(!matches_host(&names, &ips, no), "{no}");
        }
        assert!(!matches_host(&[], &[], "a.example"));
    }
}
