//! Selects the proxy for a request to a backup store.

use reqwest::Url;

/// Returns the variable that selects a proxy for `url`, and the proxy's URL.
pub(crate) fn proxy_for(url: &Url) -> Option<(&'static str, String)> {
    let is_tls = url.scheme() == "https";
    let proxy = quorate_cli::proxy::from_env(is_tls, url.host_str()?, url.port_or_known_default()?)?;
    Some((quorate_cli::proxy::variable_name(is_tls), proxy))
}
