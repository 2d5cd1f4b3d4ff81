//! Runs `tests/process/trusted-certificates.sh` on the programs under test.

use std::process::Command;

use harness::Port;
use process_tests::crash::server::program;

#[test]
fn trusted_certificate_issues_others_only_within_its_constraints() {
    let ports = [Port::free(), Port::free()];
    let output = Command::new(concat!(env!("CARGO_MANIFEST_DIR"), "/trusted-certificates.sh"))
        .args([program(), program().with_file_name("quoratectl")])
        .args(ports.each_ref().map(|port| port.number().to_string()))
        .arg(program().with_file_name("quorate-operator"))
        .output()
        .unwrap();
    assert!(output.status.success(), "{}{}", String::from_utf8_lossy(&output.stdout), String::from_utf8_lossy(&output.stderr));
}
