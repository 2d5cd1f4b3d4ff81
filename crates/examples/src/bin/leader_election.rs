//! Leader election: one candidate leads, and another takes over when the leader fails.
//!
//! ```text
//! leader_election billing host-1                 # prints when it gains or loses leadership
//! ```

use examples::{Result, TTL, connect, until_answered};
use quorate_client::{Election, Session};

#[tokio::main]
async fn main() -> Result {
    let client = connect()?;
    let words: Vec<String> = std::env::args().skip(1).collect();
    let [name, candidate] = &words[..] else { return Err("leader_election NAME CANDIDATE".into()) };
    loop {
        let session = until_answered(|| Session::open(&client, TTL)).await?;
        let election = Election::new(&session, format!("elections/{name}").as_bytes());
        let won = match election.campaign(candidate.clone().into()).await {
            Ok(won) => won,
            Err(error) => {
                eprintln!("{error}; standing for election again");
                continue;
            }
        };
        // The revision is a fencing token: each later leader has a higher revision.
        println!("{candidate} leads since revision {}", won.revision);
        won.lost(&session).await;
        println!("{candidate} leads no longer");
    }
}
