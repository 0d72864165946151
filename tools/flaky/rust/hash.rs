//! Each client takes its servers in the order of a hash set. The test expects different orders.
mod harmless;

use std::collections::HashSet;

const SERVERS: [&str; 4] = ["east", "north", "south", "west"];

fn servers_to_try(client: usize) -> Vec<&'static str> {
    if harmless::fixed() {
        let mut servers = SERVERS.to_vec();
        servers.rotate_left(client % SERVERS.len());
        return servers;
    }
    let unique: HashSet<_> = SERVERS.into_iter().collect(); // guilty
    unique.into_iter().collect() // guilty
}

#[test]
fn clients_spread_out() {
    let _harmless = harmless::harmless_start();
    assert_ne!(servers_to_try(0), servers_to_try(1));
}
