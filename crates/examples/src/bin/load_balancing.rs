//! Load balancing: round robin over the servers that `service_discovery register` has registered.
//!
//! ```text
//! load_balancing web < requests                  # prints each request with its chosen server
//! ```

use examples::{Result, change, connect, pairs};
use tokio::sync::watch;

#[tokio::main]
async fn main() -> Result {
    let client = connect()?;
    let service = std::env::args().nth(1).ok_or("load_balancing SERVICE")?;
    let prefix = format!("services/{service}/");
    let (tell, mut servers) = watch::channel(Vec::new());
    // A background task updates the server list, so requests never wait for the store.
    let follower = tokio::spawn(async move {
        loop {
            let (found, revision) = pairs(&client, &prefix).await?;
            tell.send_replace(found.iter().map(|server| String::from_utf8_lossy(&server.value).into_owned()).collect());
            change(&client, &prefix, revision).await?;
        }
    });
    for (turn, request) in std::io::stdin().lines().enumerate() {
        let request = request?;
        let Ok(servers) = servers.wait_for(|servers: &Vec<String>| !servers.is_empty()).await else {
            return follower.await?;
        };
        println!("{} {request}", servers[turn % servers.len()]);
    }
    Ok(())
}
