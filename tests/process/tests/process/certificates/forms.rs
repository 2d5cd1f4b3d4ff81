//! Quorate and etcd accept and reject the same client certificates, as OpenSSL makes them.

use std::path::Path;
use std::process::Command;

use harness::{Member, required_path};
use process_tests::switch::eventually;
use quorate_client::{Config, Pem, TlsConfig, page};

/// `root NAME SUBJECT EXTENSION...` creates a self-signed CA, and `trust` also adds it to the trusted file.
/// `issue NAME ISSUER EXTENSION...` creates a chain, whose leaf has version 1 if it has no extensions.
const FUNCTIONS: &str = r#"
set -euo pipefail
key() { [ -e "$1.key" ] || openssl genpkey -algorithm EC -pkeyopt ec_paramgen_curve:P-256 -out "$1.key"; }
root() {
  local extension flags=()
  for extension in "${@:3}"; do flags+=(-addext "$extension"); done
  key "$1" && openssl req -x509 -key "$1.key" -subj "/CN=$2" "${flags[@]}" -out "$1.crt"
}
trust() { root "$1" "$1" "${@:2}" && cat "$1.crt" >>trusted; }
issue() {
  local flags=(-days "${DAYS:-2}" "-${DIGEST:-sha256}")
  [ $# = 2 ] || { printf '%s\n' "${@:3}" >extensions && flags+=(-extfile extensions); }
  key "$1" && openssl req -new -key "$1.key" -subj "/CN=${SUBJECT:-$1}" |
    openssl x509 -req -CA "$2.crt" -CAkey "$2.key" "${flags[@]}" | cat - "$2.crt" >"$1.crt"
}
ca=basicConstraints=CA:TRUE policies=certificatePolicies=critical,1.2.3.4
"#;

/// Each script creates the chain `$c`. `$i` is another free name.
const ACCEPTED: &[&str] = &[
    "issue $c ca",
    "key $c; openssl req -x509 -key $c.key -subj /CN=c -CA ca.crt -CAkey ca.key -out $c.crt",
    "issue $c ca $ca subjectKeyIdentifier=none authorityKeyIdentifier=none",
    "issue $c ca basicConstraints=critical,CA:TRUE,pathlen:0 keyUsage=keyCertSign extendedKeyUsage=clientAuth",
    "SUBJECT=ca issue $c ca $ca",
    "issue $c ca $policies",
    "issue $i ca $ca $policies; issue $c $i $ca $policies",
    "issue $i ca $ca; issue $c $i",
    "trust $i 'nameConstraints=critical,permitted;DNS:example'; issue $c $i $ca subjectAltName=DNS:a.example",
];

const REJECTED: &[&str] = &[
    "DAYS=-1 issue $c ca",
    "DAYS=-1 issue $c ca $ca",
    "DAYS=-1 issue $i ca $ca $policies; issue $c $i",
    "DIGEST=sha1 issue $c ca",
    "root $c c",
    "root $i ca; issue $c $i",
    "root $i ca; issue $c $i $ca $policies",
    "root $i ca; issue $i-2 $i $ca $policies; issue $c $i-2",
    "issue $c ca $ca extendedKeyUsage=serverAuth",
    "issue $c ca $ca 1.2.3.4=critical,ASN1:NULL",
    "issue $i ca; issue $c $i",
    "issue $i ca basicConstraints=CA:FALSE $policies; issue $c $i",
    "issue $i ca $ca $policies keyUsage=digitalSignature; issue $c $i",
    "issue $i ca $ca,pathlen:0 $policies; issue $i-2 $i $ca; issue $c $i-2",
    "issue $i ca $ca $policies policyConstraints=requireExplicitPolicy:0; issue $c $i",
    "trust $i 'nameConstraints=critical,permitted;DNS:example'; issue $c $i $ca subjectAltName=DNS:other",
    "issue $i ca $ca policyConstraints=requireExplicitPolicy:0; issue $c $i",
    "issue $c ca $policies,1.2.3.4",
    "cp ca.key $c.key; SUBJECT=ca issue $c ca $ca",
];

fn run(dir: &Path, script: &str) {
    let output = Command::new("bash").current_dir(dir).args(["-c", &format!("{FUNCTIONS}{script}")]).output().unwrap();
    assert!(output.status.success(), "{script}: {}", String::from_utf8_lossy(&output.stderr));
}

#[test]
#[ignore = "needs a real etcd: ETCD_BIN"]
fn client_certificates_get_etcds_verdict() {
    let (dir, runtime) = (tempfile::tempdir().unwrap(), process_tests::runtime());
    run(dir.path(), "trust ca; issue server ca subjectAltName=IP:127.0.0.1 $ca");
    let scripts = || ACCEPTED.iter().chain(REJECTED).enumerate();
    scripts().for_each(|(number, script)| run(dir.path(), &format!("c=c{number} i=i{number}; {script}")));
    for (program, version) in [("ETCD_BIN", "TLS1.3"), ("QUORATE_BIN", "TLS1.3"), ("QUORATE_BIN", "TLS1.2")] {
        let mut member = Member::new(required_path(program), "m0");
        (member.client, member.working_dir) = (member.client.replace("http:", "https:"), Some(dir.path().into()));
        member.args(["--cert-file=server.crt", "--key-file=server.key", "--trusted-ca-file=trusted", "--tls-max-version", version]);
        member.start();
        let connect = |name: &str| {
            let [authorities, chain, key] =
                ["ca.crt", &format!("{name}.crt"), &format!("{name}.key")].map(|file| Pem::File(dir.path().join(file)));
            let tls = TlsConfig { authorities: Some(authorities), identity: Some((chain, key)), ..TlsConfig::default() };
            runtime.block_on(page(&Config { tls: Some(tls), ..Config::new([&member.client]) }, &member.client, "/version"))
        };
        eventually(|| connect("server"));
        for (number, script) in scripts() {
            let result = connect(&format!("c{number}"));
            assert!(!matches!(result, Err(quorate_client::Error::Config(_))), "{script}: {result:?}");
            assert_eq!(result.is_ok(), number < ACCEPTED.len(), "{program}, {version}: {script}: {result:?}\n{}", member.log());
        }
    }
}
