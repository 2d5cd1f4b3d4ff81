//! Tests that run real server processes.

mod backup {
    mod continuous;
    mod health_model;
    mod long_chain;
    mod model;
    mod point_in_time;
    mod released;
    mod store;
    mod temporary_server;
}
mod certificates;
mod crash {
    mod boundary_values;
    mod damage;
    mod fixtures;
    mod full;
    mod heavy_reads;
    mod histories;
    mod kill;
    mod large_deletions;
    mod leaderless;
    mod leases;
    mod linearizable_reads;
    mod long_reads;
    mod measures;
    mod migration;
    mod mixed;
    mod partial_restore;
    mod peer_links;
    mod power;
    mod quotas;
    mod ready;
    mod recover;
    mod removed;
    mod runbooks;
    mod salvage;
    mod sectors;
    mod stop;
    mod trusted_certificates;
}
mod discovery {
    mod dns;
    mod token;
}
mod known_bugs;
mod log_lines;
mod memory_limit {
    mod cluster;
    mod runs;
    mod steps;
}
mod new_cluster_permit;
mod root_password;
mod switch {
    mod check;
    mod etcd_files;
    mod full_disk;
    mod membership;
    mod obstacles;
    mod preparation;
    mod round_trip;
    mod supervisor;
    mod websocket;
}
