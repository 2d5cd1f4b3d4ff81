#![no_main]
libfuzzer_sys::fuzz_target!(init: fuzz::write_seeds(fuzz::etcd_snapshot::seeds), |data| fuzz::etcd_snapshot::run(data));
