//! Tests that run real server processes.

mod backup {
    mod continuous;
    mod health_model;
    mod long_chain;
    mod model;
    mod objects;
    mod point_in_time;
    mod store;
    mod temporary_server;
}
mod bootstrap_config;
mod certificates;
mod crash {
    mod damage;
    mod full;
    mod kill;
    mod large_deletions;
    mod power;
    mod salvage;
    mod sectors;
    mod stop;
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

mod cluster {
    mod histories;
    mod leaderless;
    mod leases;
    mod linearizable_reads;
    mod partial_restore;
    mod peer_links;
    mod ready;
    mod recover;
    mod removed;
}

mod requests {
    mod boundary_values;
    mod heavy_reads;
    mod long_reads;
    mod measures;
    mod quotas;
    mod runbooks;
    mod trusted_certificates;
}

mod fixtures {
    mod backups;
    mod data;
}

mod migration;
