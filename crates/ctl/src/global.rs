//! The flags that every command takes, their twins in the environment, and the client that follows from them.
//!
//! Each flag `--some-name` can also be given as `ETCDCTL_SOME_NAME`. The command line counts more: whoever types it may not be able to
//! change the environment, of a pod for instance.

use std::ffi::OsString;
use std::time::Duration;

use quorate_client::discovery::{SrvRecord, discover_endpoints};
use quorate_client::{Config, Credentials, Pem, TlsConfig};

use crate::failure::{self, CommandResult};
use crate::flags::{Flag, Kind, Parsed, flag};
use crate::terminal;

/// What every command takes.
pub const FLAGS: &[Flag] = &[
    flag("endpoints", Kind::List, "endpoints of the members").or("127.0.0.1:2379"),
    flag("debug", Kind::Bool, "show the settings in use"),
    flag("write-out", Kind::Text, "output format: fields, json, protobuf, simple or table").or("simple").short('w'),
    flag("hex", Kind::Bool, "show byte strings and IDs in hexadecimal"),
    flag("dial-timeout", Kind::Duration, "timeout for one connection attempt").or("2s"),
    flag("command-timeout", Kind::Duration, "timeout for short-running commands, excluding the time to connect").or("5s"),
    flag("keepalive-time", Kind::Duration, "keepalive interval of idle connections").or("2s"),
    flag("keepalive-timeout", Kind::Duration, "keepalive timeout").or("6s"),
    flag("max-request-bytes", Kind::Bytes, "maximum request size, in bytes or with a unit (0: 2 MiB)"),
    flag("max-recv-bytes", Kind::Bytes, "maximum response size, in bytes or with a unit (0: 2 GiB)"),
    flag("insecure-transport", Kind::Bool, "connect without TLS, unless an endpoint or a certificate flag requires TLS").or("true"),
    flag("insecure-discovery", Kind::Bool, "accept discovered endpoints without TLS").or("true"),
    flag("insecure-skip-tls-verify", Kind::Bool, "accept any server certificate; for tests only"),
    flag("cert", Kind::Text, "TLS client certificate file"),
    flag("key", Kind::Text, "private key file for --cert"),
    flag("cacert", Kind::Text, "CA bundle that verifies the servers' certificates"),
    flag("auth-jwt-token", Kind::Text, "JWT to authenticate with instead of a user and password"),
    flag("user", Kind::Text, "name[:password] for authentication; prompts for the password if it is omitted"),
    flag("password", Kind::Text, "password for authentication; if set, --user contains only the name"),
    flag("discovery-srv", Kind::Text, "domain whose SRV records list the endpoints").short('d'),
    flag("discovery-srv-name", Kind::Text, "suffix of the service name in the SRV lookup"),
];

const PREFIX: &str = "ETCDCTL_";

/// Variables that the watch command reads by itself.
const OTHER_VARIABLES: &[&str] = &["ETCDCTL_WATCH_KEY", "ETCDCTL_WATCH_RANGE_END"];

/// A flag, and one that says the same in other words and would count more: it gives way when only the environment says it. A password
/// does so to a user who is named with one.
const OTHER_WORDS: &[(&str, &str)] = &[("endpoints", "discovery-srv"), ("user", "auth-jwt-token"), ("user", "password")];

/// Fills flags that were not typed from the environment. Unknown variables are named on stderr and passed over.
pub fn read_environment(parsed: &mut Parsed, variables: impl IntoIterator<Item = (OsString, OsString)>) {
    for (name, value) in variables {
        let (Some(name), Some(value)) = (name.to_str(), value.to_str()) else {
            continue;
        };
        if !name.starts_with(PREFIX) || OTHER_VARIABLES.contains(&name) {
            continue;
        }
        let Some(flag) = FLAGS.iter().find(|flag| variable(flag) == name) else {
            eprintln!("unrecognized environment variable {name}={value}");
            continue;
        };
        // A value that does not fit is as good as none, as in etcdctl.
        if !value.is_empty() && !parsed.typed(flag.name) && parsed.inherit(flag, value.to_string()).is_err() {
            eprintln!("ignoring environment variable {name}={value}: not a value for --{}", flag.name);
        }
    }
    for (name, other) in OTHER_WORDS {
        let says_it = *other != "password" || parsed.text(name).contains(':');
        if parsed.typed(name) && says_it {
            FLAGS.iter().filter(|flag| flag.name == *other).for_each(|flag| parsed.disinherit(flag));
        }
    }
}

fn variable(flag: &Flag) -> String {
    format!("{PREFIX}{}", flag.name.to_uppercase().replace('-', "_"))
}

/// The endpoints to talk to: those of the domain in `--discovery-srv`, if there is one, else those of `--endpoints`.
pub fn endpoints(flags: &Parsed) -> CommandResult<Vec<String>> {
    let domain = flags.text("discovery-srv");
    if domain.is_empty() {
        return Ok(flags.list("endpoints"));
    }
    let (usable, insecure): (Vec<SrvRecord>, Vec<SrvRecord>) = discovered(domain, flags.text("discovery-srv-name"))?
        .into_iter()
        .partition(|record| record.tls || flags.bool("insecure-discovery"));
    for record in &insecure {
        eprintln!("ignoring discovered insecure endpoint \"{record}\"");
    }
    match usable.is_empty() {
        true if flags.given("endpoints") => Ok(flags.list("endpoints")),
        true => Err(failure::error(format!(
            "the SRV records of {domain} list no endpoint with TLS, which --insecure-discovery=false requires"
        ))),
        false => Ok(usable.iter().map(ToString::to_string).collect()),
    }
}

/// Asks the domain on a thread of its own: settings are read inside a runtime, before the command waits for anything.
fn discovered(domain: &str, name: &str) -> CommandResult<Vec<SrvRecord>> {
    let ask = || {
        let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build()?;
        Ok(runtime.block_on(discover_endpoints(domain, name))?)
    };
    std::thread::scope(|scope| scope.spawn(ask).join()).unwrap_or_else(|_| Err(failure::error("the lookup was interrupted")))
}

/// The client's settings. May ask for a password.
pub fn config(flags: &Parsed) -> CommandResult<Config> {
    if flags.bool("debug") {
        for flag in FLAGS.iter().filter(|flag| !matches!(flag.name, "password" | "user" | "auth-jwt-token")) {
            eprintln!("{}={}", variable(flag), flags.text(flag.name));
        }
    }
    let mut config = Config::new(endpoints(flags)?);
    config.dial_timeout = flags.duration("dial-timeout");
    config.timeout = Some(flags.duration("command-timeout"));
    config.keep_alive = Some(flags.duration("keepalive-time")).filter(|time| *time > Duration::ZERO);
    config.keep_alive_timeout = flags.duration("keepalive-timeout");
    if let bytes @ 1.. = flags.bytes("max-request-bytes") {
        config.max_send_bytes = bytes;
    }
    if let bytes @ 1.. = flags.bytes("max-recv-bytes") {
        config.max_receive_bytes = bytes;
    }
    config.tls = tls(flags.text("cert"), flags.text("key"), flags.text("cacert"), flags)?;
    let domain = flags.text("discovery-srv");
    if !domain.is_empty() && !flags.bool("insecure-discovery") {
        // Whoever could change the records could name other servers, but cannot show a certificate of this domain.
        config.tls.get_or_insert_default().server_name = Some(domain.to_string());
    }
    config.credentials = credentials(flags.text("user"), flags.text("password"), flags.text("auth-jwt-token"), "Password: ")?;
    Ok(config)
}

fn tls(cert: &str, key: &str, cacert: &str, flags: &Parsed) -> CommandResult<Option<TlsConfig>> {
    for name in ["cert", "key", "cacert"] {
        if flags.given(name) && flags.text(name).is_empty() {
            return Err(failure::bad_args(format!("empty string is passed to --{name} option")));
        }
    }
    let skip = flags.bool("insecure-skip-tls-verify");
    let mut settings = tls_files(cert, key, cacert)?;
    if skip || !flags.bool("insecure-transport") {
        settings.get_or_insert_default().insecure_skip_verify = skip;
    }
    Ok(settings)
}

/// TLS settings from file names; `None` when all are empty.
pub fn tls_files(cert: &str, key: &str, cacert: &str) -> CommandResult<Option<TlsConfig>> {
    let identity = match (cert, key) {
        ("", "") => None,
        ("", _) | (_, "") => {
            return Err(failure::bad_args(format!("KeyFile and CertFile must both be present[key: {key}, cert: {cert}]")));
        }
        (cert, key) => Some((Pem::File(cert.into()), Pem::File(key.into()))),
    };
    let authorities = Some(cacert).filter(|file| !file.is_empty()).map(|file| Pem::File(file.into()));
    if identity.is_none() && authorities.is_none() {
        return Ok(None);
    }
    Ok(Some(TlsConfig { authorities, identity, ..TlsConfig::default() }))
}

/// How to reach the other cluster, and as whom, by the flags that begin with `--dest-`.
pub fn destination(flags: &Parsed) -> CommandResult<(Option<TlsConfig>, Option<Credentials>)> {
    let mut tls = tls_files(flags.text("dest-cert"), flags.text("dest-key"), flags.text("dest-cacert"))?;
    if !flags.bool("dest-insecure-transport") {
        tls.get_or_insert_default();
    }
    let credentials = credentials(flags.text("dest-user"), flags.text("dest-password"), "", "Destination Password: ")?;
    Ok((tls, credentials))
}

/// Who to sign in as; asks on the terminal for a password that was not given.
pub fn credentials(user: &str, password: &str, token: &str, prompt: &str) -> CommandResult<Option<Credentials>> {
    if !token.is_empty() {
        return Ok(Some(Credentials::Token(token.to_string())));
    }
    if user.is_empty() {
        return Ok(None);
    }
    let (user, password) = match (password, user.split_once(':')) {
        ("", Some((user, password))) => (user.to_string(), password.to_string()),
        ("", None) => (user.to_string(), terminal::ask_secret(prompt).map_err(failure::error)?),
        (password, _) => (user.to_string(), password.to_string()),
    };
    Ok(Some(Credentials::Password { user, password }))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn read(typed: &[String], variables: &[(&str, &str)]) -> Parsed {
        let known: Vec<&Flag> = FLAGS.iter().collect();
        let typed: Vec<_> = typed.iter().cloned().map(Into::into).collect();
        let mut parsed = Parsed::read(&typed, &known).unwrap();
        read_environment(&mut parsed, variables.iter().map(|(name, value)| (name.into(), value.into())));
        parsed
    }

    /// What is typed wins over the environment, for every flag; what is not typed comes from there.
    #[test]
    fn flags_win() {
        for flag in FLAGS {
            let (typed, inherited) = match flag.kind {
                Kind::Bool => ("false", "true"),
                Kind::Int | Kind::Uint | Kind::Count | Kind::Bytes | Kind::UintBytes => ("1", "2"),
                Kind::Duration => ("1s", "2s"),
                Kind::Text | Kind::List => ("typed", "inherited"),
            };
            let variable = variable(flag);
            let both = read(&[format!("--{}={typed}", flag.name)], &[(&variable, inherited)]);
            assert_eq!((both.text(flag.name), read(&[], &[(&variable, inherited)]).text(flag.name)), (typed, inherited));
        }
    }

    /// So it is where two flags say the same in different words.
    #[test]
    fn flags_win_in_other_words() {
        let inherited = [
            ("ETCDCTL_USER", "old"),
            ("ETCDCTL_PASSWORD", "old"),
            ("ETCDCTL_AUTH_JWT_TOKEN", "old"),
            ("ETCDCTL_DISCOVERY_SRV", "old"),
        ];
        let parsed = read(&["--user=root:new".to_string(), "--endpoints=a".to_string()], &inherited);
        assert_eq!(endpoints(&parsed).unwrap(), ["a"]);
        let Some(Credentials::Password { user, password }) = config(&parsed).unwrap().credentials else {
            panic!("a password is used");
        };
        assert_eq!((&*user, &*password), ("root", "new"));
        // The environment may complete what is typed.
        assert_eq!(read(&["--user=root".to_string()], &inherited).text("password"), "old");
    }
}
