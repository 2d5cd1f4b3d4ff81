//! Selects the proxy for the Kubernetes API server, as kubectl does.
//!
//! kube matches `NO_PROXY` against the proxy instead of the server, and uses `HTTPS_PROXY` for every scheme.

use http::uri::{InvalidUri, Uri};
use kube::Config;
use kube::config::{KubeConfigOptions, Kubeconfig};

/// Removes the empty and malformed entries of `NO_PROXY`, and gives `HTTPS_PROXY` a scheme.
/// Go accepts these variables as they are, but kube fails.
///
/// # Safety
/// The process must have only one thread.
#[expect(unsafe_code, reason = "kube reads the variable itself")]
pub unsafe fn clean_environment() {
    let is_valid = |entry: &&str| {
        let is_address = entry.parse::<std::net::IpAddr>().is_ok() || entry.parse::<ipnet::IpNet>().is_ok();
        is_address || entry.parse::<Uri>().is_ok_and(|uri| uri.host().is_some())
    };
    for name in ["HTTPS_PROXY", "https_proxy"] {
        if let Some(url) = std::env::var(name).ok().filter(|url| !url.is_empty() && !url.contains("://")) {
            // SAFETY: no other thread reads the environment.
            unsafe { std::env::set_var(name, format!("http://{url}")) };
        }
    }
    for name in ["NO_PROXY", "no_proxy"] {
        let Ok(list) = std::env::var(name) else { continue };
        let entries = || list.split(',').map(str::trim);
        let cleaned = if entries().any(|entry| entry == "*") { vec!["*"] } else { entries().filter(is_valid).collect() };
        // SAFETY: no other thread reads the environment.
        unsafe { std::env::set_var(name, cleaned.join(",")) };
    }
}

/// Sets the proxy of `config` from the kubeconfig's `proxy-url`, or else from the environment.
///
/// # Errors
/// Fails if the proxy's URL is malformed.
pub fn select(config: &mut Config, kubeconfig: &Kubeconfig, options: &KubeConfigOptions) -> Result<(), InvalidUri> {
    let url = &config.cluster_url;
    let is_tls = url.scheme_str() != Some("http");
    let from_env = || quorate_cli::proxy::from_env(is_tls, url.host()?, url.port_u16().unwrap_or(if is_tls { 443 } else { 80 }));
    config.proxy_url = find_proxy_url(kubeconfig, options)
        .or_else(from_env)
        .map(|proxy| proxy.replacen("socks5h://", "socks5://", 1).parse())
        .transpose()?;
    Ok(())
}

fn find_proxy_url(kubeconfig: &Kubeconfig, options: &KubeConfigOptions) -> Option<String> {
    let context = options.context.as_ref().or(kubeconfig.current_context.as_ref());
    let context = kubeconfig.contexts.iter().find(|named| Some(&named.name) == context);
    let name = options.cluster.as_ref().or_else(|| Some(&context?.context.as_ref()?.cluster))?;
    kubeconfig.clusters.iter().find(|named| named.name == *name)?.cluster.as_ref()?.proxy_url.clone().filter(|url| !url.is_empty())
}
