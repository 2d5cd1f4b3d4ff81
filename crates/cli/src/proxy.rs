//! Selects a proxy by `HTTPS_PROXY`, `HTTP_PROXY` and `NO_PROXY`, with Go's rules. Every client that uses a proxy calls [`from_env`].

use std::net::IpAddr;

use ipnet::IpNet;

/// Returns the name of the variable that holds the proxy for a scheme.
pub fn variable_name(is_tls: bool) -> &'static str {
    if is_tls { "HTTPS_PROXY" } else { "HTTP_PROXY" }
}

/// Returns the URL of the proxy for a destination, with its scheme and credentials.
pub fn from_env(is_tls: bool, host: &str, port: u16) -> Option<String> {
    let variable = |name: &str| {
        [name, &name.to_lowercase()].iter().find_map(|name| std::env::var(name).ok().filter(|value| !value.is_empty()))
    };
    let url = variable(variable_name(is_tls))?;
    let url = if url.contains("://") { url } else { format!("http://{url}") };
    (!is_exempt(&variable("NO_PROXY").unwrap_or_default(), host, port)).then_some(url)
}

/// Implements `NO_PROXY` as `golang.org/x/net/http/httpproxy` documents it.
fn is_exempt(no_proxy: &str, host: &str, port: u16) -> bool {
    let parse_ip = |text: &str| text.trim_matches(['[', ']']).parse().ok().map(|ip: IpAddr| ip.to_canonical());
    let (host, ip) = (host.to_ascii_lowercase(), parse_ip(host));
    let matches = |entry: &str| {
        if let Ok(network) = entry.parse::<IpNet>() {
            return ip.is_some_and(|ip| network.contains(&ip));
        }
        let name = entry.strip_suffix(&format!(":{port}")).filter(|_| parse_ip(entry).is_none()).unwrap_or(entry);
        match name.strip_prefix("*.").or(name.strip_prefix('.')) {
            _ if ip.is_some() => ip == parse_ip(name),
            Some(domain) => host.ends_with(&format!(".{domain}")),
            None => !name.is_empty() && (host == name || host.ends_with(&format!(".{name}"))),
        }
    };
    host == "localhost"
        || ip.is_some_and(|ip| ip.is_loopback() || ip.is_unspecified())
        || no_proxy.to_ascii_lowercase().split(',').map(str::trim).any(|entry| entry == "*" || matches(entry))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn no_proxy_follows_the_rules_of_go() {
        for (list, exempt, proxied) in [
            ("", "localhost 127.0.0.9 ::1", "a.test 192.0.2.1 a.test."),
            ("*", "a.test 192.0.2.1", ""),
            ("b.test, A.test", "a.test x.A.TEST", "xa.test"),
            (".a.test,*.b.test", "x.a.test x.b.test", "a.test b.test"),
            ("a.test:2379,b.test:1,192.0.2.1:2379,[2001:db8::1]:2379", "a.test 192.0.2.1 2001:db8::1", "b.test"),
            ("192.0.2.0/25,2001:db8::2379", "192.0.2.9 [2001:db8::2379]", "192.0.2.200 a.test"),
        ] {
            exempt.split_whitespace().for_each(|host| assert!(is_exempt(list, host, 2379), "{list} {host}"));
            proxied.split_whitespace().for_each(|host| assert!(!is_exempt(list, host, 2379), "{list} {host}"));
        }
    }
}
