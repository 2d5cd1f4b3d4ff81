//! A name server for one zone of SRV records, on a port of the loopback that the system chooses.

use hickory_resolver::proto::op::{Message, OpCode, ResponseCode};
use hickory_resolver::proto::rr::rdata::SRV;
use hickory_resolver::proto::rr::{Name, RData, Record, RecordType};
use std::net::UdpSocket;
use std::str::FromStr;

/// Starts a server that knows these services and, of each, the ports of its servers, which are all on `localhost`. It answers until
/// the process ends. What [`quorate_client::discovery::NAME_SERVER`] is to be set to.
#[must_use]
pub fn start(services: &[(&str, &[u16])]) -> String {
    let socket = UdpSocket::bind("127.0.0.1:0").expect("a port");
    let address = socket.local_addr().expect("an address").to_string();
    let zone: Vec<(Name, Vec<u16>)> =
        services.iter().map(|(name, ports)| (Name::from_str(name).expect("a name"), ports.to_vec())).collect();
    std::thread::spawn(move || {
        let mut packet = [0; 4096];
        while let Ok((length, from)) = socket.recv_from(&mut packet) {
            let Ok(asked) = Message::from_vec(&packet[..length]) else { continue };
            let answer = answer(&asked, &zone).to_vec().expect("an answer can be written");
            // Whoever asked may be gone.
            let _ = socket.send_to(&answer, from);
        }
    });
    address
}

fn answer(asked: &Message, zone: &[(Name, Vec<u16>)]) -> Message {
    let mut answer = Message::response(asked.metadata.id, OpCode::Query);
    answer.add_queries(asked.queries.clone());
    let name = asked.queries.first().filter(|query| query.query_type() == RecordType::SRV).map(|query| query.name().clone());
    match zone.iter().find(|(known, _)| name.as_ref().is_some_and(|name| name.eq_ignore_root(known))) {
        Some((name, ports)) => {
            let localhost = Name::from_str("localhost.").expect("a name");
            let srv = |port: &u16| RData::SRV(SRV::new(0, 1, *port, localhost.clone()));
            answer.add_answers(ports.iter().map(|port| Record::from_rdata(name.clone(), 60, srv(port))));
        }
        None => answer.metadata.response_code = ResponseCode::NXDomain,
    }
    answer
}
