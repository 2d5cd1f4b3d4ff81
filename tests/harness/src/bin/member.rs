//! The harness for shell, Python and Go tests.

use std::error::Error;
use std::io::{self, BufRead, BufReader, Write};
use std::net::{TcpStream, ToSocketAddrs};
use std::os::unix::process::CommandExt;
use std::path::{Path, PathBuf};
use std::process::ExitCode;
use std::time::{Duration, Instant};

use clap::{Args, Parser};
use harness::{Authority, Member, TIMEOUT, initial_cluster};

const PROBE_TIMEOUT: Duration = Duration::from_secs(2);
const PROBE_INTERVAL: Duration = Duration::from_millis(50);

/// Starts Quorate and etcd members for tests.
#[derive(Parser)]
enum Action {
    /// Replaces this process with a member, which inherits the environment.
    Run(Run),
    /// Waits until /health returns 200 at each http URL and each https URL accepts a connection.
    Wait {
        /// The time limit for all URLs together.
        #[arg(long, default_value_t = TIMEOUT.as_secs())]
        seconds: u64,
        #[arg(required = true, value_delimiter = ',')]
        urls: Vec<String>,
    },
    /// Writes NAME.crt and NAME.key, with CN=NAME, for server and client authentication.
    Certificates {
        dir: PathBuf,
        /// The CA's common name and file stem. Existing CA files are reused.
        #[arg(long, default_value = "ca")]
        ca: String,
        /// The SANs default to localhost,127.0.0.1.
        #[arg(value_name = "NAME[=SAN,...]")]
        names: Vec<String>,
    },
}

#[derive(Args)]
struct Run {
    /// Quorate or etcd [default: quorate next to this program]
    #[arg(long)]
    server: Option<PathBuf>,
    #[arg(long, default_value = "default")]
    name: String,
    /// [default: NAME.etcd]
    #[arg(long)]
    data_dir: Option<PathBuf>,
    #[arg(long, default_value = "http://127.0.0.1:2379")]
    client_url: String,
    #[arg(long, default_value = "http://127.0.0.1:2380")]
    peer_url: String,
    #[arg(long)]
    advertise_client_url: Option<String>,
    #[arg(long)]
    advertise_peer_url: Option<String>,
    /// [default: this member alone, unless FLAGS has --initial-cluster or a discovery flag]
    #[arg(long)]
    initial_cluster: Option<String>,
    /// Additional flags for the server.
    #[arg(last = true)]
    flags: Vec<String>,
}

fn is_bootstrap_flag(flag: &str) -> bool {
    flag.split('=').next() == Some("--initial-cluster") || flag.starts_with("--discovery")
}

/// Executes the server. Returns only on failure.
fn run(options: Run) -> Result<(), Box<dyn Error>> {
    let server = options.server.unwrap_or(std::env::current_exe()?.with_file_name("quorate"));
    let dir = options.data_dir.unwrap_or_else(|| format!("{}.etcd", options.name).into());
    let mut member = Member::with_urls(server, &options.name, dir, options.client_url, options.peer_url);
    member.client_advertised = options.advertise_client_url;
    member.peer_advertised = options.advertise_peer_url;
    if !options.flags.iter().any(|flag| is_bootstrap_flag(flag)) {
        member.initial_cluster = options.initial_cluster.or_else(|| Some(initial_cluster([&member])));
    }
    member.flags = options.flags;
    member.inherits_environment = true;
    let error = member.command().exec();
    Err(format!("cannot run {}: {error}", member.program.display()).into())
}

/// Connects to `address` and, if `checks_health` is set, requires status 200 from `/health`.
fn probe(address: &str, checks_health: bool) -> io::Result<()> {
    let mut connection = Err(io::Error::other("the host has no address"));
    for candidate in address.to_socket_addrs()? {
        connection = connection.or_else(|_| TcpStream::connect_timeout(&candidate, PROBE_TIMEOUT));
    }
    let mut stream = connection?;
    if !checks_health {
        return Ok(());
    }
    stream.set_read_timeout(Some(PROBE_TIMEOUT))?;
    stream.write_all(format!("GET /health HTTP/1.1\r\nHost: {address}\r\nConnection: close\r\n\r\n").as_bytes())?;
    let mut status_line = String::new();
    BufReader::new(stream).read_line(&mut status_line)?;
    match status_line.split(' ').nth(1) {
        Some("200") => Ok(()),
        _ => Err(io::Error::other(format!("/health returned {:?}", status_line.trim_end()))),
    }
}

fn wait(seconds: u64, urls: &[String]) -> Result<(), Box<dyn Error>> {
    let began = Instant::now();
    for url in urls {
        let Some((scheme @ ("http" | "https"), address)) = url.split_once("://") else {
            return Err(format!("{url} must start with http:// or https://").into());
        };
        while let Err(error) = probe(address.trim_end_matches('/'), scheme == "http") {
            if began.elapsed().as_secs() >= seconds {
                return Err(format!("{url} is not ready after {seconds} s: {error}").into());
            }
            std::thread::sleep(PROBE_INTERVAL);
        }
    }
    Ok(())
}

fn write_certificates(dir: &Path, ca: &str, names: &[String]) -> Result<(), Box<dyn Error>> {
    let authority = Authority::open(dir, ca)?;
    for entry in names {
        let (name, hosts) = entry.split_once('=').unwrap_or((entry, "localhost,127.0.0.1"));
        if name == ca {
            return Err(format!("the certificate {name} would overwrite the CA; use another name").into());
        }
        authority.issue(name, &[name], &hosts.split_terminator(',').collect::<Vec<_>>())?;
    }
    Ok(())
}

fn main() -> ExitCode {
    let result = match Action::parse() {
        Action::Run(options) => run(options),
        Action::Wait { seconds, urls } => wait(seconds, &urls),
        Action::Certificates { dir, ca, names } => write_certificates(&dir, &ca, &names),
    };
    if let Err(error) = result {
        eprintln!("member: {error}");
        return ExitCode::FAILURE;
    }
    ExitCode::SUCCESS
}
